/* Dependent results in the chaos of write_chaos.h. Each loaded key with copies is the inner result of a dependent one,
 * and that of a second. Both have the inner value as theirs.
 *
 * So a read of an outer key enters the history as a read of the inner key, and the checker demands of it all that the
 * guarantees promise for the inner result, and no more. Deletes of other keys make the ledgers overflow.
 */
#include "sim/write_state.h"

#define LEVELS 2u

static const unsigned inner_keys[] = {USE_LOADED, 2 * KEY_USES + USE_LOADED, 4 * KEY_USES + USE_LOADED};

static void name_outer(const struct write_run *r, unsigned key, unsigned level, char out[HISTORY_NAME_BYTES])
{
    snprintf(out, HISTORY_NAME_BYTES, FLEET_DEPENDENT "%u.%u.%u", level, key, (unsigned)r->config.seed);
}

/* Record what the function of an outer key asks for, because it may load the inner key. */
static void follow_inner(void *context, unsigned node, const char *name, const struct fleet_ask *read)
{
    struct write_run *r = context;

    for (unsigned k = 0; k < ARRAY_COUNT(inner_keys); k++) {
        if (strcmp(name, r->keys[inner_keys[k]].key) == 0)
            clients_follow(r, node, inner_keys[k], read)->orphaned = true;     /* the outer call is awaited */
    }
}

void write_dependents_choose(struct write_run *r)
{
    static const uint32_t sizes[] = {6, 12, 24, 100, 65536};

    r->config.ledger_names = r->options->with_dependents ? sizes[run_below(r, ARRAY_COUNT(sizes))] : 0;
    r->config.broken_ledger_rules = r->options->broken_ledger_rules;
}

void write_dependents_init(struct write_run *r)
{
    char inner[HISTORY_NAME_BYTES], outer[HISTORY_NAME_BYTES];

    fleet_watch_inner(r->fleet, follow_inner, r);
    for (unsigned k = 0; r->config.ledger_names && k < ARRAY_COUNT(inner_keys); k++) {
        memcpy(inner, r->keys[inner_keys[k]].key, sizeof inner);
        for (unsigned level = 0; level < LEVELS; level++) {
            name_outer(r, inner_keys[k], level, outer);
            fleet_nest(r->fleet, outer, inner, false);
            memcpy(inner, outer, sizeof inner);
        }
    }
}

static void read_outer(struct write_run *r, unsigned node, unsigned key, unsigned level)
{
    char name[HISTORY_NAME_BYTES];

    name_outer(r, key, level, name);
    clients_follow(r, node, key, fleet_ask(r->fleet, node, name, FLEET_LOADS, RUN_LONG_TTL_MS, 0))->is_outer = true;
}

void write_dependents_work(struct write_run *r, uint32_t serving)
{
    char name[32];

    if (!r->config.ledger_names || r->call_count >= RUN_CALLS_MAX / 4)
        return;
    if (run_below(r, 2)) {
        unsigned node = run_pick(r, serving), key = inner_keys[run_below(r, ARRAY_COUNT(inner_keys))];
        read_outer(r, node, key, run_below(r, LEVELS));
    }
    if (run_below(r, 8) == 0) {
        snprintf(name, sizeof name, "other=%u", run_below(r, UINT32_MAX));
        fleet_delete(r->fleet, run_pick(r, serving), name);
    }
}

void write_dependents_audit(struct write_run *r)
{
    for (unsigned k = 0; r->config.ledger_names && k < ARRAY_COUNT(inner_keys); k++) {
        FLEET_EACH(i, fleet_running(r->fleet) & r->workers) {
            for (unsigned level = 0; level < LEVELS; level++)
                read_outer(r, i, inner_keys[k], level);
        }
        clients_finish(r);
    }
}
