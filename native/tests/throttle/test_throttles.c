/* Tests throttles in simulated time: seeded runs, and cases that need an exact clock or a failing allocation. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/memory.h"
#include "sim/throttle_chaos.h"
#include "sim/throttle_net.h"
#include "tests/support/seeds.h"

static struct throttle_net net;

static void pass(unsigned ms)
{
    while (ms--)
        throttle_net_step(&net);
}

/* Start a worker, which decides, and a guest. Returns the guest if `is_guest`, and else the worker. */
static struct throttle_node *start(bool is_guest)
{
    throttle_net_init(&net, 1, 0);
    throttle_net_start(&net, &net.nodes[0], false);
    throttle_net_start(&net, &net.nodes[1], true);
    pass(THROTTLE_NET_GOSSIP_MS);
    return &net.nodes[is_guest];
}

static struct throttle_ticket *enter(struct throttle_node *node, struct throttle_limits limits, int64_t wait_ms)
{
    struct throttle_request request = {.name = span_text("origin"), .limits = limits, .wait_ms = wait_ms};
    struct throttle_ticket *ticket = throttles_enter(node->core, &request, throttle_net_clock(&net, node), &net.effects);

    throttles_tick(node->core, throttle_net_clock(&net, node), &net.effects);
    mem_fail_after(-1);
    throttle_net_carry(&net, node);
    return ticket;
}

static enum throttle_answer claim(struct throttle_node *node, struct throttle_ticket *ticket)
{
    enum throttle_answer answer = throttles_claim(node->core, ticket, throttle_net_clock(&net, node), &net.effects).answer;

    throttle_net_carry(&net, node);
    return answer;
}

static void give_back(struct throttle_node *node, struct throttle_ticket *ticket)
{
    throttles_exit(node->core, ticket, THROTTLE_ABANDONED, throttle_net_clock(&net, node), &net.effects);
    throttle_net_carry(&net, node);
}

/* Let time pass for callers that claim their grants in time. */
static void pass_claiming(struct throttle_node *node, struct throttle_ticket **tickets, size_t count, unsigned ms)
{
    for (; ms; ms -= 10) {
        pass(10);
        for (size_t i = 0; i < count; i++)
            claim(node, tickets[i]);
    }
}

static void the_limits_hold_under_faults(void **state)
{
    (void)state;
    assert_int_equal(throttle_chaos(1, SEEDS_OF(60u), 0, stdout), 0);
}

static void the_simulator_notices_each_missing_rule(void **state)
{
    (void)state;
    for (unsigned rule = 1; rule <= THROTTLE_RULE_COUNTS && BREAKS_RULES; rule *= 2) {
        uint64_t seed = 1;
        while (!throttle_chaos(seed, 1, rule, NULL)) {
            if (++seed > 500)
                fail_msg("no seed misses the rule %u", rule);
        }
    }
}

static void a_queue_uses_the_whole_rate_and_refuses_the_rest_at_once(void **state)
{
    struct throttle_node *node = start(false);
    struct throttle_ticket *tickets[400];
    struct throttle_limits limits = {.interval_us = 3334, .burst = 1};

    (void)state;
    give_back(node, enter(node, limits, 0));
    pass(100);
    for (size_t i = 0; i < ARRAY_COUNT(tickets); i++)
        tickets[i] = enter(node, limits, 1000);
    assert_int_equal(throttles_stats(node->core).counts.refused, 99);
    pass_claiming(node, tickets, ARRAY_COUNT(tickets), 1000);
    assert_int_equal(throttles_stats(node->core).counts.running, 301);
    for (size_t i = 0; i < ARRAY_COUNT(tickets); i++)
        give_back(node, tickets[i]);
    throttle_net_deinit(&net);
}

static void callers_that_wake_late_do_not_begin_together(void **state)
{
    struct throttle_node *node = start(false);
    struct throttle_ticket *tickets[10];
    unsigned entered = 0;

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(tickets); i++)
        tickets[i] = enter(node, (struct throttle_limits){.interval_us = 50000, .burst = 1}, -1);
    pass(900);
    for (size_t i = 0; i < ARRAY_COUNT(tickets); i++) {
        entered += claim(node, tickets[i]) == THROTTLE_ENTERED;
        give_back(node, tickets[i]);
    }
    assert_int_equal(entered, 1);
    throttle_net_deinit(&net);
}

static void a_session_may_begin_with_many_pages(void **state)
{
    struct throttle_node *guest = start(true);
    struct throttle_ticket *tickets[3000];

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(tickets); i++)
        tickets[i] = enter(guest, (struct throttle_limits){.concurrency = 2000, .burst = 1}, -1);
    pass_claiming(guest, tickets, ARRAY_COUNT(tickets), 1000);
    throttle_net_start(&net, &net.nodes[2], false);
    pass(THROTTLE_NET_GOSSIP_MS);
    throttle_net_stop(&net, &net.nodes[0]);
    give_back(guest, tickets[0]);
    pass_claiming(guest, tickets + 1, ARRAY_COUNT(tickets) - 1, 1000);
    for (size_t i = 1; i < ARRAY_COUNT(tickets); i++) {
        assert_int_equal(claim(guest, tickets[i]), i <= 2000 ? THROTTLE_ENTERED : THROTTLE_PENDING);
        give_back(guest, tickets[i]);
    }
    throttle_net_deinit(&net);
}

static void a_failed_allocation_loses_no_slot_and_no_caller(void **state)
{
    (void)state;
    for (long passing = 0; passing < 24; passing++) {
        struct throttle_node *node = start(passing % 2);
        struct throttle_limits one = {.concurrency = 1, .burst = 1};
        mem_fail_after(passing / 2);
        struct throttle_ticket *ticket = enter(node, one, 0);
        pass_claiming(node, &ticket, ticket != NULL, 1000);
        if (ticket) {
            assert_int_not_equal(claim(node, ticket), THROTTLE_PENDING);
            give_back(node, ticket);
        }
        ticket = enter(node, one, 0);
        pass_claiming(node, &ticket, 1, 1000);
        assert_int_equal(claim(node, ticket), THROTTLE_ENTERED);
        give_back(node, ticket);
        throttle_net_deinit(&net);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_limits_hold_under_faults),
        cmocka_unit_test(the_simulator_notices_each_missing_rule),
        cmocka_unit_test(a_queue_uses_the_whole_rate_and_refuses_the_rest_at_once),
        cmocka_unit_test(callers_that_wake_late_do_not_begin_together),
        cmocka_unit_test(a_session_may_begin_with_many_pages),
        cmocka_unit_test(a_failed_allocation_loses_no_slot_and_no_caller),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
