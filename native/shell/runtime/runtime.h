/* One node with its threads: `peerage` of the public header.
 *
 *   lock          guards the store, flights and member list of `node`, the clients' queues and the
 *                 permits. It is held for microseconds: nobody hashes, sends, waits or calls the
 *                 application under it. Take it through locked.h, which delivers the effects, or
 *                 by shell_lock if there are none. Both first apply the neighbours' posts.
 *   loop thread   alone uses the membership of `node` and struct loop.
 *   life          guards start and close, and what only they change.
 *   bus_lock      guards `bus`, `relays` and the inboxes. Take it through inbox.h. Only one function of the
 *                 application runs under it: that of peerage_set_release, which takes no lock.
 *
 * Take `life` before `lock`, and `lock` before `bus_lock`. The locks of mailbox, notices and pool come
 * last.
 */
#ifndef PEERAGE_SHELL_RUNTIME_RUNTIME_H
#define PEERAGE_SHELL_RUNTIME_RUNTIME_H

#include <pthread.h>
#include <stdatomic.h>

#include "core/membership/listed_hosts.h"
#include "core/node/node.h"
#include "peerage.h"
#include "shell/connection/idle_connections.h"
#include "shell/runtime/journaling.h"
#include "shell/runtime/mailbox.h"
#include "shell/runtime/notices.h"
#include "shell/runtime/overdraft.h"
#include "shell/runtime/overload.h"
#include "shell/runtime/rostering.h"
#include "shell/runtime/settings.h"
#include "shell/runtime/totals.h"
#include "shell/runtime/window_sharing.h"

#define OWN_HOSTS_MAX 64u
#define CATCH_UP_MS_MAX 2000u       /* requests wait no longer for peerage_caught_up */

/* How far the callback thread has searched the store for expired entries (callback_thread.c). */
struct sweep {
    uint64_t due_ms;                /* the next step */
    uint64_t left;                  /* entries to look at in this round */
    uint64_t freed_bytes;           /* not given back to the system yet */
};

struct peerage {
    unsigned fork_count;            /* peerage_fork_count when it was made */
    struct settings settings;
    pthread_mutex_t lock;
    struct node *node;
    pthread_mutex_t bus_lock;
    uint64_t bus_idle_until_ms;     /* the bus has no step before that; whoever uses it sets 0 */
    struct bus *bus;
    pthread_cond_t bus_used;        /* by the loop thread: peerage_flush_messages waits for it */
    struct list clients, idle_clients;  /* struct completions by of_node */
    unsigned idle_count;
    struct completions *load_client;   /* runs the registered async loaders, or NULL */
    struct map permits;             /* struct permit by its load id */
    pthread_cond_t take;            /* loader threads wait in peerage_take */
    unsigned takers_parked, takes_owed;
    pthread_cond_t changed;         /* a phase or a flight has ended: start and close wait for it */
    struct effects outbox;          /* what the loop thread has yet to send for others (locked.h) */
    struct snapshot_file *journal;  /* of peerage_journal, or NULL. Written under the lock, so that no
                                       write returns before it is there */
    struct journaling journaling;
    struct rostering *rostering;    /* NULL: it has no state directory. Changes under `life` and the lock */
    struct listed_hosts listed_hosts;   /* a copy of membership's, for their file */
    struct overdraft overdraft;
    struct window_sharing windows;
    bool catches_up;                /* the application calls peerage_caught_up */
    uint64_t paused_epoch;          /* of the list in which the last worker had left this guest */
    atomic_bool restored;           /* it has merged a snapshot */
    bool closed;                    /* no new questions */
    uint64_t loop_wakes_ms;         /* when the loop thread checks flights; NEVER_MS: never */
    uint64_t early_wakes_ms;        /* when the callback thread begins early refreshes, if no loop thread does */
    atomic_uint_fast64_t hits_again;    /* of peerage_hit_again, which takes no lock */
    atomic_uint_fast64_t away_ms;   /* if this passes, the process has stalled (stalls.h). NEVER_MS:
                                       it does not matter. Written under the lock */
    uint64_t dead_ms;               /* if this passes too, the others may have declared it dead */
    uint64_t advanced_ms;           /* the steps of the clock that were no standstill */
    struct sweep sweep;             /* only for the callback thread */
    struct overload overload;
    struct totals totals;
    struct redis_totals redis;
    struct notices notices;
    struct mailbox mailbox;
    struct connection_pool pool;
    struct list relays;             /* struct stream by `of`, for peerage_relay_accept; bus_lock */
    struct intake intake;           /* of all connections */
    /* Set before the loop thread runs, then constant until it has ended. */
    pthread_mutex_t life;
    struct loop *loop;              /* NULL: not running */
    pthread_t thread;
    bool thread_runs;
    uint64_t node_id;
    struct addr self;
    struct addr own_hosts[OWN_HOSTS_MAX];
    size_t own_hosts_count;
    atomic_int state;               /* enum peerage_state */
};

/* Return how long a wait for a peer goes on after its deadline (overload.h). */
static inline uint32_t shell_grace_ms(struct peerage *p, uint64_t now_ms)
{
    return overload_grace_ms(&p->overload, p->settings.timeout_ms, now_ms);
}

/* Was this node inherited from the parent of a fork? */
static inline bool shell_is_foreign(const struct peerage *p)
{
    return p->fork_count != peerage_fork_count;
}

/* Run an empty locked section, which applies the posts (locked.c). */
void locked_catch_up(struct peerage *);

/* Take the node's lock, once the node has applied every write that has returned (core/cache/posts.h). A forked child
 * has no bell to look at. */
static inline void shell_lock(struct peerage *p)
{
    if (!shell_is_foreign(p) && posts_are_due(&p->windows.core.posts))
        locked_catch_up(p);
    pthread_mutex_lock(&p->lock);
}

#endif
