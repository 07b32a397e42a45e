/* Tests of reads and deletes while no replica knows whether a key exists (core/ownership/knowledge.h), on simulated time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "sim/fleet.h"

#define TTL 600000u
#define KEY "(session"

static const struct fleet_config usual = {
    .nodes = 3, .latency_ms = 1, .load_ms = 10, .timeout_ms = 250, .load_timeout_ms = 10000,
    .backup = true, .seed = 1,
};

struct story {
    struct fleet *f;
    unsigned owner, backup, reader;
};

static void silence(const struct story *s, bool is_silent)
{
    fleet_silence(s->f, s->owner, is_silent);
    fleet_silence(s->f, s->backup, is_silent);
}

static struct story begin(const char *key)
{
    struct story s = {.f = fleet_new(&usual)};

    s.owner = fleet_rank(s.f, key, 0);
    s.backup = fleet_rank(s.f, key, 1);
    s.reader = 3 - s.owner - s.backup;
    fleet_set(s.f, s.owner, key, "ann", TTL);
    fleet_run(s.f, 100);
    silence(&s, true);
    return s;
}

static const struct fleet_ask *read_for(const struct story *s, const char *key, unsigned how, uint32_t ms)
{
    const struct fleet_ask *a = fleet_ask(s->f, s->reader, key, how, TTL, 0);

    fleet_run(s->f, ms);
    return a;
}

/* The second read comes while both replicas are avoided. */
static void reads_wait_through_each_short_gap(void **state)
{
    struct story s = begin(KEY);

    (void)state;
    for (unsigned gap = 1; gap <= 5; gap++) {
        const struct fleet_ask *first = read_for(&s, KEY, FLEET_THREAD, 2000), *second = read_for(&s, KEY, 0, 1000);
        assert_false(first->done || second->done);
        silence(&s, false);
        fleet_run(s.f, 1000);
        assert_string_equal(first->value, "ann");
        assert_string_equal(second->value, "ann");
        silence(&s, true);
    }
    assert_int_equal(fleet_stats(s.f, s.reader)->reads_held, 10);
    assert_int_equal(fleet_stats(s.f, s.reader)->reads_unanswered, 0);
    fleet_free(s.f);
}

static void the_limit_counts_from_the_start_of_the_outage(void **state)
{
    struct story s = begin(KEY);

    (void)state;
    const struct fleet_ask *early = read_for(&s, KEY, 0, 9000), *late = read_for(&s, KEY, 0, 500);
    assert_false(early->done || late->done);
    fleet_run(s.f, 2000);
    assert_true(early->done && late->done);
    assert_true(early->outcome == OUTCOME_MISS && late->outcome == OUTCOME_MISS);
    assert_true(read_for(&s, KEY, 0, 1)->done);
    for (unsigned k = 0; k < 60; k++)
        assert_true(read_for(&s, KEY, 0, 1000)->done);
    assert_int_equal(fleet_stats(s.f, s.reader)->reads_unanswered, 63);
    fleet_free(s.f);
}

/* Another read finds the owner back, while this one still waits for the backup. */
static void a_read_that_ends_just_after_the_gap_asks_again(void **state)
{
    struct story s = begin(KEY);
    struct cache *cache = node_cache(fleet_node(s.f, s.reader));

    (void)state;
    const struct fleet_ask *a = read_for(&s, KEY, 0, 400);
    cache_peer(cache, &cache_members(cache)->members[s.owner].addr, PEER_FINE, fleet_now_ms(s.f));
    fleet_run(s.f, 1000);
    assert_false(a->done);
    silence(&s, false);
    fleet_run(s.f, 1000);
    assert_string_equal(a->value, "ann");
    fleet_free(s.f);
}

static void a_successor_ends_the_wait(void **state)
{
    struct story s = begin(KEY);

    (void)state;
    const struct fleet_ask *a = read_for(&s, KEY, 0, 2000);
    fleet_set_members(s.f, s.reader, 1u << s.reader, 0);
    fleet_run(s.f, 1000);
    assert_true(a->done && a->outcome == OUTCOME_MISS);
    assert_int_equal(fleet_stats(s.f, s.reader)->reads_unanswered, 0);
    fleet_free(s.f);
}

static void loads_and_keys_with_copies_do_not_wait(void **state)
{
    struct story s = begin(KEY);

    (void)state;
    assert_true(read_for(&s, KEY, FLEET_LOADS, 1500)->done);
    fleet_free(s.f);
    s = begin("page");
    assert_true(read_for(&s, "page", 0, 1000)->done);
    assert_int_equal(fleet_stats(s.f, s.reader)->reads_unanswered, 1);
    fleet_free(s.f);
}

static uint64_t unanswered(struct fleet *f, unsigned i)
{
    return fleet_stats(f, i)->reads_unanswered +
           replication_stats(node_replication(fleet_node(f, i)), fleet_now_ms(f)).deletes_unanswered;
}

/* Begin a story in which the reader's node holds the key alone, and stalls just as both new replicas join. */
static struct story begin_with_holder(void)
{
    struct story s = {.f = fleet_new(&usual)};

    s.owner = fleet_rank(s.f, KEY, 0);
    s.backup = fleet_rank(s.f, KEY, 1);
    s.reader = 3 - s.owner - s.backup;
    fleet_kill(s.f, s.owner);
    fleet_kill(s.f, s.backup);
    fleet_set_members(s.f, s.reader, 1u << s.reader, 0);
    fleet_set(s.f, s.reader, KEY, "ann", TTL);
    fleet_run(s.f, 1000);
    fleet_start(s.f, s.owner);
    fleet_start(s.f, s.backup);
    fleet_set_all_members(s.f, 7);
    fleet_silence(s.f, s.reader, true);
    return s;
}

static void reads_wait_for_a_slow_holder(void **state)
{
    struct story s = begin_with_holder();

    (void)state;
    fleet_run(s.f, 4000);
    const struct fleet_ask *at_owner = fleet_ask(s.f, s.owner, KEY, 0, TTL, 0), *at_backup = fleet_ask(s.f, s.backup, KEY, 0, TTL, 0);
    fleet_run(s.f, 5000);
    assert_false(at_owner->done || at_backup->done);
    assert_false(cache_surely_misses(node_cache(fleet_node(s.f, s.owner)), span_text(KEY), span_text(KEY), fleet_now_ms(s.f)));
    fleet_silence(s.f, s.reader, false);
    fleet_run(s.f, 1000);
    assert_string_equal(at_owner->value, "ann");
    assert_string_equal(at_backup->value, "ann");
    assert_int_equal(unanswered(s.f, s.owner) + unanswered(s.f, s.backup), 0);
    fleet_free(s.f);
}

static void a_delete_waits_to_tell_whether_there_was_a_value(void **state)
{
    (void)state;
    for (int at_owner = 0; at_owner < 2; at_owner++) {
        struct story s = begin_with_holder();
        const struct fleet_change *delete = fleet_delete(s.f, at_owner ? s.owner : s.backup, KEY);
        fleet_run(s.f, 5000);
        fleet_silence(s.f, s.reader, false);
        fleet_run(s.f, 1000);
        assert_true(delete->done && delete->said == WRITE_YES);
        fleet_free(s.f);
    }
}

static void callers_give_up_on_a_frozen_holder_and_are_counted(void **state)
{
    struct story s = begin_with_holder();

    (void)state;
    const struct fleet_ask *read = fleet_ask(s.f, s.backup, KEY, 0, TTL, 0);
    const struct fleet_change *delete = fleet_delete(s.f, s.backup, KEY);
    fleet_run(s.f, usual.load_timeout_ms - 100);
    assert_false(read->done || delete->done);
    fleet_run(s.f, 1300);       /* the last attempt asks the holder from both replicas */
    assert_true(read->done && read->outcome == OUTCOME_MISS && delete->done && delete->said == WRITE_NO);
    assert_int_equal(unanswered(s.f, s.backup), 2);
    assert_int_equal(unanswered(s.f, s.owner), 0);
    fleet_silence(s.f, s.reader, false);
    fleet_run(s.f, 5000);
    assert_false(fleet_holds(s.f, s.owner, KEY) || fleet_holds(s.f, s.backup, KEY));
    fleet_free(s.f);
}

/* The key's backup dies while a third node is frozen, as when a host is lost and its workers go one by one. */
static void a_replica_that_has_stayed_needs_no_frozen_member(void **state)
{
    struct fleet_config config = usual;

    (void)state;
    config.nodes = 4;
    struct fleet *f = fleet_new(&config);
    unsigned owner = fleet_rank(f, KEY, 0), backup = fleet_rank(f, KEY, 1), next = fleet_rank(f, KEY, 2);
    fleet_run(f, 1000);
    fleet_silence(f, 6 - owner - backup - next, true);
    fleet_kill(f, backup);
    fleet_set_all_members(f, 15 & ~(1u << backup));
    fleet_run(f, 1000);
    const struct fleet_ask *read = fleet_ask(f, next, KEY, 0, TTL, 0);
    const struct fleet_change *delete = fleet_delete(f, next, KEY);
    fleet_run(f, 100);
    assert_true(read->done && read->outcome == OUTCOME_MISS && delete->done);
    assert_int_equal(unanswered(f, next), 0);
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reads_wait_through_each_short_gap),
        cmocka_unit_test(the_limit_counts_from_the_start_of_the_outage),
        cmocka_unit_test(a_read_that_ends_just_after_the_gap_asks_again),
        cmocka_unit_test(a_successor_ends_the_wait),
        cmocka_unit_test(loads_and_keys_with_copies_do_not_wait),
        cmocka_unit_test(reads_wait_for_a_slow_holder),
        cmocka_unit_test(a_delete_waits_to_tell_whether_there_was_a_value),
        cmocka_unit_test(callers_give_up_on_a_frozen_holder_and_are_counted),
        cmocka_unit_test(a_replica_that_has_stayed_needs_no_frozen_member),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
