/* Tests of which requests wait for the journal's files, and for how long. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "sim/fleet_gossip.h"
#include "sim/fleet_journal.h"

#define WORKER 1u
#define GUEST 2u
#define KEY "(session"
#define TTL_MS 3600000u
#define LOAD_TIMEOUT_MS 3000u
#define SETTLE_MS 8000u

static struct fleet *one_worker(uint64_t seed, struct fleet_journal_config **journal)
{
    static const unsigned hosts[] = {0, 0};
    struct fleet_config config = {.nodes = 2, .latency_ms = 1, .spread_ms = 2, .load_ms = 1, .timeout_ms = 250,
                                  .load_timeout_ms = LOAD_TIMEOUT_MS, .horizon_ms = 60000, .seed = seed};
    struct fleet *f = fleet_on_hosts(&config, hosts, NULL);

    *journal = fleet_journal_enable(f, &(struct fleet_journal_config){.nodes = WORKER | GUEST});
    fleet_boot(f, WORKER);
    fleet_run(f, SETTLE_MS);
    return f;
}

/* The guest owns the key for a moment, and leaves the recovery to the new worker. */
static void a_guest_finds_its_own_set_while_a_new_worker_recovers(void **state)
{
    struct fleet_journal_config *journal;

    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct fleet *f = one_worker(seed, &journal);
        fleet_boot_guests(f, GUEST);
        fleet_run(f, SETTLE_MS);
        fleet_set(f, 1, KEY, "in", TTL_MS);
        fleet_run(f, 1000);
        fleet_shut_down(f, WORKER);
        fleet_run(f, (uint32_t)(seed % 4));
        fleet_crash(f, fleet_running(f) & WORKER);
        fleet_boot(f, WORKER);
        const struct fleet_ask *read = fleet_ask(f, 1, KEY, FLEET_LOADS, TTL_MS, 0);
        fleet_run(f, SETTLE_MS);
        assert_string_equal(read->value, "in");
        fleet_free(f);
    }
}

/* Each append takes less than half of PEER_LOAD_TIMEOUT, but a write also waits for the one before its own. */
static void a_slow_disk_keeps_the_journal(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = one_worker(1, &journal);

    (void)state;
    fleet_set(f, 0, KEY, "opens the log", TTL_MS);
    fleet_run(f, 1000);
    journal->slow_ms = LOAD_TIMEOUT_MS / 2 - 100;
    for (unsigned i = 0; i < 200; i++) {
        fleet_set(f, 0, KEY, "in", TTL_MS);
        fleet_run(f, 100);
    }
    assert_int_equal(fleet_journal_news(f, NEWS_HANGS), 0);
    journal->slow_ms = 1000 * LOAD_TIMEOUT_MS;
    fleet_run(f, LOAD_TIMEOUT_MS);
    const struct fleet_change *set = fleet_set(f, 0, KEY, "hangs", TTL_MS);
    fleet_run(f, LOAD_TIMEOUT_MS / 2 + 100);
    assert_true(set->done);
    assert_int_equal(fleet_journal_stats(f, 0).state, JOURNAL_FAILING);
    fleet_free(f);
}

/* A crash of the owner would lose that value, and nothing would replace the copy. */
static void nobody_copies_a_value_that_waits_for_its_record(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = one_worker(1, &journal);

    (void)state;
    fleet_boot_guests(f, GUEST);
    fleet_run(f, SETTLE_MS);
    fleet_set(f, 0, "filed", "old", TTL_MS);
    fleet_set(f, 0, "unfiled", "old", TTL_MS);
    fleet_run(f, 1000);
    journal->slow_ms = 1000 * LOAD_TIMEOUT_MS;
    const struct fleet_change *set = fleet_set(f, 0, "unfiled", "new", TTL_MS);
    const struct fleet_ask *read = fleet_ask(f, 1, "unfiled", 0, TTL_MS, 0);
    fleet_ask(f, 1, "filed", 0, TTL_MS, 0);
    fleet_run(f, 100);
    assert_false(set->done);
    assert_string_equal(read->value, "new");
    assert_false(fleet_holds(f, 1, "unfiled"));
    assert_true(fleet_holds_copy(f, 1, "filed"));
    fleet_free(f);
}

/* The stall is too short to make the worker doubt its entries, but long enough for a new worker to recover without it. */
static void an_incr_that_has_stalled_before_its_record_does_not_undo_that_of_a_new_worker(void **state)
{
    struct fleet_journal_config *journal;

    (void)state;
    for (uint32_t stall_ms = 1200; stall_ms <= 2400; stall_ms += 400) {
        struct fleet *f = one_worker(1, &journal);
        fleet_update(f, 0, KEY, WRITE_ADD, 0, 1, TTL_MS);
        fleet_run(f, SETTLE_MS);
        fleet_journal_trap(f, WORKER, 0, stall_ms);
        const struct fleet_change *stalled = fleet_update(f, 0, KEY, WRITE_INCR, 1, 0, TTL_MS);
        fleet_run(f, 10);
        assert_int_equal(fleet_journal_untrap(f), WORKER);
        fleet_boot(f, 1u << 1);
        fleet_run(f, 1100);
        const struct fleet_change *other = fleet_update(f, 1, KEY, WRITE_INCR, 1, 0, TTL_MS);
        fleet_run(f, 50);
        assert_true(other->done && !stalled->done);
        fleet_run(f, SETTLE_MS);
        assert_true(stalled->done && stalled->said == WRITE_YES);
        assert_int_equal(stalled->sum + other->sum, 2 + 3);
        fleet_free(f);
    }
}

/* The other worker takes the stalled one for dead, so it does not say goodbye. */
static void a_code_stays_spent_although_its_spender_has_ended_during_a_stall(void **state)
{
    struct fleet_journal_config *journal;

    (void)state;
    for (uint64_t seed = 1; seed <= 8; seed++) {
        struct fleet *f = one_worker(seed, &journal);
        fleet_boot(f, 1u << 1);
        fleet_run(f, SETTLE_MS);
        fleet_set(f, 0, KEY, "code", TTL_MS);
        fleet_run(f, 1000);
        fleet_stall(f, WORKER, SETTLE_MS + 2000);
        const struct fleet_change *first = fleet_delete(f, 1, KEY);
        fleet_run(f, SETTLE_MS);
        assert_true(first->done && first->said);
        (seed % 4 ? fleet_shut_down : fleet_crash)(f, 1u << 1);
        fleet_run(f, 2050);
        const struct fleet_change *second = fleet_delete(f, 0, KEY);
        fleet_run(f, SETTLE_MS);
        assert_true(second->done);
        assert_int_equal(second->said, 0);
        fleet_free(f);
    }
}

#define FOUR_WORKERS 15u
#define SESSIONS 40u

static const char *session(unsigned number)
{
    static char keys[SESSIONS][16];

    snprintf(keys[number], sizeof keys[number], "(session%u", number);
    return keys[number];
}

/* Make four workers whose sessions are older than PEER_LOAD_TIMEOUT. A fifth node can be their guest. */
static struct fleet *four_workers(struct fleet_journal_config **journal)
{
    static const unsigned hosts[] = {0, 0, 0, 0, 0};
    struct fleet_config config = {.nodes = 5, .latency_ms = 1, .load_ms = 1, .timeout_ms = 250,
                                  .load_timeout_ms = LOAD_TIMEOUT_MS, .horizon_ms = 60000, .seed = 1};
    struct fleet *f = fleet_on_hosts(&config, hosts, NULL);

    *journal = fleet_journal_enable(f, &(struct fleet_journal_config){.nodes = 31});
    fleet_boot(f, FOUR_WORKERS);
    fleet_run(f, SETTLE_MS);
    for (unsigned k = 0; k < SESSIONS; k++)
        fleet_set(f, k % 4, session(k), "in", TTL_MS);
    fleet_run(f, SETTLE_MS);
    return f;
}

static struct replication_stats stats_of(struct fleet *f, unsigned i)
{
    return replication_stats(node_replication(fleet_node(f, i)), fleet_now_ms(f));
}

static void reads_and_deletes_wait_as_long_as_the_recovery_goes_on(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = four_workers(&journal);
    const struct fleet_ask *reads[SESSIONS / 2];
    const struct fleet_change *deletes[SESSIONS / 2];

    (void)state;
    fleet_set(f, 0, "has copies", "in", TTL_MS);
    fleet_run(f, 100);
    fleet_crash(f, FOUR_WORKERS);
    journal->read_ms = LOAD_TIMEOUT_MS / 2;
    fleet_boot(f, FOUR_WORKERS);
    fleet_run(f, 2000);
    fleet_boot_guests(f, 1u << 4);
    for (unsigned k = 0; k < SESSIONS / 2; k++) {
        reads[k] = fleet_ask(f, k % 5, session(2 * k), 0, TTL_MS, 0);
        deletes[k] = fleet_delete(f, k % 5, session(2 * k + 1));
    }
    const struct fleet_change *set = fleet_set(f, 0, KEY, "new", TTL_MS);
    const struct fleet_ask *load = fleet_ask(f, 0, "has copies", FLEET_LOADS, TTL_MS, 0);
    fleet_run(f, 2 * LOAD_TIMEOUT_MS);
    struct journal_stats stats = fleet_journal_stats(f, 0);
    assert_true(stats.is_recovering && stats.unread_percent > 0 && stats.unread_percent < 100);
    assert_true(set->done && set->said >= 0);
    fleet_run(f, 4 * LOAD_TIMEOUT_MS);
    for (unsigned k = 0; k < SESSIONS / 2; k++) {
        assert_string_equal(reads[k]->value, "in");
        assert_true(deletes[k]->done && deletes[k]->said == WRITE_YES);
    }
    assert_string_equal(load->value, "in");
    assert_false(fleet_journal_stats(f, 0).is_recovering);
    fleet_free(f);
}

/* The first worker owns all keys when the calls reach it. It has read its share long before the others have theirs. */
static void a_former_owner_lets_no_function_run_while_the_replicas_recover(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = four_workers(&journal);
    const struct fleet_ask *loads[SESSIONS];

    (void)state;
    fleet_crash(f, FOUR_WORKERS);
    journal->read_ms = LOAD_TIMEOUT_MS / 5;
    fleet_boot(f, WORKER);
    fleet_run(f, 750);
    fleet_boot(f, FOUR_WORKERS & ~WORKER);
    fleet_run(f, 1000);
    for (unsigned k = 0; k < SESSIONS; k++)
        loads[k] = fleet_ask(f, k % 4, session(k), FLEET_LOADS, TTL_MS, 0);
    fleet_run(f, 2 * SETTLE_MS);
    for (unsigned k = 0; k < SESSIONS; k++)
        assert_string_equal(loads[k]->value, "in");
    fleet_free(f);
}

static const char *result(unsigned number)
{
    static char keys[SESSIONS][32];

    snprintf(keys[number], sizeof keys[number], "shop:price:%u", number);
    return keys[number];
}

/* The calls come from owners, backups, other workers and a guest. */
static void a_function_runs_apart_when_a_recovery_takes_long(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = four_workers(&journal);
    const struct fleet_ask *calls[SESSIONS];

    (void)state;
    fleet_crash(f, FOUR_WORKERS);
    journal->read_ms = LOAD_TIMEOUT_MS / 2;
    fleet_boot(f, FOUR_WORKERS);
    fleet_run(f, 2000);
    fleet_boot_guests(f, 1u << 4);
    fleet_run(f, 100);
    const struct fleet_ask *read = fleet_ask(f, 0, session(0), 0, TTL_MS, 0);
    for (unsigned round = 0; round < 2; round++) {      /* the second round does not wait again */
        for (unsigned k = 0; k < SESSIONS; k++)
            calls[k] = fleet_ask(f, k % 5, result(k), k % 2 ? FLEET_LOADS : FLEET_REGISTERED, TTL_MS, 0);
        fleet_run(f, (round ? 0 : LOAD_TIMEOUT_MS) + 200);
        for (unsigned k = 0; k < SESSIONS; k++) {
            assert_true(calls[k]->done && calls[k]->outcome == OUTCOME_VALUE);
            assert_int_equal(fleet_loads(f, result(k)), round + 1);
        }
    }
    assert_false(read->done);
    fleet_run(f, 5 * LOAD_TIMEOUT_MS);
    assert_string_equal(read->value, "in");
    FLEET_EACH(i, 31u) {
        assert_int_equal(cache_flights(node_cache(fleet_node(f, i))), 0);
        for (unsigned k = 0; k < SESSIONS; k++)
            assert_false(fleet_holds(f, i, result(k)));
    }
    fleet_free(f);
}

static void callers_that_give_up_on_a_recovery_share_one_run_in_each_process(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = four_workers(&journal);
    const struct fleet_ask *calls[20];

    (void)state;
    fleet_crash(f, FOUR_WORKERS);
    journal->read_ms = LOAD_TIMEOUT_MS / 2;
    fleet_boot(f, FOUR_WORKERS);
    fleet_run(f, 2000);
    for (unsigned round = 1; round <= 2; round++) {
        for (unsigned k = 0; k < ARRAY_COUNT(calls); k++)
            calls[k] = fleet_ask(f, k % 4, result(0), FLEET_LOADS, TTL_MS, 0);
        fleet_run(f, (round == 1 ? LOAD_TIMEOUT_MS : 0) + 200);
        for (unsigned k = 0; k < ARRAY_COUNT(calls); k++)
            assert_true(calls[k]->done && calls[k]->outcome == OUTCOME_VALUE);
        assert_int_equal(fleet_loads(f, result(0)), 4 * round);
    }
    fleet_free(f);
}

static void a_function_waits_for_a_short_recovery_and_runs_once(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = four_workers(&journal);

    (void)state;
    fleet_crash(f, FOUR_WORKERS);
    journal->read_ms = LOAD_TIMEOUT_MS / 20;
    fleet_boot(f, FOUR_WORKERS);
    fleet_run(f, JOINING_MS + 100);
    assert_true(fleet_journal_stats(f, 0).is_recovering);
    FLEET_EACH(i, FOUR_WORKERS)
        fleet_ask(f, i, result(0), FLEET_LOADS, TTL_MS, 0);
    fleet_run(f, SETTLE_MS);
    assert_int_equal(fleet_loads(f, result(0)), 1);
    fleet_free(f);
}

static void an_invalidation_waits_for_frozen_workers_no_longer_than_a_set(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = four_workers(&journal);
    const struct fleet_change *sets[SESSIONS], *deletes[SESSIONS];

    (void)state;
    fleet_ask(f, 1, result(0), FLEET_LOADS, TTL_MS, 0);
    fleet_run(f, 100);
    deletes[0] = fleet_delete(f, 0, result(0));
    deletes[1] = fleet_delete(f, 0, result(1));
    fleet_run(f, 100);
    assert_true(deletes[0]->said == WRITE_YES && deletes[1]->done && deletes[1]->said == WRITE_NO);
    fleet_stall(f, FOUR_WORKERS & ~1u, SETTLE_MS);
    for (unsigned k = 0; k < SESSIONS; k++) {
        sets[k] = fleet_set(f, 0, session(k) + 1, "with copies", TTL_MS);
        deletes[k] = fleet_delete(f, 0, result(k));
    }
    for (unsigned k = 0; k < SESSIONS; k++) {
        while (!sets[k]->done)
            fleet_run(f, 10);
    }
    fleet_run(f, 10);
    for (unsigned k = 0; k < SESSIONS; k++)
        assert_true(deletes[k]->done && deletes[k]->said >= 0);
    fleet_free(f);
}

static void a_set_during_a_long_recovery_wins_although_the_clock_was_set_back(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = four_workers(&journal);

    (void)state;
    fleet_crash(f, FOUR_WORKERS);
    fleet_step_clocks(f, FOUR_WORKERS, -3600000);
    journal->read_ms = LOAD_TIMEOUT_MS / 3;
    fleet_boot(f, FOUR_WORKERS);
    fleet_run(f, 2000);
    const struct fleet_change *set = fleet_set(f, 0, session(0), "new", TTL_MS);
    fleet_run(f, LOAD_TIMEOUT_MS);
    assert_true(set->done && set->said >= 0);
    assert_true(fleet_journal_stats(f, 0).is_recovering);
    journal->read_ms = 0;
    fleet_run(f, SETTLE_MS);
    const struct fleet_ask *read = fleet_ask(f, 1, session(0), 0, TTL_MS, 0);
    fleet_run(f, 100);
    assert_string_equal(read->value, "new");
    fleet_free(f);
}

/* The only owner stalls before it has read the files, so the caller has heard their clock from nobody. */
static void assert_newcomers_set_wins(void (*boot)(struct fleet *, uint32_t))
{
    struct fleet_journal_config *journal;
    struct fleet *f = one_worker(1, &journal);

    fleet_set(f, 0, KEY, "old", TTL_MS);
    fleet_run(f, 1000);
    fleet_crash(f, WORKER);
    fleet_step_clocks(f, WORKER | GUEST, -3600000);
    journal->read_ms = 1000;
    fleet_boot(f, WORKER);
    fleet_run(f, JOINING_MS + 100);
    boot(f, 1u << 1);
    fleet_run(f, 50);
    fleet_stall(f, WORKER, 1500);
    journal->read_ms = 0;
    const struct fleet_change *set = fleet_set(f, 1, KEY, "new", TTL_MS);
    fleet_run(f, SETTLE_MS);
    assert_true(set->done && set->said >= 0);
    const struct fleet_ask *read = fleet_ask(f, 0, KEY, 0, TTL_MS, 0);
    fleet_run(f, 100);
    assert_string_equal(read->value, "new");
    fleet_free(f);
}

static void a_joining_worker_does_not_stand_in_without_the_clock_of_the_files(void **state)
{
    (void)state;
    assert_newcomers_set_wins(fleet_boot);
}

static void a_new_guest_does_not_stand_in_without_the_clock_of_the_files(void **state)
{
    (void)state;
    assert_newcomers_set_wins(fleet_boot_guests);
}

/* The limit holds once, although the read passes the owner, the backup and its own node. */
static void reads_give_up_on_a_recovery_that_hangs(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = four_workers(&journal);
    const struct fleet_ask *reads[SESSIONS];

    (void)state;
    fleet_crash(f, FOUR_WORKERS);
    journal->read_ms = 1000 * LOAD_TIMEOUT_MS;
    fleet_boot(f, FOUR_WORKERS);
    fleet_run(f, 2000);
    for (unsigned k = 0; k < SESSIONS; k++)
        reads[k] = fleet_ask(f, 0, session(k), 0, TTL_MS, 0);
    fleet_run(f, LOAD_TIMEOUT_MS + 200);
    for (unsigned k = 0; k < SESSIONS; k++)
        assert_true(reads[k]->done && reads[k]->outcome == OUTCOME_MISS);
    assert_int_equal(fleet_stats(f, 0)->reads_unanswered, SESSIONS);
    fleet_free(f);
}

static void reads_wait_while_the_files_cannot_be_listed(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = four_workers(&journal);
    const struct fleet_ask *reads[SESSIONS];

    (void)state;
    journal->is_unlistable = true;
    fleet_run(f, 2000);
    fleet_crash(f, FOUR_WORKERS & ~1u);
    for (unsigned k = 0; k < SESSIONS; k++)
        reads[k] = fleet_ask(f, 0, session(k), 0, TTL_MS, 0);
    fleet_run(f, LOAD_TIMEOUT_MS / 2);
    journal->is_unlistable = false;
    fleet_run(f, SETTLE_MS);
    for (unsigned k = 0; k < SESSIONS; k++)
        assert_string_equal(reads[k]->value, "in");
    fleet_free(f);
}

/* Either one worker dies, or all do, and their successors join while the first of them reads. */
static void nobody_hands_off_what_the_others_read(void **state)
{
    static const uint32_t victims[] = {8, FOUR_WORKERS};
    struct fleet_journal_config *journal;

    (void)state;
    for (size_t v = 0; v < ARRAY_COUNT(victims); v++) {
        struct fleet *f = four_workers(&journal);
        journal->read_ms = 500;
        fleet_crash(f, victims[v]);
        FLEET_EACH(i, victims[v]) {
            fleet_run(f, 400);
            fleet_boot(f, 1u << i);
        }
        fleet_run(f, 2 * SETTLE_MS);
        unsigned replicas = 0;
        FLEET_EACH(i, FOUR_WORKERS) {
            assert_false(stats_of(f, i).rebalancing);
            if (victims[v] == FOUR_WORKERS)
                assert_int_equal(stats_of(f, i).handed_off, 0);
            for (unsigned k = 0; k < SESSIONS; k++)
                replicas += fleet_holds(f, i, session(k));
        }
        assert_int_equal(replicas, 2 * SESSIONS);
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_guest_finds_its_own_set_while_a_new_worker_recovers),
        cmocka_unit_test(a_slow_disk_keeps_the_journal),
        cmocka_unit_test(nobody_copies_a_value_that_waits_for_its_record),
        cmocka_unit_test(an_incr_that_has_stalled_before_its_record_does_not_undo_that_of_a_new_worker),
        cmocka_unit_test(a_code_stays_spent_although_its_spender_has_ended_during_a_stall),
        cmocka_unit_test(reads_and_deletes_wait_as_long_as_the_recovery_goes_on),
        cmocka_unit_test(a_former_owner_lets_no_function_run_while_the_replicas_recover),
        cmocka_unit_test(a_function_runs_apart_when_a_recovery_takes_long),
        cmocka_unit_test(callers_that_give_up_on_a_recovery_share_one_run_in_each_process),
        cmocka_unit_test(a_function_waits_for_a_short_recovery_and_runs_once),
        cmocka_unit_test(an_invalidation_waits_for_frozen_workers_no_longer_than_a_set),
        cmocka_unit_test(a_set_during_a_long_recovery_wins_although_the_clock_was_set_back),
        cmocka_unit_test(a_joining_worker_does_not_stand_in_without_the_clock_of_the_files),
        cmocka_unit_test(a_new_guest_does_not_stand_in_without_the_clock_of_the_files),
        cmocka_unit_test(reads_give_up_on_a_recovery_that_hangs),
        cmocka_unit_test(reads_wait_while_the_files_cannot_be_listed),
        cmocka_unit_test(nobody_hands_off_what_the_others_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
