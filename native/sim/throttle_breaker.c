/* An upstream that fails, and the checks of its circuit breaker (see throttle_chaos.h).
 *
 * Callers can't know in which order nearly simultaneous outcomes have reached the decider. So the checks keep two
 * bounds of the count of consecutive failures. Nobody may be refused while `most` is below the limit, and only trials
 * may enter once `least` has reached it.
 *
 * Most runs have outages at random times. If a fault divides the nodes for long, the run follows a script, its *story*:
 * one node, the *loner*, fails in one half of the fault, and nodes that it can't reach succeed in the other half.
 */
#include "sim/throttle_run.h"

#define STORY_MS_MIN 3000u
#define STORY_GAP_MS 600u           /* nobody calls for this long before the end of each half */

static void begin_breaker(struct throttle_run *r)
{
    struct breaker_checks *s = &r->breaker;
    bool divides = r->fault.kind == FAULT_PARTITION || r->fault.kind == FAULT_STALLED_DECIDER;

    s->limits = (struct throttle_limits){.burst = 1, .failures = 1 + (uint32_t)run_below(r, 3)};
    s->limits.rest_ms = 600 + (int64_t)run_below(r, 1000);
    if (divides && r->fault.is_alone && r->fault.ends_ms > FAULT_AT_MS + STORY_MS_MIN) {
        s->story = run_below(r, 2) ? STORY_FAILURES_FIRST : STORY_SUCCESSES_FIRST;
        s->limits.rest_ms = 60000;
    }
}

static const struct throttle_node *loner(const struct throttle_run *r)
{
    const struct throttle_node *node = r->net.nodes;

    if (r->fault.kind == FAULT_PARTITION)
        return r->fault.node;
    while (node < r->net.nodes + THROTTLE_NET_NODES - 1 && (!node->core || node == r->fault.node))
        node++;
    return node;
}

/* Choose the caller's outcome by the story, and return whether the caller takes part in the story now. */
static bool cast_in_story(struct throttle_run *r, struct throttle_caller *c)
{
    uint64_t middle_ms = (FAULT_AT_MS + r->fault.ends_ms) / 2;
    bool is_first_half = r->net.now_ms < middle_ms;

    if (!fault_has_divided(r, r->net.now_ms))
        return true;
    if (r->net.now_ms + STORY_GAP_MS > (is_first_half ? middle_ms : r->fault.ends_ms))
        return false;
    if (is_first_half == (r->breaker.story == STORY_FAILURES_FIRST)) {
        c->outcome = THROTTLE_FAILED;
        return c->node == loner(r);
    }
    return c->node != loner(r) && !(r->net.cut_off >> (c->node - r->net.nodes) & 1);
}

/* Return whether a block that begins now may run in a node that takes no calls. Such a node hears of no failure until
 * its lease ends, so the block must be reported for the checks to hold. */
static bool may_miss_counts(const struct throttle_run *r, const struct throttle_caller *c)
{
    if (r->fault.kind != FAULT_ONE_WAY)
        return false;
    if (r->net.now_ms < FAULT_AT_MS)
        return r->net.now_ms + BLOCK_MS_MAX >= FAULT_AT_MS;
    return c->node == r->fault.node && r->net.now_ms < r->fault.ends_ms + REPEATED_MS;
}

/* Return whether the caller's worker must know by itself that nothing has failed, and has known so since `since_ms`. */
static bool knows_health(const struct throttle_run *r, const struct throttle_caller *c, uint64_t since_ms)
{
    const struct breaker_checks *s = &r->breaker;
    uint64_t granted_ms = s->granted_ms[c->node - r->net.nodes];
    bool is_worker = !c->node->member.guest && !c->node->member.joining;
    bool has_lease = granted_ms > r->net.disturbed_ms + REPEATED_MS && r->net.now_ms < granted_ms + THROTTLE_LEASE_MS / 2;

    return c->request.may_go_unreported && is_worker && has_lease && granted_ms < since_ms && !fault_has_delayed(r, granted_ms) &&
           !s->most && since_ms > s->cleared_ms + REPEATED_MS;
}

static bool ask_breaker(struct throttle_run *r, struct throttle_caller *c)
{
    struct breaker_checks *s = &r->breaker;

    c->request.limits = s->limits;
    c->request.may_go_unreported = run_below(r, 4) && !may_miss_counts(r, c);
    c->must_be_silent = knows_health(r, c, r->net.now_ms);
    if (c->request.wait_ms < 0)
        c->request.wait_ms = 0;
    if (s->story != STORY_OUTAGES)
        return cast_in_story(r, c);
    if (r->net.now_ms < s->outage_until_ms)
        c->outcome = THROTTLE_FAILED;
    return true;
}

static bool is_surely_open(const struct breaker_checks *s, uint64_t at_ms)
{
    return s->least >= s->limits.failures && at_ms > s->opened_ms + REPEATED_MS;
}

static void enter_breaker(struct throttle_run *r, struct throttle_caller *c)
{
    struct breaker_checks *s = &r->breaker;

    if (c->entered_ms > c->asked_ms)
        s->granted_ms[c->node - r->net.nodes] = max_u64(s->granted_ms[c->node - r->net.nodes], c->asked_ms);
    if (s->story != STORY_OUTAGES)
        c->ends_ms = r->net.now_ms + 1 + run_below(r, 100);
    else if (s->most >= s->limits.failures)      /* a long trial may meet a change of the decider */
        c->ends_ms = r->net.now_ms + 1 + run_below(r, BLOCK_MS_MAX);
    if (!is_surely_open(s, c->asked_ms) || fault_has_divided(r, c->asked_ms))
        return;
    bool has_rested = r->net.now_ms + ON_THE_WAY_MS >= s->rests_from_ms + (uint64_t)s->limits.rest_ms;
    bool may_be_earlier_trial = fault_has_delayed(r, r->net.now_ms) && c->asked_ms + (uint64_t)s->limits.rest_ms <= r->net.now_ms;
    if (s->story == STORY_OUTAGES)
        run_require(r, has_rested || may_be_earlier_trial, "breaker: a block begins during the rest");
    else
        run_require(r, has_rested, "breaker: an earlier success wins over later failures");
    s->rests_from_ms = max_u64(s->rests_from_ms, c->asked_ms);
}

static void refuse_breaker(struct throttle_run *r, struct throttle_caller *c, enum throttle_answer answer)
{
    struct breaker_checks *s = &r->breaker;

    if (answer != THROTTLE_BREAKER_OPEN || c->asked_ms <= s->cleared_ms + REPEATED_MS || fault_has_divided(r, c->asked_ms))
        return;
    if (s->story == STORY_OUTAGES)
        run_require(r, s->most >= s->limits.failures, "breaker: it is open after a success");
    else
        run_require(r, s->most >= s->limits.failures, "breaker: earlier failures win over a later success");
}

static void count_failure(struct throttle_run *r, const struct throttle_caller *c)
{
    struct breaker_checks *s = &r->breaker;
    bool is_divided = fault_has_divided(r, r->net.now_ms);
    bool is_counted = s->story != STORY_OUTAGES || !(fault_has_delayed(r, c->asked_ms) || run_is_disturbed(r));

    s->failed_ms = r->net.now_ms;
    s->most += is_divided ? s->limits.failures : 1;     /* a partitioned node may have missed the last success */
    if (!is_counted || r->net.now_ms <= s->succeeded_ms + REPEATED_MS || ++s->least != s->limits.failures)
        return;
    s->opened_ms = r->net.now_ms;
    s->rests_from_ms = s->closed_ms;
}

static void count_success(struct throttle_run *r, const struct throttle_caller *c)
{
    struct breaker_checks *s = &r->breaker;
    bool is_no_trial = c->entered_ms <= s->closed_ms && c->asked_ms > s->cleared_ms + REPEATED_MS;
    bool has_one_decider = !fault_has_delayed(r, c->asked_ms) && r->net.disturbed_ms + REPEATED_MS < c->asked_ms;
    bool is_in_doubt = s->story == STORY_OUTAGES && fault_has_divided(r, c->asked_ms);

    s->succeeded_ms = r->net.now_ms;
    if (!(is_no_trial && has_one_decider && is_surely_open(s, r->net.now_ms)))
        s->least = 0;
    if (s->most && c->asked_ms > s->failed_ms + REPEATED_MS && !caller_is_closing(r, c) && !is_in_doubt) {
        s->most = 0;
        s->cleared_ms = r->net.now_ms;
    }
}

static void leave_breaker(struct throttle_run *r, struct throttle_caller *c)
{
    c->must_be_silent &= c->node && c->outcome == THROTTLE_SUCCEEDED && knows_health(r, c, c->asked_ms);
    if (c->node && c->outcome == THROTTLE_FAILED)
        count_failure(r, c);
    else if (c->node && c->outcome == THROTTLE_SUCCEEDED)
        count_success(r, c);
}

/* A crash may lose the last trial, the last success, and a count below the limit. */
static void crash_breaker(struct throttle_run *r, struct throttle_node *node)
{
    struct breaker_checks *s = &r->breaker;

    (void)node;
    s->rests_from_ms = min_u64(s->rests_from_ms, s->story == STORY_OUTAGES ? 0 : s->closed_ms);
    s->most = (uint32_t)max_u64(s->most, s->limits.failures - (r->net.now_ms > s->cleared_ms + REPEATED_MS));
}

static void step_breaker(struct throttle_run *r)
{
    struct breaker_checks *s = &r->breaker;
    bool is_shaken = r->net.disturbed_ms + 1 >= r->net.now_ms || fault_has_delayed(r, r->net.now_ms);

    if (s->most < s->limits.failures && r->net.now_ms > s->cleared_ms + REPEATED_MS)
        s->closed_ms = r->net.now_ms;
    if (s->story != STORY_OUTAGES)
        return;
    if (is_shaken && !is_surely_open(s, r->net.now_ms))
        s->least = 0;
    if (!run_below(r, 3000))
        s->outage_until_ms = r->net.now_ms + run_below(r, 2000);
}

const struct throttle_subject throttle_breaker = {
    .name = "breaker",
    .callers = 10,
    .begin = begin_breaker,
    .ask = ask_breaker,
    .enter = enter_breaker,
    .refuse = refuse_breaker,
    .leave = leave_breaker,
    .crash = crash_breaker,
    .step = step_breaker,
};
