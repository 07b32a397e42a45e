/* The limits of a node that can't reach the decider. The shares of all processes add up to the fleet's limits. */
#include "core/throttle/throttle_state.h"

/* The first processes get the remainder, and none gets nothing. */
static uint32_t share_of(const struct throttles *t, uint32_t limit)
{
    uint32_t share = limit / t->processes + (t->rank < limit % t->processes);

    return limit && !share ? 1 : share;
}

struct throttle_limits shares_limits(const struct throttles *t, const struct throttle_limits *whole)
{
    struct throttle_limits limits = *whole;

    if (t->role == ROLE_SHARES) {
        limits.concurrency = share_of(t, limits.concurrency);
        limits.burst = share_of(t, limits.burst);
        limits.interval_us = earlier_of(limits.interval_us * t->processes, THROTTLE_HORIZON_MS * 1000);
    }
    return limits;
}
