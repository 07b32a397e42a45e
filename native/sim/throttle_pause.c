/* Pauses and resumes, and their checks (see throttle_chaos.h). */
#include "sim/throttle_run.h"

#define HOPS_MS (5 * ON_THE_WAY_MS)     /* each hop lengthens a pause by its time on the way */

static void begin_pauses(struct throttle_run *r) { list_init(&r->pause.waiter.link); }

/* Return from when the last pause or resume must be in force. */
static uint64_t known_ms(const struct throttle_run *r)
{
    uint64_t returned_ms = r->pause.returned_ms;
    bool is_disturbed = r->net.disturbed_ms + REPEATED_MS > returned_ms;

    return returned_ms + (is_disturbed || fault_has_delayed(r, returned_ms) ? REPEATED_MS : ON_THE_WAY_MS);
}

static bool ask_without_limits(struct throttle_run *r, struct throttle_caller *c)
{
    c->request.may_go_unreported = run_below(r, 4);
    return true;
}

/* Return whether the node is a worker that takes no calls, and so misses pauses. It goes by its own copy, because the
 * fault is shorter than THROTTLE_LEASE_MS. */
static bool may_miss_notes(const struct throttle_run *r, const struct throttle_node *node)
{
    bool is_walled = r->fault.kind == FAULT_ONE_WAY && node == r->fault.node && fault_has_delayed(r, r->net.now_ms);

    return is_walled && !node->member.guest;
}

/* Return whether the last pause must have reached this node before it returned. */
static bool has_answered_note(const struct throttle_run *r, const struct throttle_node *node)
{
    return !node->member.guest && r->pause.was_undisturbed && !fault_has_delayed(r, r->pause.returned_ms);
}

static void enter_unpaused(struct throttle_run *r, struct throttle_caller *c)
{
    uint64_t now_ms = r->net.now_ms;

    if (fault_has_divided(r, now_ms) || may_miss_notes(r, c->node))
        return;
    if (now_ms > known_ms(r) || has_answered_note(r, c->node))
        run_require(r, now_ms >= r->pause.until_ms, "pause: a block begins");
}

static void refuse_paused(struct throttle_run *r, struct throttle_caller *c, enum throttle_answer answer)
{
    if (answer != THROTTLE_PAUSED)
        return;
    run_require(r, c->asked_ms < r->pause.latest_end_ms + HOPS_MS, "pause: it has outlasted its end");
    if (!fault_has_divided(r, c->asked_ms) && c->asked_ms > known_ms(r))
        run_require(r, !r->pause.is_resumed, "pause: it has outlasted a resume");
}

/* Expect no pause or resume after a crash that follows a partition, because the crashed node may be the only one that
 * had the last of them. */
static void crash_pause(struct throttle_run *r, struct throttle_node *node)
{
    (void)node;
    if (fault_has_divided(r, r->net.now_ms)) {
        r->pause.until_ms = 0;
        r->pause.is_resumed = false;
    }
}

static void begin_call(struct throttle_run *r)
{
    struct pause_checks *s = &r->pause;
    struct throttle_node *node = run_some_node(r);
    int64_t pause_ms = run_below(r, 3) ? (int64_t)run_below(r, run_below(r, 2) ? 1000 : 4000) : -1;

    if (!node)
        return;
    s->node = node;
    s->asked_ms = r->net.now_ms;
    s->asked_until_ms = pause_ms < 0 ? 0 : r->net.now_ms + (uint64_t)pause_ms;
    s->latest_end_ms = max_u64(s->latest_end_ms, s->asked_until_ms);
    s->is_resumed = false;
    if (pause_ms < 0)
        s->until_ms = 0;
    uint64_t now_ms = throttle_net_clock(&r->net, node);
    throttles_pause(node->core, span_text(throttle_pause.name), pause_ms, now_ms, &r->net.effects);
    throttles_await(node->core, NULL, &s->waiter, now_ms, &r->net.effects);
    throttle_net_carry(&r->net, node);
}

/* Record that a pause or resume has returned, and sometimes kill its node. The process may be a task that ends as soon
 * as its call has returned. */
static void end_call(struct throttle_run *r)
{
    struct pause_checks *s = &r->pause;
    struct throttle_node *node = s->node;

    s->node = NULL;
    s->returned_ms = r->net.now_ms;
    s->was_undisturbed = r->net.disturbed_ms + REPEATED_MS < s->asked_ms;
    s->until_ms = max_u64(s->until_ms, s->asked_until_ms);
    s->is_resumed = !s->asked_until_ms;
    if (!run_is_disturbed(r) && !run_below(r, 3))
        run_kill(r, node);
}

static void step_pauses(struct throttle_run *r)
{
    if (r->pause.node && list_empty(&r->pause.waiter.link))
        end_call(r);
    if (!r->pause.node && r->net.now_ms < BUSY_MS && !run_below(r, 1500))
        begin_call(r);
}

const struct throttle_subject throttle_pause = {
    .name = "pause",
    .callers = 8,
    .begin = begin_pauses,
    .ask = ask_without_limits,
    .enter = enter_unpaused,
    .refuse = refuse_paused,
    .crash = crash_pause,
    .step = step_pauses,
};
