/* Faults of write_chaos.h that kill a node in the middle of a write (core/replication/torn_writes.h). Random calls
 * seldom meet that moment, and the next write of the key would hide the damage. So the node that is about to be killed
 * makes writes of its own, and the clients leave those keys alone afterwards. */
#include "sim/write_faults.h"

#define SPREAD_MS 40u           /* a write or a read ends within this time, unless another fault delays it */
#define LONG_LOAD_MS 600u

static bool has_copies(const struct write_run *r, unsigned key) { return key_has_copies(span_text(r->keys[key].key)); }

static void call(struct write_run *r, uint32_t nodes, unsigned key, enum op_verb verb)
{
    nodes &= fleet_serving(r->fleet);
    FLEET_EACH(i, nodes) {
        if (r->call_count < RUN_CALLS_MAX / 2)
            r->busy_keys &= ~clients_call(r, i, key, verb)->keys;
    }
}

static uint32_t one_other(struct write_run *r, unsigned node)
{
    uint32_t others = fleet_serving(r->fleet) & ~(1u << node);

    return others ? one_of(r, others) : 1u << node;
}

/* Let another node set or load the key, and give the readers a copy. */
static void spread_copies(struct write_run *r, unsigned node, unsigned key, enum op_verb verb, uint32_t readers)
{
    if (verb == OP_LOAD) {
        call(r, 1u << node, key, OP_DELETE);
        fleet_run(r->fleet, SPREAD_MS);
    }
    call(r, one_other(r, node), key, verb);
    fleet_run(r->fleet, SPREAD_MS + (verb == OP_LOAD ? r->config.load_ms : 0));
    call(r, readers, key, OP_GET);
    fleet_run(r->fleet, SPREAD_MS);
}

/* Let another node begin a load of the key that outlasts a handoff. */
static void begin_load(struct write_run *r, unsigned node, unsigned key)
{
    call(r, 1u << node, key, OP_DELETE);
    fleet_run(r->fleet, SPREAD_MS);
    fleet_set_load_ms(r->fleet, LONG_LOAD_MS);
    call(r, one_other(r, node), key, OP_LOAD);
    fleet_run(r->fleet, SPREAD_MS);
    fleet_set_load_ms(r->fleet, r->config.load_ms);
}

static uint32_t keys_owned_by(struct write_run *r, unsigned node)
{
    uint32_t keys = 0;

    for (unsigned key = 0; key < RUN_KEYS; key++)
        keys |= (run_rank(r, node, fleet_channel(r->keys[key].key), 0) >> node & 1) << key;
    return keys;
}

static enum op_verb draw_verb(struct write_run *r, unsigned key)
{
    static const enum op_verb verbs[] = {OP_SET, OP_SET, OP_DELETE, OP_DELETE, OP_DELETE, OP_ADD};

    return key_use(key) == USE_COUNT && run_below(r, 2) ? OP_INCR : verbs[run_below(r, ARRAY_COUNT(verbs))];
}

/* Let the node write this key and perhaps others, and return while it is sending one of those writes. The node is
 * usually the caller too, because a caller that survives would repeat the write. */
static void write_until_caught(struct write_run *r, unsigned node, unsigned key, enum op_verb verb)
{
    fleet_catch_write(r->fleet, 1u << node, run_below(r, 1u << run_below(r, 3)));
    for (unsigned left = 1 + run_below(r, 3); left > 0; left--) {
        call(r, run_below(r, 4) ? 1u << node : one_other(r, node), key, verb);
        key = run_below(r, RUN_KEYS);
        verb = draw_verb(r, key);
    }
    for (unsigned ms = 0; ms < SPREAD_MS && !fleet_has_caught_write(r->fleet); ms++)
        fleet_run(r->fleet, 1);
    fleet_stop_catching(r->fleet);
}

static void tear_key(struct write_run *r, unsigned node, unsigned key, enum op_verb verb)
{
    bool is_loaded = key_use(key) == USE_LOADED;

    if (is_loaded && run_below(r, 2))
        begin_load(r, node, key);
    else if (has_copies(r, key))
        spread_copies(r, node, key, is_loaded && run_below(r, 2) ? OP_LOAD : OP_SET, UINT32_MAX);
    write_until_caught(r, node, key, verb);
}

void faults_aim_at_write(struct write_run *r, uint32_t nodes)
{
    nodes &= fleet_serving(r->fleet);
    if (r->options->is_tidy || !nodes || run_below(r, 4) == 0)
        return;
    unsigned node = run_pick(r, nodes);
    uint32_t owned = keys_owned_by(r, node);
    unsigned key = run_pick(r, owned && run_below(r, 4) ? owned : RUN_ALL_KEYS);
    bool marks = run_rank(r, node, MARKS_CHANNEL, 0) >> node & 1 && run_below(r, 2);
    tear_key(r, node, key, marks ? OP_MARK : draw_verb(r, key));
}

void faults_kill(struct write_run *r, uint32_t nodes, bool with_host)
{
    reach_follow(r);
    if (!r->options->is_tidy)
        fleet_tear_frames(r->fleet, nodes);
    (with_host ? fleet_vanish : fleet_crash)(r->fleet, nodes);
    clients_orphan(r, nodes);
    reach_follow(r);
}

static void lose_writer(struct write_run *r, struct fault_period *p, unsigned node)
{
    p->lost = p->sides[0] = 1u << node;
    p->loss_ms = now_ms(r);
    faults_kill(r, p->sides[0], false);
    clients_work(r, run_below(r, 1500));
    if (run_below(r, 2))
        fleet_boot(r->fleet, p->sides[0]);
}

static unsigned owner_of(struct write_run *r, struct span channel)
{
    return run_pick(r, run_rank(r, run_pick(r, running(r)), channel, 0));
}

static unsigned draw_key_with_copies(struct write_run *r, bool is_loaded)
{
    unsigned key;

    do
        key = run_below(r, RUN_KEYS);
    while (!has_copies(r, key) || key_use(key) == USE_EXPIRING || (is_loaded && key_use(key) != USE_LOADED));
    return key;
}

/* Kill the owner of a key with copies, or the owner of the marks, while it is sending a write to other nodes. */
static void torn_crash(struct write_run *r, struct fault_period *p)
{
    unsigned key = draw_key_with_copies(r, false);
    bool marks = run_below(r, 5) == 0;
    unsigned node = owner_of(r, marks ? MARKS_CHANNEL : fleet_channel(r->keys[key].key));

    tear_key(r, node, key, marks ? OP_MARK : draw_verb(r, key));
    lose_writer(r, p, node);
}

/* Kill the owner of a result of which another node has a copy. The new owner must get the result from that copy before
 * the survivors drop their copies. */
static void orphaned_result(struct write_run *r, struct fault_period *p)
{
    unsigned key = draw_key_with_copies(r, true), node = owner_of(r, fleet_channel(r->keys[key].key));

    r->busy_keys = 0;
    clients_finish(r);
    spread_copies(r, node, key, OP_LOAD, 0);
    clients_finish(r);
    unsigned loads = fleet_loads(r->fleet, r->keys[key].key);
    bool has_copy = false;
    FLEET_EACH(i, running(r) & ~(1u << node))
        has_copy |= fleet_holds(r->fleet, i, r->keys[key].key);
    lose_writer(r, p, node);
    fleet_run(r->fleet, RUN_REPAIR_MS);
    call(r, running(r), key, OP_LOAD);
    clients_finish(r);
    if (has_copy && fleet_loads(r->fleet, r->keys[key].key) != loads)
        run_fail(r, key, "a result was lost although a survivor had a copy");
}

/* Restart the owner of a count, and increment the count while the owner is down. Returns the nodes that were the
 * count's replicas meanwhile, and so have its receipts. */
static uint32_t count_without_owner(struct write_run *r, unsigned key, unsigned owner)
{
    struct span channel = fleet_channel(r->keys[key].key);

    faults_shut_down(r, 1u << owner);
    faults_await_members(r);
    call(r, one_other(r, owner), key, OP_SET);
    clients_finish(r);
    call(r, one_other(r, owner), key, OP_INCR);
    clients_finish(r);
    unsigned viewer = run_pick(r, running(r));
    uint32_t replicas = run_rank(r, viewer, channel, 0) | run_rank(r, viewer, channel, 1);
    fleet_boot(r->fleet, 1u << owner);
    faults_await_journal(r);
    fleet_run(r->fleet, RUN_REPAIR_MS);
    return replicas;
}

/* Check that a late retry of an incr does not count twice. The caller misses the answer to its incr, and stalls. A
 * former replica misses the notice, and later gets a copy of the new count. Then the owner crashes, so the former
 * replica is a replica again when the caller retries. */
static void late_retry(struct write_run *r, struct fault_period *p)
{
    unsigned key = USE_COUNT + 2 * KEY_USES * run_below(r, RUN_KEYS / (2 * KEY_USES));
    unsigned owner = owner_of(r, fleet_channel(r->keys[key].key));

    r->busy_keys = 0;
    uint32_t replicas = count_without_owner(r, key, owner), others = running(r) & ~replicas & ~(1u << owner);
    if (!others)
        return;
    uint32_t former = replicas & ~run_rank(r, owner, fleet_channel(r->keys[key].key), 1), caller = one_of(r, others);
    reach_begin(r);
    call(r, caller, key, OP_INCR);
    fleet_stall_requests(r->fleet, caller, UPDATED_MS + 2 * RUN_REPAIR_MS);
    for (unsigned ms = 0; ms < RUN_REPAIR_MS / 2; ms++) {
        fleet_run(r->fleet, 1);
        fleet_delay_frames(r->fleet, owner, caller | former, FLEET_FOR_EVER);
    }
    fleet_run(r->fleet, UPDATED_MS);
    call(r, former, key, OP_GET);
    fleet_run(r->fleet, SPREAD_MS);
    lose_writer(r, p, owner);
    while (fleet_stalled(r->fleet))
        linger(r);
    reach_end(r);
}

const struct fault_kind torn_faults[] = {
    {"torn-crash", LEVEL_LOSS, NEEDS_PEERS, torn_crash},
    {"orphaned-result", LEVEL_LOSS, NEEDS_PEERS, orphaned_result},
    {"late-retry", LEVEL_STALL, NEEDS_PEERS, late_retry},
};
const unsigned torn_fault_count = ARRAY_COUNT(torn_faults);
