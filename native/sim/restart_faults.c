/* The faults of write_chaos.h in which whole hosts stop, and start again from their files. */
#include "sim/write_faults.h"

#include "sim/fleet_snapshot.h"
#include "sim/sim.h"

/* Restarts. */

/* Stop the last worker of a host. It leaves a snapshot, unless the journal has everything, and then it may as well
 * crash. */
static void stop_last(struct write_run *r, unsigned last, struct fleet_snapshot *snapshots)
{
    fleet_run(r->fleet, RUN_REPAIR_MS);
    clients_finish(r);
    bool is_journaled = r->has_journal && fleet_journal_stats(r->fleet, last).state == JOURNAL_WHOLE;
    if (!is_journaled)
        snapshots[last] = fleet_snapshot_save(r->fleet, last);
    if (is_journaled && run_below(r, 2))
        faults_shut_down(r, 1u << last);
    else
        fleet_crash(r->fleet, 1u << last);
}

/* Stop all workers, and step the clocks. Then start one, which works alone before the others join. */
static void restart_after(struct write_run *r, struct fault_period *p, int64_t step_ms)
{
    struct fleet_snapshot snapshots[FLEET_NODES_MAX] = {0};
    unsigned last = run_pick(r, running(r));
    uint64_t aged_ms = step_ms > 0 ? (uint64_t)step_ms : 0;

    p->sides[0] = everybody(r);
    faults_shut_down(r, fleet_running(r->fleet) & ~(1u << last));
    stop_last(r, last, snapshots);
    fleet_step_clocks(r->fleet, all_nodes(r), step_ms);
    r->has_set_clocks |= step_ms < 0;
    snapshots[last].saved_ms -= aged_ms;
    r->aged_ms += aged_ms;
    /* This weakens no promise: a step forward is time in which values expire, and the history's clock lacks it. */
    for (unsigned key = 0; aged_ms && key < RUN_KEYS; key++) {
        if (key_use(key) == USE_EXPIRING || r->aged_ms > RUN_LONG_TTL_MS / 2)
            run_forfeit(r, 1u << key);
    }
    fleet_snapshot_boot(r->fleet, 1u << last, snapshots, fleet_boot);
    clients_work(r, RUN_REPAIR_MS);
    fleet_boot(r->fleet, everybody(r) & ~(1u << last));
    clients_work(r, 3000);
}

static void restart(struct write_run *r, struct fault_period *p) { restart_after(r, p, 0); }
static void clock_restart(struct write_run *r, struct fault_period *p) { restart_after(r, p, sim_draw_step_ms(&r->prng)); }

/* Restart all workers of one side of a partition. With `heals_first`, the side reads its files only when it has met
 * the other. */
static void restart_side(struct write_run *r, uint32_t side, bool heals_first)
{
    struct fleet_snapshot snapshots[FLEET_NODES_MAX] = {0};
    unsigned last = run_pick(r, side);

    faults_shut_down(r, side & ~(1u << last));
    stop_last(r, last, snapshots);
    if (heals_first) {
        fleet_heal(r->fleet);
        fleet_boot(r->fleet, 1u << last);
        clients_work(r, run_below(r, 2000));
        fleet_snapshot_restore(r->fleet, last, &snapshots[last]);
    } else {
        fleet_snapshot_boot(r->fleet, 1u << last, snapshots, fleet_boot);
    }
    fleet_boot(r->fleet, side & ~(1u << last));
}

/* Restart the smaller side of a partition beyond the horizon, just before that heals. The larger side may restart
 * too. */
static void long_restart(struct write_run *r, struct fault_period *p)
{
    faults_choose_sides(r, p, false);
    faults_pass_horizon(r, p, LONG_MS_MIN);
    faults_partition_for(r, p, LONG_MS_MIN + run_below(r, RUN_HORIZON_MS), false);
    p->apart_ms = 0;
    if (run_below(r, 3) == 0) {
        restart_side(r, everybody(r) & ~p->may_empty, false);
        faults_await_side(r, everybody(r) & ~p->may_empty);
    }
    restart_side(r, p->may_empty, run_below(r, 3) == 0);
    clients_work(r, short_ms(r) / 2);
}

/* Restores. A side of any size stops, and returns with its snapshots before its network does. */

static void save_and_stop(struct write_run *r, uint32_t side, struct fleet_snapshot *snapshots)
{
    clients_finish(r);
    FLEET_EACH(i, side)
        snapshots[i] = fleet_snapshot_save(r->fleet, i);
    fleet_vanish(r->fleet, side);
}

/* Start a side's workers in any order. The first worker of each host restores its snapshots. */
static void start_and_restore(struct write_run *r, uint32_t side, struct fleet_snapshot *snapshots)
{
    struct fleet_snapshot own[FLEET_NODES_MAX] = {0};       /* the sides of one host have a directory each */

    FLEET_EACH(i, side) {
        own[i] = snapshots[i];
        snapshots[i] = (struct fleet_snapshot){.count = 0};
    }
    while (side) {
        uint32_t next = one_of(r, side);
        fleet_snapshot_boot(r->fleet, next, own, fleet_boot);
        side &= ~next;
    }
}

/* Stop one side, and let the other work without it for `ms`. Returns that other side. */
static uint32_t stop_a_side(struct write_run *r, struct fault_period *p, struct fleet_snapshot *snapshots,
                            uint32_t ms)
{
    uint32_t host = host_among(r, running(r));

    p->sides[0] = run_below(r, 2) ? host : everybody(r) & ~host;
    faults_rely_on(r, p, third_side(r, p));
    save_and_stop(r, p->sides[0], snapshots);
    faults_cut_sides(r, p);
    clients_work(r, ms);
    return third_side(r, p);
}

/* Restore a side for which the horizon passes while it is down, or while it waits for its network. */
static void old_restore(struct write_run *r, struct fault_period *p)
{
    struct fleet_snapshot snapshots[FLEET_NODES_MAX] = {0};
    uint32_t down_ms = run_below(r, 3) ? LONG_MS_MIN : 2 * r->config.skew_ms + short_ms(r);

    stop_a_side(r, p, snapshots, down_ms);
    start_and_restore(r, p->sides[0], snapshots);
    clients_work(r, down_ms < LONG_MS_MIN || run_below(r, 3) == 0 ? LONG_MS_MIN : short_ms(r));
}

/* Stop the last host after the others, and start it again when its files are older than the horizon. */
static void old_files(struct write_run *r, struct fault_period *p)
{
    struct fleet_snapshot snapshots[FLEET_NODES_MAX] = {0};
    unsigned last = count_bits(r->workers) - 1;

    p->sides[0] = r->host_count > 1 ? run_host_of(r, last) : 1u << last;
    faults_shut_down(r, everybody(r) & ~(1u << last));
    faults_rely_on(r, p, third_side(r, p));
    stop_last(r, last, snapshots);
    fleet_boot(r->fleet, third_side(r, p));
    clients_work(r, LONG_MS_MIN + RUN_HORIZON_MS / 2);
    start_and_restore(r, p->sides[0], snapshots);
    clients_work(r, 3000);
}

/* Stop two sides a horizon apart, and start them in any order. */
static void two_restores(struct write_run *r, struct fault_period *p)
{
    struct fleet_snapshot snapshots[FLEET_NODES_MAX] = {0};
    uint32_t younger = stop_a_side(r, p, snapshots, LONG_MS_MIN);
    uint32_t first = run_below(r, 2) ? younger : p->sides[0];

    save_and_stop(r, younger, snapshots);
    fleet_run(r->fleet, 2 * r->config.skew_ms + short_ms(r));
    start_and_restore(r, first, snapshots);
    clients_work(r, short_ms(r));
    start_and_restore(r, everybody(r) & ~first, snapshots);
    clients_work(r, run_below(r, 3) ? short_ms(r) : LONG_MS_MIN);
}

/* Stop all hosts together, for any time. Their snapshots are equally old, so nothing may be lost. */
static void restore_all(struct write_run *r, struct fault_period *p)
{
    struct fleet_snapshot snapshots[FLEET_NODES_MAX] = {0};

    p->sides[0] = host_among(r, running(r));
    save_and_stop(r, everybody(r), snapshots);
    faults_cut_sides(r, p);
    /* GUARANTEES: "Each side serves alone". The first side starts without knowing of any other worker. */
    p->patient_until_ms = now_ms(r);
    fleet_run(r->fleet, run_below(r, 2) ? short_ms(r) : long_ms(r));
    start_and_restore(r, p->sides[0], snapshots);
    clients_work(r, short_ms(r) / 2);
    start_and_restore(r, third_side(r, p), snapshots);
    clients_work(r, short_ms(r) / 2);
}

/* Hosts that start in turn. */

/* Start the workers of a host one by one, as a new host that has PEERS. */
static void start_host(struct write_run *r, uint32_t host, struct fleet_snapshot *snapshots)
{
    while (host) {
        uint32_t next = one_of(r, host);
        fleet_snapshot_boot(r->fleet, next, snapshots, fleet_boot_new_hosts);
        host &= ~next;
        clients_work(r, run_below(r, 1u << run_below(r, 12)));
    }
}

static void call_loaded_keys(struct write_run *r, enum op_verb verb)
{
    clients_finish(r);
    for (unsigned key = USE_LOADED; key < RUN_KEYS; key += KEY_USES)
        clients_call(r, run_pick(r, fleet_serving(r->fleet) & r->workers), key, verb);
    clients_finish(r);
}

/* Stop all hosts together, and start one late, with results that the others have invalidated meanwhile. */
static void late_host(struct write_run *r, struct fault_period *p)
{
    struct fleet_snapshot snapshots[FLEET_NODES_MAX] = {0};

    p->sides[0] = host_among(r, running(r));
    r->busy_keys = 0;       /* the repair of any set value drops all copies, which would hide an old result */
    call_loaded_keys(r, OP_DELETE);
    for (unsigned left = 1 + run_below(r, 4); left > 0; left--)
        call_loaded_keys(r, OP_LOAD);
    save_and_stop(r, everybody(r), snapshots);
    start_and_restore(r, third_side(r, p), snapshots);
    fleet_run(r->fleet, RUN_REPAIR_MS);
    call_loaded_keys(r, OP_DELETE);
    if (run_below(r, 2))
        call_loaded_keys(r, OP_LOAD);
    start_host(r, p->sides[0], snapshots);
    clients_work(r, 3000);
}

/* Stop the hosts in turn, so that the journal of the last has everything. Start another up to 10 s before it. */
static void hosts_in_turn(struct write_run *r, struct fault_period *p)
{
    uint32_t last = run_host_of(r, count_bits(r->workers) - 1), others = everybody(r) & ~last;

    p->sides[0] = last;
    faults_shut_down(r, others);
    FLEET_EACH(i, last) {
        while (fleet_journal_stats(r->fleet, i).state != JOURNAL_WHOLE)
            linger(r);
    }
    faults_shut_down(r, last);
    start_host(r, run_host_of(r, run_pick(r, others)), NULL);
    clients_work(r, run_below(r, 1u << run_below(r, 14)));
    start_host(r, last, NULL);
    clients_work(r, 5000);
}

const struct fault_kind restart_faults[] = {
    {"restart", LEVEL_CALM, NEEDS_NOTHING, restart},
    {"clock-restart", LEVEL_CALM, NEEDS_NOTHING, clock_restart},
    {"long-restart", LEVEL_SPLIT, NEEDS_NETWORK, long_restart},
    {"old-restore", LEVEL_SPLIT, NEEDS_NETWORK, old_restore},
    {"old-files", LEVEL_SPLIT, NEEDS_NETWORK, old_files},
    {"two-restores", LEVEL_SPLIT, NEEDS_NETWORK, two_restores},
    {"restore-all", LEVEL_SPLIT, NEEDS_NETWORK, restore_all},
    {"late-host", LEVEL_SPLIT, NEEDS_NETWORK, late_host},
    {"hosts-in-turn", LEVEL_CALM, NEEDS_HOSTS_AND_DISK, hosts_in_turn},
};
const unsigned restart_fault_count = ARRAY_COUNT(restart_faults);
