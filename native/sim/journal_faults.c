/* The faults of write_chaos.h that need the journal: the rows "On one host" of docs/concepts/guarantees.md. */
#include "sim/write_state.h"

/* The journal must be whole within this time. It is long because a node rests longer after each fault of the disk. */
#define WHOLE_MS_MAX 400000u
#define TRAP_MS_MAX 1500u

static uint32_t running(const struct write_run *r) { return fleet_running(r->fleet); }
static uint32_t workers(const struct write_run *r) { return running(r) & r->workers; }
static uint32_t one_of(struct write_run *r, uint32_t nodes) { return nodes ? 1u << run_pick(r, nodes) : 0; }

static uint32_t some_of(struct write_run *r, uint32_t nodes)
{
    return (nodes & run_below(r, 1u << FLEET_NODES_MAX)) | one_of(r, nodes);
}

/* Let the clients work for a random time, from none at all to a few seconds. */
static void work_a_while(struct write_run *r) { clients_work(r, run_below(r, 1u << run_below(r, 13))); }

static bool is_whole(struct write_run *r)
{
    FLEET_EACH(i, workers(r) & r->journal->nodes) {
        if (fleet_journal_stats(r->fleet, i).of_fleet != JOURNAL_WHOLE)
            return false;
    }
    return true;
}

static void await_whole(struct write_run *r)
{
    for (uint32_t ms = 0; !is_whole(r); ms += 500) {
        if (ms > WHOLE_MS_MAX) {
            run_fail(r, 0, "the journal never became whole");
            return;
        }
        clients_work(r, 50);
        fleet_run(r->fleet, 450);
    }
}

void faults_await_journal(struct write_run *r)
{
    faults_await_members(r);
    if (site_has(r, NEEDS_JOURNAL))
        await_whole(r);
}

static void boot(struct write_run *r, uint32_t nodes) { fleet_boot(r->fleet, nodes & ~running(r)); }

static void crash(struct write_run *r, struct fault_period *p, uint32_t nodes)
{
    nodes &= running(r);
    faults_kill(r, nodes, false);
    p->last_loss_ms = fleet_now_ms(r->fleet);
    p->loss_ms = p->loss_ms ? p->loss_ms : p->last_loss_ms;
}

/* Let the clients work until one of the nodes is about to change the disk, or is within a write, and stall it there.
 * Returns that node, or 0. */
static uint32_t trap(struct write_run *r, uint32_t nodes, uint32_t stall_ms)
{
    fleet_journal_trap(r->fleet, nodes, run_below(r, 1u << run_below(r, 8)), stall_ms);
    for (uint32_t ms = 0; ms < TRAP_MS_MAX && !fleet_journal_has_trapped(r->fleet); ms += 3)
        clients_work(r, 3);
    return fleet_journal_untrap(r->fleet);
}

void faults_crash_at_effect(struct write_run *r, struct fault_period *p, uint32_t nodes)
{
    if (r->options->is_tidy || run_below(r, 3))
        nodes |= trap(r, nodes, 1000);
    else
        faults_aim_at_write(r, nodes);
    crash(r, p, nodes);
}

static void shut_down(struct write_run *r, uint32_t nodes)
{
    for (uint32_t waiting = nodes & running(r); running(r) & nodes;) {
        uint32_t before = running(r), next = some_of(r, waiting);
        fleet_shut_down(r->fleet, next);
        waiting &= ~next;
        clients_work(r, 1 + run_below(r, 5));
        clients_orphan(r, before & ~running(r));
    }
}

/* Kills. */

/* Start the workers one after the other, on a disk so slow that their recovery outlasts PEER_LOAD_TIMEOUT. */
static void recover_slowly(struct write_run *r)
{
    r->journal->read_ms = r->config.load_timeout_ms / 5;
    for (unsigned step = 0; step < 8; step++) {
        boot(r, step < 2 ? some_of(r, r->workers) : r->workers);
        clients_work(r, r->config.load_timeout_ms / 4);
    }
    r->journal->read_ms = 0;
    clients_work(r, r->config.load_timeout_ms / 4);
}

static void kill_all(struct write_run *r, struct fault_period *p)
{
    faults_crash_at_effect(r, p, running(r));
    work_a_while(r);
    if (r->config.seed % 4 == 3)
        recover_slowly(r);
}

static void kill_idle(struct write_run *r, struct fault_period *p)
{
    r->busy_keys = 0;
    crash(r, p, running(r));
}

/* Kill workers, restart them, and rest until no tombstone hides what Redis may have missed. */
static void kill_and_rest(struct write_run *r, struct fault_period *p)
{
    work_a_while(r);
    faults_crash_at_effect(r, p, run_below(r, 2) ? running(r) : some_of(r, workers(r)));
    r->busy_keys = 0;
    clients_work(r, run_below(r, 500));
    if (r->config.tier)
        fleet_tier_fail(r->fleet, false);
    boot(r, r->workers);
    fleet_run(r->fleet, 2 * RUN_HORIZON_MS + 10000);
}

/* Do what kill_and_rest does, late in an outage, when most of its writes are no longer the last of their files. */
static void long_outage(struct write_run *r, struct fault_period *p)
{
    clients_work(r, 1000);
    r->busy_keys &= run_below(r, RUN_ALL_KEYS);
    clients_work(r, 2 * TIER_REPEAT_MS);
    kill_and_rest(r, p);
}

/* Kill some workers several times, including those that are starting, or recovering for workers killed earlier. */
static void kill_some(struct write_run *r, struct fault_period *p)
{
    for (unsigned left = 1 + run_below(r, 5); left > 0; left--) {
        faults_crash_at_effect(r, p, some_of(r, workers(r)));
        work_a_while(r);
        boot(r, some_of(r, r->workers));
        work_a_while(r);
    }
}

/* Let the idle workers hand off to a busy one, and then kill it, as when a request outlasts the graceful timeout. */
static void slow_stop(struct write_run *r, struct fault_period *p)
{
    uint32_t busy = run_below(r, 4) ? one_of(r, workers(r)) : 0;

    shut_down(r, running(r) & ~busy);
    work_a_while(r);
    crash(r, p, busy);
}

static void recycle_and_kill(struct write_run *r, struct fault_period *p)
{
    uint32_t recycled = one_of(r, workers(r));

    shut_down(r, recycled);
    boot(r, recycled);
    work_a_while(r);
    faults_crash_at_effect(r, p, workers(r) & ~recycled);
}

static void kill_while_stopping(struct write_run *r, struct fault_period *p)
{
    uint32_t stopping = some_of(r, workers(r)), before = running(r);

    fleet_shut_down(r->fleet, stopping);
    fleet_journal_trap(r->fleet, workers(r), run_below(r, 32), 1000);
    fleet_run(r->fleet, run_below(r, 1u << run_below(r, 8)));
    clients_orphan(r, before & ~running(r));
    crash(r, p, fleet_journal_untrap(r->fleet) | stopping | some_of(r, workers(r)));
}

/* Run a guest, such as a command, between a stop and a start of the workers, or through both. */
static void guest_between(struct write_run *r, struct fault_period *p)
{
    if (run_below(r, 2)) {
        fleet_boot_guests(r->fleet, r->guest & ~running(r));
        faults_await_members(r);
    }
    if (run_below(r, 2))
        shut_down(r, workers(r));
    else
        faults_crash_at_effect(r, p, workers(r));
    for (unsigned left = 1 + run_below(r, 3); left > 0; left--) {
        fleet_boot_guests(r->fleet, r->guest & ~running(r));
        clients_work(r, 1000 + run_below(r, 2000));
        if (left == 1 && run_below(r, 2)) {
            boot(r, r->workers);
            work_a_while(r);
        }
        if (run_below(r, 2))
            shut_down(r, r->guest);
        else
            faults_crash_at_effect(r, p, r->guest);
    }
}

/* Stalls. A read may lag during a stall, and a long stall divides the fleet as a partition does. */

static void stall_for(struct write_run *r, struct fault_period *p, uint32_t ms)
{
    reach_begin(r);
    uint32_t stalled = trap(r, one_of(r, workers(r)), ms);
    uint64_t wakes_ms = fleet_now_ms(r->fleet) + ms;
    bool others_die = run_below(r, 3);

    if (ms > RUN_HORIZON_MS)        /* the guest outlives the workers, and is then a side without any */
        p->may_empty = running(r) & r->guest;
    clients_work(r, (uint32_t)min_u64(ms / 2, 5000));
    for (int halving = 0; halving < 2; halving++)
        r->busy_keys &= run_below(r, RUN_ALL_KEYS);
    clients_work(r, ms / 2 - (uint32_t)min_u64(ms / 2, 5000) + run_below(r, ms / 2));
    if (others_die || ms > RUN_HORIZON_MS / 2)
        crash(r, p, workers(r) & ~stalled);
    clients_work(r, (uint32_t)(wakes_ms - min_u64(fleet_now_ms(r->fleet), wakes_ms)));
    reach_end(r);
    work_a_while(r);
    if (run_below(r, 3) == 0)
        faults_crash_at_effect(r, p, running(r));
}

static void short_stall(struct write_run *r, struct fault_period *p)
{
    stall_for(r, p, 20 + run_below(r, 1u << (6 + run_below(r, 9))));
}

static void long_stall(struct write_run *r, struct fault_period *p)
{
    stall_for(r, p, 2 * RUN_HORIZON_MS + run_below(r, RUN_HORIZON_MS));
}

/* The disk. */

/* GUARANTEES: "only the last two seconds' writes may be lost", and "One-time codes are dropped". */
static void power_loss(struct write_run *r, struct fault_period *p)
{
    work_a_while(r);
    faults_crash_at_effect(r, p, running(r));
    fleet_journal_lose_power(r->fleet);
    clients_finish(r);
    FLEET_EACH(key, RUN_ALL_KEYS & ~RUN_CODE_KEYS)
        history_undo(&r->keys[key], fleet_now_ms(r->fleet) - POWER_LOSS_MS, fleet_now_ms(r->fleet));
    run_forfeit(r, RUN_CODE_KEYS);
}

static void slow_disk(struct write_run *r, struct fault_period *p)
{
    r->journal->slow_ms = (uint32_t)min_u64(1u << (4 + run_below(r, 7)), r->config.load_timeout_ms / 10);
    p->has_slow_disk = true;
    clients_work(r, 3000);
    clients_rush(r, workers(r));
    fleet_run(r->fleet, run_below(r, 12));
    if (run_below(r, 3))
        crash(r, p, run_below(r, 2) ? some_of(r, workers(r)) : workers(r) & ~one_of(r, workers(r)));
    else
        clients_finish(r);
    r->journal->slow_ms = 0;
    /* A single survivor has nobody to hand unconfirmed writes to. What it serves must last all the same. */
    if (__builtin_popcount(workers(r)) == 1) {
        r->busy_keys = 0;
        clients_work(r, 15000);
        clients_finish(r);
        run_audit(r);
        crash(r, p, workers(r));
    }
}

/* Kill the replicas after they have answered a caller, and while the caller appends. The others hear of their death
 * before the caller does. */
static void late_append(struct write_run *r, struct fault_period *p)
{
    unsigned deaf = run_pick(r, workers(r));

    clients_finish(r);
    r->journal->slow_ms = 1u << (5 + run_below(r, 2));
    FLEET_EACH(key, RUN_ALL_KEYS) {
        if (!key_has_copies(span_text(r->keys[key].key)))
            clients_call(r, deaf, key, key_use(key) == USE_COUNT ? OP_INCR : OP_SET);
    }
    fleet_run(r->fleet, 6 + run_below(r, 8));
    fleet_stall_gossip(r->fleet, deaf, 300);
    r->busy_keys = 0;
    crash(r, p, some_of(r, workers(r) & ~(1u << deaf)));
    r->journal->slow_ms = 0;
    clients_work(r, 3000);
}

/* Give up all promises about the current values, and start the workers. No file tells of an outage of Redis now, so the
 * workers start during the outage. GUARANTEES: "unless all who saw the outage have ended". */
static void lose_values(struct write_run *r)
{
    run_forfeit(r, RUN_ALL_KEYS);
    boot(r, r->workers);
    clients_work(r, 1);
}

/* GUARANTEES: "A crash of all workers loses the set values until it works again." */
static void full_disk(struct write_run *r, struct fault_period *p)
{
    fleet_journal_disk(r->fleet)->is_full = true;
    clients_work(r, 100 + run_below(r, 3000));
    fleet_journal_disk(r->fleet)->is_full = false;
    r->busy_keys &= run_below(r, RUN_ALL_KEYS);
    bool is_repaired = run_below(r, 2);
    if (is_repaired) {
        clients_work(r, 1500);
        faults_await_journal(r);
    } else {
        clients_work(r, run_below(r, 15000));
    }
    faults_crash_at_effect(r, p, running(r));
    if (!is_repaired)
        lose_values(r);
}

/* Workers without the files. GUARANTEES: "A crash in the next seconds may lose values, but brings none back." */

static void second_host(struct write_run *r, struct fault_period *p)
{
    boot(r, r->visitor);
    faults_await_members(r);
    clients_work(r, 2000);
    r->busy_keys &= run_below(r, RUN_ALL_KEYS);
    bool is_repaired = run_below(r, 2);
    if (is_repaired) {
        shut_down(r, r->visitor);
        faults_await_journal(r);
    } else {
        shut_down(r, run_below(r, 2) ? r->visitor : workers(r));
        clients_work(r, run_below(r, 4000));
    }
    faults_crash_at_effect(r, p, running(r));
    if (!is_repaired)
        lose_values(r);
}

static void rollback(struct write_run *r, struct fault_period *p)
{
    uint32_t with_journal = r->journal->nodes;

    shut_down(r, running(r));
    r->journal->nodes = 0;
    fleet_journal_remove_sentinel(r->fleet);
    lose_values(r);
    faults_await_members(r);
    clients_work(r, 2000);
    crash(r, p, running(r));
    r->journal->nodes = with_journal;
    r->busy_keys = 0;
    lose_values(r);
}

/* Return the keys whose last write was never answered. GUARANTEES: "a write that a crash has cut short may cost its key
 * the value at the next recovery". */
static uint32_t cut_short(const struct write_run *r)
{
    uint32_t keys = 0;

    for (unsigned key = 0; key < RUN_KEYS; key++) {
        const struct history *h = &r->keys[key];
        uint64_t set_ms = 0, cut_ms = 0;
        for (const struct op *op = h->ops; op < h->ops + h->count; op++) {
            if (op->verb >= OP_SET && op->verb <= OP_MARK && op->result == RESULT_UNKNOWN)
                cut_ms = max_u64(cut_ms, op->end_ms);
            else if (op->confirmed && (op->verb == OP_SET || (op->verb == OP_ADD && op->result == RESULT_YES)))
                set_ms = max_u64(set_ms, op->begin_ms);
        }
        keys |= (uint32_t)(cut_ms > set_ms) << key;
    }
    return keys;
}

/* Kill all hosts as soon as their workers say that this would lose nothing. GUARANTEES: "One-time codes are dropped". */
static void kill_hosts(struct write_run *r, struct fault_period *p)
{
    await_whole(r);
    /* Dropping a one-time code would uncover what an emptied side once wrote to Redis. So spend all codes. */
    FLEET_EACH(key, r->config.tier ? RUN_CODE_KEYS : 0)
        clients_call(r, run_pick(r, workers(r)), key, OP_DELETE);
    clients_finish(r);
    p->has_journal = true;
    uint32_t in_doubt = cut_short(r);
    faults_crash_at_effect(r, p, running(r));
    clients_finish(r);
    /* A cached function waits for no host. GUARANTEES: "A preset result can be replaced" */
    run_forfeit(r, RUN_CODE_KEYS | in_doubt | r->function_keys);
    boot(r, r->workers);
}

const struct fault_kind journal_fault_of_hosts = {"kill-hosts", LEVEL_LOSS, NEEDS_HOSTS_AND_DISK, kill_hosts};

const struct fault_kind journal_faults[] = {
    {"kill-idle", LEVEL_LOSS, NEEDS_JOURNAL, kill_idle},
    {"kill-all", LEVEL_LOSS, NEEDS_JOURNAL, kill_all},
    {"kill-some", LEVEL_LOSS, NEEDS_JOURNAL, kill_some},
    {"kill-rest", LEVEL_LOSS, NEEDS_JOURNAL, kill_and_rest},
    {"long-outage", LEVEL_LOSS, NEEDS_JOURNAL, long_outage},
    {"slow-stop", LEVEL_LOSS, NEEDS_JOURNAL, slow_stop},
    {"recycle-kill", LEVEL_LOSS, NEEDS_JOURNAL, recycle_and_kill},
    {"kill-stopping", LEVEL_LOSS, NEEDS_JOURNAL, kill_while_stopping},
    {"guest", LEVEL_LOSS, NEEDS_JOURNAL, guest_between},
    {"stall-kill", LEVEL_STALL, NEEDS_JOURNAL, short_stall},
    {"long-stall-kill", LEVEL_STALL, NEEDS_JOURNAL, long_stall},
    {"power-loss", LEVEL_LOSS, NEEDS_JOURNAL, power_loss},
    {"slow-disk", LEVEL_LOSS, NEEDS_JOURNAL, slow_disk},
    {"full-disk", LEVEL_LOSS, NEEDS_JOURNAL, full_disk},
    {"second-host", LEVEL_LOSS, NEEDS_JOURNAL, second_host},
    {"rollback", LEVEL_LOSS, NEEDS_JOURNAL, rollback},
    {"late-append", LEVEL_STALL, NEEDS_JOURNAL, late_append},
};
const unsigned journal_fault_count = ARRAY_COUNT(journal_faults);
const struct fault_kind *const journal_fault_last = &journal_faults[0];
