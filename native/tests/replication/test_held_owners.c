/* A batch on one host, of which some owners get their WRITE together with their REPLICATE
 * (core/replication/held_owners.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "sim/fleet.h"
#include "sim/journal_chaos.h"
#include "sim/write_chaos.h"

#define NODES FLEET_NODES_MAX
#define KEYS 40u
#define CALLER 0u
#define TRIP_MS 2u
#define SETTLED_MS 2000u
#define SEEDS 20u

static char names[KEYS][16];

static struct fleet *new_fleet(bool on_one_host, uint32_t held_owners_min)
{
    return fleet_new(&(struct fleet_config){.nodes = NODES, .latency_ms = TRIP_MS / 2, .timeout_ms = 250,
                                            .load_timeout_ms = 10000, .seed = 1, .on_one_host = on_one_host,
                                            .held_owners_min = held_owners_min});
}

static const struct fleet_change *set_all(struct fleet *f, const char *value, bool by_thread)
{
    const char *keys[KEYS + 1] = {NULL};

    for (unsigned i = 0; i < KEYS; i++) {
        snprintf(names[i], sizeof names[i], "(k%u", i);
        keys[i] = names[i];
    }
    return fleet_write(f, CALLER, &(struct fleet_write){WRITE_SET, keys[0], value, .ttl_ms = 60000, .more = keys + 1,
                                                        .by_thread = by_thread});
}

static bool has(struct fleet *f, unsigned key, unsigned rank, const char *value)
{
    return fleet_holds_value(f, fleet_rank(f, names[key], rank), names[key], value);
}

/* The other nodes that lack a value which they should have at this rank, as bits. */
static uint32_t lacking(struct fleet *f, unsigned rank, const char *value)
{
    uint32_t nodes = 0;

    for (unsigned key = 0; key < KEYS; key++)
        nodes |= (uint32_t)!has(f, key, rank, value) << fleet_rank(f, names[key], rank);
    return nodes & ~(1u << CALLER);
}

/* Returns the milliseconds until it is confirmed. */
static uint64_t finish(struct fleet *f, const struct fleet_change *set, const char *value)
{
    uint64_t begun_ms = fleet_now_ms(f);

    while (!set->done) {
        fleet_run(f, 1);
        for (unsigned key = 0; key < KEYS; key++)
            assert_true(has(f, key, 0, value) || !has(f, key, 1, value));
    }
    for (unsigned key = 0; key < KEYS; key++)
        assert_true(has(f, key, 0, value) && has(f, key, 1, value));
    return set->done_ms - begun_ms;
}

static void those_that_are_held_back_get_all_their_keys_at_once(void **state)
{
    static const char *const values[] = {"first", "second"};
    struct fleet *f = new_fleet(true, 1);

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(values); i++) {
        size_t before = fleet_requests(f);
        const struct fleet_change *set = set_all(f, values[i], true);
        fleet_run(f, TRIP_MS);
        uint32_t held = lacking(f, 0, values[i]);
        assert_in_range(__builtin_popcount(held), 3, NODES / 2);
        assert_int_equal(held & lacking(f, 1, values[i]), held);
        fleet_run(f, TRIP_MS / 2);
        assert_int_equal(lacking(f, 0, values[i]) | (held & lacking(f, 1, values[i])), 0);
        finish(f, set, values[i]);
        assert_in_range(fleet_requests(f) - before, NODES, 2 * (NODES - 1));
    }
    fleet_free(f);
}

static void only_a_thread_on_one_host_takes_a_third_round_and_only_for_enough_owners(void **state)
{
    static const struct {
        bool on_one_host, by_thread;
        uint32_t held_owners_min, rounds;
    } cases[] = {{true, true, 1, 3}, {false, true, 1, 2}, {true, false, 1, 2}, {true, true, NODES - 2, 2}};

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct fleet *f = new_fleet(cases[i].on_one_host, cases[i].held_owners_min);
        assert_int_equal(finish(f, set_all(f, "v", cases[i].by_thread), "v"), cases[i].rounds * TRIP_MS);
        fleet_free(f);
    }
}

static void an_interrupted_batch_takes_effect_as_a_whole(void **state)
{
    (void)state;
    for (uint32_t after_ms = 0; after_ms < 3 * TRIP_MS; after_ms++) {
        struct fleet *f = new_fleet(true, 1);
        const struct fleet_change *set = set_all(f, "v", true);
        fleet_run(f, after_ms);
        fleet_leave_write(f, CALLER, set);
        fleet_run(f, TRIP_MS);
        assert_int_equal(lacking(f, 0, "v"), 0);
        fleet_run(f, SETTLED_MS);
        assert_int_equal(lacking(f, 1, "v"), 0);
        fleet_free(f);
    }
}

static void a_node_that_falls_silent_at_any_moment_keeps_no_value_from_the_others(void **state)
{
    (void)state;
    for (unsigned run = 0; run < 3 * TRIP_MS * (NODES - 1); run++) {
        struct fleet *f = new_fleet(true, 1);
        unsigned silent = 1 + run % (NODES - 1);
        const struct fleet_change *set = set_all(f, "v", true);
        fleet_run(f, run / (NODES - 1));
        fleet_silence(f, silent, true);
        fleet_run(f, SETTLED_MS);
        assert_true(set->done && set->said >= 0);
        assert_int_equal((lacking(f, 0, "v") | lacking(f, 1, "v")) & ~(1u << silent), 0);
        fleet_free(f);
    }
}

static void the_promises_hold_under_every_fault(void **state)
{
    (void)state;
    assert_true(write_chaos(1, SEEDS, &(struct write_options){.explains = true, .out = stdout, .batches = true}));
    assert_true(journal_chaos(1, SEEDS, &(struct journal_options){.out = stdout, .batches = true}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(those_that_are_held_back_get_all_their_keys_at_once),
        cmocka_unit_test(only_a_thread_on_one_host_takes_a_third_round_and_only_for_enough_owners),
        cmocka_unit_test(an_interrupted_batch_takes_effect_as_a_whole),
        cmocka_unit_test(a_node_that_falls_silent_at_any_moment_keeps_no_value_from_the_others),
        cmocka_unit_test(the_promises_hold_under_every_fault),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
