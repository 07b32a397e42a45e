/* The rate limit, by the generic cell rate algorithm (ITU-T I.371).
 *
 * Its debt is rescaled to each caller's own interval, so a deploy that raises a rate need not wait out the old one.
 */
#ifndef PEERAGE_THROTTLE_RATE_H
#define PEERAGE_THROTTLE_RATE_H

#include "core/throttle/alarms.h"
#include "core/throttle/throttles.h"

struct throttle_rate {
    int64_t began_us;           /* when the last block began */
    int64_t debt_us;            /* this long after `began_us`, the whole burst is available again */
    int64_t interval_us;        /* the interval of that block's caller; 0: no block has begun */
    /* The period whose refill the returned turns have lost; it is not sent to other nodes. */
    int64_t lost_from_us, lost_until_us;
};

/* Return the time of the first turn from `from_us` on, for a caller that has `ahead` other callers before it. */
int64_t rate_turn_us(const struct throttle_rate *, const struct throttle_limits *, uint32_t ahead, int64_t from_us);
void rate_count_entries(struct throttle_rate *, const struct throttle_limits *, uint32_t count, int64_t at_us);
/* Return how many turns are missing from the burst, rounded up. */
uint64_t rate_used_turns(const struct throttle_rate *, int64_t at_us);
/* Give back the turn of a block that never began. It loses the refill from `counted_us` to the last entry, since the bucket
 * might have been full without it. A bucket refills only once, so several returned turns lose each moment only once. */
void rate_return_turn(struct throttle_rate *, const struct throttle_limits *, int64_t counted_us, int64_t now_us);
/* Keep the later entry, with the greater of both debts. Each debt first gets the turns that it lacks of the other copy,
 * as far as that copy's own refill has not made up for them. */
void rate_merge(struct throttle_rate *, const struct throttle_rate *copy, double own_lack, double copy_lack);

/* Return when the whole burst is available again. */
static inline int64_t rate_full_ms(const struct throttle_rate *rate) { return (rate->began_us + rate->debt_us) / 1000; }

#endif
