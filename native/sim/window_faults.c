/* The faults of write_chaos.h that the rules of core/cache/windows.h exist for. Random calls seldom meet them: a worker
 * that has once waited for a stalled replica no longer reads its window, and a handoff takes milliseconds. So here the
 * clients keep still until the moment at which a window could be wrong, and then all of them read. */
#include "sim/write_faults.h"

#include "core/ownership/knowledge.h"

#define SHOWN_KEYS 0xf0f000u    /* the keys without copies and tags */
#define STEP_MS_MAX 3000u       /* for so long a fault waits for the moment that it needs */

static const char *name_of(const struct write_run *r, unsigned key) { return r->keys[key].key; }
static uint32_t serving(struct write_run *r) { return fleet_serving(r->fleet) & r->workers; }
static unsigned any_worker(struct write_run *r) { return run_pick(r, serving(r)); }

/* Return the key's owner, or its backup for rank 1. Unlike fleet_rank, this knows of guests and containers. */
static unsigned replica_of(struct write_run *r, unsigned key, unsigned rank)
{
    struct cache *cache = node_cache(fleet_node(r->fleet, any_worker(r)));
    const struct member_list *list = cache_members(cache);
    unsigned ranks[RANKS_MAX];
    unsigned count = member_list_rank(list, cache_channel_hash(cache, fleet_channel(name_of(r, key))), 2, ranks);

    return fleet_index_of(r->fleet, &list->members[ranks[rank < count ? rank : 0]].addr);
}

/* Begin a write of this key alone. Only busy keys join a batch. */
static const struct fleet_change *write_alone(struct write_run *r, unsigned node, unsigned key, enum op_verb verb)
{
    uint32_t busy_keys = r->busy_keys;

    r->busy_keys = 0;
    const struct fleet_change *write = clients_call(r, node, key, verb)->write;
    r->busy_keys = busy_keys;
    return write;
}

/* Let every worker read the key. Returns true if one has found it missing in the windows. */
static bool read_everywhere(struct write_run *r, unsigned key)
{
    uint32_t nodes = serving(r);
    bool has_missed = false;

    FLEET_EACH(i, nodes) {
        const struct fleet_ask *read = clients_call(r, i, key, OP_GET)->read;
        has_missed |= read->by_window && read->outcome == OUTCOME_MISS;
    }
    return has_missed;
}

/* Set some keys and delete others. Then read them, so that the workers have each other's windows, and these show the
 * values. */
static void prepare(struct write_run *r, uint32_t present, uint32_t absent)
{
    clients_finish(r);
    FLEET_EACH(key, present | absent)
        write_alone(r, any_worker(r), key, present >> key & 1 ? OP_SET : OP_DELETE);
    clients_finish(r);
    FLEET_EACH(key, present | absent)
        read_everywhere(r, key);
    clients_finish(r);
}

/* Let the clients work during the rest of a stall, which may end with a kill. */
static void end_stall(struct write_run *r, struct fault_period *p, uint64_t wakes_ms)
{
    if (now_ms(r) < wakes_ms && run_below(r, 3) == 0) {
        clients_work(r, run_below(r, (uint32_t)(wakes_ms - now_ms(r))));
        faults_lose(r, p, p->sides[0], false);
    }
    clients_work(r, (uint32_t)(wakes_ms - min_u64(wakes_ms, now_ms(r))) + 100);
}

/* Stall a replica, and let a set or a delete go around it. As soon as that has returned, all read the key and add it.
 * Mostly the replica still gossips, so that nobody suspects it. */
static void write_around(struct write_run *r, struct fault_period *p)
{
    unsigned key = run_pick(r, SHOWN_KEYS);
    uint32_t present = run_below(r, 2) << key, ms = 800 + run_below(r, 1600);

    prepare(r, present, 1u << key & ~present);
    p->sides[0] = 1u << replica_of(r, key, run_below(r, 6) == 0);
    (run_below(r, 4) ? fleet_stall_requests : fleet_stall)(r->fleet, p->sides[0], ms);
    uint64_t wakes_ms = now_ms(r) + ms;
    const struct fleet_change *write = write_alone(r, any_worker(r), key, present ? OP_DELETE : OP_SET);
    while (!write->done && now_ms(r) < wakes_ms)
        fleet_run(r->fleet, 1);
    fleet_run(r->fleet, 1);
    read_everywhere(r, key);
    uint32_t nodes = serving(r);
    FLEET_EACH(i, nodes)
        clients_call(r, i, key, OP_ADD);
    end_stall(r, p, wakes_ms);
}

/* Stop a replica in the step in which it deletes a key. A request would wait for the end of that step, and a kill may
 * prevent it. So no window may show the key as missing yet. */
static void half_step(struct write_run *r, struct fault_period *p)
{
    unsigned key = run_pick(r, SHOWN_KEYS);
    uint32_t ms = 20 + run_below(r, 1000);

    prepare(r, 1u << key, 0);
    uint32_t replicas = run_replicas(r, key, 0) & r->workers;
    if (!replicas)
        return;
    unsigned stopped = run_pick(r, replicas);
    p->sides[0] = 1u << stopped;
    fleet_trap_step(r->fleet, stopped, name_of(r, key), 0, ms);
    const struct fleet_change *delete = write_alone(r, any_worker(r), key, OP_DELETE);
    for (uint32_t k = 0; k < STEP_MS_MAX && !delete->done && !fleet_is_mid_step(r->fleet, stopped); k++)
        fleet_run(r->fleet, 1);
    fleet_untrap_step(r->fleet);
    if (!fleet_is_mid_step(r->fleet, stopped))
        return;
    if (read_everywhere(r, key))
        run_fail(r, key, "a window showed half a step");
    end_stall(r, p, now_ms(r) + ms);
}

/* Read absent keys from the moment at which a function has returned their value. That may still be on its way to the
 * owner. */
static void load_race(struct write_run *r, struct fault_period *p)
{
    uint32_t keys = 0;

    (void)p;
    FLEET_EACH(key, SHOWN_KEYS)
        keys |= (uint32_t)(key_use(key) == USE_LOADED) << key;
    prepare(r, 0, keys);
    FLEET_EACH(key, keys) {
        const struct fleet_ask *load = clients_call(r, any_worker(r), key, OP_LOAD)->read;
        for (uint32_t ms = 0; ms < STEP_MS_MAX && !load->done; ms++)
            fleet_run(r->fleet, 1);
        for (unsigned ms = 0; ms < 4 && load->done && load->outcome == OUTCOME_VALUE; ms++) {
            if (read_everywhere(r, key))
                run_fail(r, key, "a window lacked a value that a function had returned");
            fleet_run(r->fleet, 1);
        }
    }
}

/* Return the workers that could say "missing" of any key of their share. */
static uint32_t knowing(struct write_run *r)
{
    uint32_t nodes = running(r), sure = 0;

    FLEET_EACH(i, nodes) {
        const struct view *view = cache_view(node_cache(fleet_node(r->fleet, i)));
        sure |= (uint32_t)(knowledge_of_share(view, now_ms(r)) == KNOWLEDGE_FULL) << i;
    }
    return sure;
}

/* Let `ms` pass. Each time that some workers know their shares and others don't, one of the former reads all keys. */
static void read_ahead_of_replicas(struct write_run *r, uint32_t ms)
{
    for (uint32_t before = 0; ms > 0; ms--) {
        uint32_t sure = knowing(r), readers = sure != before && sure != running(r) ? sure & serving(r) : 0;
        clients_collect(r);
        if (readers && r->call_count < RUN_CALLS_MAX / 2) {
            unsigned reader = run_pick(r, readers);
            FLEET_EACH(key, SHOWN_KEYS)
                clients_call(r, reader, key, OP_GET);
        }
        before = sure;
        fleet_run(r->fleet, 1);
    }
}

/* Shrink the fleet to one worker, and start all others at once, so that both replicas of a key are new. The old worker
 * may stop in a step of its handoffs, too briefly to count as dead. Functions and reads with copies don't wait for a
 * silent worker, so there are none. */
static void slow_handoff(struct write_run *r, struct fault_period *p)
{
    uint32_t present = SHOWN_KEYS & run_below(r, RUN_ALL_KEYS);
    unsigned holder = any_worker(r);

    prepare(r, present, SHOWN_KEYS & ~present);
    r->busy_keys = 0;
    p->sides[0] = 1u << holder;
    faults_shut_down(r, fleet_running(r->fleet) & ~p->sides[0]);
    faults_await_journal(r);
    clients_finish(r);
    fleet_boot(r->fleet, r->workers & ~p->sides[0]);
    for (uint32_t ms = 0; ms < STEP_MS_MAX && cache_members(node_cache(fleet_node(r->fleet, holder)))->candidates < 2; ms++)
        fleet_run(r->fleet, 1);
    if (run_below(r, 3))
        fleet_trap_step(r->fleet, holder, NULL, run_below(r, 16), 20 + run_below(r, 200));
    for (unsigned round = 0; round < 16; round++) {
        read_ahead_of_replicas(r, 4 + 8 * round);
        if (r->call_count < RUN_CALLS_MAX / 2)
            read_everywhere(r, run_pick(r, SHOWN_KEYS));
    }
    fleet_untrap_step(r->fleet);
    clients_finish(r);
}

/* Evict a value from all workers, so that only Redis has it. The key is new, because a replica that remembers a delete
 * of it does not ask Redis. */
static void eviction(struct write_run *r, struct fault_period *p)
{
    const struct fleet_ask *reads[FLEET_NODES_MAX];
    char key[HISTORY_NAME_BYTES];

    (void)p;
    fleet_tier_fail(r->fleet, false);
    clients_work(r, 1000);
    clients_finish(r);
    snprintf(key, sizeof key, "(sessions=evicted%u", run_below(r, UINT32_MAX));
    fleet_set(r->fleet, any_worker(r), key, "in Redis", RUN_LONG_TTL_MS);
    fleet_run(r->fleet, 100);
    uint32_t nodes = fleet_running(r->fleet), readers = serving(r);
    FLEET_EACH(i, nodes)
        fleet_evict(r->fleet, i, key);
    FLEET_EACH(i, readers)
        reads[i] = fleet_ask(r->fleet, i, key, 0, RUN_LONG_TTL_MS, 0);
    fleet_run(r->fleet, 100);
    FLEET_EACH(i, readers) {
        if (!reads[i]->done || reads[i]->outcome != OUTCOME_VALUE)
            run_fail(r, 0, "a read missed an evicted value that Redis has");
    }
}

/* Kill some workers or all, and start them again. The disk is slow, so each reads its share of the files at another
 * time. */
static void slow_recovery(struct write_run *r, struct fault_period *p)
{
    uint32_t present = SHOWN_KEYS & run_below(r, RUN_ALL_KEYS);
    uint32_t killed = run_below(r, 2) ? fleet_running(r->fleet) : one_of(r, running(r));

    prepare(r, present, SHOWN_KEYS & ~present);
    r->busy_keys &= ~SHOWN_KEYS;
    faults_crash_at_effect(r, p, killed);
    r->journal->read_ms = 1u << run_below(r, 7);
    read_ahead_of_replicas(r, run_below(r, 1000));
    fleet_boot(r->fleet, r->workers & ~running(r));
    read_ahead_of_replicas(r, STEP_MS_MAX);
    r->journal->read_ms = 0;
}

/* Kill two workers while nobody can list the files. The others settle, and don't know what they lack. An append that
 * fails meanwhile voids the files, so the keys that these two own are deleted first. */
static void unlistable(struct write_run *r, struct fault_period *p)
{
    uint32_t killed = 0, absent = SHOWN_KEYS & run_below(r, RUN_ALL_KEYS);

    while (count_bits(killed) < 2 && count_bits(running(r) & ~killed) > 2)
        killed |= one_of(r, running(r) & ~killed);
    FLEET_EACH(key, RUN_ALL_KEYS) {
        if (killed >> replica_of(r, key, 0) & 1)
            absent |= 1u << key;
    }
    if (r->config.tier)
        fleet_tier_fail(r->fleet, false);
    prepare(r, SHOWN_KEYS & ~absent, absent);
    r->journal->is_unlistable = true;
    p->loss_ms = p->last_loss_ms = now_ms(r);
    fleet_crash(r->fleet, killed);
    for (unsigned round = 0; round < 8; round++) {
        fleet_run(r->fleet, 200);
        FLEET_EACH(key, SHOWN_KEYS)
            clients_call(r, any_worker(r), key, OP_GET);
    }
    r->journal->is_unlistable = false;
}

/* The first is drawn as often as the others together, because most workers notice the stall before they read. */
const struct fault_kind window_faults[] = {
    {"write-around", LEVEL_STALL, NEEDS_PEERS, write_around},
    {"half-step", LEVEL_STALL, NEEDS_PEERS, half_step},
    {"load-race", LEVEL_CALM, NEEDS_PEERS, load_race},
    {"slow-handoff", LEVEL_STALL, NEEDS_PEERS, slow_handoff},
    {"eviction", LEVEL_CALM, NEEDS_REDIS, eviction},
    {"slow-recovery", LEVEL_LOSS, NEEDS_JOURNAL, slow_recovery},
    {"unlistable", LEVEL_LOSS, NEEDS_JOURNAL, unlistable},
};
const unsigned window_fault_count = ARRAY_COUNT(window_faults);
