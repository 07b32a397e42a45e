/* The faults of write_chaos.h that test the rules of core/cache/posts.h. A post matters only to a worker that has a
 * copy, and takes no step until it reads that copy again. So here the clients stay idle, and all read at once. */
#include "sim/write_faults.h"

#define COPIED_KEYS 0x070707u   /* the keys with copies, except those that expire */
#define WAIT_MS_MAX 3000u       /* the longest time for which a fault waits for the moment that it needs */

static uint32_t serving(struct write_run *r) { return fleet_serving(r->fleet) & r->workers; }

static void read_on(struct write_run *r, uint32_t nodes, unsigned key)
{
    FLEET_EACH(i, nodes) {
        if (r->call_count < RUN_CALLS_MAX / 2)
            clients_call(r, i, key, key_use(key) == USE_LOADED && run_below(r, 2) ? OP_LOAD : OP_GET);
    }
}

/* Let each worker write, so that it comes to rely on its gateways (core/replication/gateways.h). */
static void meet_gateways(struct write_run *r)
{
    FLEET_EACH(i, serving(r)) {
        clients_call(r, i, run_pick(r, RUN_CLAIMABLE_KEYS), OP_DELETE);
        clients_finish(r);
    }
}

/* Give the keys values, and each worker a copy of them. */
static void spread_copies(struct write_run *r, uint32_t keys)
{
    clients_finish(r);
    r->busy_keys = 0;
    if (r->options->with_gateways)
        meet_gateways(r);
    FLEET_EACH(key, keys)
        clients_call(r, run_pick(r, serving(r)), key, key_use(key) == USE_LOADED ? OP_LOAD : OP_SET);
    clients_finish(r);
    FLEET_EACH(key, keys)
        read_on(r, serving(r), key);
    clients_finish(r);
}

/* Write the key in some way, and let every worker read it as soon as that has returned. */
static void write_and_read(struct write_run *r, unsigned key)
{
    static const enum op_verb verbs[] = {OP_DELETE, OP_DELETE, OP_DELETE, OP_MARK, OP_SET};

    clients_collect(r);
    if (!serving(r) || r->call_count >= RUN_CALLS_MAX / 2)
        return;
    const struct fleet_change *write = clients_call(r, run_pick(r, serving(r)), key, verbs[run_below(r, ARRAY_COUNT(verbs))])->write;
    for (uint32_t ms = 0; ms < WAIT_MS_MAX && !write->done; ms++)
        fleet_run(r->fleet, 1);
    fleet_run(r->fleet, 1);
    read_on(r, serving(r), key);
}

static void idle_readers(struct write_run *r, struct fault_period *p)
{
    (void)p;
    spread_copies(r, COPIED_KEYS);
    FLEET_EACH(key, COPIED_KEYS)
        write_and_read(r, key);
}

/* Stall a worker while the others write, so that their rings may fill. It then resumes and reads, or is killed. */
static void stalled_reader(struct write_run *r, struct fault_period *p)
{
    uint32_t ms = 20u << run_below(r, 8);

    spread_copies(r, COPIED_KEYS);
    p->sides[0] = one_of(r, serving(r));
    (run_below(r, 2) ? fleet_stall_requests : fleet_stall)(r->fleet, p->sides[0], ms);
    uint64_t wakes_ms = now_ms(r) + ms;
    for (unsigned left = 1u << run_below(r, 6); left > 0 && now_ms(r) < wakes_ms; left--)
        write_and_read(r, run_pick(r, COPIED_KEYS));
    if (now_ms(r) < wakes_ms && run_below(r, 4) == 0)
        faults_lose(r, p, p->sides[0], false);
    fleet_run(r->fleet, (uint32_t)(wakes_ms - min_u64(wakes_ms, now_ms(r))));
    FLEET_EACH(key, COPIED_KEYS)
        read_on(r, p->sides[0] & serving(r), key);
}

/* Kill a writer before the others have read its board. */
static void killed_writer(struct write_run *r, struct fault_period *p)
{
    spread_copies(r, COPIED_KEYS);
    unsigned writer = run_pick(r, serving(r));
    FLEET_EACH(key, COPIED_KEYS & run_below(r, RUN_ALL_KEYS))
        clients_call(r, writer, key, run_below(r, 8) ? OP_DELETE : OP_MARK);
    fleet_run(r->fleet, run_below(r, 8));
    p->sides[0] = 1u << writer;
    faults_lose(r, p, p->sides[0], false);
    fleet_run(r->fleet, 1u << run_below(r, 8));
    FLEET_EACH(key, COPIED_KEYS)
        read_on(r, serving(r), key);
}

/* Keep one worker from hearing the gossip about a change of the members, and write meanwhile. */
static void write_during(struct write_run *r, void (*change)(struct fleet *, uint32_t), uint32_t node)
{
    spread_copies(r, COPIED_KEYS);
    fleet_stall_gossip(r->fleet, run_pick(r, serving(r) & ~node), 100 + run_below(r, 1800));
    change(r->fleet, node);
    for (unsigned round = 0; round < 12; round++) {
        unsigned key = run_pick(r, COPIED_KEYS);
        read_on(r, serving(r), key);
        fleet_run(r->fleet, 10 + run_below(r, 100));
        write_and_read(r, key);
    }
}

/* Write while a worker leaves, so that the others have different placements. */
static void unknown_leaver(struct write_run *r, struct fault_period *p)
{
    (void)p;
    write_during(r, fleet_shut_down, one_of(r, serving(r)));
}

/* Write while a worker joins that only some others know of yet. */
static void unknown_joiner(struct write_run *r, struct fault_period *p)
{
    uint32_t joiner = one_of(r, serving(r));

    (void)p;
    faults_shut_down(r, joiner);
    faults_await_journal(r);
    fleet_run(r->fleet, RUN_REPAIR_MS);
    write_during(r, fleet_boot, joiner);
}

/* Let writes of one key follow each other within a millisecond, so that the clock does not order their versions. */
static void rapid_writes(struct write_run *r, struct fault_period *p)
{
    (void)p;
    spread_copies(r, 0);
    for (unsigned round = 0; round < 12; round++) {
        unsigned key = run_pick(r, COPIED_KEYS);
        const struct fleet_change *set = clients_call(r, run_pick(r, serving(r)), key, OP_SET)->write;
        for (uint32_t ms = 0; ms < WAIT_MS_MAX && !set->done; ms++)
            fleet_run(r->fleet, 1);
        fleet_run(r->fleet, 1);
        write_and_read(r, key);
    }
}

const struct fault_kind post_faults[] = {
    {"idle-readers", LEVEL_CALM, NEEDS_PEERS, idle_readers},
    {"stalled-reader", LEVEL_STALL, NEEDS_PEERS, stalled_reader},
    {"killed-writer", LEVEL_LOSS, NEEDS_PEERS, killed_writer},
    {"unknown-joiner", LEVEL_CALM, NEEDS_PEERS, unknown_joiner},
    {"unknown-leaver", LEVEL_CALM, NEEDS_PEERS, unknown_leaver},
    {"rapid-writes", LEVEL_CALM, NEEDS_PEERS, rapid_writes},
};
const unsigned post_fault_count = ARRAY_COUNT(post_faults);
