/* See function_chaos.h. */
#include "sim/function_chaos.h"

#include <stdlib.h>

#include "core/base/random.h"
#include "sim/fleet_gossip.h"

#define STEP_MS 5u
#define TROUBLE_MS 25000u       /* then the upstream is well, and the members stay */
#define HISTORY_MS 45000u
#define HOUR_MS 3600000u
#define CALLS_MAX 2048u
#define RUNS_MAX 4096u
#define CHANGES_MAX 8u

enum health { WELL, FAILING, HANGING, SLOW, ERRATIC, HEALTHS };
enum visit_verb { LOOKUP, REFRESH, INVALIDATE };

struct stretch {
    uint64_t began_ms, ended_ms;        /* ended_ms is NEVER_MS while it lasts */
};

struct function_run {
    struct stretch time;
    unsigned node;
    int call;                   /* the visit that runs it; -1: none */
    struct fleet_fate fate;
    bool is_lost;               /* its worker has ended first */
};

/* One call, in the steps that the Python package takes. */
struct visit {
    struct stretch time;
    enum visit_verb verb;
    unsigned node;
    const struct fleet_ask *ask;
    const struct fleet_ask *fallback;   /* looks for a stale result after a failure */
    const struct fleet_change *change;  /* the invalidation, or the last step of a refresh */
    bool is_lost;
};

struct function_site {
    struct prng prng;
    struct fleet *fleet;
    struct fleet_config config;
    uint32_t all;
    uint64_t began_ms;
    char key[32];
    bool at_owner;
    uint32_t ttl_ms, stale_ms, negative_ms, early_ms;
    uint32_t pauses_ms[INVALIDATE + 1]; /* the mean time between visits, by verb; 0: there are none */
    uint32_t change_pause_ms;
    bool has_unkept_results;
    enum health health;
    uint64_t health_until_ms;
    struct visit calls[CALLS_MAX];
    struct function_run runs[RUNS_MAX];
    struct stretch changes[CHANGES_MAX];
    uint32_t members;                   /* once the last change is over */
    unsigned call_count, run_count, change_count;
    unsigned open[CALLS_MAX], open_count;       /* the calls that have not ended */
};

static uint32_t below(struct function_site *s, uint32_t bound) { return (uint32_t)prng_below(&s->prng, bound); }
static uint64_t elapsed_ms(const struct function_site *s) { return fleet_now_ms(s->fleet) - s->began_ms; }
static bool is_due(struct function_site *s, uint32_t pause_ms) { return pause_ms && below(s, pause_ms) < STEP_MS; }

static unsigned draw_node(struct function_site *s, uint32_t nodes)
{
    for (;;) {
        unsigned i = below(s, s->config.nodes);
        if (nodes >> i & 1)
            return i;
    }
}

/* The upstream. */

static enum health draw_health(struct function_site *s)
{
    if (elapsed_ms(s) >= TROUBLE_MS)
        return WELL;
    if (elapsed_ms(s) >= s->health_until_ms) {
        s->health = below(s, 3) ? (enum health)below(s, HEALTHS) : WELL;
        s->health_until_ms = elapsed_ms(s) + below(s, 5000);
    }
    return s->health == ERRATIC ? (enum health)below(s, ERRATIC) : s->health;
}

static struct fleet_fate draw_fate(struct function_site *s)
{
    enum health health = draw_health(s);
    struct fleet_fate fate = {.number = s->run_count, .takes_ms = 1 + below(s, 80), .fails = health == FAILING};

    if (health == SLOW)
        fate.takes_ms += below(s, 2 * s->config.load_timeout_ms);
    if (health == HANGING)
        fate.takes_ms += below(s, 2) ? HOUR_MS : below(s, 20 * s->config.load_timeout_ms);
    if (health == SLOW || health == HANGING)
        fate.fails = below(s, 3) == 0;
    if (fate.fails)
        fate.kept_ms = s->negative_ms;
    else if (!s->has_unkept_results || below(s, 6))
        fate.kept_ms = s->ttl_ms;
    return fate;
}

/* Return the number of the visit that has made this request. The newest visit may not have its request back yet. */
static int visit_of(const struct function_site *s, const struct fleet_ask *ask)
{
    unsigned k = 0;

    while (k + 1 < s->call_count && s->calls[k].ask != ask)
        k++;
    return (int)k;
}

static struct fleet_fate begin_run(void *context, unsigned node, const char *key, const struct fleet_ask *caller)
{
    struct function_site *s = context;
    struct fleet_fate fate = draw_fate(s);

    if (s->run_count == RUNS_MAX || strcmp(key, s->key) != 0)
        abort();
    s->runs[s->run_count++] = (struct function_run){
        .time = {elapsed_ms(s), elapsed_ms(s) + fate.takes_ms},
        .node = node,
        .call = caller ? visit_of(s, caller) : -1,
        .fate = fate,
    };
    return fate;
}

/* Visitors. */

static void begin_visit(struct function_site *s, enum visit_verb verb)
{
    uint32_t serving = fleet_serving(s->fleet) & s->members;
    unsigned how = s->at_owner ? FLEET_REGISTERED : FLEET_LOADS;

    if (!serving || s->call_count == CALLS_MAX)
        return;
    s->open[s->open_count++] = s->call_count;
    struct visit *v = &s->calls[s->call_count++];
    *v = (struct visit){.time = {elapsed_ms(s), NEVER_MS}, .verb = verb, .node = draw_node(s, serving)};
    if (below(s, 2))
        how |= FLEET_THREAD;
    if (verb == REFRESH)
        how |= FLEET_FRESH;
    if (verb == INVALIDATE && below(s, 3) == 0)
        v->change = fleet_mark(s->fleet, v->node, "feed");
    else if (verb == INVALIDATE)
        v->change = fleet_delete(s->fleet, v->node, s->key);
    else
        v->ask = fleet_ask(s->fleet, v->node, s->key, how, s->ttl_ms, s->stale_ms);
}

/* Return the run whose outcome a request has got, or NULL. */
static const struct function_run *source_of(const struct function_site *s, const struct fleet_ask *ask)
{
    const char *mark = ask ? strchr(ask->value, '#') : NULL;

    return mark ? &s->runs[strtoul(mark + 1, NULL, 10)] : NULL;
}

static bool has_result(const struct function_site *s, const struct fleet_ask *ask)
{
    const struct function_run *run = source_of(s, ask);

    return run && !run->fate.fails;
}

/* Take the visit's next step if the last one is done. Returns whether the visit has ended. */
static bool advance_visit(struct function_site *s, struct visit *v)
{
    if (v->change)
        return v->change->done;
    if (v->fallback)
        return v->fallback->done;
    if (!v->ask->done)
        return false;
    if (s->stale_ms && source_of(s, v->ask) && !has_result(s, v->ask)) {
        v->fallback = fleet_ask(s->fleet, v->node, s->key, FLEET_STALE, s->ttl_ms, s->stale_ms);
        return v->fallback->done;
    }
    if (v->verb != REFRESH || !has_result(s, v->ask) || v->ask->is_stale)
        return true;
    struct fleet_write renewal = {WRITE_DELETE, s->key, .refresh_age_ms = max_u64(elapsed_ms(s) - v->time.began_ms, 1)};
    v->change = fleet_write(s->fleet, v->node, &renewal);
    return v->change->done;
}

static void advance_visits(struct function_site *s)
{
    uint32_t running = fleet_running(s->fleet);
    unsigned still_open = 0;

    for (unsigned k = 0; k < s->open_count; k++) {
        struct visit *v = &s->calls[s->open[k]];
        v->is_lost = !(running >> v->node & 1);
        if (v->is_lost || advance_visit(s, v))
            v->time.ended_ms = elapsed_ms(s);
        else
            s->open[still_open++] = s->open[k];
    }
    s->open_count = still_open;
}

/* Members. */

static void boot_workers(struct function_site *s, uint32_t nodes)
{
    fleet_boot(s->fleet, nodes);
    s->members |= nodes;
    FLEET_EACH(i, nodes)
        cache_set_early(node_cache(fleet_node(s->fleet, i)), span_text("registered"), s->early_ms);
}

static void lose_runs_of_ended_workers(struct function_site *s)
{
    uint32_t running = fleet_running(s->fleet);

    for (struct function_run *run = s->runs; run < s->runs + s->run_count; run++) {
        if (!(running >> run->node & 1) && run->time.ended_ms > elapsed_ms(s)) {
            run->is_lost = true;
            run->time.ended_ms = elapsed_ms(s);
        }
    }
}

static void begin_change(struct function_site *s)
{
    uint32_t node = 1u << draw_node(s, s->all);

    if (node == s->members)
        return;
    s->changes[s->change_count++] = (struct stretch){elapsed_ms(s), NEVER_MS};
    if (!(node & s->members)) {
        boot_workers(s, node);
        return;
    }
    s->members &= ~node;
    if (below(s, 2))
        fleet_crash(s->fleet, node);
    else
        fleet_shut_down(s->fleet, node);
    lose_runs_of_ended_workers(s);
}

/* Change one member at a time. A change lasts until all agree on the members, and the repair has had a second. */
static void advance_changes(struct function_site *s)
{
    struct stretch *last = s->change_count ? &s->changes[s->change_count - 1] : NULL;

    if (last && last->ended_ms == NEVER_MS) {
        lose_runs_of_ended_workers(s);
        if (fleet_running(s->fleet) == s->members && fleet_agrees(s->fleet, s->members))
            last->ended_ms = elapsed_ms(s) + 1000;
    }
    if (last && last->ended_ms > elapsed_ms(s))
        return;
    if (s->change_count < CHANGES_MAX && elapsed_ms(s) < TROUBLE_MS && is_due(s, s->change_pause_ms))
        begin_change(s);
}

/* The history. */

static const char *json_bool(bool value) { return value ? "true" : "false"; }

static void print_stretch(const struct stretch *time, bool is_first, FILE *out)
{
    fprintf(out, "%s{\"began\":%ue-3", is_first ? "" : ",", (unsigned)time->began_ms);
    if (time->ended_ms <= HISTORY_MS)
        fprintf(out, ",\"ended\":%ue-3", (unsigned)time->ended_ms);
}

static const char *run_outcome(const struct function_run *run)
{
    if (run->time.ended_ms > HISTORY_MS)
        return "open";
    if (run->is_lost)
        return "lost";
    if (run->fate.fails)
        return "error";
    return run->fate.kept_ms ? "result" : "unkept";
}

static void print_run(const struct function_run *run, FILE *out)
{
    print_stretch(&run->time, run->fate.number == 0, out);
    fprintf(out, ",\"name\":\"r%u\",\"worker\":%u,\"outcome\":\"%s\"", run->fate.number, run->node, run_outcome(run));
    if (run->call >= 0)
        fprintf(out, ",\"call\":\"c%d\"", run->call);
    fputc('}', out);
}

static const char *visit_outcome(const struct function_site *s, const struct visit *v, const struct fleet_ask *answer)
{
    if (v->time.ended_ms == NEVER_MS)
        return "open";
    if (v->is_lost)
        return "lost";
    if (!answer)
        return "done";
    if (source_of(s, answer))
        return has_result(s, answer) ? "result" : "error";
    return answer->outcome == OUTCOME_TIMEOUT ? "timeout" : "no answer";
}

static void print_visit(const struct function_site *s, unsigned number, FILE *out)
{
    static const char *const verbs[] = {"lookup", "refresh", "invalidate"};
    const struct visit *v = &s->calls[number];
    const struct fleet_ask *answer = has_result(s, v->fallback) ? v->fallback : v->ask;
    const struct function_run *source = source_of(s, answer);

    print_stretch(&v->time, number == 0, out);
    fprintf(out, ",\"name\":\"c%u\",\"worker\":%u,\"verb\":\"%s\",\"outcome\":\"%s\"", number, v->node, verbs[v->verb],
            visit_outcome(s, v, answer));
    if (source && !v->is_lost && v->time.ended_ms != NEVER_MS)
        fprintf(out, ",\"run\":\"r%u\",\"stale\":%s", source->fate.number, json_bool(answer->is_stale));
    fputc('}', out);
}

static void print_history(const struct function_site *s, FILE *out)
{
    fprintf(out, "{\"workers\":%u,\"ended\":%ue-3,\"function\":{\"at_owner\":%s,\"ttl\":%ue-3,\"stale\":%ue-3,",
            s->config.nodes, HISTORY_MS, json_bool(s->at_owner), s->ttl_ms, s->stale_ms);
    fprintf(out, "\"negative_ttl\":%ue-3,\"early\":%ue-3,\"load_timeout\":%ue-3},\"runs\":[", s->negative_ms, s->early_ms,
            s->config.load_timeout_ms);
    for (unsigned k = 0; k < s->run_count; k++)
        print_run(&s->runs[k], out);
    fputs("],\"calls\":[", out);
    for (unsigned k = 0; k < s->call_count; k++)
        print_visit(s, k, out);
    fputs("],\"changes\":[", out);
    for (unsigned k = 0; k < s->change_count; k++) {
        print_stretch(&s->changes[k], k == 0, out);
        fputc('}', out);
    }
    fputs("]}\n", out);
}

/* A seed. */

static void draw_function(struct function_site *s)
{
    static const uint32_t stale_ms[] = {0, 3000, HOUR_MS, HOUR_MS};

    snprintf(s->key, sizeof s->key, "feed=%u", below(s, 1000));
    s->at_owner = below(s, 2);
    s->ttl_ms = below(s, 5) ? 500 + below(s, 3000) : 20000;
    s->stale_ms = stale_ms[below(s, ARRAY_COUNT(stale_ms))];
    s->negative_ms = below(s, 3) ? 0 : 200 + below(s, 1500);
    s->early_ms = s->at_owner && below(s, 2) ? s->ttl_ms / 2 : 0;
    s->has_unkept_results = below(s, 5) == 0;
    s->pauses_ms[LOOKUP] = 150 + below(s, 400);
    s->pauses_ms[REFRESH] = below(s, 2) ? 300 + below(s, 4000) : 0;
    s->pauses_ms[INVALIDATE] = below(s, 2) ? 2000 + below(s, 10000) : 0;
}

/* Return whether the seed tests claims. Every fourth seed has the key of a shielded HTTP client, whose loads the
 * workers of one host claim. */
static bool has_claims(uint64_t seed) { return seed % 4 == 3; }

static void make_claimable(struct function_site *s)
{
    snprintf(s->key, sizeof s->key, "feed:peerage.http:%u", below(s, 1000));
    s->at_owner = false;
    s->stale_ms = s->negative_ms = s->early_ms = 0;
}

static void draw_fleet(struct function_site *s, uint64_t seed)
{
    unsigned hosts[FLEET_NODES_MAX] = {0};

    s->config = (struct fleet_config){.seed = seed, .timeout_ms = 250, .backup = true};
    s->config.nodes = 1 + below(s, 5);
    s->config.latency_ms = 1 + below(s, 3);
    s->config.spread_ms = below(s, 4);
    s->config.load_timeout_ms = 400 + below(s, 1000);
    s->config.windows = has_claims(seed) ? UINT32_MAX : 0;
    s->config.ring_bytes = 2048;
    for (unsigned i = 1; i < s->config.nodes && !has_claims(seed); i++)
        hosts[i] = hosts[i - 1] + below(s, 2);
    s->all = (1u << s->config.nodes) - 1;
    s->change_pause_ms = below(s, 2) ? 6000 : 0;
    s->fleet = fleet_on_hosts(&s->config, hosts, NULL);
    boot_workers(s, s->all);
    fleet_run(s->fleet, 20000);
    s->began_ms = fleet_now_ms(s->fleet);
}

void function_chaos(uint64_t seed, FILE *out, FILE *trace)
{
    struct function_site *s = calloc(1, sizeof *s);

    if (!s)
        abort();
    prng_seed(&s->prng, seed);
    draw_function(s);
    if (has_claims(seed))
        make_claimable(s);
    draw_fleet(s, seed);
    fleet_set_upstream(s->fleet, begin_run, s);
    if (trace)
        fleet_trace(s->fleet, s->key, trace);
    while (elapsed_ms(s) < HISTORY_MS) {
        fleet_run(s->fleet, STEP_MS);
        advance_changes(s);
        for (enum visit_verb verb = LOOKUP; verb <= INVALIDATE; verb++) {
            /* A late refresh or invalidation would rescue a key that can't recover by itself. */
            if ((verb != LOOKUP && elapsed_ms(s) >= TROUBLE_MS) || !is_due(s, s->pauses_ms[verb]))
                continue;
            do
                begin_visit(s, verb);
            while (below(s, 4) == 0);
        }
        advance_visits(s);
    }
    print_history(s, out);
    fleet_free(s->fleet);
    free(s);
}
