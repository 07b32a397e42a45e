/* Tests that a set value which is read stays on both replicas while abandoned ones fill the memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "sim/fleet.h"

#define TTL_MS 3600000u
#define ACTIVE 40u
#define BOUND_BYTES (256u << 10)
#define FILLERS 800u            /* so many entries take about a quarter of the memory */

static const struct fleet_config usual = {
    .nodes = 4, .latency_ms = 1, .timeout_ms = 250, .load_timeout_ms = 10000, .backup = true, .seed = 1,
};

static const char *active(unsigned i)
{
    static char key[32];

    snprintf(key, sizeof key, "(active%u", i);
    return key;
}

static struct store *store_of(struct fleet *f, unsigned i) { return cache_store(node_cache(fleet_node(f, i))); }

static struct fleet *fleet_with_sessions(void)
{
    struct fleet *f = fleet_new(&usual);

    for (unsigned i = 0; i < usual.nodes; i++)
        store_set_bound(store_of(f, i), BOUND_BYTES, fleet_now_ms(f));
    for (unsigned i = 0; i < ACTIVE; i++)
        fleet_set(f, 0, active(i), "in", TTL_MS);
    fleet_run(f, 100);
    return f;
}

static void read_all_at(struct fleet *f, unsigned rank)
{
    for (unsigned i = 0; i < ACTIVE; i++) {
        const struct fleet_ask *read = fleet_ask(f, fleet_rank(f, active(i), rank), active(i), 0, TTL_MS, 0);
        fleet_run(f, rank < 2 ? 0 : 3);
        assert_string_equal(read->value, "in");
    }
}

/* Set a batch of values that nobody reads, much faster than the passes that go by time. */
static void fill(struct fleet *f, unsigned batch)
{
    char key[32];

    for (unsigned i = 0; i < FILLERS; i++) {
        snprintf(key, sizeof key, "(idle%u.%u", batch, i);
        fleet_set(f, 0, key, "a value that nobody will ever read again", TTL_MS);
        fleet_run(f, i % 50 == 0);
    }
    fleet_run(f, 10);
}

static unsigned replicas_held(struct fleet *f)
{
    unsigned held = 0;

    for (unsigned i = 0; i < 2 * ACTIVE; i++)
        held += fleet_holds(f, fleet_rank(f, active(i / 2), i % 2), active(i / 2));
    return held;
}

static void a_read_at_either_replica_or_elsewhere_keeps_both(void **state)
{
    (void)state;
    for (unsigned rank = 0; rank < 3; rank++) {
        struct fleet *f = fleet_with_sessions();
        struct store_stats held;
        for (unsigned batch = 0; batch < 12; batch++) {
            read_all_at(f, rank);
            fill(f, batch);
            assert_int_equal(replicas_held(f), 2 * ACTIVE);
        }
        store_stats(store_of(f, 0), &held);
        assert_true(held.evicted_sets > held.sets);
        for (unsigned batch = 12; batch < 20; batch++)
            fill(f, batch);
        assert_int_equal(replicas_held(f), 0);      /* the replicas don't keep them for each other */
        fleet_free(f);
    }
}

static void a_read_gives_an_evicted_value_back_to_its_backup_but_no_deleted_one(void **state)
{
    struct fleet *f = fleet_with_sessions();

    (void)state;
    for (unsigned i = 0; i < ACTIVE; i++)
        store_delete(store_of(f, fleet_rank(f, active(i), 1)), span_text(active(i)));
    read_all_at(f, 0);
    fleet_run(f, 2000);
    assert_int_equal(replicas_held(f), 2 * ACTIVE);

    read_all_at(f, 1);
    for (unsigned i = 0; i < ACTIVE; i++) {
        fleet_delete(f, fleet_rank(f, active(i), 0), active(i));
        fleet_run(f, 50);
    }
    fleet_run(f, 2000);
    assert_int_equal(replicas_held(f), 0);
    fleet_free(f);
}

static void requests_do_not_grow_with_the_reads_and_end_with_them(void **state)
{
    struct fleet *f = fleet_with_sessions();
    size_t before = fleet_requests(f);
    const unsigned seconds = 10;

    (void)state;
    for (unsigned ms = 0; ms < 1000 * seconds; ms += 20) {
        read_all_at(f, 0);
        fleet_run(f, 20);
    }
    fleet_run(f, 5000);
    assert_in_range(fleet_requests(f) - before, usual.nodes, usual.nodes * (seconds + 2) * 2);
    before = fleet_requests(f);
    fleet_run(f, 60000);
    assert_int_equal(fleet_requests(f), before);
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_at_either_replica_or_elsewhere_keeps_both),
        cmocka_unit_test(a_read_gives_an_evicted_value_back_to_its_backup_but_no_deleted_one),
        cmocka_unit_test(requests_do_not_grow_with_the_reads_and_end_with_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
