/* Tests of callers with deadlines, and of runs whose owner is gone (core/cache/takeover.c, peek.c), on simulated
 * time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "sim/fleet.h"

#define TTL 600000u
#define KEY "report"
#define DEADLINE_MS 1000u
#define CALLS_MAX 2048u

static struct fleet *begin(unsigned nodes, uint32_t load_ms, uint64_t seed)
{
    return fleet_new(&(struct fleet_config){.nodes = nodes, .latency_ms = 1, .spread_ms = (uint32_t)(seed % 3),
                                            .load_ms = load_ms, .timeout_ms = 250, .load_timeout_ms = 10000,
                                            .backup = true, .tier = seed % 4 == 3, .seed = seed});
}

static const struct fleet_ask *call(struct fleet *f, unsigned node)
{
    const struct fleet_ask *a = fleet_ask(f, node, KEY, FLEET_LOADS, TTL, 0);

    fleet_run(f, 20);
    return a;
}

static void cancel(struct fleet *f, const struct fleet_ask *a)
{
    fleet_cancel(f, a);
    fleet_run(f, 20);
}

struct traffic {
    unsigned nodes;
    uint32_t run_ms, every_ms;
    uint32_t slow_ms;           /* runs that begin until then outlast their deadline */
    uint64_t seed;              /* 0: the calls come evenly, and to one node after the other */
};

static unsigned pick(uint64_t *state, unsigned count)
{
    *state = *state * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(*state >> 33) % count;
}

/* Run this traffic on a new fleet. Returns the promise that was broken, or NULL. */
static const char *play(struct traffic t)
{
    struct fleet *f = begin(t.nodes, 3 * DEADLINE_MS / 2, t.seed);
    const struct fleet_ask *calls[CALLS_MAX];
    const char *broken = NULL;
    uint64_t start_ms = fleet_now_ms(f), next_ms = start_ms, slow_ended_ms = start_ms, random = t.seed;
    unsigned count = 0, oldest = 0;

    for (uint64_t now_ms = start_ms; now_ms < start_ms + t.slow_ms + 7 * DEADLINE_MS; now_ms++) {
        if (now_ms > start_ms + t.slow_ms)
            fleet_set_load_ms(f, t.run_ms);
        for (; oldest < count && calls[oldest]->asked_ms + DEADLINE_MS <= now_ms; oldest++) {
            const struct fleet_ask *a = calls[oldest];
            if (a->done)
                continue;
            if (a->load_began_ms && a->load_began_ms <= start_ms + t.slow_ms + 1)
                slow_ended_ms = now_ms;
            if (a->asked_ms >= slow_ended_ms + 2 * DEADLINE_MS)
                broken = "a call timed out";
            fleet_cancel(f, a);
        }
        if (now_ms >= next_ms && count < CALLS_MAX) {
            calls[count] = fleet_ask(f, t.seed ? pick(&random, t.nodes) : count % t.nodes, KEY, FLEET_LOADS, TTL, 0);
            count++;
            next_ms = now_ms + (t.seed ? 1 + pick(&random, 2 * t.every_ms) : t.every_ms);
        }
        fleet_run(f, 1);
        unsigned runs = 0;
        for (unsigned i = oldest; i < count; i++)
            runs += calls[i]->load_began_ms && !calls[i]->done;
        broken = runs > 2 ? "more than two runs overlap" : broken;
    }
    fleet_run(f, DEADLINE_MS);
    for (unsigned i = 0; i < t.nodes; i++)
        broken = fleet_flights(f, i) ? "a flight is left" : broken;
    fleet_free(f);
    return broken;
}

static void expect_recovery(struct traffic t)
{
    /* With small limits, an owner has no room for that many waiters, and they run the function themselves. */
    bool has_room = t.nodes == 1 || 2 * DEADLINE_MS / t.every_ms < WAITING_LOADS_MAX;
    const char *broken = has_room ? play(t) : NULL;

    if (broken)
        fail_msg("%s: %u nodes, runs of %u ms, a call each %u ms, slow for %u ms, seed %u", broken, t.nodes,
                 t.run_ms, t.every_ms, t.slow_ms, (unsigned)t.seed);
}

/* Even the newest waiter would have too little time left to take over. */
static void a_long_run_finishes_between_rare_calls(void **state)
{
    (void)state;
    for (unsigned nodes = 1; nodes <= 3; nodes++)
        expect_recovery((struct traffic){.nodes = nodes, .run_ms = 800, .every_ms = 130, .slow_ms = 20});
}

/* Set PEERAGE_TEST_SEEDS=100 to try more seeds. */
static void calls_succeed_two_deadlines_after_the_last_slow_run(void **state)
{
    static const uint32_t nodes[] = {1, 2, 4, 16}, runs[] = {100, 600, 900}, gaps[] = {10, 33, 130, 450, 1000};
    const char *wanted = getenv("PEERAGE_TEST_SEEDS");
    size_t cases = ARRAY_COUNT(nodes) * ARRAY_COUNT(runs) * ARRAY_COUNT(gaps);      /* pairwise coprime */

    (void)state;
    for (size_t i = 0; i < cases * (wanted ? strtoul(wanted, NULL, 10) : 2); i++) {
        expect_recovery((struct traffic){.nodes = nodes[i % ARRAY_COUNT(nodes)], .run_ms = runs[i % ARRAY_COUNT(runs)],
                                         .every_ms = gaps[i % ARRAY_COUNT(gaps)], .slow_ms = i % 7 < 4 ? 20 : 2500,
                                         .seed = i / cases});
    }
}

/* Each of the four callers is at any of three nodes. */
static void one_new_caller_runs_beside_the_waiter_and_answers_all(void **state)
{
    (void)state;
    for (unsigned at = 0; at < 81; at++) {
        struct fleet *f = begin(3, 5000, 0);
        const struct fleet_ask *first = call(f, at % 3), *waiter = call(f, at / 3 % 3);
        cancel(f, first);
        fleet_set_load_ms(f, 100);
        const struct fleet_ask *hedge = call(f, at / 9 % 3), *later = call(f, at / 27);
        fleet_run(f, 200);
        assert_true(waiter->load_began_ms && hedge->load_began_ms && !later->load_began_ms);
        assert_string_equal(later->value, KEY "#1");
        assert_true(fleet_holds(f, fleet_rank(f, KEY, 0), KEY));
        fleet_free(f);
    }
}

static void a_delete_outdates_the_hedge_too(void **state)
{
    (void)state;
    for (unsigned at = 0; at < 9; at++) {
        struct fleet *f = begin(3, 5000, 0);
        const struct fleet_ask *first = call(f, at % 3);
        call(f, at % 3);
        cancel(f, first);
        fleet_set_load_ms(f, 100);
        const struct fleet_ask *hedge = call(f, at / 3);
        fleet_delete(f, 0, KEY);
        fleet_run(f, 200);
        assert_true(hedge->done);
        for (unsigned i = 0; i < 3; i++)
            assert_false(fleet_holds(f, i, KEY));
        fleet_free(f);
    }
}

static void a_waiter_runs_after_the_hedge_has_stalled_or_died(void **state)
{
    (void)state;
    for (unsigned dies = 0; dies < 2; dies++) {
        struct fleet *f = begin(3, 500, 0);
        unsigned owner = fleet_rank(f, KEY, 0), other = fleet_rank(f, KEY, 1);
        const struct fleet_ask *first = call(f, owner), *second = call(f, owner), *patient = call(f, owner);
        cancel(f, first);
        assert_true(call(f, other)->load_began_ms);
        cancel(f, second);
        assert_false(patient->load_began_ms);
        if (dies)
            fleet_kill(f, other);
        else
            fleet_silence(f, other, true);
        fleet_run(f, 2000);
        assert_int_equal(patient->outcome, OUTCOME_VALUE);
        fleet_free(f);
    }
}

static void a_run_outlives_the_owner_that_permitted_it(void **state)
{
    (void)state;
    for (unsigned at = 0; at < 32; at++) {
        struct fleet *f = begin(4, 1000, 0);
        unsigned owner = fleet_rank(f, KEY, 0), holder = at % 4, other = at / 4 % 4;
        if (holder != owner && other != owner) {
            call(f, holder);
            fleet_kill(f, owner);
            if (at / 16)
                fleet_set_all_members(f, 15u & ~(1u << owner));
            const struct fleet_ask *a = call(f, other);
            fleet_run(f, 1500);
            assert_string_equal(a->value, KEY "#1");
            assert_int_equal(fleet_loads(f, KEY), 1);
        }
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_long_run_finishes_between_rare_calls),
        cmocka_unit_test(calls_succeed_two_deadlines_after_the_last_slow_run),
        cmocka_unit_test(one_new_caller_runs_beside_the_waiter_and_answers_all),
        cmocka_unit_test(a_delete_outdates_the_hedge_too),
        cmocka_unit_test(a_waiter_runs_after_the_hedge_has_stalled_or_died),
        cmocka_unit_test(a_run_outlives_the_owner_that_permitted_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
