/* When a side ran, and whether that outdates what another side has restored.
 *
 * A host that stops leaves no loss behind, so sides.c can't tell by losses how long it was down.
 * It goes by two times:
 *
 *      running   |started ---------------- deletes, and forgets them --------------> now
 *      restored       ... ----- saved|          down          |started -----------> now
 *
 * Nodes that meet keep the earlier of each time. So sides with the same `started_ms` have met since their
 * restores, and a restore stops counting once it has met a side that ran while it was down.
 *
 * The times are by the clock of versions, and travel unchanged, so that two nodes compare the same numbers.
 */
#ifndef PEERAGE_REPLICATION_LIFETIME_H
#define PEERAGE_REPLICATION_LIFETIME_H

#include "core/base/base.h"

/* The two times that describe the history of a side's entries. */
struct lifetime {
    uint64_t saved_ms;          /* when its oldest restored entries were current; without any, started_ms */
    uint64_t started_ms;        /* since when it has been running */
};

/* Return how long the side was down before its restore, or 0 if it has restored nothing. */
static inline uint64_t lifetime_down_ms(struct lifetime t) { return t.started_ms - t.saved_ms; }

/* Return the lifetime of two sides that have met, which has the earlier of each time. */
static inline struct lifetime lifetime_merge(struct lifetime a, struct lifetime b)
{
    return (struct lifetime){min_u64(a.saved_ms, b.saved_ms), min_u64(a.started_ms, b.started_ms)};
}

/* Return the lifetime of a side after a newcomer has joined it. The newcomer's start does not count, because its
 * clock may have been set back. Some nodes of the side would then look as if they had run before the others were
 * restored. */
static inline struct lifetime lifetime_admit(struct lifetime side, struct lifetime newcomer)
{
    side.saved_ms = lifetime_down_ms(newcomer) ? min_u64(side.saved_ms, newcomer.saved_ms) : side.saved_ms;
    return side;
}

/* Return whether both sides were restored, and `a` from a file that is a horizon younger and was written while `b`
 * was down. That does not count against a `b` that had been running again for a horizon when `a` started. */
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
