/* Costs, and the checks of a quota (see throttle_chaos.h).
 *
 * Callers can't know when the decider books a cost. So the checks keep two buckets. `most` has what can be left at
 * most, and must cover each entry. `least` has what must be left at least, and must not cover a refused caller.
 */
#include "sim/throttle_run.h"

#include <math.h>

#define HOUR_MS 3600000

static double size_of(const struct throttle_run *r) { return r->quota.limits.quota; }
static double refill_in(const struct throttle_run *r, uint64_t ms) { return size_of(r) * (double)ms / (double)r->quota.limits.refill_ms; }
static double forgettable(const struct throttle_run *r) { return fmax(size_of(r) / 10, refill_in(r, 1000)); }
static double needed_by(const struct throttle_run *r, const struct throttle_caller *c) { return fmin(c->request.cost, size_of(r)); }

/* Sums over the last REPEATED_MS. */

static void add_recent(struct throttle_run *r, struct recent_sum *recent, uint64_t amount)
{
    recent->by_ms[r->net.now_ms % RECENT_MS] += amount;
    recent->sum += amount;
}

/* Return the amount that has just become too old. */
static double age_recent(struct throttle_run *r, struct recent_sum *recent)
{
    uint64_t *oldest = &recent->by_ms[(r->net.now_ms + RECENT_MS - REPEATED_MS) % RECENT_MS];
    uint64_t amount = *oldest;

    *oldest = 0;
    recent->sum -= amount;
    return (double)amount;
}

/* Callers. */

static void begin_quota(struct throttle_run *r)
{
    static const uint32_t sizes[] = {1000, 90000, 150000000};
    static const uint32_t parts[] = {2, 20, 200};
    struct quota_checks *s = &r->quota;

    s->limits = (struct throttle_limits){.burst = 1, .quota = sizes[run_below(r, ARRAY_COUNT(sizes))]};
    s->limits.refill_ms = run_below(r, 2) ? HOUR_MS : 1000 + (int64_t)run_below(r, 9000);
    s->cost_max = s->limits.quota / parts[run_below(r, ARRAY_COUNT(parts))];
    s->has_oversize = s->limits.refill_ms < 2000 && r->fault.kind != FAULT_STALLED_DECIDER;
    s->most = INFINITY;
    s->least = size_of(r);
}

static bool ask_with_cost(struct throttle_run *r, struct throttle_caller *c)
{
    struct quota_checks *s = &r->quota;

    c->request.limits = s->limits;
    c->request.cost = (uint32_t)run_below(r, s->cost_max + 1);
    if (s->has_oversize && !run_below(r, 100))
        c->request.cost += s->limits.quota;
    if (c->request.wait_ms < 0)
        c->request.wait_ms = 3000;
    return run_may_spend(r, c);
}

static bool decider_is_changing(const struct throttle_run *r, uint64_t since_ms) { return since_ms < r->quota.changed_ms + REPEATED_MS; }

/* Return how long a grant may take to become a block. */
static uint64_t lateness_ms(const struct throttle_run *r)
{
    if (fault_has_delayed(r, r->net.now_ms))
        return THROTTLE_CLAIM_MS + REPEATED_MS;
    return r->loss_percent ? REPEATED_MS : ON_THE_WAY_MS;
}

/* Return the most that the bucket can seem to have. It may have refilled behind a late grant or a surplus, and a refund
 * may be booked after an entry that has made room for it. */
static double fullest(const struct throttle_run *r)
{
    return size_of(r) + refill_in(r, lateness_ms(r)) + (double)(r->quota.refunded.sum + r->quota.surplus.sum);
}

static void check_entry(struct throttle_run *r)
{
    struct quota_checks *s = &r->quota;
    double left = s->most + 1;

    if (fault_is(r, FAULT_STALLED_DECIDER) && !r->fault.is_noticed) {
        left += forgettable(r) + (double)r->fault.processes * s->cost_max + s->surplus_in_fault;
        run_require(r, left >= 0, "quota: the shares exceed what was left");
    } else if (!fault_has_divided(r, r->net.now_ms)) {
        run_require(r, left >= 0, "quota: a block begins that it does not cover");
    }
}

/* A node that starts beside a stalled decider has a share of what is left, and not of a full bucket. */
static void check_new_node(struct throttle_run *r, const struct throttle_caller *c)
{
    struct quota_checks *s = &r->quota;
    size_t at = (size_t)(c->node - r->net.nodes);

    if (r->fault.kind != FAULT_STALLED_DECIDER || r->started_ms[at] < FAULT_AT_MS || r->net.now_ms >= r->fault.ends_ms)
        return;
    s->taken[at] += needed_by(r, c);
    if (fault_leaves_witness(r))
        run_require(r, s->taken[at] <= fmax(s->left_in_fault, 0) + forgettable(r), "quota: a new node finds the bucket refilled");
}

static void pay_estimate(struct throttle_run *r, struct throttle_caller *c)
{
    struct quota_checks *s = &r->quota;

    s->most -= needed_by(r, c);
    add_recent(r, &s->surplus, c->request.cost - (uint32_t)needed_by(r, c));
    s->least -= c->request.cost;
    if (decider_is_changing(r, r->net.now_ms))      /* the former decider may have granted it too */
        s->least -= c->request.cost;
    check_entry(r);
    check_new_node(r, c);
    run_mark_overtaken(r, c, REPEATED_MS);
}

/* A waiter that leaves may have had a grant, which counts as paid and refunded. */
static void leave_queue(struct throttle_run *r, const struct throttle_caller *c)
{
    add_recent(r, &r->quota.released, c->request.cost);
    if (decider_is_changing(r, r->net.now_ms) || caller_is_closing(r, c))
        r->quota.least -= c->request.cost;
}

static void refuse_cost(struct throttle_run *r, struct throttle_caller *c, enum throttle_answer answer)
{
    struct quota_checks *s = &r->quota;
    uint64_t until_ms = c->asked_ms + (uint64_t)c->request.wait_ms;
    bool is_early = r->net.now_ms < until_ms;
    double left = s->least - (double)(s->released.sum + s->refused.sum) - refill_in(r, REPEATED_MS) - 1;

    FOREACH_CALLER(r, other) {
        if (other == c || other->subject != c->subject || !other->ticket)
            continue;
        if (caller_waits(other))
            left -= other->request.cost;
        else if (is_early && !decider_is_changing(r, other->asked_ms) && !caller_is_closing(r, other))
            left += other->request.cost;
    }
    if (is_early)
        left += refill_in(r, until_ms - r->net.now_ms);
    if (answer == THROTTLE_CLOSED || decider_is_changing(r, r->net.now_ms) || r->net.now_ms > c->asked_ms + THROTTLE_CLAIM_MS)
        leave_queue(r, c);
    else if (c->request.wait_ms && r->net.now_ms >= min_u64(until_ms, c->asked_ms + ON_THE_WAY_MS))
        add_recent(r, &s->refused, c->request.cost);
    if (answer == THROTTLE_CLOSED || fault_has_divided(r, c->asked_ms))
        return;
    run_require(r, answer == THROTTLE_OVER_RATE, "quota: a refusal has another reason");
    if (is_early)
        run_require(r, left < needed_by(r, c), "quota: a caller is refused early, although refunds could help");
    else
        run_require(r, left < needed_by(r, c), "quota: a caller is refused, although enough is left");
}

/* What a closing node settles may not arrive. */
static void settle_cost(struct throttle_run *r, struct throttle_caller *c)
{
    struct quota_checks *s = &r->quota;
    uint32_t estimate = c->request.cost;
    uint32_t cost = run_below(r, 4) ? (uint32_t)run_below(r, estimate + estimate / 2 + 1) : estimate;

    throttles_correct_cost(c->ticket, cost);
    if (cost > estimate) {
        s->least -= cost - estimate;
        add_recent(r, &s->surplus, caller_is_closing(r, c) ? 0 : cost - estimate);
        return;
    }
    s->most += estimate - cost;
    s->left_in_fault += estimate - cost;
    add_recent(r, &s->refunded, estimate - cost);
    add_recent(r, &s->released, estimate - cost);
    if (!caller_is_closing(r, c) && !decider_is_changing(r, r->net.now_ms))
        s->least = fmin(s->least + estimate - cost, size_of(r));
}

static void leave_quota(struct throttle_run *r, struct throttle_caller *c)
{
    if (caller_waits(c))
        leave_queue(r, c);
    else if (c->node)
        settle_cost(r, c);
}

/* Faults. */

/* Refunds and grants that are on their way may get lost, and their estimates then stay paid. */
static void lose_refunds(struct throttle_run *r, const struct throttle_node *node)
{
    r->quota.least -= (double)r->quota.released.sum;
    FOREACH_CALLER(r, c) {
        if (c->subject == &throttle_quota && caller_waits(c) && (!node || c->node == node))
            r->quota.least -= c->request.cost;
    }
}

/* The decider can't tell such a grant from a block that has run, so its estimate may stay paid. */
static void lose_stranded_grants(struct throttle_run *r)
{
    FOREACH_CALLER(r, c) {
        if (c->subject == &throttle_quota && fault_strands_grant(r, c))
            r->quota.least -= c->request.cost;
    }
}

static void forget_a_tenth(struct throttle_run *r)
{
    r->quota.most = fmin(r->quota.most + forgettable(r), fullest(r));
    r->quota.left_in_fault += forgettable(r);
    r->quota.least -= forgettable(r);
}

static void crash_quota(struct throttle_run *r, struct throttle_node *node)
{
    lose_refunds(r, node);
    r->quota.surplus = (struct recent_sum){0};
    if (throttles_stats(node->core).decides || decider_is_changing(r, r->net.now_ms))
        forget_a_tenth(r);
}

static void notice_deciders(struct throttle_run *r)
{
    uint64_t deciders = 0;

    for (const struct throttle_node *node = r->net.nodes; node < r->net.nodes + THROTTLE_NET_NODES; node++) {
        if (node->core && throttles_stats(node->core).decides)
            deciders += node->member.node_id;
    }
    if (deciders == r->quota.deciders)
        return;
    r->quota.deciders = deciders;
    r->quota.changed_ms = r->net.now_ms;
    lose_refunds(r, NULL);
}

/* If the decider stalls alone, every cost must count. After any other division, each side has counted for itself,
 * and throttle_account.c checks the sum. */
static void step_division(struct throttle_run *r, double surplus)
{
    struct quota_checks *s = &r->quota;

    if (r->fault.kind != FAULT_STALLED_DECIDER || !r->fault.is_alone || r->fault.is_noticed) {
        s->most = fullest(r);
        s->least = -INFINITY;
    } else if (r->net.now_ms < r->fault.ends_ms) {
        s->surplus_in_fault += surplus;
        s->least -= refill_in(r, 1);        /* the refill belongs to the shares, used or not */
    }
    if (r->net.now_ms == FAULT_AT_MS || r->net.now_ms == r->fault.ends_ms)
        lose_refunds(r, NULL);
}

static void check_order(struct throttle_run *r)
{
    FOREACH_CALLER(r, c) {
        if (c->subject != &throttle_quota || !caller_waits(c) || !c->overtaken_ms)
            continue;
        if (!fault_has_delayed(r, c->asked_ms) && !decider_is_changing(r, c->asked_ms))
            run_require(r, r->net.now_ms < c->overtaken_ms + REPEATED_MS, "quota: a later caller enters first");
    }
}

static void step_quota(struct throttle_run *r)
{
    struct quota_checks *s = &r->quota;
    double surplus = age_recent(r, &s->surplus);

    age_recent(r, &s->refunded);
    age_recent(r, &s->released);
    age_recent(r, &s->refused);
    s->most = fmin(s->most + refill_in(r, 1) - surplus, fullest(r));
    s->least = fmin(s->least + refill_in(r, 1), size_of(r));
    s->left_in_fault = r->net.now_ms < FAULT_AT_MS ? s->most : s->left_in_fault + refill_in(r, 1);
    notice_deciders(r);
    if (r->net.now_ms == FAULT_AT_MS)
        lose_stranded_grants(r);
    if (fault_has_divided(r, r->net.now_ms))
        step_division(r, surplus);
    check_order(r);
}

const struct throttle_subject throttle_quota = {
    .name = "quota",
    .callers = 12,
    .begin = begin_quota,
    .ask = ask_with_cost,
    .enter = pay_estimate,
    .refuse = refuse_cost,
    .leave = leave_quota,
    .crash = crash_quota,
    .step = step_quota,
};
