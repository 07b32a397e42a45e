/* Tests of core/replication/restarts.h: whole hosts stop and start. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/replication/restarts.h"
#include "core/store/shortened.h"
#include "sim/fleet_files.h"
#include "sim/fleet_gossip.h"
#include "sim/fleet_journal.h"
#include "sim/host_restarts.h"
#include "tests/support/seeds.h"

#define TTL_MS 3600000u
#define HORIZON_OF_TEST_MS 90000u
#define ALL 63u                 /* three hosts of two workers */
#define HOST(n) (3u << 2 * (n))
#define SESSIONS 390u           /* 42% of all caches */

static struct fleet *three_hosts_with_journal(uint32_t journaled)
{
    struct fleet_config config = {.nodes = 6, .latency_ms = 1, .timeout_ms = 250, .load_timeout_ms = 5000, .seed = 1,
                                  .cache_bytes = 512u << 10, .horizon_ms = HORIZON_OF_TEST_MS};
    struct fleet *f = fleet_on_hosts(&config, (const unsigned[]){0, 0, 1, 1, 2, 2}, NULL);

    fleet_files_enable(f);
    if (journaled)
        fleet_journal_enable(f, &(struct fleet_journal_config){.nodes = journaled, .log_bytes_max = config.cache_bytes});
    fleet_boot(f, ALL);
    fleet_run(f, 5000);
    return f;
}

static struct fleet *three_hosts(void) { return three_hosts_with_journal(0); }

static void stop(struct fleet *f, uint32_t nodes)
{
    fleet_shut_down(f, nodes & fleet_running(f));
    fleet_run(f, 2000);
    assert_int_equal(fleet_running(f) & nodes, 0);
}

static void start(struct fleet *f, uint32_t nodes)
{
    fleet_boot(f, nodes);
    fleet_run(f, 4000);
}

static const char *key_of(unsigned k)
{
    static char key[32];

    snprintf(key, sizeof key, "(sessions=%u", k);
    return key;
}

static void log_all_in(struct fleet *f, unsigned node, uint32_t ttl_ms)
{
    char value[1500] = "";

    memset(value, 'x', sizeof value - 1);
    for (unsigned k = 0; k < SESSIONS; k++) {
        fleet_set(f, node, key_of(k), value, ttl_ms);
        fleet_run(f, 5);
    }
}

static unsigned count_sessions(struct fleet *f, unsigned node)
{
    unsigned found = 0;

    for (unsigned k = 0; k < SESSIONS; k++) {
        const struct fleet_ask *read = fleet_ask(f, node, key_of(k), 0, 0, 0);
        while (!read->done)
            fleet_run(f, 1);
        found += read->outcome == OUTCOME_VALUE;
    }
    return found;
}

static void drawn_restarts_lose_nothing(void **state)
{
    (void)state;
    assert_int_equal(host_restarts(1, SEEDS_OF(12), 0, stdout), 0);
    assert_int_equal(host_restarts(77, 1, 0, stdout), 0);       /* a snapshot, a later delete elsewhere, and a long stop */
}

static void each_rule_is_needed(void **state)
{
    static const uint32_t rules[] = {RULE_AWAIT_HOSTS, RULE_PROTECT_SETS, RULE_SPARES, RULE_PROVEN_SPARES};

    (void)state;
    for (size_t i = 0; BREAKS_RULES && i < ARRAY_COUNT(rules); i++) {
        uint64_t seed = 11;
        while (!host_restarts(seed, 1, rules[i], NULL))
            assert_true(++seed < 100);
        assert_int_equal(host_restarts(seed, 1, 0, stdout), 0);
    }
}

/* Twenty seconds is longer than PEER_LOAD_TIMEOUT, after which an atomic write would raise. Node 3 is a guest that was
 * there before. */
static void a_host_that_stays_down_is_awaited_for_twenty_seconds_but_not_by_functions(void **state)
{
    struct fleet *f = three_hosts();

    (void)state;
    stop(f, ALL);
    fleet_boot_guests(f, 8);
    fleet_run(f, 30000);
    start(f, HOST(0));
    const struct fleet_ask *reads[] = {fleet_ask(f, 0, "(sessions=1", 0, 0, 0), fleet_ask(f, 1, "carts=1", 0, 0, 0),
                                       fleet_ask(f, 3, "carts=2", 0, 0, 0)};
    const struct fleet_change *add = fleet_update(f, 1, "limits=1", WRITE_ADD, 0, 1, TTL_MS);
    const struct fleet_change *set = fleet_set(f, 1, "(sessions=2", "in", TTL_MS);
    const struct fleet_ask *call = fleet_ask(f, 0, "pages:page:1", FLEET_LOADS, TTL_MS, 0);
    const struct fleet_ask *peek = fleet_ask(f, 0, "pages:page:2", 0, 0, 0);
    fleet_run(f, 100);
    assert_true(call->done && peek->done && set->done);
    fleet_run(f, 15000);
    assert_false(reads[0]->done || reads[1]->done || reads[2]->done || add->done);
    fleet_run(f, 1500);
    assert_true(reads[0]->done && reads[1]->done && reads[2]->done && add->done);
    assert_int_equal(add->said, WRITE_YES);
    fleet_free(f);
}

static void assert_prompt_miss(struct fleet *f, unsigned node)
{
    const struct fleet_ask *read = fleet_ask(f, node, "(sessions=none", 0, 0, 0);

    fleet_run(f, 20);
    assert_true(read->done);
}

static void nobody_awaits_a_host_that_has_handed_everything_off(void **state)
{
    struct fleet *f = three_hosts();

    (void)state;
    stop(f, HOST(0));
    stop(f, HOST(1));
    start(f, HOST(0));
    assert_prompt_miss(f, 0);
    stop(f, HOST(0));
    stop(f, HOST(2));
    start(f, HOST(2));
    assert_prompt_miss(f, 4);
    fleet_free(f);
}

static void an_overstaying_host_is_awaited_only_if_it_was_killed_as_an_owner(void **state)
{
    (void)state;
    for (int is_owner = 0; is_owner < 2; is_owner++) {
        struct fleet *f = three_hosts();
        fleet_overstay(f, is_owner ? ALL : HOST(0) | HOST(1));
        fleet_run(f, 2000);
        fleet_crash(f, HOST(0) | HOST(1));
        fleet_run(f, 30000);
        stop(f, HOST(2));
        start(f, HOST(2));
        const struct fleet_ask *read = fleet_ask(f, 4, key_of(1), 0, 0, 0);
        fleet_run(f, 1000);
        assert_int_equal(read->done, !is_owner);
        fleet_run(f, START_WAIT_MS);
        fleet_free(f);
    }
}

static void a_drained_host_takes_replicas_again_when_only_one_other_stays(void **state)
{
    struct fleet *f = three_hosts();

    (void)state;
    for (unsigned k = 0; k < SESSIONS; k++) {
        fleet_set(f, 0, key_of(k), "small", TTL_MS);
        fleet_run(f, 5);
    }
    fleet_overstay(f, HOST(0));
    fleet_run(f, 2000);
    assert_int_equal(cache_members(node_cache(fleet_node(f, 4)))->candidates, 4);
    stop(f, HOST(1));
    fleet_crash(f, HOST(2));
    fleet_run(f, 30000);
    assert_int_equal(count_sessions(f, 0), SESSIONS);
    fleet_free(f);
}

static void no_spare_returns_when_an_overstaying_worker_owns_keys_again(void **state)
{
    struct fleet *f = three_hosts();

    (void)state;
    log_all_in(f, 0, TTL_MS);
    stop(f, HOST(1));
    fleet_overstay(f, HOST(0));
    fleet_run(f, 2000);
    FLEET_EACH(i, HOST(0)) {
        assert_true(spares_exist(node_replication(fleet_node(f, i))));
        spares_release(node_replication(fleet_node(f, i)));
    }
    for (unsigned k = 0; k < SESSIONS; k++) {
        fleet_delete(f, 4, key_of(k));
        fleet_run(f, 5);
    }
    fleet_run(f, 3 * HORIZON_OF_TEST_MS);
    fleet_overstay(f, HOST(2));
    fleet_run(f, 2000);
    assert_int_equal(count_sessions(f, 0), 0);
    fleet_free(f);
}

/* Store more results at a node than it can hold, and return how many set values it has evicted so far. */
static uint64_t flood(struct fleet *f, unsigned node)
{
    static const uint8_t result[8000];
    struct store *store = cache_store(node_cache(fleet_node(f, node)));
    struct store_stats held;

    for (unsigned k = 0; k < 100; k++) {
        struct store_item item = {.key = span_of(&k, sizeof k), .bytes = span_of(result, sizeof result), .alone = true,
                                  .expires_ms = NEVER_MS, .stale_until_ms = NEVER_MS};
        store_put(store, &item, fleet_now_ms(f));
    }
    store_stats(store, &held);
    return held.evicted_sets;
}

/* Add set values at a node until they leave results less than their share. */
static void fill_with_sets(struct fleet *f, unsigned node)
{
    static const uint8_t value[1000];
    struct store *store = cache_store(node_cache(fleet_node(f, node)));
    struct store_stats held;

    store_stats(store, &held);
    for (uint64_t k = 0; held.set_bytes < held.bytes_max / 100 * (102 - STORE_RESULT_PERCENT); k++) {
        struct store_item item = {.key = span_of(&k, sizeof k), .bytes = span_of(value, sizeof value), .alone = true,
                                  .is_set = true, .expires_ms = NEVER_MS, .stale_until_ms = NEVER_MS};
        assert_int_equal(store_put(store, &item, fleet_now_ms(f)), 0);
        store_stats(store, &held);
    }
}

static void set_values_go_last_also_at_a_new_worker_until_the_horizon(void **state)
{
    struct fleet *f = three_hosts();

    (void)state;
    fleet_vanish(f, HOST(0));
    fleet_run(f, 15000);
    fleet_crash(f, 4);
    start(f, 4);
    log_all_in(f, 2, TTL_MS);
    fleet_run(f, 62000);
    fill_with_sets(f, 2);
    assert_int_equal(flood(f, 2), 0);
    fleet_run(f, 25000);
    assert_int_not_equal(flood(f, 2), 0);
    fleet_free(f);
}

/* Return a fleet whose last worker has evicted sessions, which the others have saved. */
static struct fleet *overfull_host(void)
{
    struct fleet *f = three_hosts();

    log_all_in(f, 0, TTL_MS);
    stop(f, HOST(0));
    stop(f, HOST(1));
    stop(f, 32);
    assert_true(count_sessions(f, 4) < SESSIONS);
    return f;
}

static void assert_sessions_after_start(struct fleet *f, unsigned count)
{
    start(f, ALL & ~fleet_running(f));
    assert_int_equal(count_sessions(f, 0), count);
    fleet_free(f);
}

static void spares_return_to_a_host_that_has_kept_running(void **state)
{
    (void)state;
    assert_sessions_after_start(overfull_host(), SESSIONS);
}

static void spares_are_kept_for_a_host_that_is_late(void **state)
{
    struct fleet *f = overfull_host();

    (void)state;
    stop(f, HOST(2));
    start(f, HOST(0) | HOST(1));
    fleet_run(f, 2 * START_WAIT_MS);
    assert_sessions_after_start(f, SESSIONS);
}

/* In both seeds, the last worker evicts a session, records that in the journal, and stops before its answer arrives. */
static void spares_are_saved_if_the_heir_stops_before_its_answer_arrives(void **state)
{
    (void)state;
    assert_int_equal(host_restarts(1623, 1, 0, stdout), 0);
    assert_int_equal(host_restarts(1641, 1, 0, stdout), 0);
}

static void only_an_unanswered_handoff_leaves_spares_if_the_heirs_have_room(void **state)
{
    (void)state;
    for (unsigned is_silent = 0; is_silent < 2; is_silent++) {
        struct fleet *f = three_hosts_with_journal(HOST(0));
        fleet_set(f, 0, key_of(0), "in", TTL_MS);
        fleet_run(f, 100);
        stop(f, HOST(1));
        stop(f, HOST(2));
        if (is_silent)
            fleet_stall(f, 2, 60000);
        fleet_shut_down(f, 1);
        fleet_run(f, 30000);
        assert_int_equal(fleet_files_spares_saved(f), is_silent);
        fleet_free(f);
    }
}

static void no_spare_returns_if_its_delete_was_lost_in_a_crash(void **state)
{
    struct fleet *f = overfull_host();

    (void)state;
    for (unsigned k = 0; k < SESSIONS; k++)
        fleet_delete(f, 4, key_of(k));
    fleet_run(f, 1000);
    fleet_crash(f, fleet_running(f));
    assert_sessions_after_start(f, 0);
}

static void no_spare_returns_after_a_clear_and_a_long_stop(void **state)
{
    struct fleet *f = overfull_host();

    (void)state;
    fleet_mark(f, 4, "(sessions");
    fleet_run(f, 1000);
    stop(f, HOST(2));
    fleet_run(f, 4 * HORIZON_OF_TEST_MS);
    assert_sessions_after_start(f, 0);
}

static void no_spare_returns_after_a_later_value_has_expired(void **state)
{
    struct fleet *f = overfull_host();

    (void)state;
    fleet_run(f, 10000);
    log_all_in(f, 4, 20);
    fleet_run(f, 30000);
    assert_sessions_after_start(f, 0);
}

/* store/shortened.h. The result moves to whichever survivor becomes its owner. */
static void an_incr_keeps_the_whole_ttl_of_a_result_that_was_loaded_without_its_replicas(void **state)
{
    struct replica counted = {.item = {.bytes = span_text("\4\2"), .value_type = VALUE_PLAIN, .expires_ms = TTL_MS,
                                       .stale_until_ms = TTL_MS, .tags = {.count = 1, .at = {7}}}, .has_value = true};
    struct page handoff = {.blob = NULL};
    struct verb_result result;

    (void)state;
    counted.item.key = span_text("views=1");
    assert_true(shortened_cut(&counted.item, 3000));
    assert_int_equal(counted.item.expires_ms, 3000);
    page_put_replica(&handoff, &counted, 0);
    struct blob *page = page_take(&handoff);
    struct reader in = reader_of(blob_span(page));
    assert_true(replica_decode(&in, 0, 0, &counted));
    verb_apply(&(struct write_command){.verb = WRITE_INCR, .amount = 1}, &(struct replica){.has_value = false}, &counted, 5, &result);
    assert_int_equal(result.sum, 2);
    assert_int_equal(counted.item.expires_ms, TTL_MS);
    assert_true(counted.item.tags.count == 1 && counted.item.tags.at[0] == 7);
    blob_unref(page);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(drawn_restarts_lose_nothing),
        cmocka_unit_test(each_rule_is_needed),
        cmocka_unit_test(a_host_that_stays_down_is_awaited_for_twenty_seconds_but_not_by_functions),
        cmocka_unit_test(nobody_awaits_a_host_that_has_handed_everything_off),
        cmocka_unit_test(an_overstaying_host_is_awaited_only_if_it_was_killed_as_an_owner),
        cmocka_unit_test(a_drained_host_takes_replicas_again_when_only_one_other_stays),
        cmocka_unit_test(no_spare_returns_when_an_overstaying_worker_owns_keys_again),
        cmocka_unit_test(set_values_go_last_also_at_a_new_worker_until_the_horizon),
        cmocka_unit_test(spares_return_to_a_host_that_has_kept_running),
        cmocka_unit_test(spares_are_kept_for_a_host_that_is_late),
        cmocka_unit_test(spares_are_saved_if_the_heir_stops_before_its_answer_arrives),
        cmocka_unit_test(only_an_unanswered_handoff_leaves_spares_if_the_heirs_have_room),
        cmocka_unit_test(no_spare_returns_if_its_delete_was_lost_in_a_crash),
        cmocka_unit_test(no_spare_returns_after_a_clear_and_a_long_stop),
        cmocka_unit_test(no_spare_returns_after_a_later_value_has_expired),
        cmocka_unit_test(an_incr_keeps_the_whole_ttl_of_a_result_that_was_loaded_without_its_replicas),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
