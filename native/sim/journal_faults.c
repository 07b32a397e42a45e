/* The faults of journal_chaos.h. Each tells the model what the promises excuse, which is mostly nothing. */
#include "sim/journal_run.h"

#define WHOLE_MS_MAX 400000u    /* a node rests for long after repeated faults of the disk */
#define TRAP_MS_MAX 1500u
#define POWER_LOSS_MS 2000u

static uint32_t running(const struct journal_run *r) { return fleet_running(r->fleet); }
static uint32_t workers(const struct journal_run *r) { return running(r) & r->workers; }
static uint32_t one_of(struct journal_run *r, uint32_t nodes) { return nodes ? 1u << model_pick(r, nodes) : 0; }

static uint32_t some_of(struct journal_run *r, uint32_t nodes)
{
    return (nodes & model_below(r, 1u << FLEET_NODES_MAX)) | one_of(r, nodes);
}

/* From no time at all to a few seconds. */
static void work_a_while(struct journal_run *r) { model_work(r, model_below(r, 1u << model_below(r, 13))); }

static bool is_whole(struct journal_run *r)
{
    FLEET_EACH(i, workers(r) & r->journal->nodes) {
        if (fleet_journal_stats(r->fleet, i).state != JOURNAL_WHOLE)
            return false;
    }
    return true;
}

static void await_calm(struct journal_run *r, bool with_journal)
{
    for (uint32_t ms = 0; !fleet_agrees(r->fleet, running(r)) || (with_journal && !is_whole(r)); ms += 500) {
        if (ms > WHOLE_MS_MAX) {
            model_fail(r, "none", "the journal never became whole", 0);
            return;
        }
        model_work(r, 50);
        fleet_run(r->fleet, 450);
    }
}

static void boot(struct journal_run *r, uint32_t nodes) { fleet_boot(r->fleet, nodes & ~running(r)); }

void journal_faults_end(struct journal_run *r)
{
    boot(r, r->workers);
    model_work(r, 1500);
    await_calm(r, true);
}

static void crash(struct journal_run *r, uint32_t nodes)
{
    nodes &= running(r);
    model_orphan(r, nodes);
    fleet_crash(r->fleet, nodes);
}

/* Work until one of the nodes is about to change the disk, or is within a write. It stalls there. */
static uint32_t trap(struct journal_run *r, uint32_t nodes, uint32_t stall_ms)
{
    fleet_journal_trap(r->fleet, nodes, model_below(r, 1u << model_below(r, 8)), stall_ms);
    for (uint32_t ms = 0; ms < TRAP_MS_MAX && !fleet_journal_has_trapped(r->fleet); ms += 3)
        model_work(r, 3);
    return fleet_journal_untrap(r->fleet);
}

static void crash_at_effect(struct journal_run *r, uint32_t nodes)
{
    crash(r, trap(r, nodes, 1000) | nodes);
}

static void shut_down(struct journal_run *r, uint32_t nodes)
{
    for (uint32_t waiting = nodes & running(r); running(r) & nodes;) {
        uint32_t before = running(r), next = some_of(r, waiting);
        fleet_shut_down(r->fleet, next);
        waiting &= ~next;
        model_work(r, 1 + model_below(r, 5));
        model_orphan(r, before & ~running(r));
    }
}

/* Kills. */

static void kill_all(struct journal_run *r)
{
    crash_at_effect(r, running(r));
    work_a_while(r);
}

/* Also those that are starting, or recovering for the last ones. */
static void kill_some(struct journal_run *r)
{
    for (unsigned left = 1 + model_below(r, 5); left > 0; left--) {
        crash_at_effect(r, some_of(r, workers(r)));
        work_a_while(r);
        boot(r, some_of(r, r->workers));
        work_a_while(r);
    }
}

/* A request outlasts the graceful timeout, so the idle workers hand off to one that is then killed. */
static void slow_stop(struct journal_run *r)
{
    uint32_t busy = model_below(r, 4) ? one_of(r, workers(r)) : 0;

    shut_down(r, running(r) & ~busy);
    work_a_while(r);
    crash(r, busy);
}

static void recycle_and_kill(struct journal_run *r)
{
    uint32_t recycled = one_of(r, workers(r));

    shut_down(r, recycled);
    boot(r, recycled);
    work_a_while(r);
    crash_at_effect(r, workers(r) & ~recycled);
}

static void kill_while_stopping(struct journal_run *r)
{
    uint32_t stopping = some_of(r, workers(r)), before = running(r);

    fleet_shut_down(r->fleet, stopping);
    fleet_journal_trap(r->fleet, workers(r), model_below(r, 32), 1000);
    fleet_run(r->fleet, model_below(r, 1u << model_below(r, 8)));
    model_orphan(r, before & ~running(r));
    crash(r, fleet_journal_untrap(r->fleet) | stopping | some_of(r, workers(r)));
}

/* A command runs between a stop and a start, or through both. */
static void guest_between(struct journal_run *r)
{
    if (model_below(r, 2)) {
        fleet_boot_guests(r->fleet, r->guest);
        await_calm(r, false);
    }
    if (model_below(r, 2))
        shut_down(r, workers(r));
    else
        crash_at_effect(r, workers(r));
    for (unsigned left = 1 + model_below(r, 3); left > 0; left--) {
        fleet_boot_guests(r->fleet, r->guest & ~running(r));
        model_work(r, 1000 + model_below(r, 2000));
        if (left == 1 && model_below(r, 2)) {
            boot(r, r->workers);
            work_a_while(r);
        }
        if (model_below(r, 2))
            shut_down(r, r->guest);
        else
            crash_at_effect(r, r->guest);
    }
}

/* Stalls. A read may lag while they last, and the sides of a long one are those of a partition. */

static void stall_for(struct journal_run *r, uint32_t ms)
{
    r->is_strict = false;
    uint32_t stalled = trap(r, one_of(r, workers(r)), ms);
    uint64_t wakes_ms = fleet_now_ms(r->fleet) + ms;
    bool others_die = model_below(r, 3);

    model_work(r, (uint32_t)min_u64(ms / 2, 5000));
    for (int halving = 0; halving < 2; halving++)
        r->busy_keys &= model_below(r, 1u << MODEL_KEYS);
    model_work(r, ms / 2 - (uint32_t)min_u64(ms / 2, 5000) + model_below(r, ms / 2));
    if (others_die || ms > MODEL_HORIZON_MS / 2)
        crash(r, workers(r) & ~stalled);
    model_work(r, (uint32_t)(wakes_ms - min_u64(fleet_now_ms(r->fleet), wakes_ms)));
    work_a_while(r);
    if (model_below(r, 3) == 0)
        crash_at_effect(r, running(r));
}

static void short_stall(struct journal_run *r) { stall_for(r, 20 + model_below(r, 1u << (6 + model_below(r, 9)))); }
static void long_stall(struct journal_run *r) { stall_for(r, 2 * MODEL_HORIZON_MS + model_below(r, MODEL_HORIZON_MS)); }

/* The disk. */

static void power_loss(struct journal_run *r)
{
    work_a_while(r);
    crash_at_effect(r, running(r));
    fleet_journal_lose_power(r->fleet);
    model_allow_since(r, fleet_now_ms(r->fleet) - POWER_LOSS_MS);
}

static void slow_disk(struct journal_run *r)
{
    r->journal->slow_ms = 1u << (4 + model_below(r, 7));
    model_work(r, 3000);
    if (model_below(r, 2))
        crash(r, some_of(r, workers(r)));
    else
        model_finish(r);
    r->journal->slow_ms = 0;
    /* A single survivor has nobody to hand unconfirmed writes to. What it serves must last all the same. */
    if (__builtin_popcount(workers(r)) == 1) {
        r->busy_keys = 0;
        model_work(r, 15000);
        model_audit(r);
        crash(r, workers(r));
    }
}

/* The replicas answer a caller, and die while it appends. Others hear of that before it does. */
static void late_append(struct journal_run *r)
{
    uint32_t callers = 0;

    r->is_strict = false;
    r->journal->slow_ms = 1u << (4 + model_below(r, 4));
    model_work(r, 200);
    for (const struct model_key *k = r->keys; k < r->keys + MODEL_KEYS; k++)
        callers |= k->call.write ? 1u << k->call.node : 0;
    unsigned deaf = model_pick(r, callers ? callers : workers(r));
    fleet_stall_gossip(r->fleet, deaf, 300);
    r->busy_keys = 0;
    crash(r, some_of(r, workers(r) & ~(1u << deaf)));
    model_work(r, 3000);
    r->journal->slow_ms = 0;
}

/* No call may fail. A crash before the journal is whole again may lose values, but bring none back. */
static void full_disk(struct journal_run *r)
{
    fleet_journal_disk(r->fleet)->is_full = true;
    model_work(r, 100 + model_below(r, 3000));
    fleet_journal_disk(r->fleet)->is_full = false;
    r->busy_keys &= model_below(r, 1u << MODEL_KEYS);
    if (model_below(r, 2)) {
        model_work(r, 1500);
        await_calm(r, true);
    } else {
        model_work(r, model_below(r, 15000));
        r->is_strict = false;
    }
    crash_at_effect(r, running(r));
    if (!r->is_strict)
        model_allow_loss(r);
}

/* Workers without the files. */

static void second_host(struct journal_run *r)
{
    boot(r, r->other_host);
    await_calm(r, false);
    model_work(r, 2000);
    r->busy_keys &= model_below(r, 1u << MODEL_KEYS);
    if (model_below(r, 2)) {
        shut_down(r, r->other_host);
        await_calm(r, true);
    } else {
        r->is_strict = false;
        shut_down(r, model_below(r, 2) ? r->other_host : workers(r));
        model_work(r, model_below(r, 4000));
    }
    crash_at_effect(r, running(r));
    if (!r->is_strict)
        model_allow_loss(r);
}

static void rollback(struct journal_run *r)
{
    uint32_t with_journal = r->journal->nodes;

    r->is_strict = false;
    shut_down(r, running(r));
    model_allow_loss(r);
    r->journal->nodes = 0;
    fleet_journal_remove_sentinel(r->fleet);
    boot(r, r->workers);
    await_calm(r, false);
    model_work(r, 2000);
    crash(r, running(r));
    model_allow_loss(r);
    r->journal->nodes = with_journal;
    r->busy_keys = 0;
}

const struct journal_fault journal_faults[] = {
    {"kill-all", kill_all}, {"kill-some", kill_some}, {"slow-stop", slow_stop}, {"recycle-kill", recycle_and_kill},
    {"kill-stopping", kill_while_stopping}, {"guest", guest_between}, {"stall", short_stall}, {"long-stall", long_stall},
    {"power-loss", power_loss}, {"slow-disk", slow_disk}, {"full-disk", full_disk}, {"second-host", second_host},
    {"rollback", rollback}, {"late-append", late_append},
};
const unsigned journal_fault_count = ARRAY_COUNT(journal_faults);
