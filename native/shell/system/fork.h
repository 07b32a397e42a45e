/* Descriptors, the locks of libraries, and fork.
 *
 * If a forked child kept a node's listening socket, it would accept connections that nobody serves.
 * If it changed the parent's epoll set, the parent would miss events. So the child closes every
 * descriptor of every node, and does nothing else: it takes no node's lock, frees nothing, and
 * leaves libev alone.
 *
 * For that, one bitmap holds all our descriptors. Each is opened and closed under one mutex,
 * together with its bit. The fork takes the mutex too, so the child finds the bitmap exact.
 *
 * OpenSSL and the resolver have locks of the whole process. If one of our threads had such a lock
 * at the fork, the child would wait for it for ever. So each call that takes one is made under that
 * mutex. If it may compute for long or block, it is made within a delay, which only a fork waits for.
 */
#ifndef PEERAGE_SHELL_SYSTEM_FORK_H
#define PEERAGE_SHELL_SYSTEM_FORK_H

#include "core/base/base.h"

/* Install the handlers, once in a process. Any thread, any number of times. Returns false if memory
 * is short. */
bool fork_init(void);

/* Open descriptors between fork_hold and fork_release, and hand each to fork_keep:
 *
 *     fork_hold();
 *     fd = fork_keep(socket(...));
 *     fork_release();
 *
 * fork_keep returns the descriptor. If it is beyond the bitmap, it is closed: -1 with EMFILE.
 * Negative ones are ignored. */
void fork_hold(void);
int fork_keep(int fd);
void fork_release(void);
/* Between the two: forget a descriptor that somebody else will close. */
void fork_unkeep(int fd);
/* Return whether a descriptor belongs to a node. Not under fork_hold. */
bool fork_is_kept(int fd);

/* close(). Negative ones are ignored. */
void fork_close(int fd);

#define FORK_DELAY_MS 5000U     /* far more than any of these calls computes */

struct fork_delay {
    struct list of;
    uint64_t until_ns;
};

/* A fork waits until fork_delay_end, or until the delay has lasted `limit_ms`. The thread then waits
 * for a disk or a server, which it does without such a lock. Not under fork_hold. Both keep errno. */
void fork_delay_begin(struct fork_delay *, uint64_t limit_ms);
void fork_delay_end(struct fork_delay *);

#endif
