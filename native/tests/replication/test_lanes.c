/* Tests that atomic writes of one key take their lanes in the order of their arrival. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/replication/lanes.h"
#include "sim/fleet.h"

#define WRITES 2000u

static void the_line_keeps_its_order_if_writes_leave_it_or_push_in(void **state)
{
    struct lane writes[5];
    struct map keys;

    (void)state;
    map_init(&keys);
    for (unsigned i = 0; i < 4; i++) {
        assert_true(lanes_join(&keys, &writes[i], 7));
        assert_int_equal(lanes_take(&writes[i], 1), i == 0);
    }
    assert_ptr_equal(lanes_leave(&keys, &writes[0]), &writes[1]);
    assert_true(lanes_join(&keys, &writes[4], 7) && lanes_take(&writes[4], 1));
    assert_false(lanes_take(&writes[1], 1));
    assert_null(lanes_leave(&keys, &writes[2]));
    assert_ptr_equal(lanes_leave(&keys, &writes[4]), &writes[1]);
    assert_ptr_equal(lanes_leave(&keys, &writes[1]), &writes[3]);       /* it gave up before its turn */
    assert_true(lanes_take(&writes[3], 1));
    assert_null(lanes_leave(&keys, &writes[3]));
    assert_int_equal(keys.count, 0);
    map_deinit(&keys);
}

static void many_increments_of_one_key_each_count_once_in_turn(void **state)
{
    static const struct fleet_change *changes[WRITES];
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = 3, .latency_ms = 1, .timeout_ms = 250,
                                                       .load_timeout_ms = 10000, .seed = 1});
    unsigned caller = fleet_rank(f, "(views", 2);

    (void)state;
    fleet_update(f, caller, "(views", WRITE_ADD, 0, 1, 60000);
    fleet_run(f, 100);
    for (unsigned i = 0; i < WRITES; i++)
        changes[i] = fleet_update(f, caller, "(views", WRITE_INCR, 1, 0, 60000);
    fleet_run(f, 5000);
    for (unsigned i = 0; i < WRITES; i++) {
        assert_true(changes[i]->done);
        assert_int_equal(changes[i]->sum, 2 + i);
    }
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_line_keeps_its_order_if_writes_leave_it_or_push_in),
        cmocka_unit_test(many_increments_of_one_key_each_count_once_in_turn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
