/* A locked section: calls to core under the node's lock, and all that follows from them.
 *
 * Core gathers effects. locked_end delivers them, still under the lock. Answers and loads go to the
 * clients of this process. Messages for the loop thread to send go to the node's outbox. Then
 * locked_end unlocks, frees blobs and wakes the clients.
 */
#ifndef PEERAGE_SHELL_RUNTIME_LOCKED_H
#define PEERAGE_SHELL_RUNTIME_LOCKED_H

#include "core/cache/effects.h"
#include "core/store/store.h"
#include "shell/runtime/completions.h"
#include "shell/runtime/runtime.h"

struct locked {
    struct effects effects;
    struct completions *to_wake;    /* linked by wake_next; each with a reference */
    unsigned takers_to_wake;    /* threads of the pool, for loads that were queued */
    uint64_t now_ms;
    struct completions *self;   /* this thread empties it afterwards, so nobody wakes it */
    bool appends;               /* this thread appends to the journal afterwards, if has_records */
    bool has_records;
    bool on_loop;               /* the loop thread sends what is in `effects` itself */
};

void locked_begin(struct peerage *, struct locked *);       /* any thread */
/* On the loop thread, which after locked_end sends what is in `effects`, and frees them
 * (loop_locked_end). now_ms: the time if it was just read, or 0. */
void locked_begin_loop(struct peerage *, uint64_t now_ms, struct locked *);
void locked_end(struct peerage *, struct locked *);

/* On the loop thread: empty the outbox. The effects are the caller's. */
struct effects locked_take_outbox(struct peerage *);

/* Under the lock: return when the callback thread must begin a section, if there is no loop thread. */
uint64_t locked_background_due_ms(struct peerage *);

/* Inside a section: wake this client after it. */
void locked_wake(struct locked *, struct completions *);

#endif
