/* The callers and members of a seeded run of throttles (see throttle_chaos.h). */
#include "sim/throttle_chaos.h"

#include "sim/throttle_run.h"

static const struct throttle_subject *const subjects[] = {
    &throttle_slots, &throttle_rate, &throttle_pause, &throttle_breaker, &throttle_quota, &throttle_account,
};

/* Callers. */

static void await_news(struct throttle_run *r, struct throttle_node *node, struct throttle_ticket *ticket, struct waiter *w)
{
    throttles_await(node->core, ticket, w, throttle_net_clock(&r->net, node), &r->net.effects);
}

/* Give the ticket back, and leave the effects to the caller of this function. */
static void drop_ticket(struct throttle_run *r, struct throttle_caller *c, enum throttle_outcome outcome)
{
    list_remove(&c->waiter.link);
    if (throttles_exit(c->node->core, c->ticket, outcome, throttle_net_clock(&r->net, c->node), &r->net.effects)) {
        run_require(r, !c->must_be_silent, "silence: an exit waits for the decider");
        await_news(r, c->node, NULL, &c->waiter);
    }
    list_remove(&c->waiter.link);
    c->ticket = NULL;
    c->node = NULL;
}

static void claim_ticket(struct throttle_run *r, struct throttle_caller *c)
{
    uint64_t now_ms = throttle_net_clock(&r->net, c->node);
    enum throttle_answer answer = throttles_claim(c->node->core, c->ticket, now_ms, &r->net.effects).answer;

    if (answer == THROTTLE_PENDING) {
        run_require(r, !c->must_be_silent, "silence: an entry waits for the decider");
        await_news(r, c->node, c->ticket, &c->waiter);
    } else if (answer == THROTTLE_ENTERED) {
        c->entered_ms = r->net.now_ms;
        c->ends_ms = r->net.now_ms + 1 + run_below(r, run_below(r, 5) ? 100 : BLOCK_MS_MAX);
        r->entries++;
        if (c->subject->enter)
            c->subject->enter(r, c);
    } else {
        if (c->subject->refuse)
            c->subject->refuse(r, c, answer);
        drop_ticket(r, c, THROTTLE_ABANDONED);
    }
}

struct throttle_node *run_some_node(struct throttle_run *r)
{
    uint64_t at = run_below(r, THROTTLE_NET_NODES);
    struct throttle_node *node = &r->net.nodes[at];

    return node->core && !node->is_stalled && r->lives[at].stage != LIFE_CLOSES ? node : NULL;
}

/* Leave the buckets unused until the members are steady, so that an isolated fault finds them at a known level. */
bool run_may_spend(const struct throttle_run *r, const struct throttle_caller *c)
{
    if (r->fault.is_alone && r->net.now_ms < FAULT_AT_MS - 2000)
        return false;
    return !r->decider_spends_alone || fault_has_delayed(r, r->net.now_ms) || throttles_stats(c->node->core).decides;
}

void run_mark_overtaken(struct throttle_run *r, const struct throttle_caller *later, uint64_t margin_ms)
{
    FOREACH_CALLER(r, c) {
        if (c->subject == later->subject && caller_waits(c) && c->asked_ms + margin_ms < later->asked_ms && !c->overtaken_ms)
            c->overtaken_ms = r->net.now_ms;
    }
}

unsigned run_other_waiters(struct throttle_run *r, const struct throttle_caller *caller, const struct throttle_node *node)
{
    unsigned count = 0;

    FOREACH_CALLER(r, c)
        count += c != caller && c->subject == caller->subject && caller_waits(c) && (!node || c->node == node);
    return count;
}

static void begin_call(struct throttle_run *r)
{
    static const int64_t waits_ms[] = {0, 50, 1000, -1};
    struct throttle_caller *c = &r->callers[run_below(r, CALLERS)];

    if (!c->subject || c->ticket || c->ends_ms || !(c->node = run_some_node(r)))
        return;
    c->request = (struct throttle_request){.name = span_text(c->subject->name), .limits.burst = 1};
    c->request.wait_ms = waits_ms[run_below(r, ARRAY_COUNT(waits_ms))];
    c->outcome = THROTTLE_SUCCEEDED;
    c->asked_ms = r->net.now_ms;
    c->overtaken_ms = 0;
    c->must_be_silent = false;
    if (fault_holds_caller(r, c) || fault_silences(r, c) || (c->subject->ask && !c->subject->ask(r, c))) {
        c->node = NULL;
        return;
    }
    c->ticket = throttles_enter(c->node->core, &c->request, throttle_net_clock(&r->net, c->node), &r->net.effects);
    throttle_net_carry(&r->net, c->node);
}

static void end_call(struct throttle_run *r, struct throttle_caller *c)
{
    if (c->subject->leave)
        c->subject->leave(r, c);
    if (c->node)
        drop_ticket(r, c, c->outcome);
    c->ends_ms = 0;
}

static void step_caller(struct throttle_run *r, struct throttle_caller *c, bool is_cancelled)
{
    struct throttle_node *node = c->node;

    if ((!c->ticket && !c->ends_ms) || fault_holds_caller(r, c))
        return;
    if (is_cancelled)
        c->outcome = THROTTLE_ABANDONED;
    if (is_cancelled || (c->ends_ms && r->net.now_ms >= c->ends_ms))
        end_call(r, c);
    else if (caller_waits(c) && list_empty(&c->waiter.link))
        claim_ticket(r, c);
    else
        return;
    if (node)
        throttle_net_carry(&r->net, node);
}

/* Members. */

static void end_node(struct throttle_run *r, struct throttle_node *node, bool blocks_run_on)
{
    if (r->pause.node == node) {
        list_remove(&r->pause.waiter.link);
        r->pause.node = NULL;
    }
    FOREACH_CALLER(r, c) {
        if (c->node != node)
            continue;
        drop_ticket(r, c, THROTTLE_ABANDONED);
        if (!blocks_run_on)
            c->ends_ms = 0;
    }
    throttle_net_stop(&r->net, node);
}

static void crash_node(struct throttle_run *r, struct throttle_node *node)
{
    for (size_t i = 0; i < ARRAY_COUNT(subjects); i++) {
        if (subjects[i]->crash)
            subjects[i]->crash(r, node);
    }
    end_node(r, node, false);
    r->crashes++;
}

static void step_life(struct throttle_run *r, struct throttle_node *node, struct throttle_life *life)
{
    bool is_due = r->net.now_ms >= life->until_ms;

    if (life->stage == LIFE_JOINS && is_due) {
        life->stage = LIFE_SERVES;
        node->member.joining = false;
        throttle_net_gossip(&r->net, node);
    } else if (life->stage == LIFE_DRAINS && (is_due || !throttles_are_busy(node->core))) {
        *life = (struct throttle_life){LIFE_CLOSES, r->net.now_ms + THROTTLE_SILENCE_MS_MIN};
        if (throttles_are_busy(node->core))
            r->slots.progress_ms = r->net.now_ms + THROTTLE_LINGER_MS;
        throttles_close(node->core, throttle_net_clock(&r->net, node), &r->net.effects);
        throttle_net_carry(&r->net, node);
    } else if (life->stage == LIFE_CLOSES && (is_due || throttles_are_flushed(node->core))) {
        end_node(r, node, true);
        r->leaves++;
    }
}

static void start_node(struct throttle_run *r, uint64_t at, bool may_be_guest)
{
    throttle_net_start(&r->net, &r->net.nodes[at], may_be_guest && run_below(r, 100) < r->guest_percent);
    r->started_ms[at] = r->net.now_ms;
    r->quota.taken[at] = 0;
    r->lives[at] = (struct throttle_life){LIFE_JOINS, r->net.now_ms + 500 + run_below(r, 1000)};
}

static bool another_worker_stays(const struct throttle_run *r, const struct throttle_node *node)
{
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++) {
        const struct throttle_node *other = &r->net.nodes[i];
        if (other != node && other->core && !other->member.guest && r->lives[i].stage == LIFE_SERVES)
            return true;
    }
    return false;
}

void run_kill(struct throttle_run *r, struct throttle_node *node)
{
    if (fault_keeps_steady(r) || !another_worker_stays(r, node))
        return;
    throttle_net_tear(&r->net, node);
    crash_node(r, node);
}

/* Start or stop a node. At least one worker always stays. */
static void change_members(struct throttle_run *r)
{
    uint64_t at = run_below(r, THROTTLE_NET_NODES);
    struct throttle_node *node = &r->net.nodes[at];
    bool another_stays = another_worker_stays(r, node);

    if (!node->core) {
        start_node(r, at, another_stays);
    } else if (another_stays && !run_below(r, 3)) {
        crash_node(r, node);
    } else if (another_stays && r->lives[at].stage < LIFE_DRAINS && !node->is_stalled) {
        r->lives[at] = (struct throttle_life){LIFE_DRAINS, r->net.now_ms + run_below(r, 1000)};
        node->member.draining = true;
        throttle_net_gossip(&r->net, node);
    }
}

/* A run. */

static void step_run(struct throttle_run *r)
{
    bool is_busy = r->net.now_ms < BUSY_MS;
    uint64_t cancelled = is_busy ? run_below(r, 4000) : CALLERS;

    throttle_net_step(&r->net);
    fault_step(r);
    if (is_busy && !fault_keeps_steady(r) && !run_below(r, 600))
        change_members(r);
    if (is_busy && !run_below(r, 2))
        begin_call(r);
    for (unsigned i = 0; i < CALLERS; i++)
        step_caller(r, &r->callers[i], i == cancelled);
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++) {
        if (r->net.nodes[i].core && !r->net.nodes[i].is_stalled)
            step_life(r, &r->net.nodes[i], &r->lives[i]);
    }
    for (size_t i = 0; i < ARRAY_COUNT(subjects); i++) {
        if (subjects[i]->step)
            subjects[i]->step(r);
    }
}

static void check_end(struct throttle_run *r)
{
    uint64_t calls = r->net.calls;

    FOREACH_CALLER(r, c)
        run_require(r, !c->ticket && !r->pause.node, "progress: a caller waits for ever");
    r->net.now_ms += THROTTLE_TIME_MS_MAX;
    throttle_net_step(&r->net);
    run_require(r, r->net.calls == calls, "silence: an idle node sends");
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++)
        run_require(r, !r->net.nodes[i].core || r->net.nodes[i].due_ms == NEVER_MS, "silence: an idle node has a timer");
}

static void begin_run(struct throttle_run *r)
{
    static const unsigned guest_percents[] = {0, 20, 80};
    struct throttle_caller *next = r->callers;

    r->loss_percent = (unsigned)run_below(r, 3) * 2;
    r->guest_percent = guest_percents[run_below(r, ARRAY_COUNT(guest_percents))];
    r->decider_spends_alone = !run_below(r, 4);
    fault_draw(r);
    for (size_t i = 0; i < ARRAY_COUNT(subjects); i++) {
        subjects[i]->begin(r);
        for (unsigned n = 0; n < subjects[i]->callers; n++)
            (next++)->subject = subjects[i];
    }
    assert(next <= r->callers + CALLERS);
    FOREACH_CALLER(r, c)
        list_init(&c->waiter.link);
    for (uint64_t at = 0, count = 2 + run_below(r, THROTTLE_NET_NODES - 1); at < count; at++)
        start_node(r, at, at > 0);
}

static void run_seed(struct throttle_run *r, uint64_t seed, unsigned broken_rules)
{
    throttle_net_init(&r->net, seed, broken_rules);
    begin_run(r);
    while (r->net.now_ms < BUSY_MS + QUIET_MS && !r->failure)
        step_run(r);
    if (!r->failure)
        check_end(r);
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++)
        end_node(r, &r->net.nodes[i], false);
    throttle_net_deinit(&r->net);
}

static void print_failure(const struct throttle_run *r, unsigned long long seed, FILE *out)
{
    static const char *const faults[FAULT_KINDS] = {"no fault", "partition", "stalled decider", "stalled reporter", "stuck loop",
                                                    "one-way link"};
    const struct throttle_fault *f = &r->fault;

    fprintf(out, "FAILED seed %llu at %llu ms (%s%s%s until %llu ms): %s\n", seed, (unsigned long long)r->net.now_ms,
            faults[f->kind], f->is_alone ? ", alone," : "", f->is_noticed ? " noticed" : "", (unsigned long long)f->ends_ms,
            r->failure);
}

uint64_t throttle_chaos(uint64_t seed, uint64_t seeds, unsigned broken_rules, FILE *out)
{
    unsigned long long failed = 0, entries = 0, crashes = 0, leaves = 0, lost = 0;

    for (unsigned long long each = seed; each < seed + seeds; each++) {
        struct throttle_run r = {0};
        run_seed(&r, each, broken_rules);
        if (r.failure && out)
            print_failure(&r, each, out);
        failed += r.failure != NULL;
        entries += r.entries;
        crashes += r.crashes;
        leaves += r.leaves;
        lost += r.net.lost;
    }
    if (out)
        fprintf(out, "throttles: %llu of %llu seeds from %llu failed; %llu entries, %llu leaves, %llu crashes, %llu lost messages\n",
                failed, (unsigned long long)seeds, (unsigned long long)seed, entries, leaves, crashes, lost);
    return failed;
}
