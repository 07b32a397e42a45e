/* Tests of which hosts count as lost, and of when their return is reported. */
#include "core/membership/splits.h"
#include "tests/support/swim_desk.h"

struct scene {
    struct desk desk;
    struct splits splits;
};

/* Let time pass without probes, which nobody would answer. */
static void pass(struct scene *s, uint64_t ms)
{
    s->desk.swim->now_ms = s->desk.now_ms += ms;
    swim_missing_tick(s->desk.swim);
    splits_follow(&s->splits, s->desk.swim);
}

/* Let host 2 tell what has become of a host's worker. Each that comes is a new process. */
static void hear(struct scene *s, uint32_t host, enum swim_state state)
{
    struct member_update u = desk_about(host, state, 1);
    const struct member *known = swim_find(s->desk.swim, &u.m.addr);

    if (known) {
        u.m.node_id = known->node_id + (state == SWIM_ALIVE ? 1000 : 0);
        u.m.started_ms = known->started_ms + (state == SWIM_ALIVE);
    }
    desk_gossip(&s->desk, 2, u);
    pass(s, 500);
}

/* Set up hosts 1 to 4. PEERS has an entry for each, or one name for all. */
static void open_scene(struct scene *s, bool has_one_name)
{
    struct swim_config config = desk_config();
    struct addr hosts[] = {desk_host(1), desk_host(2), desk_host(3), desk_host(4)};

    memset(s, 0, sizeof *s);
    config.entry_count = has_one_name ? 1 : 4;
    desk_open_with(&s->desk, &config);
    for (size_t i = 0; i < config.entry_count; i++)
        assert_int_equal(swim_set_seed(s->desk.swim, i + 1, &hosts[i], has_one_name ? 4 : 1), 0);
    desk_pass(&s->desk, 2500);
    pass(s, 500);
    assert_int_equal(s->splits.lost, has_one_name ? 0 : 3);
    for (uint32_t host = 2; host <= 4; host++)
        hear(s, host, SWIM_ALIVE);
    assert_true(!s->splits.lost && !s->splits.returns);
}

static void only_a_silent_host_is_lost_and_only_a_long_absence_is_reported(void **state)
{
    (void)state;
    for (unsigned bits = 0; bits < 8; bits++) {
        bool is_silent = bits & 1, is_long = bits & 2;
        struct scene s;
        open_scene(&s, bits & 4);
        hear(&s, 3, is_silent ? SWIM_DEAD : SWIM_LEFT);
        pass(&s, is_long ? SPLIT_MS : SPLIT_MS / 2);
        assert_int_equal(s.splits.lost, is_silent);
        assert_int_equal(s.splits.returns, 0);
        hear(&s, 3, SWIM_ALIVE);
        pass(&s, SPLIT_MS);
        assert_int_equal(s.splits.lost, 0);
        assert_int_equal(s.splits.returns, is_long);
        desk_close(&s.desk);
    }
}

static void each_host_has_its_own_time_and_may_be_replaced(void **state)
{
    struct scene s;

    (void)state;
    open_scene(&s, false);
    hear(&s, 3, SWIM_DEAD);
    pass(&s, SPLIT_MS);
    hear(&s, 4, SWIM_LEFT);
    hear(&s, 4, SWIM_ALIVE);
    hear(&s, 4, SWIM_LEFT);
    assert_int_equal(s.splits.returns, 0);
    hear(&s, 5, SWIM_ALIVE);
    assert_int_equal(s.splits.returns, 1);
    desk_close(&s.desk);
}

static void a_new_worker_learns_from_the_tombstone_how_long_a_host_is_missing(void **state)
{
    struct scene s;

    (void)state;
    open_scene(&s, false);
    hear(&s, 3, SWIM_LEFT);
    memset(&s.splits, 0, sizeof s.splits);
    pass(&s, SPLIT_MS);
    hear(&s, 3, SWIM_ALIVE);
    assert_int_equal(s.splits.returns, 1);
    desk_close(&s.desk);
}

static void a_pod_that_dns_forgets_is_reported_unless_it_has_left_gracefully(void **state)
{
    struct addr rest[] = {desk_host(1), desk_host(2), desk_host(3)};

    (void)state;
    for (unsigned is_silent = 0; is_silent < 2; is_silent++) {
        struct scene s;
        open_scene(&s, true);
        hear(&s, 4, is_silent ? SWIM_DEAD : SWIM_LEFT);
        pass(&s, SPLIT_MS);
        assert_int_equal(swim_set_seed(s.desk.swim, 1, rest, ARRAY_COUNT(rest)), 0);
        pass(&s, 500);
        assert_int_equal(s.splits.lost, 0);
        assert_int_equal(s.splits.returns, is_silent);
        desk_close(&s.desk);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_silent_host_is_lost_and_only_a_long_absence_is_reported),
        cmocka_unit_test(each_host_has_its_own_time_and_may_be_replaced),
        cmocka_unit_test(a_new_worker_learns_from_the_tombstone_how_long_a_host_is_missing),
        cmocka_unit_test(a_pod_that_dns_forgets_is_reported_unless_it_has_left_gracefully),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
