/* Tests of conditional loads (core/cache/conditional.h). The value of run N is KEY "#N". */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/random.h"
#include "sim/fleet.h"

#define KEY "pages=front"
#define NODES 4u
#define LOAD_MS 100u

struct story {
    struct fleet *fleet;
    unsigned runs;
    unsigned failing_runs;      /* a bit for each */
};

static struct fleet_fate next_fate(void *context, unsigned node, const char *key, const struct fleet_ask *caller)
{
    struct story *s = context;
    unsigned number = s->runs++;
    bool fails = s->failing_runs >> number & 1;

    (void)node;
    (void)key;
    (void)caller;
    return (struct fleet_fate){.number = number, .takes_ms = LOAD_MS, .fails = fails, .kept_ms = fails ? 0 : 3600000};
}

/* Give all nodes the value of the first run. */
static void begin(struct story *s, uint64_t seed)
{
    s->fleet = fleet_new(&(struct fleet_config){.nodes = NODES, .latency_ms = 1, .timeout_ms = 250, .load_timeout_ms = 5000,
                                                .backup = true, .seed = seed});
    fleet_set_upstream(s->fleet, next_fate, s);
    for (unsigned i = 0; i < NODES; i++) {
        fleet_ask(s->fleet, i, KEY, FLEET_LOADS, 3600000, 0);
        fleet_run(s->fleet, 2 * LOAD_MS);
    }
    assert_int_equal(s->runs, 1);
}

static void end(struct story *s)
{
    for (unsigned i = 0; i < NODES; i++)
        assert_int_equal(fleet_flights(s->fleet, i), 0);
    fleet_free(s->fleet);
}

static const struct fleet_ask *refuse(struct story *s, unsigned node, const char *value, uint32_t run_ms)
{
    const struct fleet_ask *asked = fleet_ask_unless(s->fleet, node, KEY, value);

    fleet_run(s->fleet, run_ms);
    return asked;
}

/* Return a node that is no replica. */
static unsigned bystander(struct story *s, unsigned but)
{
    unsigned i = 0;

    while (i == but || i == fleet_rank(s->fleet, KEY, 0) || i == fleet_rank(s->fleet, KEY, 1))
        i++;
    return i;
}

static void callers_who_refuse_one_value_share_one_load_whenever_they_come(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct story s = {0};
        struct prng prng;
        const struct fleet_ask *asked[12];
        prng_seed(&prng, seed);
        begin(&s, seed);
        for (size_t i = 0; i < ARRAY_COUNT(asked); i++) {
            fleet_ask(s.fleet, (unsigned)prng_below(&prng, NODES), KEY, FLEET_LOADS, 3600000, 0);
            asked[i] = refuse(&s, (unsigned)prng_below(&prng, NODES), KEY "#0", (uint32_t)prng_below(&prng, LOAD_MS / 3));
        }
        fleet_run(s.fleet, 2 * LOAD_MS);
        for (size_t i = 0; i < ARRAY_COUNT(asked); i++)
            assert_string_equal(asked[i]->value, KEY "#1");
        assert_int_equal(s.runs, 2);
        end(&s);
    }
}

static void the_load_reaches_the_replicas_and_tells_nobody_else(void **state)
{
    struct story s = {0};

    (void)state;
    begin(&s, 1);
    unsigned caller = bystander(&s, NODES), other = bystander(&s, caller);
    refuse(&s, caller, KEY "#0", 2 * LOAD_MS);
    for (unsigned i = 0; i < NODES; i++)
        assert_true(fleet_holds_value(s.fleet, i, KEY, i == other ? KEY "#0" : KEY "#1"));
    assert_string_equal(refuse(&s, other, KEY "#0", 10)->value, KEY "#1");
    assert_true(fleet_holds_value(s.fleet, other, KEY, KEY "#1"));
    assert_int_equal(s.runs, 2);
    end(&s);
}

static void a_caller_without_a_token_gets_the_old_value_meanwhile(void **state)
{
    struct story s = {0};

    (void)state;
    begin(&s, 1);
    unsigned caller = bystander(&s, NODES);
    refuse(&s, caller, KEY "#0", 10);
    fleet_evict(s.fleet, caller, KEY);
    const struct fleet_ask *plain = fleet_ask(s.fleet, caller, KEY, FLEET_LOADS, 3600000, 0);
    fleet_run(s.fleet, 10);
    assert_string_equal(plain->value, KEY "#0");
    fleet_run(s.fleet, 2 * LOAD_MS);
    end(&s);
}

static void a_second_failure_goes_to_all_and_the_value_stays(void **state)
{
    struct story s = {.failing_runs = 2 | 4};
    const struct fleet_ask *asked[NODES];

    (void)state;
    begin(&s, 1);
    for (unsigned i = 0; i < NODES; i++)
        asked[i] = refuse(&s, i, KEY "#0", 5);
    fleet_run(s.fleet, 5 * LOAD_MS);
    assert_int_equal(s.runs, 3);
    for (unsigned i = 0; i < NODES; i++) {
        assert_int_equal(asked[i]->outcome, OUTCOME_FAILED);
        assert_true(fleet_holds_value(s.fleet, i, KEY, KEY "#0"));
    }
    end(&s);
}

static void a_renewal_drops_the_copies_and_keeps_the_new_value(void **state)
{
    struct story s = {0};

    (void)state;
    begin(&s, 1);
    unsigned caller = bystander(&s, NODES);
    refuse(&s, caller, KEY "#0", LOAD_MS + 20);
    fleet_write(s.fleet, caller, &(struct fleet_write){WRITE_DELETE, KEY, .refresh_age_ms = LOAD_MS + 20});
    fleet_run(s.fleet, 20);
    assert_false(fleet_holds(s.fleet, bystander(&s, caller), KEY));
    assert_true(fleet_holds_value(s.fleet, fleet_rank(s.fleet, KEY, 0), KEY, KEY "#1"));
    end(&s);
}

static void a_delete_during_the_load_wins(void **state)
{
    struct story s = {0};

    (void)state;
    begin(&s, 1);
    refuse(&s, bystander(&s, NODES), KEY "#0", 10);
    fleet_write(s.fleet, 0, &(struct fleet_write){.verb = WRITE_DELETE, .key = KEY});
    fleet_run(s.fleet, 2 * LOAD_MS);
    for (unsigned i = 0; i < NODES; i++)
        assert_false(fleet_holds(s.fleet, i, KEY));
    end(&s);
}

static void the_backup_loads_for_a_silent_owner(void **state)
{
    struct story s = {0};

    (void)state;
    begin(&s, 1);
    fleet_silence(s.fleet, fleet_rank(s.fleet, KEY, 0), true);
    assert_string_equal(refuse(&s, bystander(&s, NODES), KEY "#0", 2000)->value, KEY "#1");
    fleet_free(s.fleet);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(callers_who_refuse_one_value_share_one_load_whenever_they_come),
        cmocka_unit_test(the_load_reaches_the_replicas_and_tells_nobody_else),
        cmocka_unit_test(a_caller_without_a_token_gets_the_old_value_meanwhile),
        cmocka_unit_test(a_second_failure_goes_to_all_and_the_value_stays),
        cmocka_unit_test(a_renewal_drops_the_copies_and_keeps_the_new_value),
        cmocka_unit_test(a_delete_during_the_load_wins),
        cmocka_unit_test(the_backup_loads_for_a_silent_owner),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
