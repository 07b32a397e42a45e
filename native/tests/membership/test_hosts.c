/* Tests of membership for whole hosts that start late, are lost, or have their clock corrected. */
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

/* Set up two hosts: one with node 0, and one with five other nodes. */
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

/* The small host is cut off, so its verdict that the large one is dead is wrong. */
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
    d.swim->admitted = true;        /* as if a sibling had admitted it */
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
    /* The other process lives, and has done the same, so one of the two must give way. */
    before.m.started_ms += 2;
    desk_gossip(&d, 2, before);
    assert_int_equal(swim_phase(d.swim), SWIM_PHASE_GONE);
    desk_close(&d);
}

/* Set up a node on host 1 with these entries of PEERS, workers and guests. Each digit stands for a host, and `?` for
 * a name that does not resolve. */
static void open_with_peers(struct desk *d, const char *entries, const char *workers, const char *guests)
{
    struct swim_config config = desk_config();

    config.entry_count = strlen(entries);
    desk_open_with(d, &config);
    for (size_t i = 0; entries[i]; i++) {
        struct addr addr = desk_host((uint32_t)(entries[i] - '0'));
        addr.port = (uint16_t)(addr.port + i);
        if (entries[i] == '?')
            swim_seed_unresolved(d->swim, i + 1);
        else
            assert_int_equal(swim_set_seed(d->swim, i + 1, &addr, 1), 0);
    }
    desk_pass(d, 2500);
    for (uint32_t k = 2; k <= 9; k++) {
        struct member_update u = desk_about(k, SWIM_ALIVE, 1);
        u.m.flags = strchr(guests, (int)('0' + k)) ? SWIM_GUEST : 0;
        if (u.m.flags || strchr(workers, (int)('0' + k)))
            desk_gossip(d, k, u);
    }
    desk_pass(d, 1500);
}

static void missing_hosts_are_the_entries_without_a_worker_less_the_unnamed_hosts(void **state)
{
    static const struct {
        const char *entries, *workers, *guests;
        unsigned missing;
    } cases[] = {
        {"1234", "234", "", 0}, {"1234", "2", "", 2}, {"1234", "2", "3", 2}, {"1233", "2", "", 1},
        {"1234", "25", "", 1},  {"1234", "567", "", 0}, {"12", "2567", "", 0}, {"234", "2", "", 1},
        {"12?", "2", "", 1},    {"1", "", "", 0},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct desk d;
        open_with_peers(&d, cases[i].entries, cases[i].workers, cases[i].guests);
        if (swim_hosts_missing(d.swim) != cases[i].missing)
            fail_msg("case %zu: %u are missing", i, swim_hosts_missing(d.swim));
        assert_false(desk_logged(&d, SWIM_LOG_HOSTS_MISSING));
        desk_close(&d);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hosts_keep_their_promises),
        cmocka_unit_test(missing_hosts_are_the_entries_without_a_worker_less_the_unnamed_hosts),
        cmocka_unit_test(one_worker_buries_a_large_host_at_once),
        cmocka_unit_test(its_verdict_kills_nobody_when_the_network_heals),
        cmocka_unit_test(a_new_host_outlives_a_predecessor_with_a_later_start),
        cmocka_unit_test(a_predecessor_from_the_future_does_not_take_the_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
