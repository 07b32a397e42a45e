/* Tests of a value that only Redis still has. It counts unless the fleet knows of a later write. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/store/versions.h"
#include "sim/fleet.h"

#define NODES 3u
#define KEY "visits"
#define TTL_MS 60000u
#define SETTLED_MS 2000u

/* Return a fleet in which only Redis has the value 7. The nodes remember a write whose version is greater by
 * `later_by`. */
static struct fleet *fleet_without_the_value(uint64_t later_by)
{
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = NODES, .latency_ms = 1, .timeout_ms = 250,
                                                       .load_timeout_ms = 10000, .tier = true, .seed = 1});
    struct store_hit hit;

    fleet_write(f, 0, &(struct fleet_write){WRITE_SET, KEY, .number = 7, .ttl_ms = TTL_MS});
    fleet_run(f, SETTLED_MS);
    assert_true(fleet_find(f, fleet_rank(f, KEY, 0), KEY, &hit));
    struct tombstone write = {.name = span_text(KEY), .version = hit.version + later_by, .at_ms = fleet_now_ms(f)};
    for (unsigned i = 0; i < NODES; i++) {
        struct store *store = cache_store(node_cache(fleet_node(f, i)));
        store_forget(store, write.name);
        store_bury(store, &write, false, write.at_ms);
    }
    return f;
}

static void a_read_takes_only_the_value_of_the_last_write(void **state)
{
    (void)state;
    for (uint64_t later_by = 0; later_by <= 1; later_by++) {
        struct fleet *f = fleet_without_the_value(later_by);
        const struct fleet_ask *read = fleet_ask(f, fleet_rank(f, KEY, 0), KEY, 0, 0, 0);
        fleet_run(f, SETTLED_MS);
        assert_true(read->done);
        assert_int_equal(read->outcome == OUTCOME_VALUE, later_by == 0);
        fleet_free(f);
    }
}

static void an_increment_takes_only_the_value_of_the_last_write(void **state)
{
    (void)state;
    for (uint64_t later_by = 0; later_by <= 1; later_by++) {
        struct fleet *f = fleet_without_the_value(later_by);
        const struct fleet_change *incr = fleet_update(f, 0, KEY, WRITE_INCR, 1, 100, TTL_MS);
        fleet_run(f, SETTLED_MS);
        assert_true(incr->done);
        assert_int_equal(incr->sum, later_by ? 100 : 8);
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_takes_only_the_value_of_the_last_write),
        cmocka_unit_test(an_increment_takes_only_the_value_of_the_last_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
