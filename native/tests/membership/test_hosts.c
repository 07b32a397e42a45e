/* Whole hosts: late, lost, or with a corrected clock. */
#include "sim/check.h"
#include "tests/support/swim_desk.h"

#define DAY_MS UINT64_C(86400000)

static void hosts_keep_their_promises(void **state)
{
    uint64_t loss_ms = 0;
    char why[512];
    (void)state;
    for (uint64_t seed = 1; seed <= 8; seed++) {
        if (!sim_host_chaos(seed, &loss_ms, why, sizeof why, NULL))
            fail_msg("seed %llu: %s", (unsigned long long)seed, why);
    }
    assert_true(loss_ms > 0);
}

/* Two hosts: node 0, and five others. */
static void set_up_uneven(struct sim *sim, uint64_t seed)
{
    sim_init(sim, seed, 2);
    for (uint32_t k = 0; k < 6; k++)
        sim_start(sim, sim_add(sim, k > 0, k), NULL, 0);
    sim_converge(sim);
    sim_run(sim, 3000);
}

static void one_worker_buries_a_large_host_at_once(void **state)
{
    struct sim sim;
    (void)state;
    set_up_uneven(&sim, 1);
    for (uint32_t k = 1; k < 6; k++)
        sim_vanish(&sim, k);
    assert_true(sim_run_until_agreed(&sim, 7500, NULL));
    sim_deinit(&sim);
}

/* It was the small host that was cut off. */
static void its_verdict_kills_nobody_when_the_network_heals(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct sim sim;
        set_up_uneven(&sim, seed);
        sim.nodes[0].side = 1;
        sim_run(&sim, 7500);
        assert_int_equal(swim_live(sim.nodes[0].swim), 1);
        uint64_t deaths = sim.counts.false_deaths;
        sim_mend(&sim);
        assert_true(sim_run_until_agreed(&sim, 30000, NULL));
        assert_int_equal(sim.counts.false_deaths, deaths);
        sim_deinit(&sim);
    }
}

static void a_new_host_outlives_a_predecessor_with_a_later_start(void **state)
{
    struct desk d;
    struct swim_config config = desk_config();
    (void)state;
    config.flags |= SWIM_NEW_HOST;
    desk_open_with(&d, &config);
    d.swim->admitted = true;        /* by a sibling */
    struct member_update before = desk_about(1, SWIM_ALIVE, 5);
    before.m.node_id = 77;
    before.m.started_ms = WALL + 5000;
    desk_gossip(&d, 2, before);
    assert_true(swim_self(d.swim)->started_ms == WALL + 5001);
    desk_close(&d);
}

static void a_predecessor_from_the_future_does_not_take_the_address(void **state)
{
    struct desk d;
    (void)state;
    desk_with_members(&d, 3);
    d.swim->admitted = true;
    struct member_update before = desk_about(1, SWIM_ALIVE, 5);
    before.m.node_id = 77;
    before.m.started_ms = WALL + DAY_MS;
    desk_gossip(&d, 2, before);
    assert_int_equal(swim_phase(d.swim), SWIM_PHASE_READY);
    assert_true(swim_self(d.swim)->started_ms == WALL + DAY_MS + 1);
    /* It lives, and has done the same: one of the two gives way. */
    before.m.started_ms += 2;
    desk_gossip(&d, 2, before);
    assert_int_equal(swim_phase(d.swim), SWIM_PHASE_GONE);
    desk_close(&d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hosts_keep_their_promises),
        cmocka_unit_test(one_worker_buries_a_large_host_at_once),
        cmocka_unit_test(its_verdict_kills_nobody_when_the_network_heals),
        cmocka_unit_test(a_new_host_outlives_a_predecessor_with_a_later_start),
        cmocka_unit_test(a_predecessor_from_the_future_does_not_take_the_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
