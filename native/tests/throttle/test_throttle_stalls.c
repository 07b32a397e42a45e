/* Throttles beside stalled, stuck and unreachable nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/support/throttle_stage.h"

#define HOUR_MS 3600000
#define STORY(name) cmocka_unit_test_teardown(name, stage_close)

static const struct throttle_request breaker = {.limits = {.failures = 3, .rest_ms = 20000}};

static void run_blocks(unsigned node, struct throttle_request request, enum throttle_outcome outcome, unsigned count)
{
    while (count--)
        assert_int_equal(stage_run(node, request, outcome), THROTTLE_ENTERED);
    stage_pass(20);
}

static void heal(unsigned node)
{
    stage[node].is_cut_off = false;
    stage[node].is_stalled = false;
    stage_pass(1000);
}

/* The breaker. */

static void a_later_success_outdates_the_failures_of_a_returning_node(void **state)
{
    (void)state;
    for (unsigned cut = 0; cut < 3; cut++) {
        unsigned healthy = (cut + 1) % 3;
        stage_open(3, 0);
        stage[cut].is_cut_off = true;
        run_blocks(cut, breaker, THROTTLE_FAILED, 3);
        run_blocks(healthy, breaker, THROTTLE_SUCCEEDED, 1);
        heal(cut);
        assert_int_equal(throttles_stats(stage[cut].core).open, 0);
        run_blocks(healthy, breaker, THROTTLE_SUCCEEDED, 1);
        stage_close(NULL);
    }
}

static void later_failures_outdate_a_success(void **state)
{
    (void)state;
    stage_open(3, 0);
    stage[2].is_cut_off = true;
    run_blocks(1, breaker, THROTTLE_SUCCEEDED, 1);
    run_blocks(2, breaker, THROTTLE_FAILED, 3);
    heal(2);
    assert_int_equal(stage_run(1, breaker, THROTTLE_SUCCEEDED), THROTTLE_BREAKER_OPEN);
}

static void a_later_failure_closes_no_breaker(void **state)
{
    (void)state;
    stage_open(3, 0);
    stage[2].is_cut_off = true;
    run_blocks(1, breaker, THROTTLE_FAILED, 3);
    run_blocks(2, breaker, THROTTLE_FAILED, 1);
    heal(2);
    assert_int_equal(stage_run(1, breaker, THROTTLE_SUCCEEDED), THROTTLE_BREAKER_OPEN);
}

static void a_success_outlasts_its_decider_and_takes_no_room_from_other_names(void **state)
{
    struct throttle_request other = breaker;
    char name[16];

    (void)state;
    stage_open(3, 0);
    stage[2].is_cut_off = true;
    run_blocks(2, breaker, THROTTLE_FAILED, 3);
    run_blocks(1, breaker, THROTTLE_SUCCEEDED, 1);
    for (unsigned i = 0; i < 500; i++) {
        other.name = span_of(name, (size_t)snprintf(name, sizeof name, "host %u", i));
        stage_run(0, other, THROTTLE_SUCCEEDED);
    }
    assert_int_equal(throttles_stats(stage[0].core).names, THROTTLE_SHOWN_MAX);
    stage_elect(1);
    heal(2);
    run_blocks(1, breaker, THROTTLE_SUCCEEDED, 1);
}

static void only_a_trial_closes_a_breaker_also_under_the_next_decider(void **state)
{
    (void)state;
    stage_open(3, 0);
    struct stage_caller *early = stage_await(2, breaker);
    run_blocks(0, breaker, THROTTLE_FAILED, 3);
    stage_pass(20000);
    struct stage_caller *trial = stage_await(2, breaker);
    stage_crash(0, 1);
    stage_exit(early, THROTTLE_SUCCEEDED);
    assert_int_equal(stage_run(1, breaker, THROTTLE_SUCCEEDED), THROTTLE_BREAKER_OPEN);
    stage_exit(trial, THROTTLE_SUCCEEDED);
    run_blocks(1, breaker, THROTTLE_SUCCEEDED, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_later_success_outdates_the_failures_of_a_returning_node),
        STORY(later_failures_outdate_a_success),
        STORY(a_later_failure_closes_no_breaker),
        STORY(a_success_outlasts_its_decider_and_takes_no_room_from_other_names),
        STORY(only_a_trial_closes_a_breaker_also_under_the_next_decider),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
