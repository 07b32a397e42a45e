/* Tests the journal on several hosts (core/journal/roll.c) under crashes of all hosts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/journal/journal.h"
#include "sim/host_crashes.h"
#include "sim/write_chaos.h"

static void no_logout_is_undone_and_no_promised_session_is_lost(void **state)
{
    (void)state;
    assert_int_equal(host_crashes(1, 8, 0, stderr, NULL), 0);
}

/* One host ends its recovery and stalls. The other confirms a set alone, and then gives its attempt up. */
static void a_set_during_a_failed_recovery_lasts(void **state)
{
    (void)state;
    assert_int_equal(host_crashes(11572, 1, 0, stderr, NULL), 0);
}

/* The clocks step by an hour, and only one host has booted, so the two disagree on the age of their files. A worker joins
 * while they read. */
static void a_late_worker_does_not_judge_the_files_by_their_age(void **state)
{
    (void)state;
    assert_int_equal(host_crashes(10960, 1, 0, stderr, NULL), 0);
}

/* A value is set during one attempt, and the next attempt drops it. Meanwhile a host that is cut off ends its recovery. */
static void a_dropped_value_keeps_its_predecessor_out(void **state)
{
    (void)state;
    assert_int_equal(host_crashes(21588, 1, 0, stderr, NULL), 0);
}

/* All hosts crash just after a delete, and the owner's disk is then restored from a backup. */
static void a_confirmed_delete_is_on_two_disks(void **state)
{
    (void)state;
    assert_int_equal(host_crashes(21048, 1, 0, stderr, NULL), 0);
}

/* A host empties itself after a long partition, while records of its former entries still wait for their append. */
static void an_emptied_host_begins_its_journal_without_its_former_entries(void **state)
{
    (void)state;
    assert_true(write_chaos(284, 1, &(struct write_options){.with_disks = true, .out = stderr}));
}

/* All hosts are back, and none has begun to read its files, when a read with a function asks for a set value. */
static void a_load_waits_for_the_files_of_hosts_that_are_back(void **state)
{
    static const uint64_t seeds[] = {709, 927, 946, 1496, 1595};

    (void)state;
    for (size_t k = 0; k < ARRAY_COUNT(seeds); k++)
        assert_true(write_chaos(seeds[k], 1, &(struct write_options){.with_disks = true, .out = stderr}));
}

static void the_seeds_miss_the_roll(void **state)
{
    uint64_t seed = 1;

    (void)state;
    while (seed <= 40 && !host_crashes(seed, 1, JOURNAL_RULE_ROLL, NULL, NULL))
        seed++;
    assert_true(seed <= 40);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_logout_is_undone_and_no_promised_session_is_lost),
        cmocka_unit_test(a_set_during_a_failed_recovery_lasts),
        cmocka_unit_test(a_late_worker_does_not_judge_the_files_by_their_age),
        cmocka_unit_test(a_dropped_value_keeps_its_predecessor_out),
        cmocka_unit_test(a_confirmed_delete_is_on_two_disks),
        cmocka_unit_test(an_emptied_host_begins_its_journal_without_its_former_entries),
        cmocka_unit_test(a_load_waits_for_the_files_of_hosts_that_are_back),
        cmocka_unit_test(the_seeds_miss_the_roll),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
