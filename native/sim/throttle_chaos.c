/* The callers, faults and checks of a seeded run of throttles (see throttle_chaos.h). */
#include "sim/throttle_chaos.h"

#include "sim/throttle_net.h"

#define CALLERS 24u
#define BUSY_MS 20000u              /* then no caller or fault begins */
#define QUIET_MS 15000u
#define BLOCK_MS_MAX 1400u          /* with a close's wait, this is less than THROTTLE_LINGER_MS */
#define PARTITION_AT_MS 5000u
#define HEALED_WITHIN_MS 3000u
#define STALL_MS_MAX 2000u
#define ON_THE_WAY_MS (2 * THROTTLE_NET_LATENCY_MS)
#define REPEATED_MS (THROTTLE_NET_TIMEOUT_MS + THROTTLE_NET_GOSSIP_MS + 2 * ON_THE_WAY_MS)

enum subject { SLOTS, RATE, PAUSE, SUBJECTS };
static const char *const names[SUBJECTS] = {"slots", "rate", "pause"};

struct chaos_caller {
    struct throttle_node *node;     /* NULL: it has no ticket */
    struct throttle_ticket *ticket;
    struct waiter waiter;
    enum subject subject;
    uint64_t asked_ms;
    uint64_t ends_ms;               /* of its block; 0: none runs */
};

struct chaos_life {
    enum { LIFE_JOINS, LIFE_SERVES, LIFE_DRAINS, LIFE_CLOSES } stage;
    uint64_t until_ms;
};

struct throttle_run {
    struct throttle_net net;
    struct throttle_limits limits[SUBJECTS];
    struct chaos_caller callers[CALLERS];
    struct chaos_life lives[THROTTLE_NET_NODES];
    uint64_t heals_ms;              /* 0: this run has no partition */
    uint64_t checks_from_ms, rate_from_ms;
    uint64_t rate_paid_ms;          /* when the rate has made up for all entries */
    uint64_t progress_ms;           /* when the slots were last full or unwanted, or may be so by lingering blocks */
    struct {
        struct throttle_node *node; /* where the call is under way, or NULL */
        struct waiter waiter;
        uint64_t asked_until_ms;    /* that call's; 0: it resumes */
        uint64_t returned_ms, until_ms;
        bool is_resumed;
    } pause;
    uint64_t entries, crashes, leaves;
    const char *failure;
};

static uint64_t below(struct throttle_run *r, uint64_t bound) { return prng_below(&r->net.prng, bound); }

static void require(struct throttle_run *r, bool holds, const char *failure)
{
    if (!holds && !r->failure && r->net.now_ms >= r->checks_from_ms)
        r->failure = failure;
}

/* Checks. */

static void check_slots(struct throttle_run *r)
{
    unsigned running = 0;
    unsigned waiting = 0;

    for (const struct chaos_caller *c = r->callers; c < r->callers + CALLERS; c++) {
        running += c->subject == SLOTS && c->ends_ms;
        waiting += c->subject == SLOTS && c->ticket && !c->ends_ms;
    }
    require(r, running <= r->limits[SLOTS].concurrency, "concurrency: too many blocks run");
    if (!waiting || running >= r->limits[SLOTS].concurrency || r->net.now_ms < r->checks_from_ms)
        r->progress_ms = max_u64(r->progress_ms, r->net.now_ms);
    require(r, r->net.now_ms < r->progress_ms + STALL_MS_MAX, "progress: a slot stays free beside a waiter");
}

static void check_rate(struct throttle_run *r)
{
    uint64_t interval_ms = (uint64_t)r->limits[RATE].interval_us / 1000;
    uint64_t burst_ms = interval_ms * r->limits[RATE].burst;
    uint64_t late_ms = r->net.loss_percent ? min_u64(max_u64(THROTTLE_LATE_MS, burst_ms), REPEATED_MS) : 0;

    if (r->net.now_ms < max_u64(r->rate_from_ms, r->checks_from_ms)) {
        r->rate_paid_ms = 0;
        return;
    }
    r->rate_paid_ms = max_u64(r->rate_paid_ms, r->net.now_ms) + interval_ms;
    require(r, r->rate_paid_ms <= r->net.now_ms + burst_ms + ON_THE_WAY_MS + late_ms, "rate: too many blocks begin");
}

/* Return from when the last pause or resume must be in force. */
static uint64_t pause_known_ms(const struct throttle_run *r)
{
    bool is_disturbed = r->net.disturbed_ms + REPEATED_MS > r->pause.returned_ms;

    return r->pause.returned_ms + (is_disturbed ? REPEATED_MS : ON_THE_WAY_MS);
}

static void check_pause(struct throttle_run *r, const struct chaos_caller *c, enum throttle_answer answer)
{
    if (r->pause.returned_ms < r->checks_from_ms)
        return;
    if (answer == THROTTLE_ENTERED && r->net.now_ms > pause_known_ms(r))
        require(r, r->net.now_ms >= r->pause.until_ms, "pause: a block begins");
    if (answer == THROTTLE_PAUSED && c->asked_ms > pause_known_ms(r))
        require(r, !r->pause.is_resumed, "pause: it has outlasted a resume");
}

/* Callers. */

static void await_news(struct throttle_run *r, struct throttle_node *node, struct throttle_ticket *ticket, struct waiter *w)
{
    throttles_await(node->core, ticket, w, throttle_net_clock(&r->net, node), &r->net.effects);
}

/* Give the ticket back, and leave the effects to the caller of this function. */
static void drop_ticket(struct throttle_run *r, struct chaos_caller *c, enum throttle_outcome outcome)
{
    list_remove(&c->waiter.link);
    if (throttles_exit(c->node->core, c->ticket, outcome, throttle_net_clock(&r->net, c->node), &r->net.effects))
        await_news(r, c->node, NULL, &c->waiter);
    list_remove(&c->waiter.link);
    c->ticket = NULL;
    c->node = NULL;
}

static void claim_ticket(struct throttle_run *r, struct chaos_caller *c)
{
    uint64_t now_ms = throttle_net_clock(&r->net, c->node);
    enum throttle_answer answer = throttles_claim(c->node->core, c->ticket, now_ms, &r->net.effects).answer;

    if (c->subject == PAUSE)
        check_pause(r, c, answer);
    if (answer == THROTTLE_PENDING) {
        await_news(r, c->node, c->ticket, &c->waiter);
    } else if (answer != THROTTLE_ENTERED) {
        drop_ticket(r, c, THROTTLE_ABANDONED);
    } else {
        c->ends_ms = r->net.now_ms + 1 + below(r, below(r, 5) ? 100 : BLOCK_MS_MAX);
        r->entries++;
        if (c->subject == RATE)
            check_rate(r);
    }
}

/* Return a random node that takes calls, or NULL. */
static struct throttle_node *some_node(struct throttle_run *r)
{
    uint64_t at = below(r, THROTTLE_NET_NODES);

    return r->net.nodes[at].core && r->lives[at].stage != LIFE_CLOSES ? &r->net.nodes[at] : NULL;
}

static void begin_call(struct throttle_run *r)
{
    static const int64_t waits_ms[] = {0, 50, 1000, -1};
    struct chaos_caller *c = &r->callers[below(r, CALLERS)];

    if (c->ticket || c->ends_ms || !(c->node = some_node(r)))
        return;
    struct throttle_request request = {span_text(names[c->subject]), r->limits[c->subject], waits_ms[below(r, 4)], 0};
    c->asked_ms = r->net.now_ms;
    c->ticket = throttles_enter(c->node->core, &request, throttle_net_clock(&r->net, c->node), &r->net.effects);
    throttle_net_carry(&r->net, c->node);
}

static void step_caller(struct throttle_run *r, struct chaos_caller *c, bool is_cancelled)
{
    struct throttle_node *node = c->node;

    if (c->ends_ms == r->net.now_ms || is_cancelled) {
        c->ends_ms = 0;
        if (node)
            drop_ticket(r, c, is_cancelled ? THROTTLE_ABANDONED : THROTTLE_SUCCEEDED);
    } else if (node && !c->ends_ms && list_empty(&c->waiter.link)) {
        claim_ticket(r, c);
    }
    if (node)
        throttle_net_carry(&r->net, node);
}

static void begin_pause(struct throttle_run *r)
{
    struct throttle_node *node = some_node(r);
    int64_t pause_ms = below(r, 3) ? (int64_t)below(r, 4000) : -1;

    if (!node || r->pause.node)
        return;
    r->pause.node = node;
    r->pause.asked_until_ms = pause_ms < 0 ? 0 : r->net.now_ms + (uint64_t)pause_ms;
    r->pause.is_resumed = false;
    if (pause_ms < 0)
        r->pause.until_ms = 0;
    throttles_pause(node->core, span_text(names[PAUSE]), pause_ms, throttle_net_clock(&r->net, node), &r->net.effects);
    await_news(r, node, NULL, &r->pause.waiter);
    throttle_net_carry(&r->net, node);
}

static void step_pause(struct throttle_run *r)
{
    if (!r->pause.node || !list_empty(&r->pause.waiter.link))
        return;
    r->pause.node = NULL;
    r->pause.returned_ms = r->net.now_ms;
    r->pause.until_ms = r->net.now_ms < r->checks_from_ms ? 0 : max_u64(r->pause.until_ms, r->pause.asked_until_ms);
    r->pause.is_resumed = !r->pause.asked_until_ms;
}

/* Members. */

static void end_node(struct throttle_run *r, struct throttle_node *node, bool blocks_run_on)
{
    if (r->pause.node == node) {
        list_remove(&r->pause.waiter.link);
        r->pause.node = NULL;
    }
    for (struct chaos_caller *c = r->callers; c < r->callers + CALLERS; c++) {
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
    if (throttles_stats(node->core).decides || r->net.now_ms < r->net.disturbed_ms + REPEATED_MS) {
        r->rate_from_ms = r->net.now_ms + ON_THE_WAY_MS;
        r->rate_paid_ms = 0;
    }
    if (r->net.now_ms < pause_known_ms(r)) {
        r->pause.until_ms = 0;
        r->pause.is_resumed = false;
    }
    end_node(r, node, false);
    r->crashes++;
}

static void step_life(struct throttle_run *r, struct throttle_node *node, struct chaos_life *life)
{
    bool is_due = r->net.now_ms >= life->until_ms;

    if (life->stage == LIFE_JOINS && is_due) {
        life->stage = LIFE_SERVES;
        node->member.joining = false;
        throttle_net_gossip(&r->net, node);
    } else if (life->stage == LIFE_DRAINS && (is_due || !throttles_are_busy(node->core))) {
        *life = (struct chaos_life){LIFE_CLOSES, r->net.now_ms + THROTTLE_SILENCE_MS_MIN};
        if (throttles_are_busy(node->core))
            r->progress_ms = r->net.now_ms + THROTTLE_LINGER_MS;
        throttles_close(node->core, throttle_net_clock(&r->net, node), &r->net.effects);
        throttle_net_carry(&r->net, node);
    } else if (life->stage == LIFE_CLOSES && (is_due || throttles_are_flushed(node->core))) {
        end_node(r, node, true);
        r->leaves++;
    }
}

/* Start or end a node. One worker always stays. */
static void change_members(struct throttle_run *r)
{
    uint64_t at = below(r, THROTTLE_NET_NODES);
    struct throttle_node *node = &r->net.nodes[at];
    bool another_stays = false;

    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++)
        another_stays |= i != at && r->net.nodes[i].core && !r->net.nodes[i].member.guest && r->lives[i].stage == LIFE_SERVES;
    if (!node->core) {
        throttle_net_start(&r->net, node, another_stays && !below(r, 5));
        r->lives[at] = (struct chaos_life){LIFE_JOINS, r->net.now_ms + 500 + below(r, 1000)};
    } else if (another_stays && !below(r, 3)) {
        crash_node(r, node);
    } else if (another_stays && r->lives[at].stage < LIFE_DRAINS) {
        r->lives[at] = (struct chaos_life){LIFE_DRAINS, r->net.now_ms + below(r, 1000)};
        node->member.draining = true;
        throttle_net_gossip(&r->net, node);
    }
}

/* A partition begins with silence. If it lasts, each side declares the other dead. */
static void step_partition(struct throttle_run *r)
{
    if (r->net.now_ms == PARTITION_AT_MS) {
        r->net.cut_off = (unsigned)below(r, 1u << THROTTLE_NET_NODES);
        r->checks_from_ms = r->heals_ms + HEALED_WITHIN_MS;
        r->pause.until_ms = 0;
    }
    if (r->net.now_ms == r->heals_ms)
        r->net.cut_off = 0;
    if (r->net.now_ms == r->heals_ms || r->net.now_ms == PARTITION_AT_MS + 2000) {
        for (unsigned i = 0; i < THROTTLE_NET_NODES; i++)
            throttle_net_gossip(&r->net, &r->net.nodes[i]);
    }
}

/* A run. */

static void step_run(struct throttle_run *r)
{
    bool is_busy = r->net.now_ms < BUSY_MS;
    uint64_t cancelled = is_busy ? below(r, 4000) : CALLERS;

    throttle_net_step(&r->net);
    step_pause(r);
    if (r->heals_ms)
        step_partition(r);
    if (is_busy && !below(r, 600))
        change_members(r);
    if (is_busy && !below(r, 1500))
        begin_pause(r);
    if (is_busy && !below(r, 5))
        begin_call(r);
    for (unsigned i = 0; i < CALLERS; i++)
        step_caller(r, &r->callers[i], i == cancelled);
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++) {
        if (r->net.nodes[i].core)
            step_life(r, &r->net.nodes[i], &r->lives[i]);
    }
    check_slots(r);
}

static void check_end(struct throttle_run *r)
{
    uint64_t calls = r->net.calls;

    for (unsigned i = 0; i < CALLERS; i++)
        require(r, !r->callers[i].ticket && !r->pause.node, "progress: a caller waits for ever");
    r->net.now_ms += 100000;
    throttle_net_step(&r->net);
    require(r, r->net.calls == calls, "silence: an idle node sends");
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++)
        require(r, !r->net.nodes[i].core || r->net.nodes[i].due_ms == NEVER_MS, "silence: an idle node has a timer");
}

static void run_seed(struct throttle_run *r, uint64_t seed, unsigned broken_rules)
{
    throttle_net_init(&r->net, seed, broken_rules);
    r->net.loss_percent = (unsigned)below(r, 3) * 2;
    r->heals_ms = below(r, 4) ? 0 : PARTITION_AT_MS + 1 + below(r, 4000);
    r->limits[SLOTS] = (struct throttle_limits){.concurrency = 1 + (uint32_t)below(r, 4), .burst = 1};
    r->limits[RATE].interval_us = 1000 * (int64_t)(20 + below(r, 600));
    r->limits[RATE].burst = 1 + (uint32_t)below(r, 4);
    r->limits[PAUSE].burst = 1;
    list_init(&r->pause.waiter.link);
    for (unsigned i = 0; i < CALLERS; i++) {
        r->callers[i].subject = i % SUBJECTS;
        list_init(&r->callers[i].waiter.link);
    }
    for (unsigned i = 0; i < 4; i++)
        change_members(r);
    while (r->net.now_ms < BUSY_MS + QUIET_MS && !r->failure)
        step_run(r);
    if (!r->failure)
        check_end(r);
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++)
        end_node(r, &r->net.nodes[i], false);
    throttle_net_deinit(&r->net);
}

uint64_t throttle_chaos(uint64_t seed, uint64_t seeds, unsigned broken_rules, FILE *out)
{
    unsigned long long failed = 0, entries = 0, crashes = 0, leaves = 0, lost = 0;

    for (unsigned long long each = seed; each < seed + seeds; each++) {
        struct throttle_run r = {0};
        run_seed(&r, each, broken_rules);
        if (r.failure && out)
            fprintf(out, "FAILED seed %llu at %llu ms: %s\n", each, (unsigned long long)r.net.now_ms, r.failure);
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
