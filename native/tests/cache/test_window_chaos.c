/* The random simulator notices each missing rule of core/cache/windows.h (sim/window_faults.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/cache/windows.h"
#include "sim/write_chaos.h"
#include "tests/support/needed_rules.h"
#include "tests/support/seeds.h"

static void the_promises_hold_with_all_rules(void **state)
{
    (void)state;
    assert_true(write_chaos(1, SEEDS_OF(12u), &(struct write_options){.with_windows = true, .explains = true, .out = stdout}));
}

static void the_simulator_notices_each_missing_rule(void **state)
{
    static const struct {
        enum windows_rule rule;
        uint64_t seed;
    } needs[] = {
        {WINDOWS_RULE_BOTH_REPLICAS, 1}, {WINDOWS_RULE_BOTH_LACK, 1}, {WINDOWS_RULE_FLIGHTS, 1},
        {WINDOWS_RULE_NO_TIER, 16}, {WINDOWS_RULE_SETTLED, 1}, {WINDOWS_RULE_KNOWS, 13}, {WINDOWS_RULE_WHOLE_STEPS, 36},
        {WINDOWS_RULE_ADD_BOTH, 15},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(needs); i++) {
        struct write_options options = {.with_windows = true, .broken_window_rules = needs[i].rule};
        assert_rule_is_needed(needs[i].seed, options);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_promises_hold_with_all_rules),
        cmocka_unit_test(the_simulator_notices_each_missing_rule),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
