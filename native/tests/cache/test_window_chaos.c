/* The random simulator notices each missing rule of core/cache/windows.h (sim/window_faults.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/cache/windows.h"
#include "sim/write_chaos.h"
#include "tests/support/seeds.h"

#define TRIES_MAX 200u

/* The seed that fails must pass with the rule, or it would prove nothing about it. */
static void the_simulator_notices_each_missing_rule(void **state)
{
    static const enum windows_rule rules[] = {
        WINDOWS_RULE_BOTH_REPLICAS, WINDOWS_RULE_BOTH_LACK, WINDOWS_RULE_FLIGHTS, WINDOWS_RULE_NO_TIER,
        WINDOWS_RULE_SETTLED, WINDOWS_RULE_KNOWS, WINDOWS_RULE_WHOLE_STEPS, WINDOWS_RULE_ADD_BOTH,
    };
    struct write_options options = {.with_windows = true, .out = tmpfile()};

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(rules) && !IS_SANITIZED; i++) {
        uint64_t seed = 1;
        options.broken_window_rules = rules[i];
        while (seed <= TRIES_MAX && write_chaos(seed, 1, &options))
            seed++;
        if (seed > TRIES_MAX)
            fail_msg("no seed fails with --broken-windows %u", rules[i]);
        options.broken_window_rules = 0;
        assert_true(write_chaos(seed, 1, &options));
    }
    fclose(options.out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_simulator_notices_each_missing_rule)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
