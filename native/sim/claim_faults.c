/* The faults of write_chaos.h that the rules of core/cache/claims.h exist for. */
#include "sim/write_faults.h"

#define WAIT_MS_MAX 3000u       /* the longest time for which a fault waits for the moment that it needs */

static uint32_t serving(struct write_run *r) { return fleet_serving(r->fleet) & r->workers; }

static void load_on(struct write_run *r, uint32_t nodes, unsigned key)
{
    clients_collect(r);
    FLEET_EACH(i, nodes & serving(r)) {
        if (r->call_count < RUN_CALLS_MAX / 2)
            clients_call(r, i, key, OP_LOAD);
    }
}

static void invalidate(struct write_run *r, unsigned key, enum op_verb verb)
{
    const struct fleet_change *write = clients_call(r, run_pick(r, serving(r)), key, verb)->write;

    for (uint32_t ms = 0; ms < WAIT_MS_MAX && !write->done; ms++)
        fleet_run(r->fleet, 1);
    fleet_run(r->fleet, 1);
}

/* Return a key for which no node has a value. Its delete is either recent, or so old that only the replicas remember
 * it. */
static unsigned cold_key(struct write_run *r)
{
    unsigned key = run_pick(r, RUN_CLAIMABLE_KEYS);

    clients_finish(r);
    r->busy_keys = 0;
    invalidate(r, key, OP_DELETE);
    fleet_run(r->fleet, run_below(r, 3) ? 1000 : r->config.load_timeout_ms + 1000);
    return key;
}

/* Let the workers ask for a cold key: before, during and just after its load. One load must serve them all. */
static void stampede(struct write_run *r, struct fault_period *p)
{
    (void)p;
    fleet_run(r->fleet, r->config.load_timeout_ms + 1000);      /* until all workers remember as much as a claim assumes */
    for (unsigned round = 0; round < 3; round++) {
        unsigned key = cold_key(r), loads = fleet_loads(r->fleet, r->keys[key].key);
        for (uint32_t left = serving(r); left;) {
            uint32_t node = one_of(r, left);
            left &= ~node;
            load_on(r, node, key);
            fleet_run(r->fleet, run_below(r, 2) ? run_below(r, 3) : r->config.load_ms + run_below(r, 3) - 1);
        }
        clients_finish(r);
        if (fleet_loads(r->fleet, r->keys[key].key) > loads + 1 && !r->config.tier && !r->options->with_dependents)
            run_fail(r, key, "a cold key was loaded twice");
    }
}

/* Invalidate a key during its load or after it, and ask for it soon, or when only the replicas remember that. */
static void overtaken_claim(struct write_run *r, struct fault_period *p)
{
    (void)p;
    for (unsigned round = 0; round < 3; round++) {
        unsigned key = cold_key(r);
        load_on(r, one_of(r, serving(r)), key);
        load_on(r, run_below(r, 2) ? one_of(r, serving(r)) : 0, key);
        fleet_run(r->fleet, 1 + run_below(r, 2 * r->config.load_ms));
        invalidate(r, key, run_below(r, 4) ? OP_DELETE : OP_MARK);
        fleet_run(r->fleet, run_below(r, 3) ? 0 : r->config.load_timeout_ms + 2000);
        load_on(r, serving(r), key);
    }
}

/* Stall the worker that loads, or kill it, while the others invalidate the key and ask for it. */
static void lost_claimer(struct write_run *r, struct fault_period *p)
{
    unsigned key = cold_key(r);
    uint32_t ms = 50u << run_below(r, 8);

    p->sides[0] = one_of(r, serving(r));
    load_on(r, p->sides[0], key);
    load_on(r, run_below(r, 2) ? one_of(r, serving(r)) : 0, key);
    fleet_run(r->fleet, run_below(r, r->config.load_ms + r->config.load_ms / 2 + 1));
    if (run_below(r, 3))
        (run_below(r, 2) ? fleet_stall_requests : fleet_stall)(r->fleet, p->sides[0], ms);
    else
        faults_lose(r, p, p->sides[0], false);
    uint64_t wakes_ms = now_ms(r) + ms;
    if (run_below(r, 2))
        invalidate(r, key, run_below(r, 4) ? OP_DELETE : OP_MARK);
    load_on(r, run_below(r, 2) ? serving(r) : 0, key);
    fleet_run(r->fleet, (uint32_t)(wakes_ms - min_u64(wakes_ms, now_ms(r))) + run_below(r, r->config.load_ms));
    load_on(r, serving(r), key);
}

const struct fault_kind claim_faults[] = {
    {"stampede", LEVEL_CALM, NEEDS_PEERS, stampede},
    {"overtaken-claim", LEVEL_CALM, NEEDS_PEERS, overtaken_claim},
    {"lost-claimer", LEVEL_STALL, NEEDS_PEERS, lost_claimer},
};
const unsigned claim_fault_count = ARRAY_COUNT(claim_faults);
