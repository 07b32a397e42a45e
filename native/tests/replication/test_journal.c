/* Tests of the journal's promises (docs/operate/restarts.md), on a few seeds of sim/write_chaos.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/journal/journal.h"
#include "sim/write_chaos.h"
#include "tests/support/needed_rules.h"
#include "tests/support/seeds.h"

#define SEEDS SEEDS_OF(40u)

static void the_promises_hold_under_every_fault(void **state)
{
    (void)state;
    assert_true(write_chaos(1, SEEDS, &(struct write_options){.with_journal = true, .explains = true, .out = stdout}));
}

static void the_promises_hold_in_containers(void **state)
{
    (void)state;
    assert_true(write_chaos(1, SEEDS / 2, &(struct write_options){.with_containers = true, .explains = true, .out = stdout}));
}

static void the_promises_hold_in_rare_schedules_of_containers(void **state)
{
    static const uint64_t seeds[] = {
        969,            /* a guest's mark that Redis lacks is alone in its chunk */
        306,            /* after a full disk, one container begins new files before the other records again */
        1899,           /* a key without copies moves during its load, and is added at its new owner */
        1983,           /* all workers die while a guest with a function asks, and it hears of the backup first */
        1970,           /* an owner without an heir stops while it spreads a delete */
    };
    const struct write_options options = {.is_tidy = true, .with_containers = true, .explains = true, .out = stdout};

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(seeds); i++)
        assert_true(write_chaos(seeds[i], 1, &options));
}

/* After a full disk, a node's maintenance lane sees the new lineage before its watch lane has turned recording on. */
static void a_journal_is_whole_only_if_each_owner_has_recorded_its_entries(void **state)
{
    (void)state;
    assert_true(write_chaos(50, 1, &(struct write_options){.fault = "full-disk", .explains = true, .out = stdout}));
}

/* A worker tells a joining one of its invalidation in a SYNC, and dies before its append. Then all workers crash. */
static void an_invalidation_that_readers_have_seen_outlasts_its_caller(void **state)
{
    (void)state;
    assert_true(write_chaos(100, 1, &(struct write_options){.fault = "overlap", .explains = true, .out = stdout}));
}

static void without_any_one_rule_a_promise_breaks(void **state)
{
    static const struct {
        uint32_t rule;
        const char *fault;
        uint64_t seed;
    } needs[] = {
        {WRITE_CHAOS_NO_FILES, "slow-stop", 1}, {JOURNAL_RULE_APPEND, "slow-disk", 1},
        {JOURNAL_RULE_CHECK, "stall-kill", 1}, {JOURNAL_RULE_ORPHANS, "kill-some", 1},
        {JOURNAL_RULE_WAIT, "kill-some", 1}, {JOURNAL_RULE_OUTSIDERS, "second-host", 2},
        {JOURNAL_RULE_SENTINEL, "rollback", 1}, {JOURNAL_RULE_FAILURE, "full-disk", 1},
        {JOURNAL_RULE_SEED, "second-host", 1}, {JOURNAL_RULE_SYNC, "power-loss", 1},
        {JOURNAL_RULE_CODES, "power-loss", 2}, {JOURNAL_RULE_PASSED_BY, "long-stall-kill", 2},
        {JOURNAL_RULE_TOMBSTONES, "stall-kill", 4}, {JOURNAL_RULE_UNFILED, "slow-disk", 3},
        {JOURNAL_RULE_CALLERS, "late-append", 697},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(needs); i++) {
        struct write_options options = {.fault = needs[i].fault, .is_tidy = true, .broken_journal_rules = needs[i].rule};
        assert_rule_is_needed(needs[i].seed, options);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_promises_hold_under_every_fault),
        cmocka_unit_test(the_promises_hold_in_containers),
        cmocka_unit_test(the_promises_hold_in_rare_schedules_of_containers),
        cmocka_unit_test(a_journal_is_whole_only_if_each_owner_has_recorded_its_entries),
        cmocka_unit_test(an_invalidation_that_readers_have_seen_outlasts_its_caller),
        cmocka_unit_test(without_any_one_rule_a_promise_breaks),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
