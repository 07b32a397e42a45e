/* Tests of the clock that a node takes from files. After the wall clock was set back, their versions are ahead of it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/replication/outside_clock.h"
#include "sim/fleet_gossip.h"
#include "sim/fleet_journal.h"
#include "sim/fleet_snapshot.h"

#define NODES 4u
#define ALL 15u
#define FIRST_HOST 3u
#define SECOND_HOST 12u
#define SHORT_HORIZON_MS 60000u
#define SETTLE_MS 15000u
#define HOUR_MS 3600000
#define KEY "(session"

static void set(struct fleet *f, unsigned node, const char *value)
{
    const struct fleet_change *change =
        fleet_write(f, node, &(struct fleet_write){WRITE_SET, KEY, value, .ttl_ms = HOUR_MS});

    fleet_run(f, 1000);
    assert_true(change->done);
}

static struct fleet *two_hosts(void)
{
    static const unsigned hosts[NODES] = {0, 0, 1, 1};
    static const struct fleet_config config = {.nodes = NODES, .latency_ms = 1, .timeout_ms = 250, .seed = 1,
                                               .load_timeout_ms = 10000, .horizon_ms = SHORT_HORIZON_MS};
    struct fleet *f = fleet_on_hosts(&config, hosts, NULL);

    fleet_boot(f, ALL);
    fleet_run(f, SETTLE_MS);
    set(f, 0, "old");
    return f;
}

static void stop(struct fleet *f, uint32_t nodes, struct fleet_snapshot *snapshots)
{
    FLEET_EACH(i, nodes)
        snapshots[i] = fleet_snapshot_save(f, i);
    fleet_vanish(f, nodes);
}

static void restore(struct fleet *f, uint32_t nodes, struct fleet_snapshot *snapshots)
{
    fleet_snapshot_boot(f, nodes, snapshots, fleet_boot);
    fleet_run(f, SETTLE_MS);
}

static void part_hosts(struct fleet *f)
{
    fleet_cut(f, FIRST_HOST, SECOND_HOST);
    fleet_cut(f, SECOND_HOST, FIRST_HOST);
}

static void assert_ends_with(struct fleet *f, const char *value)
{
    unsigned replicas = 0;

    fleet_heal(f);
    fleet_run(f, SHORT_HORIZON_MS);
    assert_true(fleet_agrees(f, ALL));
    FLEET_EACH(i, ALL)
        replicas += fleet_holds_value(f, i, KEY, value);
    assert_int_equal(replicas, 2);
    fleet_free(f);
}

static void a_worker_that_starts_after_a_step_back_does_not_empty_a_restored_fleet(void **state)
{
    struct fleet_snapshot snapshots[NODES] = {0};
    struct fleet *f = two_hosts();

    (void)state;
    stop(f, ALL, snapshots);
    fleet_run(f, 1000);
    restore(f, ALL, snapshots);
    fleet_run(f, 2 * SHORT_HORIZON_MS);
    fleet_step_clocks(f, ALL, -HOUR_MS);
    fleet_shut_down(f, 1);
    fleet_run(f, SETTLE_MS);
    part_hosts(f);              /* so it has the age of its sibling's entries when it meets the others */
    fleet_boot(f, 1);
    fleet_run(f, 2000);
    fleet_heal(f);
    fleet_run(f, SETTLE_MS);
    FLEET_EACH(i, ALL)
        assert_int_equal(replication_stats(node_replication(fleet_node(f, i)), fleet_now_ms(f)).times_emptied, 0);
    assert_ends_with(f, "old");
}

static void the_later_write_wins_between_hosts_that_restore_apart(void **state)
{
    struct fleet_snapshot snapshots[NODES] = {0};
    struct fleet *f = two_hosts();

    (void)state;
    fleet_step_clocks(f, ALL, -HOUR_MS);
    stop(f, ALL, snapshots);
    part_hosts(f);
    restore(f, FIRST_HOST, snapshots);
    restore(f, SECOND_HOST, snapshots);
    set(f, 0, "earlier");
    set(f, 2, "later");
    assert_ends_with(f, "later");
}

/* Each host restores its snapshots, and a second worker takes its time from the first. */
static void a_restore_and_a_chain_of_workers_lose_no_more_time_than_their_trips(void **state)
{
    struct fleet_snapshot snapshots[NODES] = {0};
    struct fleet *f = two_hosts();

    (void)state;
    fleet_step_clocks(f, ALL, -HOUR_MS);
    uint64_t ahead_ms = replication_ahead_ms(node_replication(fleet_node(f, 0)));
    stop(f, ALL, snapshots);
    part_hosts(f);
    restore(f, 1u << 0, snapshots);
    restore(f, 1u << 2, snapshots);
    restore(f, 1u << 3, snapshots);
    assert_int_equal(replication_ahead_ms(node_replication(fleet_node(f, 0))), ahead_ms);
    assert_int_equal(replication_ahead_ms(node_replication(fleet_node(f, 3))), ahead_ms - 1);
    const struct fleet_change *earlier = fleet_set(f, 0, KEY, "earlier", HOUR_MS);
    fleet_run(f, 2);
    assert_true(earlier->done);
    set(f, 3, "later");
    fleet_boot(f, 1u << 1);
    assert_ends_with(f, "later");
}

static void an_old_restore_loses_against_the_host_that_kept_running(void **state)
{
    struct fleet_snapshot snapshots[NODES] = {0};
    struct fleet *f = two_hosts();

    (void)state;
    fleet_step_clocks(f, ALL, -HOUR_MS);
    stop(f, FIRST_HOST, snapshots);
    part_hosts(f);
    fleet_run(f, SETTLE_MS);
    restore(f, FIRST_HOST, snapshots);
    set(f, 2, "new");
    fleet_run(f, 2 * SHORT_HORIZON_MS);
    assert_ends_with(f, "new");
}

/* Return a fleet of one worker with a journal, which has appended one write. */
static struct fleet *one_worker(uint32_t log_bytes_max, struct fleet_journal_config **journal)
{
    static const unsigned hosts[] = {0};
    static const struct fleet_config config = {.nodes = 1, .latency_ms = 1, .timeout_ms = 250, .seed = 1,
                                               .load_timeout_ms = 10000, .horizon_ms = SHORT_HORIZON_MS};
    struct fleet *f = fleet_on_hosts(&config, hosts, NULL);

    *journal = fleet_journal_enable(f, &(struct fleet_journal_config){.nodes = 1, .log_bytes_max = log_bytes_max});
    fleet_boot(f, 1);
    fleet_run(f, SETTLE_MS);
    set(f, 0, "old");
    return f;
}

/* Kill the worker, and require that its successor goes on with the same clock. */
static void assert_recovers_its_clock(struct fleet *f, const char *value)
{
    uint64_t ahead_ms = replication_ahead_ms(node_replication(fleet_node(f, 0)));

    fleet_crash(f, 1);
    fleet_boot(f, 1);
    fleet_run(f, SETTLE_MS);
    assert_true(fleet_holds_value(f, 0, KEY, value));
    assert_int_equal(replication_ahead_ms(node_replication(fleet_node(f, 0))), ahead_ms);
    fleet_free(f);
}

/* The last record waits for the append before its own. */
static void a_record_that_has_waited_does_not_set_the_clock_ahead(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = one_worker(0, &journal);

    (void)state;
    journal->slow_ms = 1000;
    fleet_set(f, 0, KEY, "first", HOUR_MS);
    fleet_run(f, 1);
    fleet_set(f, 0, KEY, "second", HOUR_MS);
    fleet_run(f, SETTLE_MS);
    journal->slow_ms = 0;
    assert_recovers_its_clock(f, "second");
}

static void a_slow_recovery_does_not_leave_the_clock_behind(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = one_worker(0, &journal);

    (void)state;
    fleet_step_clocks(f, 1, -HOUR_MS);
    journal->read_ms = 200;
    assert_recovers_its_clock(f, "old");
}

static void a_compaction_does_not_leave_the_clock_behind(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = one_worker(256, &journal);

    (void)state;
    fleet_step_clocks(f, 1, -HOUR_MS);
    journal->slow_ms = 100;
    uint64_t compactions = fleet_journal_stats(f, 0).compactions;
    for (unsigned i = 0; i < 20 && fleet_journal_stats(f, 0).compactions == compactions; i++) {
        set(f, 0, "new");
        fleet_run(f, SETTLE_MS);
    }
    assert_true(fleet_journal_stats(f, 0).compactions > compactions);
    journal->slow_ms = 0;
    assert_recovers_its_clock(f, "new");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_worker_that_starts_after_a_step_back_does_not_empty_a_restored_fleet),
        cmocka_unit_test(the_later_write_wins_between_hosts_that_restore_apart),
        cmocka_unit_test(a_restore_and_a_chain_of_workers_lose_no_more_time_than_their_trips),
        cmocka_unit_test(an_old_restore_loses_against_the_host_that_kept_running),
        cmocka_unit_test(a_record_that_has_waited_does_not_set_the_clock_ahead),
        cmocka_unit_test(a_slow_recovery_does_not_leave_the_clock_behind),
        cmocka_unit_test(a_compaction_does_not_leave_the_clock_behind),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
