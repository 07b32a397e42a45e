/* Counts turns and costs in the fleet's buckets, or in this node's share of them.
 *
 * Copies of a bucket merge by their maximum, so they can't add up what several nodes have used. Therefore only the
 * decider writes a bucket. What a node uses beyond the decider's grants travels as a CHARGE record: the difference
 * between a block's estimate and its real cost, or the entries of a share.
 *
 * A new decider puts charges aside until its roll call has merged all copies, since a later copy would swallow them.
 */
#include "core/throttle/throttle_state.h"

/* Longer than a roll call. */
#define ASIDE_MS_MAX (4 * THROTTLE_DISPUTE_MS)

static int64_t within_units_max(int64_t units) { return later_of(-(int64_t)QUOTA_USED_MAX, earlier_of(units, (int64_t)QUOTA_USED_MAX)); }

void charges_add_up(struct gate_charges *sum, const struct throttle_limits *limits, struct throttle_charge charge)
{
    if (limits->interval_us) {
        sum->limits.interval_us = limits->interval_us;
        sum->limits.burst = limits->burst;
        sum->charge.turns = (uint32_t)min_u64((uint64_t)sum->charge.turns + charge.turns, UINT32_MAX);
    }
    if (limits->quota) {
        sum->limits.quota = limits->quota;
        sum->limits.refill_ms = limits->refill_ms;
        sum->charge.units = within_units_max(sum->charge.units + charge.units);
    }
    sum->limits.burst = (uint32_t)max_u64(sum->limits.burst, 1);
}

static void write_quota(struct throttles *t, struct throttle_gate *g, const struct throttle_limits *limits, int64_t units)
{
    struct throttle_quota *quota = &g->memo.quota;

    if (!limits->quota)
        return;
    quota_charge(quota, limits, units, t->now_ms);
    quota->author = t->node_id;
    quota->version = throttles_next_version(t);
    memo_keep_until(&g->memo, quota_full_ms(quota) + 1);
    names_show(t, g);
}

void charges_count_entry(struct throttles *t, const struct throttle_ticket *ticket, int64_t at_us)
{
    struct throttle_gate *g = ticket->gate;

    if (!ticket->limits.interval_us && !ticket->limits.quota)
        return;
    if (t->role == ROLE_SHARES) {
        shares_count(t, g, &ticket->limits, (struct throttle_charge){1, ticket->cost}, at_us);
        return;
    }
    memo_count_turns(&g->memo, &ticket->limits, 1, at_us);
    write_quota(t, g, &ticket->limits, ticket->cost);
    copies_refresh(t, g, ticket->limits.burst);
}

static void put_aside(struct throttles *t, struct throttle_gate *g, const struct throttle_limits *limits, struct throttle_charge charge)
{
    charges_add_up(&g->aside, limits, charge);
    memo_keep_until(&g->memo, t->now_ms + ASIDE_MS_MAX + t->config.timeout_ms);
}

static void write_buckets(struct throttles *t, struct throttle_gate *g, const struct throttle_limits *limits, struct throttle_charge charge)
{
    memo_count_turns(&g->memo, limits, charge.turns, t->now_ms * 1000);
    write_quota(t, g, limits, charge.units);
    copies_refresh(t, g, limits->burst);
    names_mark_changed(t, g);
}

void charges_count(struct throttles *t, struct throttle_gate *g, const struct throttle_limits *limits, struct throttle_charge charge)
{
    if (!charge.turns && !charge.units)
        return;
    if (t->role == ROLE_SHARES)
        shares_count(t, g, limits, charge, t->now_ms * 1000);
    else if (t->role == ROLE_REPORTS)
        reporter_charge(t, &(struct throttle_record){.kind = THROTTLE_CHARGE, .name = gate_name(g), .limits = *limits, .charge = charge});
    else if (t->decider.roll_call != ROLL_CALL_ENDED)
        put_aside(t, g, limits, charge);
    else
        write_buckets(t, g, limits, charge);
}

void charges_return_grant(struct throttles *t, const struct throttle_ticket *ticket, int64_t granted_us)
{
    struct throttle_gate *g = ticket->gate;

    if (t->role == ROLE_SHARES)
        shares_return_turn(t, g, &ticket->limits, granted_us);
    else
        rate_return_turn(&g->memo.rate, &ticket->limits, granted_us, t->now_ms * 1000);
    charges_count(t, g, &ticket->limits, (struct throttle_charge){.units = -(int64_t)ticket->cost});
}

struct gate_charges charges_collect(struct throttles *t, struct throttle_gate *g)
{
    struct gate_charges sum = shares_collect(t, g);

    charges_add_up(&sum, &g->aside.limits, g->aside.charge);
    g->aside = (struct gate_charges){0};
    return sum;
}

void charges_write_all(struct throttles *t)
{
    LIST_FOREACH(&t->gates.all, l) {
        struct throttle_gate *g = MAP_ELEMENT(l, struct throttle_gate, of_name);
        struct gate_charges sum = charges_collect(t, g);
        if (sum.charge.turns || sum.charge.units)
            write_buckets(t, g, &sum.limits, sum.charge);
    }
}
