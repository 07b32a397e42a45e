/* Tests of the promises of docs/concepts/guarantees.md, on a few seeds of sim/write_chaos.h, and of what a write costs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "sim/fleet.h"
#include "sim/write_chaos.h"
#include "tests/support/needed_rules.h"
#include "tests/support/seeds.h"

#define SEEDS SEEDS_OF(70u)
#define TTL_MS 60000u

static const struct fleet_config usual = {
    .nodes = 4, .latency_ms = 1, .timeout_ms = 250, .load_timeout_ms = 10000, .backup = true, .seed = 1,
};

static void the_promises_hold_under_every_fault(void **state)
{
    (void)state;
    assert_true(write_chaos(1, SEEDS, &(struct write_options){.explains = true, .out = stdout}));
}

static void the_promises_hold_in_rare_schedules(void **state)
{
    static const uint64_t seeds[] = {
        3407, 4317,     /* a mark that Redis lacks is alone in its chunk of the journal */
        3406,           /* an owner stalls before it has told all of the first incr of a series */
        4026,           /* a question fails when a new worker has the address of the dead one */
        3261,           /* a host that has yet to recover its journal joins one that is ready */
        4808,           /* an incr builds on a set that no file has, and its record comes after the recovery */
        382,            /* both replicas are declared dead while a read with a function asks them */
        51, 1339,       /* a host restores a file from the moment when another started, and they part later */
        2248,           /* old files have a mark from before the clock was set back */
        3701,           /* a delete overtakes an add in Redis, and the process then stalls beyond the horizon */
        3134,           /* all others are killed before they have handed a session to a new worker */
        46, 68,         /* a new worker lacks a mark if only a recovery makes it ask */
#ifndef PEERAGE_SMALL_LIMITS    /* more reads than its WAITING_LOADS_MAX wait for those files, so one is refused */
        4914,           /* a set comes before another host has read files from before the clock was set back */
#endif
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(seeds); i++)
        assert_true(write_chaos(seeds[i], 1, &(struct write_options){.is_tidy = true, .explains = true, .out = stdout}));
}

static void the_promises_hold_in_rare_overlaps(void **state)
{
    static const uint64_t seeds[] = {
        1593,           /* a former replica answers with a delete and its old receipts */
        1763,           /* a new worker takes over while the only one stalls before a record */
        3820,           /* a worker spends a code and shuts down while the other stalls */
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(seeds); i++)
        assert_true(write_chaos(seeds[i], 1, &(struct write_options){.fault = "mix", .explains = true, .out = stdout}));
}

static void the_promises_hold_in_rare_courses_of_one_fault(void **state)
{
    static const struct {
        const char *fault;
        uint64_t seed;
    } courses[] = {
        {"split-crash", 67},        /* a worker dies during a partition, and only its own side has seen that */
        {"hosts-in-turn", 955},     /* a write overtakes the last round in which a leaving worker looks for a value */
        {"two-restores", 354},      /* an outdated side invalidates a tag, and meets the other a horizon later */
        {"two-restores", 997},      /* a worker gets a notice of its former side just after it has emptied itself */
        {"long-restart", 744},      /* a worker reads an outdated journal when only its sibling sees the other hosts */
        {"late-network", 155},      /* a new worker asks a leaving one, while a third still has the value */
        {"late-network", 326},      /* a new replica gets only the notice of a set, while it looks for the older value */
        {"late-network", 540},      /* a new owner runs a set while it collects the receipt of a retried add */
        {"uneven-network", 771},    /* a function's key is set just after both of its replicas have become reachable */
        {"clock-all", 149},         /* the clock jumps while a caller hands its delete back to the owner */
        {"clock-host", 144},        /* a jump of the clock makes an incr late for the backup, and then for a retry */
        {"clock-host", 205},        /* an attempt of an incr runs at the heal, after its retry has returned */
        {"stall-many", 238},        /* parked reads keep failing at both replicas, while a function's caller pauses */
        {"stall-many", 451},        /* a woken owner gets the marks in the answer to a SYNC of an earlier round */
        {"long-stall", 582},        /* a woken worker sends an incr to one that is about to empty itself */
        {"kill-all", 831},          /* a function's caller asks a worker that waits for the recovery of another */
        {"kill-rest", 490},         /* an old value is touched during a short outage of Redis, and all workers die */
        {"long-stall-kill", 132},   /* a compaction drops a stalled delete and its value before Redis hears of it */
        {"full-tombstones", 236},   /* a worker with a short horizon learns that the other side has lost its siblings */
        {"full-tombstones", 277},   /* the last worker to record a death has sent the dead one no write */
        {"stall-kill", 59},         /* a key is loaded between the two attempts of an add */
        {"full-marks", 681},        /* an incr is retried without a timeout, and its first attempt wins */
        {"second-host", 689},       /* an add finds a value in Redis while another worker loads the key */
        {"slow-disk", 361},         /* a read comes while an incr builds on a count that only Redis has */
        {"long-recycle", 880},      /* two small sides merge first, and then know all losses of the large one */
        {"open-requests", 947},     /* both replicas leave, the caller loads alone, and a later read finds that load */
        {"reload", 2345},           /* the same at a guest */
        {"reload", 1341},           /* an heir's request for the marks is late, and the last old worker is leaving */
        {"long-replace", 825},      /* new workers meet one that emptied itself long ago, just before equal sides meet */
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(courses); i++) {
        const struct write_options options = {.fault = courses[i].fault, .explains = true, .out = stdout};
        assert_true(write_chaos(courses[i].seed, 1, &options));
    }
}

static void a_worker_that_resumes_serves_no_deleted_value(void **state)
{
    (void)state;
    assert_true(write_chaos(1, SEEDS_OF(20u), &(struct write_options){.fault = "resume", .explains = true, .out = stdout}));
}

static void a_flood_of_results_evicts_no_set_value(void **state)
{
    (void)state;
    assert_true(write_chaos(1, SEEDS_OF(5u), &(struct write_options){.fault = "flood", .explains = true, .out = stdout}));
}

static void the_promises_hold_when_workers_are_hard_to_replace(void **state)
{
    (void)state;
    assert_true(write_chaos(1, SEEDS_OF(10u), &(struct write_options){.fault = "slow-link", .out = stdout}));
    assert_true(write_chaos(1, SEEDS_OF(10u), &(struct write_options){.fault = "open-requests", .out = stdout}));
    assert_true(write_chaos(1, SEEDS_OF(30u), &(struct write_options){.fault = "long-replace", .out = stdout}));
}

/* These seeds draw the journal and PEER_BACKUP=false, and the only copy is with a node that does not become a replica. */
static void a_result_without_an_owner_outlasts_the_warning_of_a_recovery(void **state)
{
    static const uint64_t seeds[] = {41, 82, 118, 150};
    const struct write_options options = {.fault = "orphaned-result", .explains = true, .out = stdout};

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(seeds); i++)
        assert_true(write_chaos(seeds[i], 1, &options));
}

static void a_returned_member_does_not_make_a_short_partition_look_long(void **state)
{
    struct write_options options = {.fault = "split-recycle", .out = tmpfile()};

    (void)state;
    assert_true(write_chaos(18, 3, &options));
    options.ignores_returns = true;
    assert_false(write_chaos(18, 3, &options));
    fclose(options.out);
}

static void redis_keeps_no_count_that_has_lost_a_tie(void **state)
{
    (void)state;
    assert_true(write_chaos(5022, 1, &(struct write_options){.fault = "split-recycle", .explains = true, .out = stdout}));
}

static void busy_stopping_workers_outlast_the_loss_of_the_other_host(void **state)
{
    (void)state;
    assert_true(write_chaos(1, 8, &(struct write_options){.fault = "busy-loss", .out = stdout}));
}

static void without_any_one_rule_a_promise_breaks(void **state)
{
    static const struct {
        unsigned rule;
        const char *fault;
        uint64_t seed;
    } needs[] = {
        {RULE_ORDER, "split", 1}, {RULE_TOMBSTONES, "split", 1}, {RULE_COLLECT, "reload", 5},
        {RULE_RECEIPTS, "stall", 2}, {RULE_REPAIR, "split", 1}, {RULE_DROP_COPIES, "split", 3},
        {RULE_DEADLINE, "stall", 1}, {RULE_FENCE, "superseded", 1}, {RULE_FLOORS, "split-recycle", 1},
        {RULE_HORIZON, "long-split", 7}, {RULE_MARKS, "split-recycle", 1}, {RULE_SUCCESSOR, "split-recycle", 6},
        {RULE_CLOCK, "recycle", 5}, {RULE_ZONES, "host-loss", 2}, {RULE_RESTORES, "old-restore", 1},
        {RULE_RESTORES, "two-restores", 1}, {RULE_TIER_STORE, "restart", 2}, {RULE_TIER_REPEAT, "kill-rest", 7},
        {RULE_TIER_FILES, "long-outage", 2}, {RULE_FILED_SIDES, "long-restart", 2},
        {RULE_FILED_FENCE, "superseded", 19}, {RULE_DOUBT_RESTORED, "late-host", 3},
        {RULE_DOUBT_NEW_HOST, "hosts-in-turn", 2}, {RULE_ARRIVAL_MARKS, "restart", 27},
        {RULE_ONLY_ZONE, "host-loss", 4}, {RULE_NOTICED_SPLIT, "long-replace", 6}, {RULE_SETS_FIRST, "slow-link", 1},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(needs); i++) {
        struct write_options options = {.fault = needs[i].fault, .is_tidy = true, .broken_rules = needs[i].rule};
        assert_rule_is_needed(needs[i].seed, options);
    }
}

static void the_simulator_notices_each_missing_rule_for_torn_writes(void **state)
{
    static const struct {
        enum torn_rule rule;
        const char *fault;
        uint64_t seed;
    } needs[] = {
        {TORN_RULE_BACKUP_FIRST, "torn-crash", 6}, {TORN_RULE_DROP_COPIES, "torn-crash", 15},
        {TORN_RULE_SETTLE_FIRST, "orphaned-result", 8}, {TORN_RULE_FLIGHTS, "torn-crash", 181},
        {TORN_RULE_GUESTS, "torn-crash", 122}, {TORN_RULE_MARKS, "torn-crash", 94},
        {TORN_RULE_PASS_ON, "torn-crash", 12}, {TORN_RULE_RECEIPTS, "late-retry", 9},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(needs); i++) {
        struct write_options options = {.fault = needs[i].fault, .broken_torn_rules = needs[i].rule};
        assert_rule_is_needed(needs[i].seed, options);
    }
}

static size_t requests_of(struct fleet *f, unsigned caller, const struct fleet_write *write)
{
    size_t before = fleet_requests(f);
    const struct fleet_change *change = fleet_write(f, caller, write);

    fleet_run(f, 1000);
    assert_true(change->done && change->said >= 0 && change->unreached == 0);
    return fleet_requests(f) - before;
}

/* Find a key whose replicas are whole nodes, and none of the fleet's extras. */
static void find_key(struct fleet *f, char *key, size_t bytes)
{
    struct cache *cache = node_cache(fleet_node(f, 0));
    const struct member_list *list = cache_members(cache);
    uint16_t port = list->members[list->self].addr.port;
    unsigned at[RANKS_MAX], number = 0;

    do {
        snprintf(key, bytes, "(k%u", number++);
        member_list_rank(list, cache_channel_hash(cache, span_text(key)), 2, at);
    } while (list->members[at[0]].addr.port != port || list->members[at[1]].addr.port != port);
}

static void a_write_without_copies_takes_two_requests_at_4_and_at_1000_members(void **state)
{
    char key[16];

    (void)state;
    for (unsigned extras = 0; extras <= 996; extras += 996) {
        struct fleet_config config = usual;
        config.extras = extras;
        struct fleet *f = fleet_new(&config);
        find_key(f, key, sizeof key);
        for (enum write_verb verb = WRITE_ADD; verb <= WRITE_DELETE; verb++) {
            struct fleet_write write = {verb, key, .number = verb != WRITE_DELETE, .ttl_ms = TTL_MS};
            assert_int_equal(requests_of(f, fleet_rank(f, key, 3), &write), 2);
        }
        fleet_free(f);
    }
}

static size_t tombstones_after_sweep(struct fleet *f, bool lasting)
{
    size_t count = 0;

    for (unsigned i = 0; i < usual.nodes; i++) {
        struct cache *cache = node_cache(fleet_node(f, i));
        cache_sweep(cache, fleet_now_ms(f), UINT16_MAX);
        count += store_tombstones(cache_store(cache), lasting)->all.count;
    }
    return count;
}

static void an_idle_fleet_frees_its_tombstones_after_the_horizon(void **state)
{
    const unsigned keys = 200, margin_ms = 120000;
    struct fleet *f = fleet_new(&usual);
    char key[16];

    (void)state;
    for (unsigned i = 0; i < keys; i++) {
        snprintf(key, sizeof key, "(k%u", i);
        fleet_write(f, 0, &(struct fleet_write){.verb = WRITE_DELETE, .key = key});
    }
    fleet_run(f, HORIZON_MS - margin_ms);
    assert_int_equal(tombstones_after_sweep(f, true), 2 * keys);
    fleet_run(f, 2 * margin_ms);
    assert_int_equal(tombstones_after_sweep(f, true), 0);
    assert_int_equal(tombstones_after_sweep(f, false), 0);
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_promises_hold_under_every_fault),
        cmocka_unit_test(the_promises_hold_in_rare_schedules),
        cmocka_unit_test(the_promises_hold_in_rare_overlaps),
        cmocka_unit_test(the_promises_hold_in_rare_courses_of_one_fault),
        cmocka_unit_test(a_worker_that_resumes_serves_no_deleted_value),
        cmocka_unit_test(a_flood_of_results_evicts_no_set_value),
        cmocka_unit_test(the_promises_hold_when_workers_are_hard_to_replace),
        cmocka_unit_test(a_result_without_an_owner_outlasts_the_warning_of_a_recovery),
        cmocka_unit_test(a_returned_member_does_not_make_a_short_partition_look_long),
        cmocka_unit_test(redis_keeps_no_count_that_has_lost_a_tie),
        cmocka_unit_test(busy_stopping_workers_outlast_the_loss_of_the_other_host),
        cmocka_unit_test(without_any_one_rule_a_promise_breaks),
        cmocka_unit_test(the_simulator_notices_each_missing_rule_for_torn_writes),
        cmocka_unit_test(a_write_without_copies_takes_two_requests_at_4_and_at_1000_members),
        cmocka_unit_test(an_idle_fleet_frees_its_tombstones_after_the_horizon),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
