/* The checks of a rate and its burst (see throttle_chaos.h). */
#include "sim/throttle_run.h"

#define SMALL_BURST_MAX 4u

static uint64_t interval_ms(const struct throttle_run *r) { return (uint64_t)r->rate.limits.interval_us / 1000; }
static uint64_t burst_ms(const struct throttle_run *r) { return interval_ms(r) * r->rate.limits.burst; }
static bool is_large(const struct throttle_run *r) { return r->rate.limits.burst > SMALL_BURST_MAX; }

/* Return whether the decider stalls alone and stays the decider, so that no entry may be forgotten. */
static bool is_shared_out(const struct throttle_run *r)
{
    return r->fault.kind == FAULT_STALLED_DECIDER && r->fault.is_alone && !r->fault.is_noticed;
}

/* Return whether a partition is the only fault, so that the entries of both sides count once it has healed. */
static bool is_split_alone(const struct throttle_run *r) { return r->fault.kind == FAULT_PARTITION && r->fault.is_alone; }

static void begin_rate(struct throttle_run *r)
{
    r->rate.limits.interval_us = 1000 * (int64_t)(20 + run_below(r, 600));
    r->rate.limits.burst = 1 + (uint32_t)run_below(r, run_below(r, 2) ? SMALL_BURST_MAX : 400);
    if (is_split_alone(r) && r->fault.is_noticed) {     /* the sides can use this burst up, and refill little of it */
        r->rate.limits.interval_us *= 20;
        r->rate.limits.burst = 40 + r->rate.limits.burst % 40;
    }
}

static bool ask_for_turn(struct throttle_run *r, struct throttle_caller *c)
{
    if (is_split_alone(r) && r->fault.is_noticed && r->net.now_ms < FAULT_AT_MS + NOTICED_AFTER_MS)
        return false;       /* the burst is kept for the two deciders */
    c->request.limits = r->rate.limits;
    if (is_large(r) && c->request.wait_ms < 0)
        c->request.wait_ms = 0;
    return !is_large(r) || run_may_spend(r, c);
}

static void count_possible_turn(struct throttle_run *r)
{
    r->rate.paid_at_latest_ms = max_u64(r->rate.paid_at_latest_ms, r->net.now_ms) + interval_ms(r);
}

/* Return how long a grant may take to become a block. */
static uint64_t lateness_ms(const struct throttle_run *r)
{
    uint64_t good_ms = max_u64(THROTTLE_LATE_MS, burst_ms(r));

    if (fault_has_delayed(r, r->net.now_ms))
        return ON_THE_WAY_MS + min_u64(good_ms, r->fault.ends_ms - FAULT_AT_MS + REPEATED_MS);
    return ON_THE_WAY_MS + (r->loss_percent ? min_u64(good_ms, REPEATED_MS) : 0);
}

static void take_turn(struct throttle_run *r, struct throttle_caller *c)
{
    struct rate_checks *s = &r->rate;
    bool is_divided = fault_has_divided(r, r->net.now_ms);

    if (r->net.now_ms < s->from_ms || (is_divided && !is_shared_out(r) && !is_split_alone(r))) {
        s->paid_ms = 0;
        return;
    }
    uint64_t granted_ms = r->net.now_ms - min_u64(lateness_ms(r), r->net.now_ms);
    s->paid_ms = max_u64(s->paid_ms, granted_ms) + interval_ms(r);
    count_possible_turn(r);
    uint64_t allowed_ms = r->net.now_ms + burst_ms(r);
    if (fault_is(r, FAULT_STALLED_DECIDER)) {
        s->taken[c->node - r->net.nodes]++;
        allowed_ms += max_u64(burst_ms(r) / 10, 1000) + r->fault.processes * interval_ms(r);
        run_require(r, s->paid_ms <= allowed_ms, "burst: the shares exceed what was left");
    } else if (!is_divided && is_shared_out(r) && r->net.now_ms > FAULT_AT_MS) {
        run_require(r, s->paid_ms <= allowed_ms, "burst: entries in a stall are forgotten");
    } else if (!is_divided && is_split_alone(r) && r->net.now_ms > FAULT_AT_MS) {
        run_require(r, s->paid_ms <= allowed_ms, "burst: the entries of one side of a partition are forgotten");
    } else if (!is_divided) {
        run_require(r, s->paid_ms <= allowed_ms, "rate: too many blocks begin");
    }
}

static uint64_t turns_left(const struct throttle_run *r)
{
    uint64_t full_ms = r->net.now_ms + burst_ms(r);

    return (full_ms - min_u64(max_u64(r->rate.paid_at_latest_ms, r->net.now_ms), full_ms)) / interval_ms(r);
}

static void refuse_turn(struct throttle_run *r, struct throttle_caller *c, enum throttle_answer answer)
{
    struct rate_checks *s = &r->rate;

    if (answer != THROTTLE_OVER_RATE || !is_large(r) || !is_shared_out(r) || !fault_keeps_steady(r))
        return;
    if (fault_is(r, FAULT_STALLED_DECIDER)) {
        uint64_t wanted = s->taken[c->node - r->net.nodes] + run_other_waiters(r, c, c->node) + 1;
        run_require(r, wanted > s->share, "burst: a process is refused its share of what was left");
    } else if (r->net.now_ms > r->fault.ends_ms + HEALED_WITHIN_MS / 2) {
        run_require(r, run_other_waiters(r, c, NULL) + 1 > turns_left(r), "burst: entries in a stall count twice");
    }
}

static void leave_turn(struct throttle_run *r, struct throttle_caller *c)
{
    if (!c->ends_ms)
        count_possible_turn(r);
}

static void crash_rate(struct throttle_run *r, struct throttle_node *node)
{
    if (throttles_stats(node->core).decides || run_is_disturbed(r)) {
        r->rate.from_ms = r->net.now_ms + ON_THE_WAY_MS;
        r->rate.paid_ms = 0;
    }
}

/* Credit the rate with a second refill for the time of the partition, because each side has had a refill of its own. */
static void heal_partition(struct throttle_run *r)
{
    r->rate.paid_ms -= min_u64(r->rate.paid_ms, r->net.now_ms - FAULT_AT_MS + interval_ms(r));
}

/* Update the bounds of the rate at the start and the end of a fault. Each caller may get a grant that a stall voids.
 * The refill during the stall belongs to the shares, whether they use it or not. */
static void step_rate(struct throttle_run *r)
{
    struct rate_checks *s = &r->rate;

    if (is_split_alone(r) && r->net.now_ms + 1 == r->fault.ends_ms + HEALED_WITHIN_MS)
        heal_partition(r);
    if (!is_shared_out(r))
        return;
    if (r->net.now_ms == FAULT_AT_MS) {
        s->paid_at_latest_ms = max_u64(s->paid_at_latest_ms, r->net.now_ms) + throttle_rate.callers * interval_ms(r);
        s->share = turns_left(r) / r->fault.processes;
    } else if (r->net.now_ms == r->fault.ends_ms) {
        s->paid_at_latest_ms = max_u64(s->paid_at_latest_ms, r->net.now_ms) + r->fault.ends_ms - FAULT_AT_MS;
    }
}

const struct throttle_subject throttle_rate = {
    .name = "rate",
    .callers = 10,
    .begin = begin_rate,
    .ask = ask_for_turn,
    .enter = take_turn,
    .refuse = refuse_turn,
    .leave = leave_turn,
    .crash = crash_rate,
    .step = step_rate,
};
