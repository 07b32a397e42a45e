/* Overload: a node that is short of CPU time gives its peers more time.
 *
 * On an overloaded host every answer is slow. If callers took that for a failure, each would run the function itself,
 * and add to the load. So a node measures how late its own threads wake for their timers, and stretches its waits for
 * peers to a multiple of the worst recent lateness. Lifeguard (Dadgar, Phillips, Currey, 2018) does the like for gossip.
 *
 * A deadline is stretched when it passes, because the overload may begin after the request. To the core, that looks like
 * a late timer, which it must tolerate anyway. On a calm host nothing is stretched, so a frozen peer costs no more time.
 *
 * client/absence.h covers another case: one event loop is blocked by the application, while the host has time.
 *
 * Any thread may call these functions. They take no lock, so one of two concurrent measurements may be lost.
 */
#ifndef PEERAGE_SHELL_RUNTIME_OVERLOAD_H
#define PEERAGE_SHELL_RUNTIME_OVERLOAD_H

#include <stdatomic.h>

#include "core/base/base.h"

/* All zero at first. */
struct overload {
    atomic_uint_fast64_t peak_ms, peak_at_ms;   /* the worst recent lateness, and when it was measured */
    atomic_uint_fast64_t loop_due_ms;           /* when the loop thread should have run its timers; 0: never */
};

/* Note that a thread runs now which should have run at `due_ms`. */
void overload_note(struct overload *, uint64_t due_ms, uint64_t now_ms);
/* Note that the loop thread has finished a turn, and should finish another one by `due_ms`. */
void overload_expect_loop(struct overload *, uint64_t due_ms, uint64_t now_ms);
/* Return how long a wait for a peer goes on after its deadline, given PEER_TIMEOUT. */
uint32_t overload_grace_ms(struct overload *, uint32_t timeout_ms, uint64_t now_ms);

#endif
