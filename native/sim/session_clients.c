/* The clients of host_crashes.h (see session_clients.h). */
#include "sim/session_clients.h"

#include <stdlib.h>

#include "sim/fleet_journal.h"

#define TTL_MS 3600000000u
#define VALUE_BYTES_MAX 20000u
#define IN_FLIGHT_MS 3000u      /* a write without a result may take effect for this long */
#define CALLS_MAX 200u          /* the most calls in one run of sessions_work */
#define LONG_MS 30000u

#define FOREACH_SESSION(c, k) for (struct session *k = (c)->sessions; k < (c)->sessions + SESSIONS; k++)

unsigned sessions_pick(struct prng *prng, uint32_t bits)
{
    for (uint64_t skipped = prng_below(prng, (unsigned)__builtin_popcount(bits)); skipped > 0; skipped--)
        bits &= bits - 1;
    return (unsigned)__builtin_ctz(bits);
}

void sessions_init(struct session_clients *c, struct fleet *fleet, struct prng *prng, uint32_t value_bytes, FILE *trace)
{
    *c = (struct session_clients){.fleet = fleet, .prng = prng, .value_bytes = (uint32_t)min_u64(value_bytes, VALUE_BYTES_MAX), .trace = trace};
    FOREACH_SESSION(c, k) {
        unsigned number = (unsigned)(k - c->sessions);
        k->is_code = number % 8 == 1;
        if (number % 8 == 2)
            snprintf(k->tag, sizeof k->tag, "t%u", number);
        snprintf(k->key, sizeof k->key, "%s%u%s%s", k->is_code ? FLEET_CODES : number % 4 ? "(sessions=" : "sessions=", number,
                 k->tag[0] ? "+" : "", k->tag);
    }
    if (trace && getenv("PEERAGE_SIM_KEY"))
        fleet_trace(fleet, getenv("PEERAGE_SIM_KEY"), trace);
}

static void tell(struct session_clients *c, const struct session *k, const char *what, unsigned number)
{
    if (c->trace)
        fprintf(c->trace, "## [%llu] n%u %s %s %u\n", (unsigned long long)fleet_now_ms(c->fleet), k->node, k->key, what, number);
}

static void judge_read(struct session_clients *c, struct session *k)
{
    unsigned number = (unsigned)strtoul(k->read->value, NULL, 10);

    if (k->read->outcome == OUTCOME_VALUE && number < k->sure && !k->reads_parted) {
        tell(c, k, "is back with", number);
        c->revived = c->revived ? c->revived : k->key;
    } else if (k->read->outcome != OUTCOME_VALUE && k->must_exist && c->audits) {
        tell(c, k, "has lost", k->sure);
        k->must_exist = false;
        c->lost++;
    }
}

void sessions_collect(struct session_clients *c)
{
    uint64_t now_ms = fleet_now_ms(c->fleet);

    FOREACH_SESSION(c, k) {
        bool has_ended = !(fleet_running(c->fleet) >> k->node & 1);
        if (k->write && k->write->done && k->write->said >= 0) {
            tell(c, k, k->verb == SESSION_SET ? "is set to" : "is ended by", k->tried);
            k->sure = k->tried;
            k->sure_ms = now_ms;
            k->must_exist = k->verb == SESSION_SET;
            k->idle_until_ms = now_ms + 20;     /* the clocks of a partition's sides differ by less than this */
        } else if (k->write && (k->write->done || has_ended)) {
            k->idle_until_ms = now_ms + IN_FLIGHT_MS;
        }
        if (k->read && k->read->done && !has_ended)
            judge_read(c, k);
        if (has_ended || (k->write && k->write->done) || (k->read && k->read->done))
            k->write = NULL, k->read = NULL;
    }
}

static void call(struct session_clients *c, struct session *k, enum session_verb verb)
{
    static char value[VALUE_BYTES_MAX];
    uint32_t nodes = fleet_serving(c->fleet);

    if (!nodes || k->write || k->read || (verb != SESSION_GET && fleet_now_ms(c->fleet) < k->idle_until_ms))
        return;
    k->node = sessions_pick(c->prng, nodes);
    if (verb == SESSION_GET) {
        k->reads_parted = c->parted_ms != 0;
        k->read = fleet_ask(c->fleet, k->node, k->key, 0, 0, 0);
        return;
    }
    k->verb = verb == SESSION_DELETE && k->tag[0] ? SESSION_MARK : verb;
    k->must_exist &= verb == SESSION_SET;
    snprintf(value, c->value_bytes, "%-*u", (int)c->value_bytes - 1, ++k->tried);
    if (k->verb == SESSION_MARK)
        k->write = fleet_mark(c->fleet, k->node, k->tag);
    else
        k->write = fleet_write(c->fleet, k->node, &(struct fleet_write){
            verb == SESSION_SET ? WRITE_SET : WRITE_DELETE, k->key, verb == SESSION_SET ? value : NULL, .ttl_ms = TTL_MS,
            .by_thread = prng_below(c->prng, 2)});
}

void sessions_work(struct session_clients *c, uint32_t ms)
{
    static const enum session_verb verbs[] = {SESSION_GET, SESSION_GET, SESSION_GET, SESSION_SET, SESSION_SET, SESSION_DELETE};
    uint32_t step_ms = 40 + ms / CALLS_MAX;

    for (uint32_t spent_ms = 0; spent_ms < ms; spent_ms += step_ms) {
        enum session_verb verb = verbs[prng_below(c->prng, ARRAY_COUNT(verbs))];
        call(c, &c->sessions[prng_below(c->prng, verb != SESSION_GET && ms > LONG_MS ? SESSIONS / 2 : SESSIONS)], verb);
        fleet_run(c->fleet, (uint32_t)min_u64(step_ms, ms - spent_ms));
        sessions_collect(c);
    }
}

static void finish_calls(struct session_clients *c)
{
    for (bool is_busy = true; is_busy;) {
        fleet_run(c->fleet, 20);
        sessions_collect(c);
        is_busy = false;
        FOREACH_SESSION(c, k)
            is_busy |= k->write || k->read;
    }
}

static void call_all(struct session_clients *c, enum session_verb verb)
{
    FOREACH_SESSION(c, k)
        call(c, k, verb);
    finish_calls(c);
}

void sessions_set_all(struct session_clients *c)
{
    finish_calls(c);
    call_all(c, SESSION_SET);
}

unsigned sessions_audit(struct session_clients *c, bool after_crash)
{
    finish_calls(c);
    FOREACH_SESSION(c, k)
        k->must_exist &= !(after_crash && k->is_code);
    c->audits = true;
    c->lost = 0;
    call_all(c, SESSION_GET);
    c->audits = false;
    return c->lost;
}

void sessions_set_parted(struct session_clients *c, bool is_parted)
{
    c->parted_ms = !is_parted ? 0 : c->parted_ms ? c->parted_ms : fleet_now_ms(c->fleet);
    FOREACH_SESSION(c, k)
        k->reads_parted |= is_parted;
}

void sessions_forfeit(struct session_clients *c, uint64_t since_ms, enum forfeit forfeit)
{
    FOREACH_SESSION(c, k) {
        bool is_spared = (forfeit == FORFEIT_BUT_CODES && k->is_code) ||
                         (forfeit == FORFEIT_BUT_DELETES && k->verb == SESSION_DELETE && k->sure == k->tried);
        if (k->sure_ms >= since_ms && !is_spared) {
            k->sure = 0;
            k->must_exist = false;
        }
    }
}
