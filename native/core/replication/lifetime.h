/* Decides whether entries that were restored from files are too old to be merged with those of another *side*, a
 * group of nodes that have stayed connected.
 *
 * sides.c normally measures a separation from the moment when a member vanished. A host that shuts down gracefully
 * leaves no such record. So each side also keeps two times: when its entries were saved, and when it started.
 *
 *      running   |started ---------------- deletes, and forgets them --------------> now
 *      restored       ... ----- saved|          down          |started -----------> now
 *
 * Nodes that meet keep the earlier of each time. So sides with the same `started_ms` have met since their
 * restores, and a restore stops counting once it has met a side that ran while it was down.
 *
 * Both times are read from the version clock (clock.c), and are sent unchanged, so that two nodes compare the same
 * numbers.
 */
#ifndef PEERAGE_REPLICATION_LIFETIME_H
#define PEERAGE_REPLICATION_LIFETIME_H

#include "core/base/base.h"

/* When a side (a group of connected nodes) saved the entries that it has restored, and when it started. */
struct lifetime {
    uint64_t saved_ms;          /* when the oldest restored entries were saved; started_ms if none were restored */
    uint64_t started_ms;        /* when the side started to run */
};

/* Return how long the side was down before its restore, or 0 if it has restored nothing. */
static inline uint64_t lifetime_down_ms(struct lifetime t) { return t.started_ms - t.saved_ms; }

/* Return the lifetime of two sides that have met, which has the earlier of each time. */
static inline struct lifetime lifetime_merge(struct lifetime a, struct lifetime b)
{
    return (struct lifetime){min_u64(a.saved_ms, b.saved_ms), min_u64(a.started_ms, b.started_ms)};
}

/* Return the lifetime of a side after a new node has joined it. If the newcomer has restored entries, the earlier
 * `saved_ms` is kept.
 *
 * The newcomer's `started_ms` is ignored, because its clock may have been set back. Some nodes of the side would
 * then seem to have been running before the others were restored. */
static inline struct lifetime lifetime_admit(struct lifetime side, struct lifetime newcomer)
{
    side.saved_ms = lifetime_down_ms(newcomer) ? min_u64(side.saved_ms, newcomer.saved_ms) : side.saved_ms;
    return side;
}

/* Return whether side `a` has restored much newer files than side `b`, so that the entries of `b` are outdated.
 *
 * That is so if `a` was saved while `b` was down, and more than `horizon_ms` after `b` was saved. The exception is a
 * `b` that had already been running again for more than `horizon_ms` when `a` started. */
static inline bool lifetime_is_younger(struct lifetime a, struct lifetime b, uint32_t horizon_ms)
{
    return lifetime_down_ms(a) && a.saved_ms > b.saved_ms + horizon_ms && a.saved_ms < b.started_ms &&
           a.started_ms <= b.started_ms + horizon_ms;
}

/* Return how long `a` has run without `b`, if `a` was running when `b` was restored. Otherwise return 0. */
static inline uint64_t lifetime_run_without_ms(struct lifetime a, struct lifetime b, uint64_t clock_ms)
{
    uint64_t since_ms = max_u64(a.started_ms, b.saved_ms);

    return lifetime_down_ms(b) && a.started_ms < b.started_ms ? clock_ms - min_u64(since_ms, clock_ms) : 0;
}

#endif
