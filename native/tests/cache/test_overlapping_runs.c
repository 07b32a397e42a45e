/* Tests of several runs of one key that overlap, and end in any order. Each run has a given fate. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "sim/fleet.h"
#include "sim/function_chaos.h"

#define KEY "feed=1+news"
#define LOAD_TIMEOUT 1000u
#define HOUR 3600000u
#define RETURNS(ms) {.takes_ms = (ms), .kept_ms = HOUR}
#define FAILS(ms) {.takes_ms = (ms), .fails = true}

enum rank { OWNER, BACKUP, THIRD };

struct story {
    struct fleet_fate fates[8];         /* of the runs, in their order */
    bool has_redis;
    unsigned runs;
    struct fleet *fleet;
    unsigned nodes[3];                  /* by rank */
};

static struct fleet_fate next_fate(void *context, unsigned node, const char *key, const struct fleet_ask *caller)
{
    struct story *s = context;
    struct fleet_fate fate = s->fates[s->runs];

    (void)node;
    (void)key;
    (void)caller;
    assert_true(fate.takes_ms);         /* else this run is one too many */
    fate.number = s->runs++;
    return fate;
}

static void begin(struct story *s)
{
    s->fleet = fleet_new(&(struct fleet_config){.nodes = 3, .latency_ms = 1, .timeout_ms = 250, .tier = s->has_redis,
                                                .load_timeout_ms = LOAD_TIMEOUT, .backup = true, .seed = 1});
    fleet_set_upstream(s->fleet, next_fate, s);
    s->nodes[OWNER] = fleet_rank(s->fleet, KEY, 0);
    s->nodes[BACKUP] = fleet_rank(s->fleet, KEY, 1);
    s->nodes[THIRD] = 3 - s->nodes[OWNER] - s->nodes[BACKUP];
}

/* Ask, and let this time pass. */
static const struct fleet_ask *ask(struct story *s, enum rank rank, unsigned how, uint32_t ms)
{
    const struct fleet_ask *asked = fleet_ask(s->fleet, s->nodes[rank], KEY, how, HOUR, HOUR);

    fleet_run(s->fleet, ms);
    return asked;
}

static void invalidate_tag(struct story *s)
{
    fleet_mark(s->fleet, s->nodes[BACKUP], "news");
    fleet_run(s->fleet, 20);
}

static void renew(struct story *s, enum rank rank, const struct fleet_ask *refresh)
{
    struct fleet_write renewal = {WRITE_DELETE, KEY, .refresh_age_ms = fleet_now_ms(s->fleet) - refresh->asked_ms};

    assert_true(refresh->done);
    fleet_write(s->fleet, s->nodes[rank], &renewal);
    fleet_run(s->fleet, 20);
}

/* Let all runs end, and check that no flight is left. */
static void end(struct story *s)
{
    fleet_run(s->fleet, 10 * LOAD_TIMEOUT);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(fleet_flights(s->fleet, i), 0);
    fleet_free(s->fleet);
}

static void a_slow_result_is_stored_after_its_relief_has_failed_or_left(void **state)
{
    (void)state;
    for (unsigned variant = 0; variant < 6; variant++) {
        struct story s = {.fates = {RETURNS(3000), FAILS(500)}};
        begin(&s);
        ask(&s, variant & 1 ? OWNER : THIRD, FLEET_LOADS, 10);
        const struct fleet_ask *relief = ask(&s, variant & 2 ? OWNER : THIRD, FLEET_LOADS, 1200);
        if (variant & 4)
            fleet_cancel(s.fleet, relief);
        fleet_run(s.fleet, 2000);
        assert_string_equal(ask(&s, BACKUP, FLEET_LOADS, 10)->value, KEY "#0");
        end(&s);
    }
}

static void no_flight_stays_after_a_run_and_its_relief_have_failed(void **state)
{
    (void)state;
    for (enum rank rank = OWNER; rank <= THIRD; rank++) {
        struct story s = {.fates = {FAILS(3000), FAILS(10)}};
        begin(&s);
        ask(&s, rank, FLEET_LOADS, 10);
        ask(&s, OWNER, FLEET_LOADS, 10);
        end(&s);
    }
}

static void a_late_run_does_not_undo_the_invalidation_of_a_tag(void **state)
{
    (void)state;
    for (enum rank rank = OWNER; rank <= THIRD; rank++) {
        struct story s = {.fates = {RETURNS(1500), FAILS(10), RETURNS(800)}};
        begin(&s);
        ask(&s, rank, FLEET_LOADS, 10);
        invalidate_tag(&s);
        ask(&s, OWNER, FLEET_LOADS, 10);
        ask(&s, OWNER, FLEET_LOADS, 10);
        assert_string_equal(ask(&s, OWNER, FLEET_LOADS, 2000)->value, KEY "#2");
        assert_string_equal(ask(&s, BACKUP, FLEET_LOADS, 10)->value, KEY "#2");
        end(&s);
    }
}

static void a_relief_that_began_after_the_invalidation_of_a_tag_is_stored(void **state)
{
    (void)state;
    for (enum rank rank = OWNER; rank <= THIRD; rank++) {
        struct story s = {.fates = {RETURNS(5000), RETURNS(10)}};
        begin(&s);
        ask(&s, OWNER, FLEET_LOADS, 10);
        invalidate_tag(&s);
        ask(&s, rank, FLEET_LOADS, 1500);
        assert_string_equal(ask(&s, OWNER, FLEET_LOADS, 10)->value, KEY "#1");
        end(&s);
    }
}

static void a_caller_gets_no_error_from_before_an_invalidation_of_all(void **state)
{
    (void)state;
    for (unsigned variant = 0; variant < 4; variant++) {
        struct story s = {.fates = {FAILS(500), RETURNS(10)}};
        begin(&s);
        const struct fleet_ask *earlier = ask(&s, variant & 1 ? OWNER : THIRD, FLEET_REGISTERED, 10);
        fleet_mark(s.fleet, 0, "feed");
        fleet_run(s.fleet, 20);
        assert_string_equal(ask(&s, variant & 2 ? OWNER : THIRD, FLEET_REGISTERED, 600)->value, KEY "#1");
        assert_int_equal(earlier->outcome, OUTCOME_FAILED);
        end(&s);
    }
}

static void a_repeated_run_has_a_whole_load_timeout(void **state)
{
    struct story s = {.fates = {FAILS(600), RETURNS(600)}};

    (void)state;
    begin(&s);
    ask(&s, THIRD, FLEET_LOADS, 10);
    ask(&s, THIRD, FLEET_LOADS, 10);
    assert_string_equal(ask(&s, OWNER, FLEET_LOADS, 1300)->value, KEY "#1");
    end(&s);
}

static void a_late_owner_gets_the_result_of_its_backup(void **state)
{
    struct story s = {.fates = {FAILS(5000), RETURNS(200)}};

    (void)state;
    begin(&s);
    ask(&s, BACKUP, FLEET_REGISTERED, 1100);
    assert_string_equal(ask(&s, OWNER, FLEET_REGISTERED, 300)->value, KEY "#1");
    end(&s);
}

static void a_late_owner_does_not_undo_a_refresh_at_its_backup(void **state)
{
    struct story s = {.fates = {RETURNS(3000), FAILS(5000), RETURNS(10)}};

    (void)state;
    begin(&s);
    ask(&s, OWNER, FLEET_REGISTERED, 100);
    renew(&s, THIRD, ask(&s, THIRD, FLEET_REGISTERED | FLEET_FRESH, 1100));
    fleet_run(s.fleet, 2000);
    assert_string_equal(ask(&s, OWNER, FLEET_REGISTERED, 10)->value, KEY "#2");
    end(&s);
}

static void an_overtaken_refresh_leaves_the_stale_result_of_a_later_one(void **state)
{
    struct story s = {.fates = {RETURNS(800), {.takes_ms = 10, .kept_ms = 100}}};

    (void)state;
    begin(&s);
    const struct fleet_ask *slow = ask(&s, THIRD, FLEET_LOADS | FLEET_FRESH, 100);
    renew(&s, BACKUP, ask(&s, BACKUP, FLEET_LOADS | FLEET_FRESH, 20));
    fleet_run(s.fleet, 700);
    renew(&s, THIRD, slow);
    assert_string_equal(ask(&s, OWNER, FLEET_STALE, 10)->value, KEY "#1");
    end(&s);
}

static void the_pause_after_a_failed_early_refresh_outlasts_the_ttl(void **state)
{
    struct story s = {.fates = {{.takes_ms = 10, .kept_ms = 1000}, {.takes_ms = 10, .fails = true, .kept_ms = 2000}, RETURNS(10)}};

    (void)state;
    begin(&s);
    cache_set_early(node_cache(fleet_node(s.fleet, s.nodes[OWNER])), span_text("registered"), 500);
    for (unsigned k = 0; k < 25; k++)
        assert_string_equal(ask(&s, OWNER, FLEET_REGISTERED, 100)->value, KEY "#0");
    fleet_run(s.fleet, 100);
    assert_int_equal(s.runs, 2);
    ask(&s, OWNER, FLEET_REGISTERED, 100);
    assert_int_equal(s.runs, 3);
    end(&s);
}

static void a_renewal_does_not_lift_a_run_above_the_invalidation_of_a_tag(void **state)
{
    struct story s = {.fates = {RETURNS(5000), RETURNS(6000), RETURNS(10)}};

    (void)state;
    begin(&s);
    const struct fleet_ask *first = ask(&s, OWNER, FLEET_LOADS | FLEET_FRESH, 100);
    ask(&s, OWNER, FLEET_LOADS | FLEET_FRESH, 100);
    invalidate_tag(&s);
    fleet_run(s.fleet, 4800);
    renew(&s, OWNER, first);
    fleet_run(s.fleet, 1200);
    assert_string_equal(ask(&s, OWNER, FLEET_LOADS, 20)->value, KEY "#2");
    end(&s);
}

static void a_refresh_replaces_a_result_whose_version_was_forgotten_meanwhile(void **state)
{
    struct story s = {.fates = {{.takes_ms = 10, .kept_ms = 100}, RETURNS(5000), RETURNS(500)}};

    (void)state;
    begin(&s);
    renew(&s, OWNER, ask(&s, OWNER, FLEET_LOADS | FLEET_FRESH, 20));
    ask(&s, OWNER, FLEET_LOADS | FLEET_FRESH, 4800);
    fleet_evict(s.fleet, s.nodes[OWNER], KEY);
    renew(&s, OWNER, ask(&s, OWNER, FLEET_LOADS | FLEET_FRESH, 510));
    assert_string_equal(ask(&s, OWNER, 0, 20)->value, KEY "#2");
    end(&s);
}

static void readers_leave_a_slow_refresh_when_an_earlier_run_brings_a_result(void **state)
{
    struct story s = {.fates = {RETURNS(200), RETURNS(900)}};

    (void)state;
    begin(&s);
    ask(&s, OWNER, FLEET_LOADS, 10);
    ask(&s, OWNER, FLEET_LOADS | FLEET_FRESH, 10);
    assert_string_equal(ask(&s, THIRD, FLEET_LOADS, 200)->value, KEY "#0");
    end(&s);
}

static void a_thread_that_retries_joins_the_run_that_has_replaced_its_own(void **state)
{
    struct story s = {.fates = {FAILS(100), RETURNS(500)}};

    (void)state;
    begin(&s);
    ask(&s, OWNER, FLEET_LOADS | FLEET_SAME_THREAD, 10);
    ask(&s, THIRD, FLEET_LOADS, 200);
    assert_string_equal(ask(&s, OWNER, FLEET_LOADS | FLEET_SAME_THREAD, 500)->value, KEY "#1");
    end(&s);
}

static void a_thread_that_retries_after_a_timeout_joins_the_run_of_its_worker(void **state)
{
    struct story s = {.fates = {FAILS(5000), RETURNS(1500)}};

    (void)state;
    begin(&s);
    assert_int_equal(ask(&s, BACKUP, FLEET_REGISTERED | FLEET_SAME_THREAD, 2100)->outcome, OUTCOME_TIMEOUT);
    assert_string_equal(ask(&s, BACKUP, FLEET_REGISTERED | FLEET_SAME_THREAD, 1500)->value, KEY "#1");
    assert_int_equal(fleet_stats(s.fleet, s.nodes[BACKUP])->loads_joined, 1);
    end(&s);
}

static void a_function_runs_at_the_owner_while_a_lookup_asks_redis(void **state)
{
    struct story s = {.fates = {RETURNS(10)}, .has_redis = true};

    (void)state;
    begin(&s);
    fleet_ask(s.fleet, s.nodes[OWNER], KEY, FLEET_STALE, HOUR, HOUR);
    const struct fleet_ask *call = ask(&s, OWNER, FLEET_REGISTERED, 100);
    assert_string_equal(call->value, KEY "#0");
    assert_int_equal(call->load_began_ms, 0);
    end(&s);
}

static void a_former_owner_leaves_the_relief_of_its_late_run_to_the_new_one(void **state)
{
    struct story s = {.fates = {FAILS(9000), RETURNS(500)}};

    (void)state;
    begin(&s);
    fleet_kill(s.fleet, s.nodes[OWNER]);
    fleet_set_all_members(s.fleet, 7u & ~(1u << s.nodes[OWNER]));
    ask(&s, BACKUP, FLEET_LOADS, 500);
    fleet_start(s.fleet, s.nodes[OWNER]);
    fleet_set_all_members(s.fleet, 7);
    fleet_run(s.fleet, 6300);
    ask(&s, OWNER, FLEET_LOADS, 100);
    assert_string_equal(ask(&s, BACKUP, FLEET_LOADS, 450)->value, KEY "#1");
    end(&s);
}

static void a_backup_that_has_waited_for_a_result_keeps_it_for_its_whole_ttl(void **state)
{
    struct story s = {.fates = {{.takes_ms = 800, .kept_ms = 500}}};

    (void)state;
    begin(&s);
    ask(&s, BACKUP, FLEET_REGISTERED, 1200);
    assert_true(fleet_holds_value(s.fleet, s.nodes[BACKUP], KEY, KEY "#0"));
    end(&s);
}

static void no_copy_of_an_error_hides_the_result_of_a_slower_run(void **state)
{
    struct story s = {.fates = {RETURNS(3000), {.takes_ms = 10, .fails = true, .kept_ms = HOUR}}};

    (void)state;
    begin(&s);
    ask(&s, OWNER, FLEET_LOADS, 10);
    ask(&s, THIRD, FLEET_LOADS, 1500);
    assert_string_equal(ask(&s, THIRD, FLEET_LOADS, 2000)->value, KEY "#1");
    assert_string_equal(ask(&s, THIRD, FLEET_LOADS, 10)->value, KEY "#0");
    end(&s);
}

/* The judges of these histories are in Python. Here they also run under the sanitizers. */
static void a_seed_gives_the_same_history_again(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        static char histories[2][1u << 19];
        for (unsigned k = 0; k < 2; k++) {
            FILE *out = fmemopen(histories[k], sizeof histories[k], "w");
            assert_non_null(out);
            function_chaos(seed, out, NULL);
            fclose(out);
        }
        assert_non_null(strstr(histories[0], "\"changes\""));
        assert_string_equal(histories[0], histories[1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_slow_result_is_stored_after_its_relief_has_failed_or_left),
        cmocka_unit_test(no_flight_stays_after_a_run_and_its_relief_have_failed),
        cmocka_unit_test(a_late_run_does_not_undo_the_invalidation_of_a_tag),
        cmocka_unit_test(a_relief_that_began_after_the_invalidation_of_a_tag_is_stored),
        cmocka_unit_test(a_caller_gets_no_error_from_before_an_invalidation_of_all),
        cmocka_unit_test(a_repeated_run_has_a_whole_load_timeout),
        cmocka_unit_test(a_late_owner_gets_the_result_of_its_backup),
        cmocka_unit_test(a_late_owner_does_not_undo_a_refresh_at_its_backup),
        cmocka_unit_test(an_overtaken_refresh_leaves_the_stale_result_of_a_later_one),
        cmocka_unit_test(the_pause_after_a_failed_early_refresh_outlasts_the_ttl),
        cmocka_unit_test(a_renewal_does_not_lift_a_run_above_the_invalidation_of_a_tag),
        cmocka_unit_test(a_refresh_replaces_a_result_whose_version_was_forgotten_meanwhile),
        cmocka_unit_test(readers_leave_a_slow_refresh_when_an_earlier_run_brings_a_result),
        cmocka_unit_test(a_thread_that_retries_joins_the_run_that_has_replaced_its_own),
        cmocka_unit_test(a_thread_that_retries_after_a_timeout_joins_the_run_of_its_worker),
        cmocka_unit_test(a_function_runs_at_the_owner_while_a_lookup_asks_redis),
        cmocka_unit_test(a_former_owner_leaves_the_relief_of_its_late_run_to_the_new_one),
        cmocka_unit_test(a_backup_that_has_waited_for_a_result_keeps_it_for_its_whole_ttl),
        cmocka_unit_test(no_copy_of_an_error_hides_the_result_of_a_slower_run),
        cmocka_unit_test(a_seed_gives_the_same_history_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
