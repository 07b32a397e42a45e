/* Tests of handoffs that a slow link or a crash cuts short: which set values arrive, and who reports the others. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/replication/leaving.h"
#include "sim/fleet_gossip.h"

#define VALUE_BYTES 2000u
#define SESSIONS 600u
#define TTL_MS 3600000u
#define CALM_MS 15000u
#define BYTES_PER_MS 400u       /* the sessions need over 3 s */

static const unsigned one_each[] = {0, 1, 2, 3};
static const unsigned two_each[] = {0, 0, 1, 1};

static struct fleet *fleet_with_sessions(const unsigned hosts[4], uint32_t nodes, unsigned sessions)
{
    const struct fleet_config config = {.nodes = 4, .latency_ms = 1, .timeout_ms = 250, .load_timeout_ms = 10000,
                                        .backup = true, .seed = 1};
    struct fleet *f = fleet_on_hosts(&config, hosts, NULL);
    char key[32], value[VALUE_BYTES];

    fleet_boot(f, nodes);
    fleet_run(f, CALM_MS);
    for (unsigned k = 0; k < sessions; k++) {
        snprintf(key, sizeof key, "(sessions=%u", k);
        snprintf(value, sizeof value, "%-*u", (int)sizeof value - 1, k);
        fleet_set(f, 0, key, value, TTL_MS);
        fleet_run(f, 5);
    }
    fleet_run(f, CALM_MS);
    return f;
}

static unsigned count_missing(struct fleet *f, uint32_t nodes)
{
    unsigned missing = 0;
    char key[32];

    for (unsigned k = 0; k < SESSIONS; k++) {
        bool is_held = false;
        snprintf(key, sizeof key, "(sessions=%u", k);
        FLEET_EACH(i, nodes)
            is_held |= fleet_holds(f, i, key);
        missing += !is_held;
    }
    return missing;
}

/* Start nodes behind a slow link, and return as soon as they own keys. */
static void join_slowly(struct fleet *f, uint32_t nodes)
{
    fleet_slow_down(f, fleet_running(f), BYTES_PER_MS);
    fleet_boot(f, nodes);
    for (unsigned ms = 0; !fleet_agrees(f, fleet_running(f)); ms++) {
        assert_true(ms < CALM_MS);
        fleet_run(f, 1);
    }
}

/* Kill the nodes, and return whether a survivor reports that values may be lost. */
static bool crash_is_reported(struct fleet *f, uint32_t nodes)
{
    uint64_t reports = 0;

    fleet_crash(f, nodes);
    fleet_run(f, CALM_MS);
    FLEET_EACH(i, fleet_running(f))
        reports += replication_stats(node_replication(fleet_node(f, i)), fleet_now_ms(f)).replica_pairs_lost;
    return reports > 0;
}

static void set_values_pass_a_link_that_is_too_slow_for_one_burst(void **state)
{
    struct fleet *f = fleet_with_sessions(one_each, 1, SESSIONS);

    (void)state;
    join_slowly(f, 2);
    fleet_shut_down(f, 1);
    fleet_run(f, CALM_MS);
    assert_int_equal(count_missing(f, 2), 0);
    fleet_free(f);
}

static void a_leaving_node_counts_the_set_values_that_have_not_arrived(void **state)
{
    const unsigned unacknowledged_max = SESSIONS / 8;
    struct fleet *f = fleet_with_sessions(one_each, 1, SESSIONS);

    (void)state;
    join_slowly(f, 2);
    fleet_shut_down(f, 1);
    fleet_run(f, 2000);
    unsigned missing = count_missing(f, 2);
    assert_in_range(missing, SESSIONS / 4, SESSIONS * 3 / 4);
    uint64_t counted = handoff_count_stranded_sets(node_replication(fleet_node(f, 0)));
    assert_in_range(counted, missing, missing + unacknowledged_max);
    fleet_free(f);
}

static void a_crash_during_a_handoff_is_reported_if_it_loses_values(void **state)
{
    static const struct {
        const unsigned *hosts;
        uint32_t old, fresh, killed, after_ms;
        bool loses;
    } cases[] = {
        {one_each, 1, 2, 1, 0, true},           /* the only old worker */
        {one_each, 1, 6, 1, 500, true},         /* the same, with two new ones */
        {two_each, 3, 12, 3, 0, true},          /* the only old host */
        {one_each, 3, 4, 3, 0, true},           /* both old hosts */
        {one_each, 1, 2, 1, CALM_MS, false},    /* the only old worker, after its handoff */
        {one_each, 1, 6, 2, 500, false},        /* one of two new workers */
        {one_each, 3, 4, 1, 0, false},          /* one of two old hosts */
        {two_each, 7, 8, 3, 0, false},          /* the same, with two workers */
        {two_each, 3, 12, 1, 0, false},         /* one of two workers of the only old host */
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct fleet *f = fleet_with_sessions(cases[i].hosts, cases[i].old, SESSIONS);
        join_slowly(f, cases[i].fresh);
        fleet_run(f, cases[i].after_ms);
        bool is_reported = crash_is_reported(f, cases[i].killed);
        unsigned missing = count_missing(f, fleet_running(f));
        if (is_reported != cases[i].loses || (missing > 0) != cases[i].loses)
            fail_msg("case %zu: %u values are lost, and reported is %d", i, missing, is_reported);
        fleet_free(f);
    }
}

static void a_worker_that_still_joins_reports_a_crash_only_if_there_were_set_values(void **state)
{
    (void)state;
    for (unsigned sessions = 0; sessions < 2; sessions++) {
        struct fleet *f = fleet_with_sessions(one_each, 1, sessions);
        fleet_boot(f, 2);
        fleet_run(f, 100);
        assert_false(fleet_agrees(f, 3));
        assert_int_equal(crash_is_reported(f, 1), sessions > 0);
        fleet_free(f);
    }
}

static uint64_t last_mark_of(struct fleet *f, unsigned i)
{
    return store_marks(cache_store(node_cache(fleet_node(f, i))))->last_id;
}

/* The seeds draw the clocks. If the heir's is behind, its first request for the marks is refused as late. The worker's
 * goodbye may also overtake the answer to the second. */
static void the_last_worker_stays_until_its_heir_has_the_marks(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        const struct fleet_config config = {.nodes = 3, .latency_ms = 3, .spread_ms = 4, .skew_ms = 5000,
                                            .timeout_ms = 250, .load_timeout_ms = 10000, .backup = true, .seed = seed};
        struct fleet *f = fleet_on_hosts(&config, two_each, NULL);
        fleet_boot(f, 6);
        fleet_run(f, CALM_MS);
        fleet_mark(f, 1, "pages");
        fleet_set(f, 1, "(sessions=1", "ann", TTL_MS);
        fleet_run(f, CALM_MS);
        uint64_t mark = last_mark_of(f, 1);
        assert_int_not_equal(mark, 0);

        fleet_shut_down(f, 4);
        fleet_run(f, CALM_MS);
        fleet_shut_down(f, 2);
        fleet_run(f, 100);
        fleet_boot(f, 1);
        fleet_run(f, CALM_MS);
        assert_int_equal(fleet_running(f), 1);
        assert_true(fleet_holds(f, 0, "(sessions=1"));
        assert_int_equal(last_mark_of(f, 0), mark);
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(set_values_pass_a_link_that_is_too_slow_for_one_burst),
        cmocka_unit_test(a_leaving_node_counts_the_set_values_that_have_not_arrived),
        cmocka_unit_test(a_crash_during_a_handoff_is_reported_if_it_loses_values),
        cmocka_unit_test(a_worker_that_still_joins_reports_a_crash_only_if_there_were_set_values),
        cmocka_unit_test(the_last_worker_stays_until_its_heir_has_the_marks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
