/* A quota with costs: its arithmetic, its queue, and its bucket in stalls and crashes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/support/throttle_stage.h"

#define STORY(name) cmocka_unit_test_teardown(name, stage_close)
#define UNIT_MS 864000

/* Return a request with this cost, for a quota of 1,000 units in ten days. */
static struct throttle_request turn(uint32_t cost, int64_t wait_ms)
{
    return (struct throttle_request){.limits = {.quota = 1000, .refill_ms = 1000 * UNIT_MS}, .wait_ms = wait_ms, .cost = cost};
}

static void settle_at(struct stage_caller *block, uint32_t real_cost)
{
    assert_int_equal(block->verdict.answer, THROTTLE_ENTERED);
    throttles_correct_cost(block->ticket, real_cost);
    stage_exit(block, THROTTLE_SUCCEEDED);
}

static void spend(unsigned node, uint32_t cost, uint32_t real_cost) { settle_at(stage_await(node, turn(cost, 0)), real_cost); }

/* Return the units in the bucket, by the time until it is full. */
static int64_t left_for(unsigned node)
{
    struct stage_caller *c = stage_await(node, turn(1000, 0));

    throttles_correct_cost(c->ticket, 0);
    stage_exit(c, THROTTLE_ABANDONED);
    return 1000 - (c->verdict.retry_after_ms + UNIT_MS / 2) / UNIT_MS;
}

static void the_exit_settles_the_real_cost(void **state)
{
    (void)state;
    stage_open(2, 0);
    spend(0, 900, 100);
    spend(1, 900, 100);
    spend(1, 0, 300);
    assert_int_equal(left_for(0), 500);
    spend(1, 500, 2500);
    assert_int_equal(left_for(0), -2000);
}

static void a_refund_never_overfills(void **state)
{
    struct throttle_request quick = {.limits = {.quota = 1000, .refill_ms = 2000}, .cost = 500};

    (void)state;
    stage_open(2, 0);
    struct stage_caller *block = stage_await(1, quick);
    stage_pass(1100);
    settle_at(block, 0);
    assert_int_equal(stage_use_up(1, quick), 2);
}

static void a_cost_above_the_quota_waits_for_a_full_bucket(void **state)
{
    (void)state;
    stage_open(2, 0);
    struct stage_caller *small = stage_await(1, turn(1, 0));
    struct stage_caller *huge = stage_enter(1, turn(5000, -1));
    stage_pass(100);
    assert_int_equal(huge->verdict.answer, THROTTLE_PENDING);
    settle_at(small, 0);
    settle_at(huge, 5000);
    assert_int_equal(left_for(0), -4000);
}

static void units_of_less_than_a_microsecond_are_exact(void **state)
{
    struct throttle_request tokens = {.limits = {.quota = 150000000, .refill_ms = 60000}, .cost = 150000000};

    (void)state;
    stage_open(2, 0);
    stage_run(1, tokens, THROTTLE_SUCCEEDED);
    tokens.cost = 75000000;
    assert_int_equal(stage_await(1, tokens)->verdict.retry_after_ms, 30000);
}

static void a_waiter_hopes_for_refunds_and_a_cheaper_one_stays_behind_it(void **state)
{
    (void)state;
    stage_open(3, 0);
    spend(0, 100, 100);
    struct stage_caller *running = stage_await(1, turn(800, 0));
    assert_int_equal(stage_enter(2, turn(901, 5000))->verdict.answer, THROTTLE_OVER_RATE);
    struct stage_caller *dear = stage_enter(2, turn(900, 5000));
    stage_pass(5);
    struct stage_caller *cheap = stage_enter(0, turn(1, 5000));
    assert_int_equal(stage_run(1, turn(1, 100), THROTTLE_SUCCEEDED), THROTTLE_OVER_RATE);
    settle_at(running, 1);
    assert_int_equal(cheap->verdict.answer, THROTTLE_PENDING);
    stage_pass(4900);
    assert_int_equal(dear->verdict.answer, THROTTLE_OVER_RATE);
    assert_int_equal(cheap->verdict.answer, THROTTLE_ENTERED);
}

static void a_block_that_never_begins_costs_nothing(void **state)
{
    (void)state;
    stage_open(3, 0);
    for (unsigned node = 0; node < 2; node++) {
        struct stage_caller *running = stage_await(2, turn(1000, 0));
        struct stage_caller *cancelled = stage_enter(node, turn(300, -1));
        struct stage_caller *stuck = stage_enter(node, turn(300, -1));
        cancelled->is_stuck = true;
        stuck->is_stuck = true;
        settle_at(running, 0);
        assert_int_equal(left_for(2), 400);
        stage_exit(cancelled, THROTTLE_ABANDONED);
        stage_pass(THROTTLE_CLAIM_MS);
        assert_int_equal(left_for(2), 1000);
        stage_exit(stuck, THROTTLE_ABANDONED);
    }
}

static void an_entry_and_a_settlement_cost_one_call_each(void **state)
{
    (void)state;
    stage_open(3, 0);
    stage_pass(1000);
    uint64_t calls = throttles_stats(stage[0].core).calls + throttles_stats(stage[1].core).calls;
    for (unsigned i = 0; i < 10; i++)
        spend(1, 9, 5);
    assert_int_equal(throttles_stats(stage[0].core).calls + throttles_stats(stage[1].core).calls - calls, 20);
}

static void a_crash_of_the_decider_forgets_a_tenth_at_most(void **state)
{
    (void)state;
    stage_open(3, 0);
    for (unsigned i = 0; i < 23; i++)
        spend(0, 30, 30);
    struct stage_caller *running = stage_await(2, turn(200, 0));
    spend(0, 90, 90);
    stage_crash(0, 1);
    settle_at(running, 0);
    assert_in_range(left_for(1), 220, 320);
}

static void a_crash_forgets_no_more_if_a_member_has_heard_of_a_refund(void **state)
{
    (void)state;
    stage_open(3, 0);
    spend(1, 500, 410);
    spend(0, 180, 180);
    stage_crash(0, 1);
    assert_in_range(left_for(1), 410, 510);
}

static void a_change_of_the_decider_keeps_small_refunds(void **state)
{
    (void)state;
    stage_open(3, 0);
    struct stage_caller *first = stage_await(0, turn(50, 0));
    spend(2, 40, 10);
    settle_at(first, 20);
    stage_elect(1);
    assert_int_equal(left_for(2), 970);
}

static void a_settlement_beside_a_stalled_decider_counts_once(void **state)
{
    (void)state;
    stage_open(3, 0);
    struct stage_caller *dearer = stage_await(1, turn(100, 0));
    struct stage_caller *cheaper = stage_await(2, turn(500, 0));
    struct stage_caller *later = stage_await(2, turn(200, 0));
    stage[0].is_stalled = true;
    settle_at(dearer, 600);
    settle_at(cheaper, 50);
    stage_pass(2000);
    settle_at(later, 0);
    stage[0].is_stalled = false;
    stage_pass(1000);
    assert_int_equal(left_for(0), 350);
}

static void a_surplus_outlasts_the_decider_that_never_read_it(void **state)
{
    (void)state;
    for (unsigned successor = 1; successor < 3; successor++) {
        stage_open(3, 0);
        struct stage_caller *block = stage_await(1, turn(100, 0));
        stage[0].is_stalled = true;
        settle_at(block, 600);
        stage_crash(0, successor);
        assert_int_equal(left_for(1), 400);
        stage_close(NULL);
    }
}

static void shares_divide_what_is_left_and_count_afterwards(void **state)
{
    (void)state;
    stage_open(2, 2);
    spend(0, 400, 400);
    stage[0].is_stalled = true;
    for (unsigned node = 1; node < 4; node++)
        assert_int_equal(stage_use_up(node, turn(10, 0)), 15);
    stage[0].is_stalled = false;
    stage_pass(1000);
    assert_int_equal(left_for(1), 150);
}

static void the_decider_shows_what_is_left(void **state)
{
    static struct throttle_row rows[THROTTLE_SHOWN_MAX];

    (void)state;
    stage_open(2, 0);
    spend(1, 10, 1200);
    const struct throttle_row *row = &rows[throttles_rows(stage[0].core, stage_clock(0), rows) - 1];
    assert_true(row->decides);
    assert_int_equal(row->quota, 1000);
    assert_int_equal(row->quota_left, -200);
}

static void a_recalled_grant_is_refunded_once(void **state)
{
    (void)state;
    stage_open(3, 0);
    spend(0, 500, 500);
    struct stage_caller *running = stage_await(2, turn(500, 0));
    struct stage_caller *stalled = stage_enter(1, turn(300, -1));
    stage[1].is_stalled = true;
    settle_at(running, 0);
    stage_pass(2000);
    assert_int_equal(left_for(2), 500);
    stalled->is_stuck = true;
    stage[1].is_stalled = false;
    stage_pass(2000);
    assert_int_equal(left_for(2), 500);
}

static void a_charge_in_a_roll_call_is_added_to_the_latest_copy(void **state)
{
    (void)state;
    stage_open(3, 0);
    struct stage_caller *block = stage_await(2, turn(10, 0));
    spend(0, 80, 80);
    stage[0].is_stalled = true;
    stage_elect(1);
    settle_at(block, 60);
    stage[0].is_stalled = false;
    stage_pass(100);
    assert_int_equal(left_for(2), 860);
}

static void a_second_unreachable_decider_brings_no_second_share(void **state)
{
    (void)state;
    stage_open(4, 0);
    stage[3].is_cut_off = true;
    assert_int_equal(stage_use_up(3, turn(10, 0)), 25);
    stage_elect(1);
    assert_int_equal(stage_use_up(3, turn(10, 0)), 0);
    stage[3].is_cut_off = false;
    stage_pass(1000);
    assert_int_equal(left_for(2), 750);
}

static void a_healed_partition_counts_both_sides_and_their_past_once(void **state)
{
    (void)state;
    for (unsigned decider = 0; decider < 4; decider++) {
        stage_open(4, 0);
        spend(0, 230, 230);
        spend(0, 40, 40);       /* the others have not heard of it */
        struct stage_caller *block = stage_await(0, turn(0, 0));
        stage_split(0x3, 0);
        stage_split(0xc, 2);
        settle_at(block, 100);
        spend(1, 500, 150);
        spend(3, 700, 200);
        stage_elect(decider);
        assert_int_equal(left_for(1), 280);
        stage_elect(3 - decider);
        assert_int_equal(left_for(1), 280);
        stage_close(NULL);
    }
}

static void a_healed_partition_counts_both_sides_of_a_burst_too(void **state)
{
    struct throttle_request rated = {.limits = {.interval_us = UNIT_MS * 1000, .burst = 100}};

    (void)state;
    for (unsigned decider = 0; decider < 4; decider++) {
        stage_open(4, 0);
        for (unsigned i = 0; i < 25; i++)
            stage_run(i % 4, rated, THROTTLE_SUCCEEDED);
        stage_split(0x3, 0);
        stage_split(0xc, 2);
        for (unsigned i = 0; i < 60; i++)
            stage_run(i % 4, rated, THROTTLE_SUCCEEDED);
        stage_elect(decider);
        stage_run(1, rated, THROTTLE_SUCCEEDED);
        stage_elect(3 - decider);
        assert_int_equal(stage_use_up(1, rated), 14);
        stage_close(NULL);
    }
}

static void a_refund_on_one_side_of_a_partition_counts(void **state)
{
    (void)state;
    stage_open(2, 0);
    struct stage_caller *block = stage_await(1, turn(800, 0));
    stage_split(0x1, 0);
    stage_split(0x2, 1);
    settle_at(block, 100);
    spend(0, 150, 150);
    stage_elect(0);
    assert_int_equal(left_for(0), 750);
}

static void a_long_partition_leaves_no_debt_for_what_has_refilled(void **state)
{
    struct throttle_request quick = {.limits = {.quota = 1000, .refill_ms = 1000}, .cost = 100, .wait_ms = -1};

    (void)state;
    stage_open(2, 0);
    stage_split(0x1, 0);
    stage_split(0x2, 1);
    for (unsigned i = 0; i < 200; i++)
        stage_run(i % 2, quick, THROTTLE_SUCCEEDED);
    stage_elect(0);
    quick.wait_ms = 1200;
    assert_int_equal(stage_run(1, quick, THROTTLE_SUCCEEDED), THROTTLE_ENTERED);
}

static void refunds_outlast_the_decider_that_never_read_them(void **state)
{
    struct stage_caller *blocks[STAGE_NODES];

    (void)state;
    stage_open(STAGE_NODES, 0);
    for (unsigned node = 1; node < STAGE_NODES; node++)
        blocks[node] = stage_await(node, turn(140, 0));
    stage[0].is_stalled = true;
    for (unsigned node = 1; node < STAGE_NODES; node++)
        settle_at(blocks[node], 10);
    stage_crash(0, 1);
    assert_int_equal(left_for(2), 930);
}

static void a_settlement_counts_once_if_only_its_answer_is_lost(void **state)
{
    (void)state;
    for (uint32_t real_cost = 100; real_cost < 800; real_cost += 600) {
        stage_open(3, 0);
        spend(0, 200, 200);
        struct stage_caller *block = stage_await(1, turn(400, 0));
        stage[0].is_stalled = true;
        settle_at(block, real_cost);
        stage[1].is_stalled = true;
        stage[0].is_stalled = false;
        stage_pass(1);
        stage_crash(0, 2);
        stage[1].is_stalled = false;
        stage_pass(100);
        assert_int_equal(left_for(2), 800 - real_cost);
        stage_close(NULL);
    }
}

static void a_decider_that_wakes_does_not_repeat_its_successors_refund(void **state)
{
    (void)state;
    stage_open(3, 0);
    spend(0, 500, 500);
    struct stage_caller *block = stage_await(2, turn(400, 0));
    stage[0].is_stalled = true;
    settle_at(block, 100);
    stage_pass(2000);
    stage_split(0x6, 1);
    assert_int_equal(left_for(2), 400);
    stage[0].is_stalled = false;
    stage_pass(100);
    stage_elect(0);
    stage_pass(1000);
    assert_int_equal(left_for(2), 400);
}

static void an_outdated_saved_copy_does_not_undo_a_refund(void **state)
{
    struct effects effects;
    uint64_t ttl_ms;

    (void)state;
    stage_open(3, 0);
    struct stage_caller *block = stage_await(2, turn(900, 0));
    struct blob *saved = throttles_save(stage[0].core, stage_clock(0), &ttl_ms);
    stage_crash(0, 1);
    settle_at(block, 100);
    effects_init(&effects);
    throttles_restore(stage[1].core, blob_span(saved), 50, stage_clock(1), &effects);
    effects_deinit(&effects);
    blob_unref(saved);
    assert_int_equal(left_for(2), 900);
}

static void a_bucket_stays_exact_under_more_deciders_than_it_remembers(void **state)
{
    (void)state;
    stage_open(STAGE_NODES, 0);
    for (unsigned round = 0; round < 3 * STAGE_NODES; round++) {
        struct stage_caller *block = stage_await((round + 3) % STAGE_NODES, turn(300, 0));
        stage_elect(round % STAGE_NODES);
        settle_at(block, 10);
    }
    assert_int_equal(left_for(2), 760);
}

static void a_new_guest_beside_a_stalled_decider_shares_what_is_left(void **state)
{
    (void)state;
    stage_open(2, 0);
    spend(1, 700, 700);
    stage[0].is_stalled = true;
    assert_int_equal(stage_use_up(stage_add_guest(0), turn(9, 0)), 11);
}

static void guests_that_come_and_crash_beside_a_stalled_decider_are_counted(void **state)
{
    unsigned entries = 0;

    (void)state;
    stage_open(2, 0);
    spend(1, 400, 400);
    stage[0].is_stalled = true;
    for (unsigned i = 0; i < 6; i++) {
        unsigned guest = stage_add_guest(0);
        entries += stage_use_up(guest, turn(10, 0));
        stage_crash(guest, 0);
    }
    assert_in_range(entries, 40, 60);
    stage_crash(0, 1);
    assert_int_equal(left_for(1), 600 - 10 * entries);
}

static void a_worker_that_leaves_beside_a_stalled_decider_is_counted(void **state)
{
    (void)state;
    stage_open(3, 0);
    spend(2, 400, 400);
    stage[0].is_stalled = true;
    assert_int_equal(stage_use_up(1, turn(10, 0)), 19);
    stage_shut_down(1);
    assert_true(throttles_are_flushed(stage[1].core));
    stage_crash(1, 0);
    stage_crash(0, 2);
    assert_int_equal(left_for(2), 410);
}

static void a_guest_keeps_the_use_that_no_worker_accepts(void **state)
{
    (void)state;
    stage_open(2, 1);
    stage[2].is_cut_off = true;
    assert_int_equal(stage_use_up(2, turn(10, 0)), 33);
    stage_pass(1000);
    stage[2].is_cut_off = false;
    stage_pass(1000);
    assert_int_equal(left_for(0), 670);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORY(the_exit_settles_the_real_cost),
        STORY(a_refund_never_overfills),
        STORY(a_cost_above_the_quota_waits_for_a_full_bucket),
        STORY(units_of_less_than_a_microsecond_are_exact),
        STORY(a_waiter_hopes_for_refunds_and_a_cheaper_one_stays_behind_it),
        STORY(a_block_that_never_begins_costs_nothing),
        STORY(an_entry_and_a_settlement_cost_one_call_each),
        STORY(a_crash_of_the_decider_forgets_a_tenth_at_most),
        STORY(a_crash_forgets_no_more_if_a_member_has_heard_of_a_refund),
        STORY(a_change_of_the_decider_keeps_small_refunds),
        STORY(a_settlement_beside_a_stalled_decider_counts_once),
        cmocka_unit_test(a_surplus_outlasts_the_decider_that_never_read_it),
        STORY(shares_divide_what_is_left_and_count_afterwards),
        STORY(the_decider_shows_what_is_left),
        STORY(a_recalled_grant_is_refunded_once),
        STORY(a_charge_in_a_roll_call_is_added_to_the_latest_copy),
        STORY(a_second_unreachable_decider_brings_no_second_share),
        cmocka_unit_test(a_healed_partition_counts_both_sides_and_their_past_once),
        cmocka_unit_test(a_healed_partition_counts_both_sides_of_a_burst_too),
        STORY(a_refund_on_one_side_of_a_partition_counts),
        STORY(a_long_partition_leaves_no_debt_for_what_has_refilled),
        STORY(refunds_outlast_the_decider_that_never_read_them),
        cmocka_unit_test(a_settlement_counts_once_if_only_its_answer_is_lost),
        STORY(a_decider_that_wakes_does_not_repeat_its_successors_refund),
        STORY(an_outdated_saved_copy_does_not_undo_a_refund),
        STORY(a_bucket_stays_exact_under_more_deciders_than_it_remembers),
        STORY(a_new_guest_beside_a_stalled_decider_shares_what_is_left),
        STORY(guests_that_come_and_crash_beside_a_stalled_decider_are_counted),
        STORY(a_worker_that_leaves_beside_a_stalled_decider_is_counted),
        STORY(a_guest_keeps_the_use_that_no_worker_accepts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
