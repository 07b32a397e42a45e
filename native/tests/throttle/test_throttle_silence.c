/* Tests callers that their worker admits by itself, and the pauses and breakers that must stop them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/support/throttle_stage.h"

#define HOUR_MS 3600000
#define STORY(name) cmocka_unit_test_teardown(name, stage_close)

static const struct throttle_request unlimited = {.may_go_unreported = true};

/* Run a block without limits, and return how many calls its node has made for that. */
static uint64_t calls_of_block(unsigned node)
{
    uint64_t before = throttles_stats(stage[node].core).calls;

    assert_int_equal(stage_run(node, unlimited, THROTTLE_SUCCEEDED), THROTTLE_ENTERED);
    stage_pass(STAGE_TIMEOUT_MS);
    return throttles_stats(stage[node].core).calls - before;
}

static void only_the_first_block_of_a_worker_sends_a_message(void **state)
{
    (void)state;
    stage_open(3, 1);
    assert_true(calls_of_block(1));
    for (unsigned i = 0; i < 20; i++)
        assert_int_equal(calls_of_block(1), 0);
    stage_await(1, unlimited);
    assert_int_equal(throttles_stats(stage[1].core).counts.entered, 22);
    assert_int_equal(throttles_stats(stage[1].core).counts.running, 1);
    assert_true(calls_of_block(3) && calls_of_block(3));
}

static void a_block_that_no_decider_knows_of_leaves_it_no_slot(void **state)
{
    (void)state;
    stage_open(3, 0);
    calls_of_block(1);
    struct stage_caller *silent = stage_await(1, unlimited);
    stage_elect(2);
    stage_exit(silent, THROTTLE_SUCCEEDED);
    assert_int_equal(stage_run(0, (struct throttle_request){.limits.concurrency = 1}, THROTTLE_SUCCEEDED), THROTTLE_ENTERED);
}

static void a_block_that_must_be_reported_takes_a_slot_from_others(void **state)
{
    (void)state;
    stage_open(3, 0);
    calls_of_block(1);
    stage_await(1, (struct throttle_request){0});
    assert_int_equal(stage_run(2, (struct throttle_request){.limits.concurrency = 1}, THROTTLE_SUCCEEDED), THROTTLE_NO_SLOT);
}

static void a_member_of_the_former_release_is_noticed_and_costs_no_call(void **state)
{
    (void)state;
    stage_open(3, 0);
    calls_of_block(1);
    assert_false(throttles_have_former_release(stage[1].core));
    stage[2].is_former_release = true;
    stage_elect(0);
    assert_true(throttles_have_former_release(stage[1].core));
    calls_of_block(1);
    assert_false(calls_of_block(1));
}

static void a_pause_waits_for_each_worker_and_for_no_guest(void **state)
{
    (void)state;
    for (unsigned pauser = 0; pauser < 2; pauser++) {
        stage_open(3, 1);
        stage[2].is_stalled = true;
        stage[3].is_stalled = true;
        const struct waiter *call = stage_pause(pauser, HOUR_MS);
        stage_pass(STAGE_TIMEOUT_MS);
        assert_false(list_empty(&call->link));
        stage[2].is_stalled = false;
        stage_pass(1);
        assert_true(list_empty(&call->link));
        stage_close(NULL);
    }
}

static void the_pause_of_the_only_worker_waits_for_a_guest(void **state)
{
    (void)state;
    stage_open(1, 1);
    stage[1].is_stalled = true;
    const struct waiter *call = stage_pause(0, HOUR_MS);
    stage_pass(STAGE_TIMEOUT_MS);
    assert_false(list_empty(&call->link));
    stage_pass(STAGE_TIMEOUT_MS);
    assert_true(list_empty(&call->link));
}

static void a_worker_that_wakes_obeys_the_pause_that_it_has_missed(void **state)
{
    (void)state;
    for (unsigned frozen = 0; frozen < 2; frozen++) {
        stage_open(3, 0);
        calls_of_block(frozen);
        stage[frozen].is_stalled = true;
        stage[frozen].is_cut_off = true;
        const struct waiter *call = stage_pause(2, HOUR_MS);
        stage_pass(4 * STAGE_TIMEOUT_MS);
        assert_true(list_empty(&call->link));
        stage[frozen].is_stalled = false;
        stage[frozen].is_cut_off = false;
        throttles_note_stall(stage[frozen].core, stage_clock(frozen));
        assert_int_equal(stage_run(frozen, unlimited, THROTTLE_SUCCEEDED), THROTTLE_PAUSED);
        stage_close(NULL);
    }
}

static void a_worker_that_takes_no_calls_obeys_after_its_lease(void **state)
{
    (void)state;
    stage_open(3, 0);
    calls_of_block(1);
    stage[1].is_walled = true;
    stage_pause(2, HOUR_MS);
    stage_pass(THROTTLE_LEASE_MS);
    assert_int_equal(stage_run(1, unlimited, THROTTLE_SUCCEEDED), THROTTLE_PAUSED);
}

static void a_block_passes_at_once_only_while_its_worker_knows_that_nothing_is_paused(void **state)
{
    (void)state;
    stage_open(3, 0);
    assert_false(stage_run_freely(1, "other"));
    calls_of_block(1);
    calls_of_block(2);
    for (unsigned node = 0; node < 3; node++)
        assert_true(stage_run_freely(node, "other"));
    stage[1].is_walled = true;
    stage_pause(2, HOUR_MS);
    stage_pass(THROTTLE_LEASE_MS);
    for (unsigned node = 0; node < 3; node++) {
        assert_false(stage_run_freely(node, "other"));
        assert_int_equal(throttles_stats(stage[node].core).counts.running, 0);
    }
}

/* A closed breaker. */

static const struct throttle_request guarded = {.limits = {.failures = 10, .rest_ms = HOUR_MS}, .may_go_unreported = true};

static void run_guarded(unsigned node, unsigned blocks, enum throttle_outcome outcome)
{
    while (blocks--) {
        assert_int_equal(stage_run(node, guarded, outcome), THROTTLE_ENTERED);
        stage_pass(10);
    }
}

static uint64_t calls_of_success(unsigned node)
{
    uint64_t before = throttles_stats(stage[node].core).calls;

    run_guarded(node, 1, THROTTLE_SUCCEEDED);
    return throttles_stats(stage[node].core).calls - before;
}

/* Open three workers that have had a grant, and a guest. */
static void open_healthy(void)
{
    stage_open(3, 1);
    for (unsigned node = 0; node < 4; node++)
        run_guarded(node, 1, THROTTLE_SUCCEEDED);
}

static void assert_open_from(unsigned first_node)
{
    for (unsigned node = first_node; node < 4; node++) {
        assert_int_equal(stage_run(node, guarded, THROTTLE_SUCCEEDED), THROTTLE_BREAKER_OPEN);
        assert_int_equal(throttles_stats(stage[node].core).open, 1);
    }
}

static void a_closed_breaker_sends_nothing_but_the_first_success_after_a_failure(void **state)
{
    (void)state;
    open_healthy();
    for (unsigned failing = 0; failing < 4; failing++) {
        for (unsigned node = 0; node < 3; node++)
            assert_int_equal(calls_of_success(node), 0);
        assert_true(calls_of_success(3));
        run_guarded(failing, 1, THROTTLE_FAILED);
        assert_true(calls_of_success(1));
    }
}

static void the_tenth_failure_in_a_row_opens_the_breaker_wherever_the_outcomes_are(void **state)
{
    (void)state;
    open_healthy();
    for (unsigned turn = 0; turn < 16; turn++) {
        run_guarded(turn % 4, 9, THROTTLE_FAILED);
        run_guarded(turn / 4, 1, THROTTLE_SUCCEEDED);
    }
    for (unsigned turn = 0; turn < 10; turn++)
        run_guarded((turn + 1) % 4, 1, THROTTLE_FAILED);
    assert_open_from(0);
}

static void a_block_that_has_entered_alone_resets_the_failures_of_its_time(void **state)
{
    (void)state;
    open_healthy();
    struct stage_caller *slow = stage_await(1, guarded);
    run_guarded(2, 9, THROTTLE_FAILED);
    stage_exit(slow, THROTTLE_SUCCEEDED);
    stage_pass(10);
    run_guarded(2, 10, THROTTLE_FAILED);
    assert_open_from(0);
}

static void a_success_counts_although_the_failure_before_it_arrives_later(void **state)
{
    (void)state;
    open_healthy();
    stage[1].is_walled = true;
    run_guarded(2, 9, THROTTLE_FAILED);
    assert_int_equal(calls_of_success(1), 0);
    stage[1].is_walled = false;
    stage_pass(4 * STAGE_TIMEOUT_MS);
    run_guarded(2, 10, THROTTLE_FAILED);
    assert_open_from(0);
}

static void the_count_outlasts_the_crash_of_the_decider(void **state)
{
    (void)state;
    open_healthy();
    run_guarded(0, 5, THROTTLE_FAILED);
    stage_crash(0, 2);
    run_guarded(1, 5, THROTTLE_FAILED);
    assert_open_from(1);
}

static void a_breaker_asks_while_the_former_release_has_a_member(void **state)
{
    (void)state;
    open_healthy();
    struct stage_caller *slow = stage_await(1, guarded);
    stage[2].is_former_release = true;
    stage_elect(0);
    uint64_t before = throttles_stats(stage[1].core).calls;
    stage_exit(slow, THROTTLE_SUCCEEDED);
    assert_true(throttles_stats(stage[1].core).calls > before);
    assert_true(calls_of_success(1) && calls_of_success(1));
    stage[2].is_former_release = false;
    stage_elect(0);
    assert_int_equal(calls_of_success(1), 0);
}

static void a_worker_that_takes_no_calls_obeys_the_breaker_after_its_lease(void **state)
{
    (void)state;
    open_healthy();
    stage[1].is_walled = true;
    run_guarded(2, 10, THROTTLE_FAILED);
    stage_pass(THROTTLE_LEASE_MS);
    assert_open_from(0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORY(only_the_first_block_of_a_worker_sends_a_message),
        STORY(a_block_that_no_decider_knows_of_leaves_it_no_slot),
        STORY(a_block_that_must_be_reported_takes_a_slot_from_others),
        STORY(a_member_of_the_former_release_is_noticed_and_costs_no_call),
        cmocka_unit_test(a_pause_waits_for_each_worker_and_for_no_guest),
        STORY(the_pause_of_the_only_worker_waits_for_a_guest),
        cmocka_unit_test(a_worker_that_wakes_obeys_the_pause_that_it_has_missed),
        STORY(a_worker_that_takes_no_calls_obeys_after_its_lease),
        STORY(a_block_passes_at_once_only_while_its_worker_knows_that_nothing_is_paused),
        STORY(a_closed_breaker_sends_nothing_but_the_first_success_after_a_failure),
        STORY(the_tenth_failure_in_a_row_opens_the_breaker_wherever_the_outcomes_are),
        STORY(a_block_that_has_entered_alone_resets_the_failures_of_its_time),
        STORY(a_success_counts_although_the_failure_before_it_arrives_later),
        STORY(the_count_outlasts_the_crash_of_the_decider),
        STORY(a_breaker_asks_while_the_former_release_has_a_member),
        STORY(a_worker_that_takes_no_calls_obeys_the_breaker_after_its_lease),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
