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

static void an_unlisted_host_does_not_hide_a_host_that_had_a_worker(void **state)
{
    struct scene s;

    (void)state;
    open_scene(&s, false);
    hear(&s, 5, SWIM_ALIVE);
    hear(&s, 3, SWIM_DEAD);
    assert_int_equal(s.splits.lost, 1);
    assert_int_equal(swim_hosts_missing(s.desk.swim), 1);
    pass(&s, SPLIT_MS);
    hear(&s, 3, SWIM_ALIVE);
    assert_int_equal(s.splits.lost, 0);
    assert_int_equal(s.splits.returns, 1);
    desk_close(&s.desk);
}

/* Start a node whose PEERS has itself and a name, which stands for `host`, or for nothing if that is 0. */
static void open_with_name(struct scene *s, const char *name, uint32_t host)
{
    struct swim_config config = desk_config();
    struct addr hosts[] = {desk_host(1), desk_host(host)};

    memset(s, 0, sizeof *s);
    config.entry_count = 2;
    desk_open_with(&s->desk, &config);
    assert_int_equal(swim_set_seed(s->desk.swim, 1, &hosts[0], 1), 0);
    swim_seed_unresolved(s->desk.swim, 2);
    listed_hosts_name_entry(s->desk.swim, 2, span_text(name));
    if (host)
        assert_int_equal(swim_set_seed(s->desk.swim, 2, &hosts[1], 1), 0);
    desk_pass(&s->desk, 2500);
}

static void a_graceful_leave_outlasts_a_restart_while_the_host_is_listed(void **state)
{
    static const struct {
        const char *name;
        uint32_t host;
        enum swim_state last;
        unsigned lost;
    } cases[] = {
        {"blue", 3, SWIM_LEFT, 0}, {"blue", 0, SWIM_LEFT, 0}, {"blue", 4, SWIM_LEFT, 1},
        {"red", 0, SWIM_LEFT, 1},  {"blue", 3, SWIM_DEAD, 1}, {"blue", 3, SWIM_ALIVE, 1},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        uint8_t room[LISTED_HOSTS_BYTES_MAX];
        struct scene s;
        open_with_name(&s, "blue", 3);
        hear(&s, 2, SWIM_ALIVE);
        hear(&s, 3, SWIM_ALIVE);
        hear(&s, 3, SWIM_LEFT);
        hear(&s, 3, SWIM_ALIVE);
        hear(&s, 3, cases[i].last);
        struct span file = listed_hosts_encode(listed_hosts_of(s.desk.swim), room);
        desk_close(&s.desk);
        open_with_name(&s, cases[i].name, cases[i].host);
        assert_true(listed_hosts_decode(listed_hosts_of(s.desk.swim), file));
        pass(&s, 500);
        if (s.splits.lost != cases[i].lost)
            fail_msg("case %zu: %u are lost", i, s.splits.lost);
        desk_close(&s.desk);
    }
}

static void a_worker_that_is_killed_while_it_leaves_hides_no_silent_sibling(void **state)
{
    (void)state;
    for (unsigned is_silent = 0; is_silent < 2; is_silent++) {
        struct member_update leaver = desk_about(3, SWIM_DEAD, 1);
        struct scene s;
        open_scene(&s, false);
        hear(&s, 3, is_silent ? SWIM_DEAD : SWIM_LEFT);
        pass(&s, 3000);
        leaver.m.addr.port++;
        leaver.m.node_id += 500;
        leaver.m.flags = SWIM_DRAINING;
        desk_gossip(&s.desk, 2, leaver);
        pass(&s, 500);
        assert_int_equal(s.splits.lost, is_silent);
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
        cmocka_unit_test(an_unlisted_host_does_not_hide_a_host_that_had_a_worker),
        cmocka_unit_test(a_graceful_leave_outlasts_a_restart_while_the_host_is_listed),
        cmocka_unit_test(a_worker_that_is_killed_while_it_leaves_hides_no_silent_sibling),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
