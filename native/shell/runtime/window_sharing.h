/* How a node's window (shared-memory mirror) reaches its neighbours. This implements rule 7 of core/cache/windows.h.
 *
 * The node's board (ring buffer, core/cache/posts.h) follows the window in the same sealed memory. Its bell (doorbell)
 * has a separate mapping, because the neighbours write it. Both descriptors travel in the greeting on the Unix socket:
 *
 *     client -- HELLO, its process id ----------------------> server     if the client lacks this node's window
 *            <- WELCOME, its process id, and the descriptors --
 *
 * Both frames are sealed with the secret, and each side compares the id in the frame with the one that the kernel
 * reports for the socket. So a process without the secret can't act as a man in the middle, to take a window or to pass
 * one of its own. The ids also differ between PID namespaces, so containers share no windows.
 *
 * If anything fails here, the node works without that window.
 */
#ifndef PEERAGE_SHELL_RUNTIME_WINDOW_SHARING_H
#define PEERAGE_SHELL_RUNTIME_WINDOW_SHARING_H

#include "core/cache/windows.h"
#include "shell/connection/stream.h"

struct peerage;

struct window_sharing {
    struct windows core;        /* guarded by the node's lock */
    uint64_t time_namespace;    /* guarded by the node's lock; 0 while this node uses no windows */
    /* The descriptors of this node's window and bell, for the loop thread; -1: it has none. */
    int fds[2];
    struct bell *bell;          /* stays mapped after a stop, because some hits read it without the lock */
    uint64_t starts;            /* how often the loop thread has started; each start makes a new board */
};

/* Call the first function when the node is made, and the second when no thread uses the node any more. */
void window_sharing_init(struct window_sharing *, struct cache *);
void window_sharing_deinit(struct window_sharing *);

/* Make this node's window, and accept those of others, if the node is a worker. Call this first on the loop thread,
 * because the window ends when that thread ends. */
void window_sharing_start(struct peerage *);
/* End this node's window, and stop using the others. Call this last on the loop thread. */
void window_sharing_stop(struct peerage *);
/* Call windows_follow with this process's clock, at the end of a locked section. */
void window_sharing_follow(struct window_sharing *, uint64_t ran_ms);
/* Unmap the windows of nodes that have ended. It takes the node's lock. */
void window_sharing_sweep(struct peerage *);

/* Ask for the server's window in a HELLO that is about to be queued. It takes the node's lock. */
void window_sharing_request(struct peerage *, struct stream *, struct message *hello);
/* Add this node's window to a WELCOME that is about to be queued, if the verified HELLO asks for it. */
void window_sharing_offer(struct peerage *, struct stream *, const struct message *hello, struct message *welcome);
/* Map the window that has come with a verified WELCOME, if there is one. It takes the node's lock. */
void window_sharing_accept(struct peerage *, struct stream *, const struct message *welcome);

#endif
