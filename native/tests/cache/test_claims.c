/* The rules of core/cache/claims.h, in the simulator: first a story for each, and then random faults (sim/claim_faults.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/cache/posts.h"
#include "sim/fleet.h"
#include "sim/write_chaos.h"
#include "tests/support/seeds.h"

#define KEY "pages:peerage.http:=home"
#define TTL_MS 3600000u
#define LOAD_MS 50u
#define LOAD_TIMEOUT_MS 10000u
#define NODES 5u
#define ALL ((1u << NODES) - 1)

static const struct fleet_config usual = {
    .nodes = NODES, .latency_ms = 2, .load_ms = LOAD_MS, .timeout_ms = 250, .load_timeout_ms = LOAD_TIMEOUT_MS, .backup = true,
    .on_one_host = true, .windows = ALL, .ring_bytes = 4096, .seed = 1,
};

/* A fleet, and the roles of its nodes for KEY. */
struct scene {
    struct fleet *fleet;
    unsigned owner, backup, claimer, other;
};

static struct scene settled(const struct fleet_config *config)
{
    struct fleet *f = fleet_new(config);

    fleet_run(f, 2 * LOAD_TIMEOUT_MS);
    return (struct scene){f, fleet_rank(f, KEY, 0), fleet_rank(f, KEY, 1), fleet_rank(f, KEY, 2), fleet_rank(f, KEY, 3)};
}

static struct scene without_rules(unsigned broken_rules)
{
    struct fleet_config config = usual;

    config.broken_post_rules = broken_rules;
    return settled(&config);
}

static const struct fleet_ask *ask(const struct scene *s, unsigned node)
{
    return fleet_ask(s->fleet, node, KEY, FLEET_LOADS, TTL_MS, 0);
}

static const struct fleet_ask *await(const struct scene *s, const struct fleet_ask *call)
{
    for (unsigned ms = 0; !call->done && ms < 4 * LOAD_TIMEOUT_MS; ms++)
        fleet_run(s->fleet, 1);
    assert_true(call->done);
    return call;
}

/* Make every node read the posts, and then let time pass. In the simulator, an idle node reads none. */
static void let_all_read(const struct scene *s, uint32_t then_ms)
{
    for (unsigned i = 0; i < NODES; i++)
        await(s, fleet_ask(s->fleet, i, "pages=other", 0, TTL_MS, 0));
    fleet_run(s->fleet, then_ms);
}

static void delete(const struct scene *s)
{
    assert_true(fleet_write(s->fleet, s->backup, &(struct fleet_write){WRITE_DELETE, KEY, .needs_no_owner = true})->done);
    fleet_run(s->fleet, 1);
}

/* Let two nodes ask for the key in turn, and return how many requests that took. */
static size_t requests_of(const struct fleet_config *config, const char *key)
{
    struct scene s = settled(config);
    size_t before = fleet_requests(s.fleet);

    for (unsigned rank = 2; rank <= 3; rank++) {
        const struct fleet_ask *call = fleet_ask(s.fleet, fleet_rank(s.fleet, key, rank), key, FLEET_LOADS, TTL_MS, 0);
        assert_int_equal(await(&s, call)->outcome, OUTCOME_VALUE);
    }
    size_t requests = fleet_requests(s.fleet) - before;
    let_all_read(&s, 1000);
    assert_int_equal(fleet_loads(s.fleet, key), 1);
    assert_true(fleet_holds(s.fleet, fleet_rank(s.fleet, key, 0), key));
    assert_true(fleet_holds(s.fleet, fleet_rank(s.fleet, key, 1), key));
    fleet_free(s.fleet);
    return requests;
}

static void an_unclaimed_miss_asks_nobody_and_nor_does_the_next_worker(void **state)
{
    (void)state;
    assert_int_equal(requests_of(&usual, KEY), 0);
}

static void a_result_without_room_is_pushed(void **state)
{
    struct fleet_config config = usual;

    (void)state;
    config.ring_bytes = 128;
    assert_true(requests_of(&config, KEY) > 0);
}

static void the_owner_is_asked_where_claims_do_not_hold(void **state)
{
    struct fleet_config with_redis = usual, with_outsider = usual, on_hosts = usual;

    (void)state;
    with_redis.tier = true;
    with_outsider.windows &= ~1u;
    on_hosts.on_one_host = false;
    assert_true(requests_of(&usual, "pages:f:=home") >= 2);
    assert_true(requests_of(&with_redis, KEY) >= 2);
    assert_true(requests_of(&with_outsider, KEY) >= 2);
    assert_true(requests_of(&on_hosts, KEY) >= 2);
}

static void a_killed_claimer_leaves_the_load_to_a_waiter(void **state)
{
    struct scene s = settled(&usual);

    (void)state;
    ask(&s, s.claimer);
    const struct fleet_ask *call = ask(&s, s.other);
    fleet_run(s.fleet, LOAD_MS / 2);
    fleet_kill(s.fleet, s.claimer);
    assert_int_equal(await(&s, call)->outcome, OUTCOME_VALUE);
    assert_true(call->load_began_ms && call->done_ms - call->asked_ms < 3 * LOAD_MS);
    fleet_free(s.fleet);
}

static void a_stalled_claimer_delays_the_others_only_briefly(void **state)
{
    struct scene s = settled(&usual);

    (void)state;
    ask(&s, s.claimer);
    fleet_silence(s.fleet, s.claimer, true);
    const struct fleet_ask *call = await(&s, ask(&s, s.other));
    assert_int_equal(call->outcome, OUTCOME_VALUE);
    assert_true(call->done_ms - call->asked_ms < LOAD_TIMEOUT_MS / 2);
    fleet_free(s.fleet);
}

static void all_workers_together_try_a_failing_load_twice(void **state)
{
    struct scene s = settled(&usual);
    const struct fleet_ask *calls[NODES];

    (void)state;
    fleet_fail_loads(s.fleet, true);
    for (unsigned i = 0; i < NODES; i++)
        calls[i] = ask(&s, (s.claimer + i) % NODES);
    for (unsigned i = 0; i < NODES; i++)
        assert_int_equal(await(&s, calls[i])->outcome, OUTCOME_FAILED);
    assert_int_equal(fleet_loads(s.fleet, KEY), 2);
    fleet_free(s.fleet);
}

static void a_replica_that_reads_late_stores_no_expired_result(void **state)
{
    struct scene s = settled(&usual);

    (void)state;
    await(&s, fleet_ask(s.fleet, s.claimer, KEY, FLEET_LOADS, 100, 0));
    fleet_run(s.fleet, 200);
    assert_string_equal(await(&s, ask(&s, s.owner))->value, KEY "#2");
    fleet_free(s.fleet);
}

/* A replica reads the boards in any order, so it may meet the delete before the result that was deleted. */
static void a_deleted_result_stays_deleted_after_a_pause_beyond_the_horizon(void **state)
{
    struct fleet_config config = usual;

    (void)state;
    config.horizon_ms = 60000;
    for (unsigned rank = 2; rank <= 3; rank++) {
        struct scene s = settled(&config);
        await(&s, ask(&s, fleet_rank(s.fleet, KEY, rank)));
        struct fleet_write write = {WRITE_DELETE, KEY, .needs_no_owner = true};
        assert_true(fleet_write(s.fleet, fleet_rank(s.fleet, KEY, 5 - rank), &write)->done);
        for (unsigned i = 0; i < NODES; i++)
            fleet_silence(s.fleet, i, true);
        fleet_run(s.fleet, 3 * config.horizon_ms);
        for (unsigned i = 0; i < NODES; i++)
            fleet_silence(s.fleet, i, false);
        let_all_read(&s, 100);
        assert_false(fleet_holds(s.fleet, s.owner, KEY));
        assert_false(fleet_holds(s.fleet, s.backup, KEY));
        fleet_free(s.fleet);
    }
}

static void a_worker_that_comes_late_waits_for_a_slow_claim(void **state)
{
    struct scene s = settled(&usual);

    (void)state;
    fleet_set_load_ms(s.fleet, 2000);
    ask(&s, s.claimer);
    ask(&s, s.other);
    fleet_run(s.fleet, 20);
    size_t before = fleet_requests(s.fleet);
    const struct fleet_ask *call = ask(&s, s.backup);
    fleet_run(s.fleet, 400);
    assert_int_equal(fleet_requests(s.fleet) - before, 1);
    assert_string_equal(await(&s, call)->value, KEY "#1");
    fleet_free(s.fleet);
}

static void a_refresh_replaces_the_result_of_an_earlier_claim(void **state)
{
    (void)state;
    for (uint32_t after_ms = LOAD_MS / 2; after_ms < 2 * LOAD_MS; after_ms += LOAD_MS) {
        struct scene s = settled(&usual);
        ask(&s, s.claimer);
        fleet_run(s.fleet, after_ms);
        await(&s, fleet_ask(s.fleet, s.other, KEY, FLEET_LOADS | FLEET_FRESH, TTL_MS, 0));
        fleet_run(s.fleet, 10);
        assert_string_equal(await(&s, ask(&s, s.owner))->value, KEY "#2");
        fleet_free(s.fleet);
    }
}

static void the_replicas_keep_what_a_new_worker_loads_after_a_delete(void **state)
{
    struct scene s = settled(&usual);

    (void)state;
    fleet_kill(s.fleet, s.claimer);
    fleet_set_all_members(s.fleet, ALL & ~(1u << s.claimer));
    fleet_delete(s.fleet, s.owner, KEY);
    fleet_run(s.fleet, 100);
    fleet_start(s.fleet, s.claimer);
    fleet_set_all_members(s.fleet, ALL);
    fleet_run(s.fleet, LOAD_TIMEOUT_MS / 2);
    await(&s, ask(&s, s.claimer));
    let_all_read(&s, 100);
    assert_true(fleet_holds(s.fleet, s.owner, KEY));
    fleet_free(s.fleet);
}

static void a_delete_outdates_a_claimed_load(void **state)
{
    struct scene s = settled(&usual);

    (void)state;
    ask(&s, s.claimer);
    ask(&s, s.other);
    fleet_run(s.fleet, LOAD_MS / 2);
    delete(&s);
    assert_string_equal(await(&s, ask(&s, s.other))->value, KEY "#2");
    for (unsigned i = 0; i < NODES; i++)
        assert_string_equal(await(&s, ask(&s, i))->value, KEY "#2");
    fleet_free(s.fleet);
}

/* Each story below returns whether it has ended badly. */

static void assert_needs_rule(bool (*story)(unsigned broken_rules), enum posts_rule rule)
{
    assert_false(story(0));
    assert_true(story(rule));
}

static bool ends_with_second_load(const struct scene *s, unsigned node)
{
    await(s, ask(s, node));
    bool has_second = fleet_loads(s->fleet, KEY) > 1;
    fleet_free(s->fleet);
    return has_second;
}

static bool two_workers_claim(unsigned broken_rules)
{
    struct scene s = without_rules(broken_rules);

    ask(&s, s.claimer);
    return ends_with_second_load(&s, s.other);
}

static void one_claim_keeps_others_from_loading(void **state)
{
    (void)state;
    assert_needs_rule(two_workers_claim, CLAIMS_RULE_BOARDS);
    assert_needs_rule(two_workers_claim, CLAIMS_RULE_FOLLOW);
}

static bool worker_claims_what_the_owner_loads(unsigned broken_rules)
{
    struct scene s = without_rules(broken_rules);

    ask(&s, s.owner);
    return ends_with_second_load(&s, s.claimer);
}

static void nobody_claims_what_a_replica_has_or_loads(void **state)
{
    (void)state;
    assert_needs_rule(worker_claims_what_the_owner_loads, CLAIMS_RULE_WINDOWS);
}

/* The ring has no room, so the result travels as a PUSH. */
static bool worker_claims_what_is_on_its_way(unsigned broken_rules)
{
    struct fleet_config config = usual;

    config.ring_bytes = 128;
    config.broken_post_rules = broken_rules;
    struct scene s = settled(&config);
    await(&s, ask(&s, s.claimer));
    return ends_with_second_load(&s, s.other);
}

static void a_claim_lasts_until_the_owner_has_the_result(void **state)
{
    (void)state;
    assert_needs_rule(worker_claims_what_is_on_its_way, CLAIMS_RULE_PENDING);
}

/* Only the replicas still remember the delete. */
static bool old_tombstone_refuses_the_result(unsigned broken_rules)
{
    struct scene s = without_rules(broken_rules);

    delete(&s);
    let_all_read(&s, 3 * LOAD_TIMEOUT_MS);
    await(&s, ask(&s, s.claimer));
    fleet_run(s.fleet, 1000);
    return ends_with_second_load(&s, s.owner);
}

static void a_claimed_load_outranks_all_earlier_writes(void **state)
{
    (void)state;
    assert_needs_rule(old_tombstone_refuses_the_result, CLAIMS_RULE_VERSION);
}

static bool post_outlives_forgotten_delete(unsigned broken_rules)
{
    struct scene s = without_rules(broken_rules);

    await(&s, ask(&s, s.claimer));
    delete(&s);
    let_all_read(&s, 3 * LOAD_TIMEOUT_MS);
    return !ends_with_second_load(&s, s.other);
}

static void nobody_takes_a_result_that_is_older_than_its_memory(void **state)
{
    (void)state;
    assert_needs_rule(post_outlives_forgotten_delete, CLAIMS_RULE_MEMORY);
}

/* Random faults. */

static void the_promises_hold_with_all_rules(void **state)
{
    struct write_options options = {.with_posts = true, .with_claims = true, .explains = true, .out = stdout};

    (void)state;
    assert_true(write_chaos(1, SEEDS_OF(12u), &options));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_unclaimed_miss_asks_nobody_and_nor_does_the_next_worker),
        cmocka_unit_test(a_result_without_room_is_pushed),
        cmocka_unit_test(the_owner_is_asked_where_claims_do_not_hold),
        cmocka_unit_test(a_killed_claimer_leaves_the_load_to_a_waiter),
        cmocka_unit_test(a_stalled_claimer_delays_the_others_only_briefly),
        cmocka_unit_test(all_workers_together_try_a_failing_load_twice),
        cmocka_unit_test(a_replica_that_reads_late_stores_no_expired_result),
        cmocka_unit_test(a_deleted_result_stays_deleted_after_a_pause_beyond_the_horizon),
        cmocka_unit_test(a_worker_that_comes_late_waits_for_a_slow_claim),
        cmocka_unit_test(a_refresh_replaces_the_result_of_an_earlier_claim),
        cmocka_unit_test(the_replicas_keep_what_a_new_worker_loads_after_a_delete),
        cmocka_unit_test(a_delete_outdates_a_claimed_load),
        cmocka_unit_test(one_claim_keeps_others_from_loading),
        cmocka_unit_test(nobody_claims_what_a_replica_has_or_loads),
        cmocka_unit_test(a_claim_lasts_until_the_owner_has_the_result),
        cmocka_unit_test(a_claimed_load_outranks_all_earlier_writes),
        cmocka_unit_test(nobody_takes_a_result_that_is_older_than_its_memory),
        cmocka_unit_test(the_promises_hold_with_all_rules),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
