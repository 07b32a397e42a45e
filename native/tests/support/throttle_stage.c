/* Messages, members and callers for stories about throttles (see throttle_stage.h). */
#include "tests/support/throttle_stage.h"

#include "core/base/memory.h"

#define CALLERS_MAX 256u
#define CALLS_MAX 4096u

/* A call is a request until `is_answered`, and has failed if it is still there after the timeout. */
struct stage_call {
    unsigned caller, callee;
    uint64_t id, fails_ms, sent_ms;
    uint8_t kind;
    struct blob *value;
    bool is_answered, is_lost, has_ended;
};

struct stage_node stage[STAGE_NODES];
static struct stage_caller callers[CALLERS_MAX];
static struct stage_call calls[CALLS_MAX];
static struct effects effects;
static struct waiter pause_waiter;
static unsigned call_count, worker_count, started_count;
static uint64_t now_ms;

uint64_t stage_clock(unsigned node) { return now_ms + 70000u * node; }

static void carry_effects(unsigned node)
{
    for (const struct effect *e = effects.at; e && e < effects.at + effects.count; e++) {
        if (e->kind != EFFECT_CALL)
            continue;
        unsigned callee = e->addr.port - 1u;
        assert(call_count < CALLS_MAX);
        calls[call_count++] = (struct stage_call){
            .caller = node, .callee = callee, .id = e->call_id, .fails_ms = now_ms + e->timeout_ms, .sent_ms = now_ms,
            .kind = e->message.kind, .value = blob_ref(e->value),
            .is_lost = stage[node].is_cut_off || stage[callee].is_cut_off || stage[callee].is_walled};
    }
    LIST_FOREACH_SAFE(&effects.completed, l)
        list_remove(l);
    effects_clear(&effects);
}

static bool runs(unsigned node) { return stage[node].core && !stage[node].is_stalled; }

static struct message message_of(const struct stage_call *c)
{
    return (struct message){.kind = c->kind, .sender_id = c->caller + 1, .age_ms = (uint32_t)(now_ms - c->sent_ms)};
}

static void answer_call(struct stage_call *c)
{
    struct message m = message_of(c);

    throttles_frame(stage[c->callee].core, 1, &m, c->value, stage_clock(c->callee), &effects);
    for (const struct effect *e = effects.at; e < effects.at + effects.count; e++) {
        if (e->kind != EFFECT_ANSWER)
            continue;
        blob_unref(c->value);
        c->value = blob_ref(e->value);
        c->kind = e->message.kind;
    }
    c->is_answered = true;
    c->sent_ms = now_ms;
    carry_effects(c->callee);
}

/* Take a call one step further. Returns whether it has moved. */
static bool move_call(struct stage_call *c)
{
    if (!c->is_answered && !c->is_lost && runs(c->callee)) {
        answer_call(c);
        return true;
    }
    if (c->has_ended || !runs(c->caller) || (!c->is_answered && now_ms < c->fails_ms))
        return false;
    struct message m = message_of(c);
    c->has_ended = true;
    throttles_reply(stage[c->caller].core, c->id, c->is_answered ? &m : NULL, c->value, stage_clock(c->caller), &effects);
    carry_effects(c->caller);
    return true;
}

static void forget_calls(bool all)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < call_count; i++) {
        if (all || (calls[i].has_ended && (calls[i].is_answered || calls[i].is_lost)))
            blob_unref(calls[i].value);
        else
            calls[kept++] = calls[i];
    }
    call_count = kept;
}

static bool wake_caller(struct stage_caller *c)
{
    if (!c->ticket || c->verdict.answer || c->is_stuck || !runs(c->node) || !list_empty(&c->waiter.link))
        return false;
    c->verdict = throttles_claim(stage[c->node].core, c->ticket, stage_clock(c->node), &effects);
    if (!c->verdict.answer)
        throttles_await(stage[c->node].core, c->ticket, &c->waiter, stage_clock(c->node), &effects);
    carry_effects(c->node);
    return true;
}

static void settle(void)
{
    for (bool has_moved = true; has_moved;) {
        has_moved = false;
        for (unsigned i = 0; i < call_count; i++)
            has_moved |= move_call(&calls[i]);
        for (unsigned i = 0; i < CALLERS_MAX; i++)
            has_moved |= wake_caller(&callers[i]);
        forget_calls(false);
    }
}

void stage_pass(unsigned ms)
{
    while (ms--) {
        now_ms++;
        for (unsigned node = 0; node < STAGE_NODES; node++) {
            if (!runs(node) || stage[node].due_ms > stage_clock(node))
                continue;
            stage[node].due_ms = NEVER_MS;
            throttles_tick(stage[node].core, stage_clock(node), &effects);
            carry_effects(node);
        }
        settle();
    }
}

static void list_members(unsigned node, unsigned mask, unsigned decider)
{
    struct member_list *list = member_list_new(STAGE_NODES);

    list->phase = PHASE_READY;
    for (unsigned i = 0; i < STAGE_NODES; i++) {
        if (stage[i].core && mask >> i & 1)
            list->members[list->count++] = (struct listed_member){.addr.port = (uint16_t)(i + 1), .node_id = i + 1,
                                                                  .hash = i == decider ? 3 : 1,
                                                                  .self = i == node, .guest = i >= worker_count,
                                                                  .is_former_release = stage[i].is_former_release};
    }
    member_list_finish(list);
    throttles_set_members(stage[node].core, list, stage_clock(node), &effects);
    mem_free(stage[node].list);
    stage[node].list = list;
    carry_effects(node);
}

void stage_split(unsigned mask, unsigned decider)
{
    for (unsigned node = 0; node < STAGE_NODES; node++) {
        if (stage[node].core && mask >> node & 1)
            list_members(node, mask, decider);
    }
    stage_pass(50);
}

void stage_elect(unsigned decider) { stage_split(~0u, decider); }

static void start_node(unsigned node)
{
    static const uint8_t hash_key[16];
    struct throttle_config config = {.hash_key = hash_key, .channel_hash = 1, .timeout_ms = STAGE_TIMEOUT_MS,
                                     .wall_ms = UINT64_C(1800000000000) - 5000u * node, .due_ms = &stage[node].due_ms};

    stage[node] = (struct stage_node){.core = throttles_new(&config, stage_clock(node)), .due_ms = NEVER_MS};
    started_count++;
}

unsigned stage_add_guest(unsigned decider)
{
    assert(started_count < STAGE_NODES);
    start_node(started_count);
    stage_elect(decider);
    return started_count - 1;
}

void stage_open(unsigned workers, unsigned guests)
{
    started_count = 0;
    now_ms = 1;
    worker_count = workers;
    effects_init(&effects);
    list_init(&pause_waiter.link);
    for (unsigned node = 0; node < workers + guests; node++)
        start_node(node);
    stage_elect(0);
    stage_run(0, (struct throttle_request){.name = span_text("roll call")}, THROTTLE_SUCCEEDED);
}

static void free_node(unsigned node)
{
    throttles_free(stage[node].core);
    mem_free(stage[node].list);
    stage[node] = (struct stage_node){0};
}

void stage_crash(unsigned node, unsigned successor)
{
    free_node(node);
    stage_elect(successor);
}

void stage_shut_down(unsigned node)
{
    uint64_t ttl_ms;

    blob_unref(throttles_save(stage[node].core, stage_clock(node), &ttl_ms));
    throttles_close(stage[node].core, stage_clock(node), &effects);
    carry_effects(node);
    settle();
}

int stage_close(void **unused)
{
    (void)unused;
    list_remove(&pause_waiter.link);
    for (struct stage_caller *c = callers; c < callers + CALLERS_MAX; c++) {
        if (c->ticket)
            stage_exit(c, THROTTLE_ABANDONED);
    }
    for (unsigned node = 0; node < STAGE_NODES; node++)
        free_node(node);
    forget_calls(true);
    effects_deinit(&effects);
    return 0;
}

bool stage_run_freely(unsigned node, const char *name)
{
    struct throttle_request request = {.name = span_text(name), .limits.burst = 1, .may_go_unreported = true};
    struct throttle_ticket *ticket = throttles_pass(stage[node].core, &request, stage_clock(node), &effects);
    bool has_passed = ticket;

    if (ticket)
        throttles_exit(stage[node].core, ticket, THROTTLE_SUCCEEDED, stage_clock(node), &effects);
    carry_effects(node);
    settle();
    return has_passed;
}

struct stage_caller *stage_enter(unsigned node, struct throttle_request request)
{
    struct stage_caller *c = callers;

    while (c->ticket)
        c++;
    assert(c + 1 < callers + CALLERS_MAX);
    if (!request.name.bytes)
        request.name = span_text("origin");
    request.limits.burst = (uint32_t)max_u64(request.limits.burst, 1);
    *c = (struct stage_caller){.node = node, .ticket = throttles_enter(stage[node].core, &request, stage_clock(node), &effects)};
    list_init(&c->waiter.link);
    carry_effects(node);
    settle();
    return c;
}

struct stage_caller *stage_await(unsigned node, struct throttle_request request)
{
    struct stage_caller *c = stage_enter(node, request);

    for (unsigned ms = 0; !c->verdict.answer && ms < 60000; ms++)
        stage_pass(1);
    return c;
}

void stage_exit(struct stage_caller *c, enum throttle_outcome outcome)
{
    list_remove(&c->waiter.link);
    if (throttles_exit(stage[c->node].core, c->ticket, outcome, stage_clock(c->node), &effects))
        throttles_await(stage[c->node].core, NULL, &c->waiter, stage_clock(c->node), &effects);
    list_remove(&c->waiter.link);
    c->ticket = NULL;
    carry_effects(c->node);
    settle();
}

enum throttle_answer stage_run(unsigned node, struct throttle_request request, enum throttle_outcome outcome)
{
    struct stage_caller *c = stage_await(node, request);

    stage_exit(c, c->verdict.answer == THROTTLE_ENTERED ? outcome : THROTTLE_ABANDONED);
    return c->verdict.answer;
}

unsigned stage_use_up(unsigned node, struct throttle_request request)
{
    unsigned count = 0;

    while (count < 10000 && stage_run(node, request, THROTTLE_SUCCEEDED) == THROTTLE_ENTERED)
        count++;
    return count;
}

struct waiter *stage_pause(unsigned node, int64_t pause_ms)
{
    list_remove(&pause_waiter.link);
    throttles_pause(stage[node].core, span_text("origin"), pause_ms, stage_clock(node), &effects);
    throttles_await(stage[node].core, NULL, &pause_waiter, stage_clock(node), &effects);
    carry_effects(node);
    settle();
    return &pause_waiter;
}
