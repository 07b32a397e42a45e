/* The circuit breaker.
 *
 *     closed --- `failures` in a row ---> open --- `rest` ---> half-open: one caller, the *trial*, enters
 *        ^                                  ^------------- at once -------'    |
 *        '------------------------------ a trial succeeds ---------------------'
 *
 * Only the count of failures is stored, because each caller compares it with its own limit.
 *
 * Nodes that can't reach each other count separately. When their counts are merged, the later outcome wins. So a
 * success leaves a version even if nothing has failed, and a count falls only if a success has come after it.
 */
#ifndef PEERAGE_THROTTLE_BREAKER_H
#define PEERAGE_THROTTLE_BREAKER_H

#include "core/throttle/throttles.h"

struct throttle_breaker {
    uint32_t failures;          /* the number of consecutive failures */
    uint32_t threshold;         /* the limit of the caller that failed last */
    int64_t rests_from_ms;      /* when the breaker opened, or last let a caller in */
    uint64_t version;           /* the version of the last outcome */
    uint64_t success_version;   /* the version of the last success */
};

static inline bool breaker_is_open(const struct throttle_breaker *b) { return b->failures && b->failures >= b->threshold; }

static inline bool breaker_is_open_for(const struct throttle_breaker *b, const struct throttle_limits *limits)
{
    return limits->failures && b->failures >= limits->failures;
}

/* Return whether the last outcome was a success. */
static inline bool breaker_has_succeeded(const struct throttle_breaker *b) { return b->version && !b->failures; }

void breaker_begin_trial(struct throttle_breaker *, int64_t now_ms);
/* If the last trial was granted within `slack_ms` before `granted_ms`, allow a new trial at once, and return true. */
bool breaker_cancel_trial(struct throttle_breaker *, const struct throttle_limits *, int64_t granted_ms, int64_t slack_ms);
void breaker_count_failure(struct throttle_breaker *, const struct throttle_limits *, int64_t now_ms, uint64_t version);
void breaker_count_success(struct throttle_breaker *, uint64_t version);
/* Merge a copy, and keep the later outcome. Returns whether the two differed, and one of them had failures. */
bool breaker_merge(struct throttle_breaker *, const struct throttle_breaker *copy);

#endif
