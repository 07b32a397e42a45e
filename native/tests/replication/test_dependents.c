/* Tests dependent results under faults (sim/write_dependents.c), with all ledger rules and with single ones off. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/store/ledger.h"
#include "sim/fleet_gossip.h"
#include "sim/write_chaos.h"
#include "tests/support/needed_rules.h"
#include "tests/support/seeds.h"

#define TTL_MS 600000u
#define REPAIR_MS 5000u
#define NODES 4u
#define ALL_NODES 15u
#define INNER "pages=inner"
#define OUTER FLEET_DEPENDENT "total"

static struct fleet_config config_with(uint32_t ledger_names)
{
    return (struct fleet_config){.nodes = NODES, .latency_ms = 1, .load_ms = 1, .timeout_ms = 250, .load_timeout_ms = 10000,
                                 .backup = true, .ledger_names = ledger_names, .seed = 1};
}

static struct fleet *settled_fleet(uint32_t ledger_names)
{
    struct fleet_config config = config_with(ledger_names);
    struct fleet *f = fleet_new(&config);

    fleet_nest(f, OUTER, INNER, false);
    fleet_run(f, REPAIR_MS);
    return f;
}

static const char *value_at(struct fleet *f, unsigned node, const char *key)
{
    const struct fleet_ask *ask = fleet_ask(f, node, key, FLEET_LOADS, TTL_MS, 0);

    for (unsigned ms = 0; !ask->done && ms < 2 * REPAIR_MS; ms++)
        fleet_run(f, 1);
    assert_true(ask->done);
    return ask->value;
}

static void assert_all_read(struct fleet *f, const char *key, const char *value)
{
    for (unsigned i = 0; i < NODES; i++)
        assert_string_equal(value_at(f, i, key), value);
}

static uint32_t replicas_of(struct fleet *f, const char *key) { return 1u << fleet_rank(f, key, 0) | 1u << fleet_rank(f, key, 1); }

static void a_result_ends_with_a_load_that_silent_replicas_have_caused(void **state)
{
    struct fleet *f = settled_fleet(100);
    uint32_t replicas = replicas_of(f, INNER);
    char outer[32];
    unsigned tries = 0;

    (void)state;
    do          /* the outer key's own replicas must answer */
        snprintf(outer, sizeof outer, OUTER "%u", tries++);
    while (replicas & replicas_of(f, outer));
    fleet_nest(f, outer, INNER, false);
    fleet_set(f, fleet_rank(f, INNER, 0), INNER, "set", TTL_MS);
    fleet_run(f, 100);
    FLEET_EACH(i, replicas)
        fleet_silence(f, i, true);
    assert_string_equal(value_at(f, fleet_rank(f, outer, 0), outer), INNER "#1");
    FLEET_EACH(i, replicas)
        fleet_silence(f, i, false);
    fleet_run(f, REPAIR_MS);
    assert_all_read(f, outer, "set");
    fleet_free(f);
}

static void a_result_ends_with_the_partition_that_has_hidden_a_set_value(void **state)
{
    (void)state;
    for (unsigned evicts = 0; evicts < 2; evicts++) {
        struct fleet *f = settled_fleet(100);
        uint32_t replicas = replicas_of(f, INNER), others = ALL_NODES & ~replicas;
        unsigned other = fleet_rank(f, INNER, 2);
        fleet_set(f, fleet_rank(f, INNER, 0), INNER, "set", TTL_MS);
        fleet_run(f, 100);
        for (unsigned i = 0; i < NODES; i++)
            fleet_set_members(f, i, replicas >> i & 1 ? replicas : others, 0);
        fleet_run(f, REPAIR_MS);
        assert_string_equal(value_at(f, other, OUTER), INNER "#1");
        fleet_run(f, 100);
        FLEET_EACH(i, evicts ? others : 0)
            store_delete(cache_store(node_cache(fleet_node(f, i))), span_text(INNER));
        fleet_set_all_members(f, ALL_NODES);
        fleet_run(f, REPAIR_MS);
        assert_all_read(f, OUTER, "set");
        fleet_free(f);
    }
}

/* Three workers join the one that has the value, and it is slow. The load ends before its handoff, in the last
 * round after it. */
static void nothing_outlives_a_load_that_a_handoff_overrules(void **state)
{
    (void)state;
    for (unsigned round = 0; round < 3; round++) {
        const char *key = round % 2 ? OUTER : INNER;
        struct fleet *f = settled_fleet(round % 2 ? 100 : 0);
        unsigned slow = fleet_rank(f, INNER, 2), reader = fleet_rank(f, INNER, 3);
        uint32_t others = ALL_NODES & ~(1u << slow);
        FLEET_EACH(i, others)
            fleet_kill(f, i);
        fleet_set_members(f, slow, 1u << slow, 0);
        fleet_set(f, slow, INNER, "set", TTL_MS);
        fleet_run(f, REPAIR_MS);
        FLEET_EACH(i, others)
            fleet_start(f, i);
        for (unsigned i = 0; i < NODES; i++)
            fleet_set_members(f, i, ALL_NODES, others);
        fleet_run(f, 500);
        fleet_set_all_members(f, ALL_NODES);
        fleet_silence(f, slow, true);
        fleet_set_load_ms(f, round / 2 ? 1500 : 1);
        const struct fleet_ask *blind = fleet_ask(f, reader, key, FLEET_LOADS, TTL_MS, 0);
        fleet_run(f, 1000);
        assert_int_equal(fleet_loads(f, INNER), 1);
        fleet_silence(f, slow, false);
        fleet_run(f, REPAIR_MS);
        assert_true(blind->done);
        assert_all_read(f, key, "set");
        fleet_free(f);
    }
}

/* The asker mistakes a third node for the owner. The third node waits for the owner's load, which a set overtakes. */
static void a_node_that_is_no_replica_does_not_load_over_a_set_that_it_has_heard(void **state)
{
    struct fleet *f = settled_fleet(0);
    unsigned owner = fleet_rank(f, INNER, 0), third = fleet_rank(f, INNER, 2), asker = fleet_rank(f, INNER, 3);

    (void)state;
    fleet_set_load_ms(f, 200);
    fleet_ask(f, owner, INNER, FLEET_LOADS, TTL_MS, 0);
    fleet_set_members(f, asker, 1u << third | 1u << asker, 0);
    const struct fleet_ask *ask = fleet_ask(f, asker, INNER, FLEET_LOADS, TTL_MS, 0);
    fleet_run(f, 20);
    fleet_set(f, owner, INNER, "set", TTL_MS);
    fleet_run(f, 1000);
    assert_string_equal(ask->value, "set");
    assert_int_equal(fleet_loads(f, INNER), 1);
    fleet_free(f);
}

/* The mark comes from a side that these nodes meet late, and whose ledgers have lost it. It comes during the run, or after it. */
static void a_mark_from_before_the_start_reaches_the_results_made_since(void **state)
{
    (void)state;
    for (uint32_t after_ms = 150; after_ms < 400; after_ms += 200) {
        struct fleet *f = settled_fleet(100);
        assert_all_read(f, INNER, INNER "#1");
        fleet_set_load_ms(f, 100);
        fleet_ask(f, 0, OUTER, FLEET_LOADS, TTL_MS, 0);
        fleet_run(f, after_ms);
        for (unsigned i = 0; i < NODES; i++) {
            struct store *store = cache_store(node_cache(fleet_node(f, i)));
            store_mark(store, marks_of_tag(store_marks(store), span_text("pages"), FLEET_WALL_MS << VERSION_TIME_SHIFT));
        }
        fleet_run(f, REPAIR_MS);
        assert_all_read(f, OUTER, INNER "#2");
        fleet_free(f);
    }
}

/* The guest is cut off during its run, and ends it with an old copy, two seconds after the invalidation. */
static bool serves_old_result_of_guest(uint32_t broken_rules)
{
    static const unsigned hosts[NODES] = {0, 0, 0, 1};
    const unsigned guest = NODES - 1;
    const uint32_t workers = ALL_NODES & ~(1u << guest);
    struct fleet_config config = config_with(100);
    bool is_old = false;

    config.broken_ledger_rules = broken_rules;
    struct fleet *f = fleet_on_hosts(&config, hosts, NULL);
    fleet_nest(f, OUTER, INNER, false);
    fleet_boot(f, workers);
    fleet_run(f, REPAIR_MS);
    fleet_boot_guests(f, 1u << guest);
    fleet_run(f, REPAIR_MS);
    assert_string_equal(value_at(f, guest, INNER), INNER "#1");
    fleet_set_load_ms(f, 1000);
    const struct fleet_ask *made = fleet_ask(f, guest, OUTER, FLEET_LOADS, TTL_MS, 0);
    fleet_run(f, 10);
    fleet_cut(f, workers, 1u << guest);
    fleet_cut(f, 1u << guest, workers);
    const struct fleet_change *invalidation = fleet_delete(f, 0, INNER);
    fleet_run(f, 2500);
    assert_true(invalidation->done);
    assert_string_equal(made->value, INNER "#1");
    fleet_set_load_ms(f, 1);
    fleet_heal(f);
    fleet_run(f, REPAIR_MS);
    FLEET_EACH(i, workers)
        is_old |= strcmp(value_at(f, i, OUTER), INNER "#1") == 0;
    fleet_free(f);
    return is_old;
}

static void a_guest_that_was_cut_off_spreads_no_old_result(void **state)
{
    (void)state;
    assert_false(serves_old_result_of_guest(0));
    assert_true(serves_old_result_of_guest(LEDGER_RULE_EXCUSE));
}

/* Return how many requests all nodes send for an invalidation, and in the seconds after it. */
static size_t requests_for(const struct fleet_write *invalidation, unsigned node, bool has_dependent)
{
    struct fleet *f = settled_fleet(has_dependent ? 100 : 0);
    const char *key = has_dependent ? OUTER : INNER;

    assert_all_read(f, key, INNER "#1");
    fleet_run(f, REPAIR_MS);
    size_t before = fleet_requests(f);
    fleet_write(f, node, invalidation);
    fleet_run(f, REPAIR_MS);
    size_t requests = fleet_requests(f) - before;
    assert_string_not_equal(value_at(f, node, key), INNER "#1");
    fleet_free(f);
    return requests;
}

static void an_invalidation_sends_no_more_messages(void **state)
{
    static const struct fleet_write invalidations[] = {
        {.verb = WRITE_DELETE, .key = INNER},
        {.verb = WRITE_DELETE_CHANNEL, .key = INNER},
        {.verb = WRITE_SET, .key = INNER, .text = "set", .ttl_ms = TTL_MS},
        {.verb = WRITE_DELETE_CHANNEL, .key = "pages", .is_mark = true},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(invalidations); i++) {
        for (unsigned node = 0; node < NODES; node++) {
            size_t without = requests_for(&invalidations[i], node, false);
            assert_true(without >= NODES - 1);
            assert_int_equal(requests_for(&invalidations[i], node, true), without);
        }
    }
}

static void no_result_outlives_the_invalidation_of_what_it_has_used(void **state)
{
    struct write_options options = {.with_dependents = true, .explains = true, .out = stdout};

    (void)state;
    assert_true(write_chaos(1, SEEDS_OF(24u), &options));
}

static void the_checker_notices_each_missing_rule(void **state)
{
    static const struct {
        enum ledger_rule rule;
        uint64_t seed;
    } needs[] = {
        {LEDGER_RULE_OVERTAKEN, 4}, {LEDGER_RULE_FETCH, 119}, {LEDGER_RULE_EXCUSE, 22},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(needs); i++) {
        struct write_options options = {.with_dependents = true, .broken_ledger_rules = needs[i].rule};
        assert_rule_is_needed(needs[i].seed, options);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_result_ends_with_a_load_that_silent_replicas_have_caused),
        cmocka_unit_test(a_result_ends_with_the_partition_that_has_hidden_a_set_value),
        cmocka_unit_test(nothing_outlives_a_load_that_a_handoff_overrules),
        cmocka_unit_test(a_node_that_is_no_replica_does_not_load_over_a_set_that_it_has_heard),
        cmocka_unit_test(a_mark_from_before_the_start_reaches_the_results_made_since),
        cmocka_unit_test(a_guest_that_was_cut_off_spreads_no_old_result),
        cmocka_unit_test(an_invalidation_sends_no_more_messages),
        cmocka_unit_test(no_result_outlives_the_invalidation_of_what_it_has_used),
        cmocka_unit_test(the_checker_notices_each_missing_rule),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
