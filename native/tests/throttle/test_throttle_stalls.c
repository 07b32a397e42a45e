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

/* Stuck callers. */

static const struct throttle_request two_slots = {.limits.concurrency = 2, .wait_ms = -1};

/* Queue many waiters of a node behind two blocks, and a waiter of node 2 behind them. Returns that one. */
static struct stage_caller *crowd_queue(unsigned node, struct stage_caller *holders[2], struct stage_caller *crowd[40])
{
    for (unsigned i = 0; i < 2; i++)
        holders[i] = stage_await(2, two_slots);
    for (unsigned i = 0; i < 40; i++) {
        crowd[i] = stage_enter(node, two_slots);
        stage_pass(1);
    }
    return stage_enter(2, two_slots);
}

static void a_stuck_loop_delays_others_once_and_keeps_its_places(void **state)
{
    struct stage_caller *holders[2], *crowd[40];

    (void)state;
    for (unsigned node = 0; node < 2; node++) {
        stage_open(3, 0);
        struct stage_caller *other = crowd_queue(node, holders, crowd);
        for (unsigned i = 0; i < 39; i++)
            crowd[i]->is_stuck = true;
        stage_exit(holders[0], THROTTLE_SUCCEEDED);
        stage_pass(700);
        stage_exit(holders[1], THROTTLE_SUCCEEDED);
        stage_pass(THROTTLE_CLAIM_MS - 700);
        assert_int_equal(crowd[39]->verdict.answer, THROTTLE_ENTERED);
        assert_int_equal(other->verdict.answer, THROTTLE_ENTERED);
        struct stage_caller *later = stage_enter(2, two_slots);
        crowd[5]->is_stuck = false;
        stage_pass(1);
        stage_exit(other, THROTTLE_SUCCEEDED);
        assert_int_equal(crowd[5]->verdict.answer, THROTTLE_ENTERED);
        assert_int_equal(later->verdict.answer, THROTTLE_PENDING);
        stage_close(NULL);
    }
}

static void a_stalled_process_delays_others_once_and_uses_no_old_grant(void **state)
{
    struct stage_caller *holders[2], *crowd[40];

    (void)state;
    stage_open(3, 0);
    struct stage_caller *other = crowd_queue(1, holders, crowd);
    stage[1].is_stalled = true;
    stage_exit(holders[0], THROTTLE_SUCCEEDED);
    stage_pass(2000);
    assert_int_equal(other->verdict.answer, THROTTLE_ENTERED);
    stage_exit(other, THROTTLE_SUCCEEDED);
    heal(1);
    assert_int_equal(throttles_stats(stage[1].core).counts.running, 1);
    assert_int_equal(throttles_stats(stage[1].core).counts.waiting, 39);
}

static void a_block_keeps_its_slot_while_its_process_stalls(void **state)
{
    const struct throttle_request one_slot = {.limits.concurrency = 1, .wait_ms = 5000};

    (void)state;
    stage_open(3, 0);
    assert_int_equal(stage_await(1, one_slot)->verdict.answer, THROTTLE_ENTERED);
    stage[1].is_stalled = true;
    assert_int_equal(stage_run(2, one_slot, THROTTLE_SUCCEEDED), THROTTLE_NO_SLOT);
}

static void a_loop_that_always_lags_gets_its_turn(void **state)
{
    (void)state;
    stage_open(2, 0);
    stage[0].is_stalled = true;
    struct stage_caller *lagging = stage_enter(1, two_slots);
    for (unsigned i = 0; i <= THROTTLE_LATE_CLAIMS_MAX; i++) {
        assert_int_equal(lagging->verdict.answer, THROTTLE_PENDING);
        lagging->is_stuck = true;
        heal(0);
        stage_pass(500);
        stage[0].is_stalled = true;
        lagging->is_stuck = false;
        stage_pass(1);
    }
    assert_int_equal(lagging->verdict.answer, THROTTLE_ENTERED);
}

/* Check a burst whose callers read their grants only after their process has stalled. The last caller asks `gap_ms`
 * after the others. */
static void claim_a_burst_late(unsigned gap_ms, unsigned stall_ms)
{
    const struct throttle_request burst = {.limits = {.interval_us = 60000000, .burst = 4}};
    struct stage_caller *callers[4];

    stage_open(2, 0);
    stage_run(1, two_slots, THROTTLE_SUCCEEDED);
    for (unsigned i = 0; i < 4; i++) {
        stage_pass(i == 3 ? gap_ms : 0);
        stage[0].is_stalled = true;
        callers[i] = stage_enter(1, burst);
        callers[i]->is_stuck = true;
        stage[0].is_stalled = false;
        stage_pass(1);
    }
    stage[1].is_stalled = true;
    stage_pass(stall_ms);
    for (unsigned i = 0; i < 4; i++)
        callers[i]->is_stuck = false;
    heal(1);
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(callers[i]->verdict.answer, THROTTLE_ENTERED);
    assert_int_equal(stage_use_up(0, burst), 0);
    stage_close(NULL);
}

static void callers_that_are_late_for_a_whole_burst_still_get_it(void **state)
{
    (void)state;
    for (unsigned gap_ms = 0; gap_ms < 1000; gap_ms += 300)
        for (unsigned stall_ms = 0; stall_ms <= 2000; stall_ms += 250)
            claim_a_burst_late(gap_ms, stall_ms);
}

static void an_unclaimed_grant_gives_back_its_turn_and_its_trial(void **state)
{
    const struct throttle_request scarce = {.limits = {.interval_us = 30000000, .failures = 1, .rest_ms = 20000}, .wait_ms = -1};

    (void)state;
    stage_open(3, 0);
    run_blocks(0, scarce, THROTTLE_FAILED, 1);
    stage_enter(1, scarce)->is_stuck = true;
    stage_pass(10);
    struct stage_caller *other = stage_enter(2, scarce);
    stage_pass(30000 + THROTTLE_CLAIM_MS);
    assert_int_equal(other->verdict.answer, THROTTLE_ENTERED);
}

/* Shares. */

/* Return how many blocks all nodes but the decider begin, of which each asks for ten. */
static unsigned fill_shares(unsigned nodes, uint32_t concurrency)
{
    unsigned running = 0;

    for (unsigned node = 1; node < nodes; node++) {
        for (unsigned i = 0; i < 10; i++)
            running += stage_await(node, (struct throttle_request){.limits.concurrency = concurrency})->verdict.answer == THROTTLE_ENTERED;
    }
    return running;
}

static void the_shares_of_workers_and_guests_add_up_to_the_limit(void **state)
{
    (void)state;
    stage_open(2, 4);
    stage[0].is_stalled = true;
    assert_int_equal(fill_shares(6, 16), 16 - 3);
}

static void each_process_has_one_slot_at_least(void **state)
{
    (void)state;
    stage_open(2, 4);
    stage[0].is_stalled = true;
    assert_int_equal(fill_shares(6, 2), 5);
}

/* One-way links. */

static void a_node_that_takes_no_calls_fetches_its_grant(void **state)
{
    const struct throttle_request one_slot = {.limits.concurrency = 1, .wait_ms = -1};

    (void)state;
    stage_open(3, 0);
    stage[2].is_walled = true;
    struct stage_caller *holder = stage_await(1, one_slot);
    struct stage_caller *walled = stage_enter(2, one_slot);
    uint64_t calls = throttles_stats(stage[2].core).calls;
    stage_pass(10 * STAGE_TIMEOUT_MS);
    assert_in_range(throttles_stats(stage[2].core).calls - calls, 10, 21);
    stage_exit(holder, THROTTLE_SUCCEEDED);
    stage_pass(STAGE_TIMEOUT_MS);
    assert_int_equal(walled->verdict.answer, THROTTLE_ENTERED);
    calls = throttles_stats(stage[2].core).calls;
    struct stage_caller *next = stage_enter(1, one_slot);
    stage_pass(5000);
    assert_int_equal(next->verdict.answer, THROTTLE_PENDING);
    assert_int_equal(throttles_stats(stage[2].core).calls, calls);
}

static void a_pause_returns_to_a_node_that_takes_no_calls(void **state)
{
    (void)state;
    stage_open(3, 0);
    stage[2].is_walled = true;
    stage_elect(1);
    const struct waiter *call = stage_pause(2, HOUR_MS);
    stage_pass(4 * STAGE_TIMEOUT_MS);
    assert_true(list_empty(&call->link));
}

/* Messages that lie in a stalled process. */

static const struct throttle_request unlimited = {0};

static void an_ended_pause_does_not_begin_again(void **state)
{
    (void)state;
    stage_open(2, 1);
    stage[2].is_stalled = true;
    stage_pause(1, 6000);
    stage_pass(9000);
    heal(2);
    stage_elect(1);
    assert_int_equal(stage_run(1, unlimited, THROTTLE_SUCCEEDED), THROTTLE_ENTERED);
}

static void a_pause_ends_in_time_although_the_decider_has_read_it_late(void **state)
{
    (void)state;
    stage_open(3, 0);
    stage[0].is_stalled = true;
    stage_pause(1, 5000);
    stage_pass(3000);
    heal(0);
    assert_in_range(stage_await(2, unlimited)->verdict.retry_after_ms, 990, 1000);
}

static void an_order_that_is_read_late_does_not_undo_a_later_one(void **state)
{
    (void)state;
    for (int ends_paused = 0; ends_paused < 2; ends_paused++) {
        stage_open(3, 0);
        stage[0].is_stalled = true;
        stage_pause(1, ends_paused ? -1 : HOUR_MS);
        stage_pass(1000);
        stage_pause(2, ends_paused ? HOUR_MS : -1);
        stage_pass(1000);
        heal(0);
        assert_int_equal(stage_run(0, unlimited, THROTTLE_SUCCEEDED), ends_paused ? THROTTLE_PAUSED : THROTTLE_ENTERED);
        stage_close(NULL);
    }
}

static void failures_that_are_read_late_do_not_outdate_a_later_success(void **state)
{
    struct stage_caller *blocks[3];

    (void)state;
    stage_open(3, 0);
    for (unsigned i = 0; i < 3; i++)
        blocks[i] = stage_await(1, breaker);
    stage[0].is_stalled = true;
    for (unsigned i = 0; i < 3; i++)
        stage_exit(blocks[i], THROTTLE_FAILED);
    run_blocks(2, breaker, THROTTLE_SUCCEEDED, 1);
    heal(0);
    run_blocks(0, breaker, THROTTLE_SUCCEEDED, 1);
}

static void a_trial_closes_the_breaker_although_its_exit_is_lost(void **state)
{
    (void)state;
    stage_open(3, 0);
    run_blocks(0, breaker, THROTTLE_FAILED, 3);
    stage_pass(20000);
    struct stage_caller *trial = stage_await(2, breaker);
    stage[0].is_stalled = true;
    stage_exit(trial, THROTTLE_SUCCEEDED);
    stage_crash(0, 1);
    run_blocks(1, breaker, THROTTLE_SUCCEEDED, 2);
}

/* Large bursts. */

static const struct throttle_request hourly = {.limits = {.interval_us = 3600000, .burst = 1000}};

static void a_share_is_one_of_what_is_left_and_counts_afterwards(void **state)
{
    (void)state;
    for (unsigned next_decider = 0; next_decider < 2; next_decider++) {
        stage_open(4, 0);
        run_blocks(0, hourly, THROTTLE_SUCCEEDED, 404);
        stage[0].is_stalled = true;
        unsigned used = 404;
        for (unsigned node = 1; node < 4; node++) {
            unsigned share = stage_use_up(node, hourly);
            assert_in_range(share, 148, 150);
            used += share;
        }
        if (next_decider)
            stage_crash(0, next_decider);
        heal(0);
        assert_in_range(used + stage_use_up(2, hourly), 999, 1001);
        stage_close(NULL);
    }
}

static void entries_that_a_share_has_paid_for_do_not_count_again(void **state)
{
    const struct throttle_request quick = {.limits = {.interval_us = 100000, .burst = 9}, .wait_ms = -1};

    (void)state;
    stage_open(3, 0);
    stage[2].is_cut_off = true;
    run_blocks(2, quick, THROTTLE_SUCCEEDED, 100);
    heal(2);
    assert_in_range(stage_use_up(1, (struct throttle_request){.limits = quick.limits}), 3, 9);
}

static void a_small_burst_costs_no_message_to_other_members(void **state)
{
    (void)state;
    stage_open(3, 0);
    stage_pass(1000);
    uint64_t calls = throttles_stats(stage[0].core).calls;
    run_blocks(0, (struct throttle_request){.limits = {.interval_us = 60000000, .burst = 3}}, THROTTLE_SUCCEEDED, 3);
    assert_int_equal(throttles_stats(stage[0].core).calls, calls);
}

/* Pauses that outlast their decider. */

static void a_saved_resume_ends_a_saved_pause_in_either_order(void **state)
{
    unsigned shard = throttle_shard_of(span_text("origin"));
    struct blob *saved[2];
    struct effects effects;
    uint64_t ttl_ms;

    (void)state;
    stage_open(3, 0);
    for (unsigned resumes = 0; resumes < 2; resumes++) {
        uint64_t changes = throttles_shard_changes(stage[2].core, shard);
        stage_pause(1, resumes ? -1 : HOUR_MS);
        assert_true(throttles_shard_changes(stage[2].core, shard) > changes);
        saved[resumes] = throttles_save_shard(stage[2].core, shard, stage_clock(2), &ttl_ms);
        assert_int_equal(ttl_ms, HOUR_MS);
    }
    effects_init(&effects);
    for (unsigned first = 0; first < 2; first++) {
        stage_close(NULL);
        stage_open(1, 0);
        throttles_restore(stage[0].core, blob_span(saved[first]), 0, stage_clock(0), &effects);
        assert_int_equal(stage_run(0, unlimited, THROTTLE_SUCCEEDED), first ? THROTTLE_ENTERED : THROTTLE_PAUSED);
        throttles_restore(stage[0].core, blob_span(saved[!first]), 0, stage_clock(0), &effects);
        assert_int_equal(stage_run(0, unlimited, THROTTLE_SUCCEEDED), THROTTLE_ENTERED);
    }
    effects_deinit(&effects);
    blob_unref(saved[0]);
    blob_unref(saved[1]);
}

static void a_pause_stays_in_the_monitors_while_other_names_come_and_go(void **state)
{
    static struct throttle_row rows[THROTTLE_SHOWN_MAX];
    char name[16];

    (void)state;
    stage_open(1, 0);
    stage_pause(0, HOUR_MS);
    for (unsigned i = 0; i < 2 * THROTTLE_SHOWN_MAX; i++)
        stage_run(0, (struct throttle_request){.name = span_of(name, (size_t)snprintf(name, sizeof name, "host %u", i))}, THROTTLE_SUCCEEDED);
    assert_int_equal(throttles_rows(stage[0].core, stage_clock(0), rows), THROTTLE_SHOWN_MAX);
    assert_int_equal(rows[0].paused_ms, HOUR_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_later_success_outdates_the_failures_of_a_returning_node),
        STORY(later_failures_outdate_a_success),
        STORY(a_later_failure_closes_no_breaker),
        STORY(a_success_outlasts_its_decider_and_takes_no_room_from_other_names),
        STORY(only_a_trial_closes_a_breaker_also_under_the_next_decider),
        cmocka_unit_test(a_stuck_loop_delays_others_once_and_keeps_its_places),
        STORY(a_stalled_process_delays_others_once_and_uses_no_old_grant),
        STORY(a_block_keeps_its_slot_while_its_process_stalls),
        STORY(a_loop_that_always_lags_gets_its_turn),
        cmocka_unit_test(callers_that_are_late_for_a_whole_burst_still_get_it),
        STORY(an_unclaimed_grant_gives_back_its_turn_and_its_trial),
        STORY(the_shares_of_workers_and_guests_add_up_to_the_limit),
        STORY(each_process_has_one_slot_at_least),
        STORY(a_node_that_takes_no_calls_fetches_its_grant),
        STORY(a_pause_returns_to_a_node_that_takes_no_calls),
        STORY(an_ended_pause_does_not_begin_again),
        STORY(a_pause_ends_in_time_although_the_decider_has_read_it_late),
        cmocka_unit_test(an_order_that_is_read_late_does_not_undo_a_later_one),
        STORY(failures_that_are_read_late_do_not_outdate_a_later_success),
        STORY(a_trial_closes_the_breaker_although_its_exit_is_lost),
        cmocka_unit_test(a_share_is_one_of_what_is_left_and_counts_afterwards),
        STORY(entries_that_a_share_has_paid_for_do_not_count_again),
        STORY(a_small_burst_costs_no_message_to_other_members),
        STORY(a_saved_resume_ends_a_saved_pause_in_either_order),
        STORY(a_pause_stays_in_the_monitors_while_other_names_come_and_go),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
