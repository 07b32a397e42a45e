/* The clients of journal_chaos.h, and the model that checks what they see. It knows nothing of files. */
#include "sim/journal_run.h"

#include <inttypes.h>

#define VALUE_STEP 1000         /* so that an increment never reaches the next value */
#define LONG_TTL_MS 36000000u
#define BRIEF_TTL_MS 2000u
#define EXPIRY_SLACK_MS 1500u
#define IN_FLIGHT_MS 100u
#define DEADLINE_MS 750u        /* of a WRITE: its owner runs it until then, also if the caller has died */
#define CALL_MS_MAX 30000u
#define CLEARED 0u              /* this cache is cleared now and then */

static const char *const caches[] = {"(sessions", "pages", "(codes"};

static unsigned cache_of(const struct journal_run *r, const struct model_key *k)
{
    return (unsigned)(k - r->keys) % ARRAY_COUNT(caches);
}

#define FOREACH_KEY(r, k) for (struct model_key *k = (r)->keys; k < (r)->keys + MODEL_KEYS; k++)

static uint64_t now_ms(const struct journal_run *r) { return fleet_now_ms(r->fleet); }
static bool is_calling(const struct model_key *k) { return k->call.read || k->call.write; }

unsigned model_pick(struct journal_run *r, uint32_t bits)
{
    for (unsigned skipped = model_below(r, (uint32_t)__builtin_popcount(bits)); skipped > 0; skipped--)
        bits &= bits - 1;
    return (unsigned)__builtin_ctz(bits);
}

void model_fail(struct journal_run *r, const char *key, const char *what, int64_t value)
{
    if (!r->failure[0])
        snprintf(r->failure, sizeof r->failure, "%s at %" PRIu64 " ms: key %.32s, value %" PRId64, what, now_ms(r), key, value);
}

void model_init(struct journal_run *r)
{
    FOREACH_KEY(r, k) {
        snprintf(k->name, sizeof k->name, "%s=%u.%u", caches[cache_of(r, k)], (unsigned)(k - r->keys), model_below(r, 1000));
        k->state_count = 1;
    }
}

/* States. */

static bool may_have(const struct model_key *k, int64_t state)
{
    for (unsigned i = 0; i < k->state_count; i++) {
        if (k->states[i] == state)
            return true;
    }
    return false;
}

static void allow(struct model_key *k, int64_t state)
{
    assert(k->state_count < ARRAY_COUNT(k->states) || may_have(k, state));
    if (!may_have(k, state))
        k->states[k->state_count++] = state;
}

static void settle(struct journal_run *r, struct model_key *k, int64_t state)
{
    for (unsigned i = 0; i < k->state_count; i++) {
        k->past[k->past_count % MODEL_PAST_MAX].state = k->states[i];
        k->past[k->past_count++ % MODEL_PAST_MAX].until_ms = now_ms(r);
    }
    k->states[0] = state;
    k->state_count = 1;
    if (state && k->call.begun_ms < k->incr_until_ms)
        allow(k, state + 1);
    if (k->call.begun_ms < k->unanswered_until_ms)
        allow(k, k->unanswered);
    if (k->call.begun_ms < k->unanswered_until_ms && k->unanswered == k->brief && k->brief)
        allow(k, 0);
}

static void check(struct journal_run *r, struct model_key *k, int64_t state)
{
    if (state && state == k->brief && k->call.begun_ms > k->brief_until_ms)
        model_fail(r, k->name, "a value outlived its ttl", state);
    else if (!may_have(k, state))
        model_fail(r, k->name, state ? "an old value is back" : "a value is lost", state ? state : k->states[0]);
}

void model_allow_loss(struct journal_run *r)
{
    FOREACH_KEY(r, k)
        allow(k, 0);
}

void model_allow_since(struct journal_run *r, uint64_t since_ms)
{
    FOREACH_KEY(r, k) {
        bool is_code = strncmp(k->name, FLEET_CODES, strlen(FLEET_CODES)) == 0;
        for (unsigned i = 0; !is_code && i < min_u64(k->past_count, MODEL_PAST_MAX); i++) {
            if (k->past[i].until_ms >= since_ms)
                allow(k, k->past[i].state);
        }
        if (is_code)
            allow(k, 0);
    }
}

/* Calls. */

static void end_unanswered(struct model_key *k)
{
    for (unsigned i = k->state_count; k->call.verb == MODEL_INCR && i-- > 0;)
        allow(k, k->states[i] ? k->states[i] + 1 : 0);
    if (k->call.verb != MODEL_GET && k->call.verb != MODEL_INCR)
        allow(k, k->call.value);
    if (k->call.verb == MODEL_BRIEF)
        allow(k, 0);
}

static void end_atomic(struct journal_run *r, struct model_key *k)
{
    const struct fleet_change *change = k->call.write;
    bool has_value = k->state_count > 1 || k->states[0];

    if (!k->call.is_checked)
        end_unanswered(k);
    else if (k->call.verb == MODEL_INCR)
        check(r, k, change->said ? change->sum - 1 : 0);
    else if (change->said)
        check(r, k, 0);
    else if (!has_value)
        model_fail(r, k->name, "add found an old value", 0);
    if (!change->said)
        return;
    /* A set or delete without an answer may yet win against an increment. */
    int64_t state = k->call.verb == MODEL_INCR ? change->sum : k->call.value;
    if (k->state_count == 1)
        settle(r, k, state);
    else
        allow(k, state);
    if (k->call.begun_ms < k->incr_until_ms)
        allow(k, state + 1);
}

static void end_call(struct journal_run *r, struct model_key *k, bool is_answered)
{
    const struct model_call *c = &k->call;
    int64_t seen = c->read ? fleet_number(span_text(c->read->value)) : c->write->sum;

    is_answered &= c->read ? c->read->outcome == OUTCOME_VALUE || c->read->outcome == OUTCOME_MISS : c->write->said >= 0;
    if (r->options->traces)
        fprintf(r->options->out, "[%" PRIu64 "] n%u > verb %u of %s, value %" PRId64 ", since %" PRIu64 ": %s %" PRId64 "\n",
                now_ms(r), c->node, c->verb, k->name, c->value, c->begun_ms, is_answered ? "answer" : "no answer", seen);
    if (c->verb == MODEL_BRIEF)
        k->brief_until_ms = is_answered && r->is_strict ? now_ms(r) + BRIEF_TTL_MS + EXPIRY_SLACK_MS : NEVER_MS;
    if (!is_answered && c->verb == MODEL_INCR)
        k->incr_until_ms = now_ms(r) + IN_FLIGHT_MS;
    if (!is_answered && c->verb != MODEL_GET && c->verb != MODEL_INCR && c->verb != MODEL_CLEAR) {
        k->unanswered = c->value;
        k->unanswered_until_ms = c->begun_ms + DEADLINE_MS;
    }
    if (!is_answered)
        end_unanswered(k);
    else if (c->verb == MODEL_GET && c->is_checked)
        check(r, k, seen);
    else if (c->verb == MODEL_ADD || c->verb == MODEL_INCR)
        end_atomic(r, k);
    else if (c->verb != MODEL_GET)
        settle(r, k, c->value);
    if (c->verb == MODEL_BRIEF)
        allow(k, 0);
    k->call.read = NULL;
    k->call.write = NULL;
}

/* Returns whether calls are still under way. */
static bool collect(struct journal_run *r)
{
    bool waits = false;

    FOREACH_KEY(r, k) {
        k->call.is_checked &= r->is_strict;
        if (is_calling(k) && (k->call.read ? k->call.read->done : k->call.write->done))
            end_call(r, k, true);
        waits |= is_calling(k);
    }
    return waits;
}

void model_orphan(struct journal_run *r, uint32_t nodes)
{
    collect(r);
    FOREACH_KEY(r, k) {
        if (is_calling(k) && nodes >> k->call.node & 1)
            end_call(r, k, false);
    }
}

void model_finish(struct journal_run *r)
{
    for (uint32_t ms = 0; collect(r) && ms < CALL_MS_MAX; ms += 5)
        fleet_run(r->fleet, 5);
    FOREACH_KEY(r, k) {
        if (is_calling(k)) {
            model_fail(r, k->name, "a call never returned", 0);
            end_call(r, k, false);
        }
    }
}

static void clear_cache(struct journal_run *r, unsigned node)
{
    FOREACH_KEY(r, k) {
        if (cache_of(r, k) == CLEARED && is_calling(k))
            return;
    }
    const struct fleet_change *mark = fleet_mark(r->fleet, node, caches[CLEARED]);
    FOREACH_KEY(r, k) {
        if (cache_of(r, k) == CLEARED)
            k->call = (struct model_call){MODEL_CLEAR, 0, node, now_ms(r), false, NULL, mark};
    }
}

/* Let other keys without copies take part in the call. Returns their names. */
static const char **widen(struct journal_run *r, const struct model_key *first, const char **names)
{
    const char **next = names;

    FOREACH_KEY(r, k) {
        if (k != first && r->busy_keys >> (k - r->keys) & 1 && !is_calling(k) && !key_has_copies(span_text(k->name)) &&
            k->state_count < MODEL_STATES_MAX / 3 && model_below(r, 2))
            *next++ = k->name;
    }
    return names;
}

static void share_call(struct journal_run *r, const struct model_call *call, const char **names)
{
    FOREACH_KEY(r, k) {
        if (k->name == *names) {
            k->call = *call;
            names++;
        }
    }
}

static void begin_call(struct journal_run *r, struct model_key *k, unsigned node, enum model_verb verb)
{
    static const enum write_verb verbs[] = {[MODEL_SET] = WRITE_SET, [MODEL_BRIEF] = WRITE_SET,
                                            [MODEL_DELETE] = WRITE_DELETE, [MODEL_ADD] = WRITE_ADD, [MODEL_INCR] = WRITE_INCR};
    bool has_value = verb == MODEL_SET || verb == MODEL_BRIEF || verb == MODEL_ADD;

    r->calls++;
    k->call = (struct model_call){verb, has_value ? r->last_value += VALUE_STEP : 0, node, now_ms(r), r->is_strict, NULL, NULL};
    if (verb == MODEL_BRIEF) {
        k->brief = k->call.value;
        k->brief_until_ms = NEVER_MS;
    }
    const char *more[MODEL_KEYS] = {NULL};
    bool is_batch = r->options->batches && (verb == MODEL_SET || verb == MODEL_DELETE);
    if (verb == MODEL_GET)
        k->call.read = fleet_ask(r->fleet, node, k->name, 0, 0, 0);
    else
        k->call.write = fleet_write(r->fleet, node, &(struct fleet_write){
            verbs[verb], k->name, .number = k->call.value, .amount = 1, .by_thread = r->calls % 4,
            .ttl_ms = verb == MODEL_BRIEF ? BRIEF_TTL_MS : LONG_TTL_MS, .more = is_batch ? widen(r, k, more) : NULL});
    share_call(r, &k->call, more);
}

static void call_at_random(struct journal_run *r, unsigned node)
{
    static const enum model_verb mix[] = {MODEL_GET, MODEL_GET, MODEL_SET, MODEL_SET, MODEL_SET, MODEL_BRIEF,
                                          MODEL_DELETE, MODEL_DELETE, MODEL_ADD, MODEL_INCR, MODEL_INCR};
    unsigned index = model_below(r, MODEL_KEYS);
    struct model_key *k = &r->keys[index];
    enum model_verb verb = r->busy_keys >> index & 1 ? mix[model_below(r, ARRAY_COUNT(mix))] : MODEL_GET;

    if (is_calling(k))
        return;
    /* An increment keeps the ttl, and the model only that of the first value. */
    if (verb >= MODEL_ADD && (k->state_count > 2 || !r->is_strict || may_have(k, k->brief ? k->brief : -1)))
        verb = k->state_count > 2 ? MODEL_SET : MODEL_GET;
    if (verb != MODEL_GET && model_below(r, 200) == 0)
        clear_cache(r, node);
    else if (verb == MODEL_GET || k->state_count < MODEL_STATES_MAX / 3 || r->is_strict)
        begin_call(r, k, node, verb);
    /* Where a false miss costs only a load, a read does not wait for a dead owner's successor. */
    if (verb == MODEL_GET && key_has_copies(span_text(k->name)))
        k->call.is_checked = false;
}

void model_work(struct journal_run *r, uint32_t ms)
{
    for (uint32_t spent_ms = 0; spent_ms < ms;) {
        uint32_t serving = fleet_serving(r->fleet), edge_ms = (uint32_t)min_u64(spent_ms, ms - spent_ms);
        collect(r);
        if (serving)
            call_at_random(r, model_pick(r, serving));
        uint32_t pause_ms = (uint32_t)min_u64(model_below(r, 2) ? model_below(r, 4) : model_below(r, 40 + edge_ms / 8), ms - spent_ms);
        fleet_run(r->fleet, pause_ms);
        spent_ms += pause_ms;
    }
    collect(r);
}

void model_audit(struct journal_run *r)
{
    int64_t agreed[MODEL_KEYS];
    bool is_first = true;

    model_finish(r);
    fleet_run(r->fleet, BRIEF_TTL_MS + EXPIRY_SLACK_MS);
    r->is_strict = true;
    FLEET_EACH(node, fleet_running(r->fleet) & r->workers) {
        const struct fleet_ask *reads[MODEL_KEYS];
        FOREACH_KEY(r, k) {
            begin_call(r, k, node, MODEL_GET);
            reads[k - r->keys] = k->call.read;
        }
        model_finish(r);
        for (unsigned i = 0; i < MODEL_KEYS; i++) {
            int64_t value = fleet_number(span_text(reads[i]->value));
            if (!is_first && value != agreed[i])
                model_fail(r, r->keys[i].name, "nodes read different values", value);
            agreed[i] = value;
        }
        is_first = false;
    }
    for (unsigned i = 0; !is_first && i < MODEL_KEYS; i++)
        settle(r, &r->keys[i], agreed[i]);
}
