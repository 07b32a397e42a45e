/* Absence: the time in which a client should have run and did not, because its event loop was busy or its
 * process had no CPU.
 *
 * Meanwhile it neither greets, nor sends, nor reads, so a healthy peer would look silent. The caller
 * would then load what others load too, just when it is overloaded. So this time does not count against
 * the peer. That has a limit for each wait, or a caller that is always late would never fail over.
 *
 * A client is absent from the time for which it has set its timer until it runs. An event loop that waits
 * for a peer sets it a heartbeat ahead.
 */
#ifndef PEERAGE_SHELL_CLIENT_ABSENCE_H
#define PEERAGE_SHELL_CLIENT_ABSENCE_H

#include "core/base/base.h"

/* While it waits for a peer, an event loop sets its timer at most so far ahead. */
#define ABSENCE_HEARTBEAT_MS 20u
/* One wait for a peer is extended by at most so much absence. */
#define ABSENCE_EXTENSION_MS_MAX 3000u
/* After an absence of this length, a peer may have given up on the client's connection. */
#define ABSENCE_LONG_MS 500u

/* The total absence of one client. */
struct absence {
    uint64_t ended_ms;          /* the sum of the absences that are over */
    uint64_t expected_ms;       /* when the next absence would begin; NEVER_MS: the client waits for no peer */
    uint64_t returned_ms;       /* when the last long absence ended; 0: there was none */
};

/* The extension of one wait for a peer, which makes up for the client's absence. */
struct wait_extension {
    uint64_t seen_ms;           /* absence_total_ms at the last wait_extension_take */
    uint64_t left_ms;           /* by how much the wait may still be extended */
};

/* Return the client's total absence so far, including one that is still going on. */
static inline uint64_t absence_total_ms(const struct absence *a, uint64_t now_ms)
{
    return a->ended_ms + now_ms - min_u64(a->expected_ms, now_ms);
}

/* Note that the client should run again at `at_ms`, or earlier. */
static inline void absence_expect(struct absence *a, uint64_t at_ms)
{
    a->expected_ms = min_u64(a->expected_ms, at_ms);
}

/* Note that the client runs, which ends its absence. */
static inline void absence_end(struct absence *a, uint64_t now_ms)
{
    uint64_t total_ms = absence_total_ms(a, now_ms);

    *a = (struct absence){total_ms, NEVER_MS, total_ms - a->ended_ms >= ABSENCE_LONG_MS ? now_ms : a->returned_ms};
}

/* Return whether the client is just back from an absence in which a peer may have given up on its connection. */
static inline bool absence_was_long(struct absence a, uint64_t now_ms)
{
    absence_end(&a, now_ms);
    return a.returned_ms && now_ms - a.returned_ms <= ABSENCE_LONG_MS;
}

/* Begin the extension of a new wait. */
static inline struct wait_extension wait_extension_begin(const struct absence *a, uint64_t now_ms)
{
    return (struct wait_extension){absence_total_ms(a, now_ms), ABSENCE_EXTENSION_MS_MAX};
}

/* Return by how much to extend a wait: the absence since the last call, up to the limit. */
static inline uint64_t wait_extension_take(struct wait_extension *e, const struct absence *a, uint64_t now_ms)
{
    uint64_t total_ms = max_u64(absence_total_ms(a, now_ms), e->seen_ms);
    uint64_t ms = min_u64(total_ms - e->seen_ms, e->left_ms);

    *e = (struct wait_extension){total_ms, e->left_ms - ms};
    return ms;
}

#endif
