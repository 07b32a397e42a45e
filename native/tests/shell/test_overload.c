/* Tests of how a node's own lateness stretches its waits for peers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "shell/runtime/overload.h"

#define NOW_MS 100000u

static uint32_t grace_after(uint32_t late_ms, uint32_t timeout_ms, uint32_t pause_ms)
{
    struct overload o = {0};

    overload_note(&o, NOW_MS - late_ms, NOW_MS);
    overload_note(&o, NOW_MS, NOW_MS);
    return overload_grace_ms(&o, timeout_ms, NOW_MS + pause_ms);
}

static void neither_jitter_nor_a_stall_stretches_a_wait(void **state)
{
    (void)state;
    assert_int_equal(grace_after(15, 250, 0), 0);
    assert_int_equal(grace_after(5, 10, 0), 0);
    assert_int_equal(grace_after(60000, 250, 0), 0);
}

static void lateness_stretches_the_timeout_to_at_most_five_seconds_and_fades(void **state)
{
    (void)state;
    assert_in_range(grace_after(50, 250, 0), 500, 2000);
    assert_int_equal(grace_after(2000, 250, 0), 4750);
    assert_int_equal(grace_after(2000, 6000, 0), 0);
    assert_int_equal(grace_after(2000, 250, 3000), 0);
}

static void a_loop_thread_counts_as_late_before_it_has_run(void **state)
{
    struct overload o = {0};

    (void)state;
    overload_expect_loop(&o, NOW_MS + 100, NOW_MS);
    assert_int_equal(overload_grace_ms(&o, 250, NOW_MS + 100), 0);
    assert_true(overload_grace_ms(&o, 250, NOW_MS + 200) > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(neither_jitter_nor_a_stall_stretches_a_wait),
        cmocka_unit_test(lateness_stretches_the_timeout_to_at_most_five_seconds_and_fades),
        cmocka_unit_test(a_loop_thread_counts_as_late_before_it_has_run),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
