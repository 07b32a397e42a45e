/* The limits of a node that can't reach the decider. The shares of all processes add up to the fleet's limits.
 *
 * A share of a burst or a quota is a smaller bucket that fills as much more slowly. It begins as full as the node's copy of the
 * fleet's bucket is. The node also counts its entries in that copy, which it may save, or give to an older release.
 *
 * Copies merge by their maximum, so they can't add up what several nodes have used. Therefore the node's next session
 * begins with a CHARGE, ahead of the copy. It has the entries that the share's own refill has not made up for.
 */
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
        limits.quota = share_of(t, limits.quota);
        limits.interval_us = earlier_of(limits.interval_us * t->processes, THROTTLE_HORIZON_MS * 1000);
    }
    return limits;
}

void shares_take(struct throttles *t, struct throttle_gate *g)
{
    if (t->role != ROLE_SHARES || g->share.is_taken)
        return;
    g->share = (struct gate_share){.is_taken = true, .rate = g->memo.rate, .quota = g->memo.quota};
    g->share.rate.interval_us = earlier_of(g->memo.rate.interval_us * t->processes, THROTTLE_HORIZON_MS * 1000);
    g->share.quota.size = share_of(t, g->memo.quota.size);
    if (g->memo.quota.size)
        g->share.quota.used *= (double)g->share.quota.size / g->memo.quota.size;
}

void shares_count_entry(struct throttles *t, struct throttle_gate *g, const struct throttle_limits *whole, int64_t at_us)
{
    if (t->role != ROLE_SHARES || !whole->interval_us)
        return;
    struct throttle_limits limits = shares_limits(t, whole);
    rate_count_entries(&g->share.rate, &limits, 1, at_us);
    memo_keep_until(&g->memo, rate_full_ms(&g->share.rate) + 1);
    g->share.untold.turns += g->share.untold.turns < UINT32_MAX;
    g->share.limits.interval_us = whole->interval_us;
}

void shares_return_turn(struct throttles *t, struct throttle_gate *g, const struct throttle_limits *whole, int64_t granted_us)
{
    if (t->role != ROLE_SHARES || !whole->interval_us)
        return;
    struct throttle_limits limits = shares_limits(t, whole);
    shares_take(t, g);
    rate_return_turn(&g->share.rate, &limits, granted_us, t->now_ms * 1000);
    g->share.untold.turns -= g->share.untold.turns > 0;
}

void shares_charge(struct throttles *t, struct throttle_gate *g, const struct throttle_limits *whole, int64_t units)
{
    if (t->role != ROLE_SHARES)
        return;
    struct throttle_limits limits = shares_limits(t, whole);
    shares_take(t, g);
    quota_charge(&g->share.quota, &limits, units, t->now_ms);
    memo_keep_until(&g->memo, quota_full_ms(&g->share.quota) + 1);
    g->share.untold.units += units;
    g->share.limits.quota = whole->quota;
    g->share.limits.refill_ms = whole->refill_ms;
}

bool shares_end(struct throttles *t, struct throttle_gate *g, struct throttle_record *charge)
{
    if (!g->share.is_taken)
        return false;
    *charge = (struct throttle_record){.kind = THROTTLE_CHARGE, .name = gate_name(g), .limits = g->share.limits};
    charge->limits.burst = 1;
    charge->charge.turns = (uint32_t)min_u64(g->share.untold.turns, rate_used_turns(&g->share.rate, t->now_ms * 1000));
    charge->charge.units = earlier_of(g->share.untold.units, (int64_t)(quota_used(&g->share.quota, t->now_ms) + 0.5));
    g->share = (struct gate_share){0};
    return (charge->charge.turns || charge->charge.units) && throttles_keep(t, THROTTLE_RULE_CHARGES);
}

void shares_drop(struct throttles *t)
{
    LIST_FOREACH(&t->gates.all, l)
        MAP_ELEMENT(l, struct throttle_gate, of_name)->share = (struct gate_share){0};
}
