/* An owner that was declared dead takes back its atomic write, and nothing else. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "sim/fleet.h"

#define TTL_MS 600000u

static void a_delete_outlasts_the_retraction_of_the_writes_that_followed_it(void **state)
{
    static const char *const keys[] = {"with copies", "(without"};

    (void)state;
    for (unsigned i = 0; i < 2 * ARRAY_COUNT(keys); i++) {
        const char *key = keys[i % 2];
        struct fleet *f = fleet_new(&(struct fleet_config){.nodes = 2, .latency_ms = 1, .timeout_ms = 250,
                                                           .load_timeout_ms = 10000, .seed = 1});
        unsigned owner = fleet_rank(f, key, 0), backup = 1 - owner;
        fleet_set(f, owner, key, "logged in", TTL_MS);
        fleet_run(f, 100);
        fleet_silence(f, backup, true);
        const struct fleet_change *logout = fleet_delete(f, owner, key);
        fleet_run(f, 5000);
        assert_true(logout->done);
        fleet_set_members(f, backup, 1u << backup, 0);
        fleet_silence(f, backup, false);
        fleet_run(f, 1000);
        for (unsigned writes = 0; writes <= i / 2; writes++)
            fleet_update(f, owner, key, WRITE_INCR, 1, 1, TTL_MS);
        fleet_run(f, 15000);
        assert_true(fleet_holds_value(f, backup, key, "logged in"));
        fleet_set_all_members(f, 3);
        fleet_run(f, 5000);
        assert_false(fleet_holds(f, owner, key) || fleet_holds(f, backup, key));
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_delete_outlasts_the_retraction_of_the_writes_that_followed_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
