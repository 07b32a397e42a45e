/* Tests that a result moves with its key until its stale time ends, on simulated time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "sim/fleet.h"

#define TTL 1000u
#define STALE 60000u
#define KEYS 40u

static const char *key_of(unsigned i)
{
    static char key[16];

    snprintf(key, sizeof key, "%sprice=%u", i % 2 ? "(" : "", i);
    return key;
}

/* Return a fleet of four in which nodes 0 and 1 have stale results, and every load fails. */
static struct fleet *begin(void)
{
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = 4, .latency_ms = 1, .load_ms = 10, .timeout_ms = 250,
                                                       .load_timeout_ms = 10000, .backup = true, .seed = 1});

    fleet_kill(f, 2);
    fleet_kill(f, 3);
    fleet_set_all_members(f, 0x3);
    fleet_run(f, 6000);
    for (unsigned i = 0; i < KEYS; i++)
        fleet_ask(f, 0, key_of(i), FLEET_LOADS, TTL, STALE);
    fleet_run(f, 2 * TTL);
    fleet_fail_loads(f, true);
    return f;
}

static void start_two_more(struct fleet *f)
{
    fleet_start(f, 2);
    fleet_start(f, 3);
    fleet_set_all_members(f, 0xf);
}

static unsigned count_values(struct fleet *f, unsigned node, unsigned how)
{
    const struct fleet_ask *asks[KEYS];
    unsigned count = 0;

    for (unsigned i = 0; i < KEYS; i++)
        asks[i] = fleet_ask(f, node, key_of(i), how, TTL, STALE);
    fleet_run(f, 1000);
    for (unsigned i = 0; i < KEYS; i++)
        count += asks[i]->outcome == OUTCOME_VALUE;
    return count;
}

/* Node 1 does not know the new members, so the handoff waits. */
static void a_new_owner_finds_them_before_the_handoff(void **state)
{
    static const unsigned ways[] = {FLEET_STALE, FLEET_REGISTERED, 0};

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(ways); i++) {
        struct fleet *f = begin();
        start_two_more(f);
        fleet_set_members(f, 1, 0x3, 0);
        assert_int_equal(count_values(f, 2, ways[i]), ways[i] ? KEYS : 0);
        fleet_free(f);
    }
}

static void they_outlive_a_reload_until_their_stale_time_ends(void **state)
{
    struct fleet *f = begin();

    (void)state;
    fleet_drain(f, 0);
    fleet_drain(f, 1);
    start_two_more(f);
    fleet_run(f, 2000);
    fleet_kill(f, 0);
    fleet_kill(f, 1);
    fleet_set_all_members(f, 0xc);
    assert_int_equal(count_values(f, 2, FLEET_STALE), KEYS);
    assert_int_equal(count_values(f, 2, 0), 0);
    fleet_run(f, STALE - 4000);
    assert_int_equal(count_values(f, 2, FLEET_STALE), 0);
    fleet_free(f);
}

static void they_outlive_one_crash_after_the_other(void **state)
{
    struct fleet *f = begin();

    (void)state;
    start_two_more(f);
    for (unsigned dead = 0; dead < 3; dead++) {
        fleet_run(f, 2000);
        fleet_kill(f, dead);
        fleet_set_all_members(f, 0xeu << dead & 0xf);
    }
    assert_int_equal(count_values(f, 3, FLEET_STALE), KEYS);
    fleet_free(f);
}

static void a_delete_during_the_move_counts(void **state)
{
    struct fleet *f = begin();

    (void)state;
    start_two_more(f);
    for (unsigned i = 0; i < KEYS; i++) {
        fleet_ask(f, 2, key_of(i), FLEET_STALE, TTL, STALE);
        fleet_delete(f, 3, key_of(i));
    }
    fleet_run(f, 50);
    for (unsigned node = 0; node < 4; node++)
        assert_int_equal(count_values(f, node, FLEET_STALE), 0);
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_owner_finds_them_before_the_handoff),
        cmocka_unit_test(they_outlive_a_reload_until_their_stale_time_ends),
        cmocka_unit_test(they_outlive_one_crash_after_the_other),
        cmocka_unit_test(a_delete_during_the_move_counts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
