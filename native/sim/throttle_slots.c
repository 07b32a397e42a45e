/* The checks of a concurrency limit (see throttle_chaos.h). */
#include "sim/throttle_run.h"

#define IDLE_MS_MAX 2000u
#define SHARES_WITHIN_MS (THROTTLE_SILENCE_MS_MIN + 2 * THROTTLE_NET_TIMEOUT_MS)

static void begin_slots(struct throttle_run *r)
{
    r->slots.limits = (struct throttle_limits){.concurrency = 1 + (uint32_t)run_below(r, run_below(r, 2) ? 4 : 12), .burst = 1};
}

/* A node that takes no calls gets some patient waiters just as that begins. */
static bool ask_for_slot(struct throttle_run *r, struct throttle_caller *c)
{
    c->request.limits = r->slots.limits;
    if (fault_is(r, FAULT_ONE_WAY) && r->net.now_ms < FAULT_AT_MS + 200 && !run_below(r, 3)) {
        c->node = r->fault.node;
        c->request.wait_ms = -1;
    }
    return true;
}

/* Long blocks fill all shares beside a stalled decider, and make those waiters wait. */
static void take_slot(struct throttle_run *r, struct throttle_caller *c)
{
    if (fault_is(r, FAULT_ONE_WAY))
        run_mark_overtaken(r, c, ON_THE_WAY_MS);
    bool precedes_one_way = r->fault.kind == FAULT_ONE_WAY && r->net.now_ms / 500 == FAULT_AT_MS / 500 - 1;
    if (fault_is(r, FAULT_STALLED_DECIDER) || precedes_one_way)
        c->ends_ms = r->net.now_ms + BLOCK_MS_MAX - run_below(r, BLOCK_MS_MAX / 2);
}

static void free_slot(struct throttle_run *r, struct throttle_caller *c)
{
    (void)c;
    r->slots.freed[r->net.now_ms % RECENT_MS]++;
}

/* Return whether a slot is neither used nor on its way, although a caller that could use it has waited for a while. */
static bool is_slot_idle(struct throttle_run *r, unsigned running)
{
    uint64_t passing_ms = 2 * ON_THE_WAY_MS;
    bool is_wanted = false;

    if (r->fault.kind == FAULT_ONE_WAY && fault_has_delayed(r, r->net.now_ms))
        passing_ms += THROTTLE_NET_TIMEOUT_MS;
    FOREACH_CALLER(r, c) {
        if (c->subject == &throttle_slots && caller_waits(c) && !fault_holds_caller(r, c))
            is_wanted |= r->net.now_ms > c->asked_ms + passing_ms;
    }
    if (!is_wanted)
        return false;
    for (uint64_t age_ms = 0; age_ms < passing_ms && running < r->slots.limits.concurrency; age_ms++)
        running += r->slots.freed[(r->net.now_ms - age_ms) % RECENT_MS];
    return running < r->slots.limits.concurrency;
}

/* A stalled reporter keeps the slots of its blocks. To the decider, a grant that it has just acknowledged is such a block, and
 * so is one in the answer to its last call. */
static void count_seeming_blocks(struct throttle_run *r)
{
    FOREACH_CALLER(r, c)
        r->slots.seem_to_run += c->subject == &throttle_slots && fault_strands_grant(r, c);
}

static void check_progress(struct throttle_run *r, unsigned running)
{
    struct slot_checks *s = &r->slots;
    bool is_idle = !fault_has_divided(r, r->net.now_ms) && is_slot_idle(r, running);

    if (!is_idle)
        s->progress_ms = max_u64(s->progress_ms, r->net.now_ms);
    if (is_idle && fault_is(r, r->fault.kind))
        s->idle_ms++;
    if (r->fault.kind == FAULT_ONE_WAY)
        run_require(r, !s->idle_ms, "one way: a grant takes longer than the timeout");
    else
        run_require(r, s->idle_ms <= IDLE_MS_MAX, "stuck callers: they keep slots from others for over two seconds in all");
    run_require(r, r->net.now_ms <= s->progress_ms + IDLE_MS_MAX, "progress: a slot stays free beside a waiter");
}

/* Blocks that the decider has let in before its stall may exceed their node's share, so they are left out. */
static void check_shares(struct throttle_run *r)
{
    unsigned shared = 0;
    bool is_served[THROTTLE_NET_NODES] = {0};

    FOREACH_CALLER(r, c) {
        if (c->subject != &throttle_slots || !c->node || !c->ends_ms)
            continue;
        shared += c->entered_ms > FAULT_AT_MS + ON_THE_WAY_MS;
        is_served[c->node - r->net.nodes] = true;
    }
    run_require(r, shared <= max_u64(r->slots.limits.concurrency, r->fault.processes), "shares: they add up to more than the limit");
    FOREACH_CALLER(r, c) {
        if (c->subject != &throttle_slots || !caller_waits(c) || c->node->is_stalled || c->asked_ms < FAULT_AT_MS)
            continue;
        bool is_due = r->net.now_ms > c->asked_ms + SHARES_WITHIN_MS && !list_empty(&c->waiter.link);
        bool is_handed_over = r->slots.freed[r->net.now_ms % RECENT_MS];
        run_require(r, !is_due || is_handed_over || is_served[c->node - r->net.nodes], "shares: a process has no slot");
    }
}

/* A waiter has been granted its slot by the time that a later one enters. */
static void check_fetched_grants(struct throttle_run *r)
{
    FOREACH_CALLER(r, c) {
        if (c->subject != &throttle_slots || !caller_waits(c) || !c->overtaken_ms || c->asked_ms < FAULT_AT_MS - 1000)
            continue;
        bool is_in_time = r->net.now_ms <= c->overtaken_ms + THROTTLE_NET_TIMEOUT_MS + ON_THE_WAY_MS;
        run_require(r, is_in_time, "one way: a grant takes longer than the timeout");
    }
}

static void step_slots(struct throttle_run *r)
{
    unsigned running = 0;

    FOREACH_CALLER(r, c)
        running += c->subject == &throttle_slots && c->ends_ms;
    if (!fault_has_divided(r, r->net.now_ms))
        run_require(r, running <= r->slots.limits.concurrency, "concurrency: too many blocks run");
    if (fault_is(r, FAULT_STALLED_DECIDER) && !r->fault.is_noticed)
        check_shares(r);
    if (fault_is(r, FAULT_ONE_WAY))
        check_fetched_grants(r);
    if (r->net.now_ms == FAULT_AT_MS)
        count_seeming_blocks(r);
    check_progress(r, running + (fault_is(r, FAULT_STALLED_REPORTER) ? r->slots.seem_to_run : 0));
    r->slots.freed[(r->net.now_ms + 1) % RECENT_MS] = 0;
}

const struct throttle_subject throttle_slots = {
    .name = "slots",
    .callers = 24,
    .begin = begin_slots,
    .ask = ask_for_slot,
    .enter = take_slot,
    .leave = free_slot,
    .step = step_slots,
};
