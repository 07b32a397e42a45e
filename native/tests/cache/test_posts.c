/* The rules of core/cache/posts.h, in the simulator: first a story for each, and then random faults (sim/post_faults.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/cache/posts.h"
#include "sim/fleet.h"
#include "sim/write_chaos.h"
#include "tests/support/needed_rules.h"
#include "tests/support/seeds.h"

#define KEY "pages=home+pages:news"
#define TAG "pages:news"
#define TTL_MS 3600000u
#define NODES 5u
#define ALL ((1u << NODES) - 1)

static const struct fleet_config usual = {
    .nodes = NODES, .latency_ms = 1, .timeout_ms = 250, .load_timeout_ms = 10000, .backup = true, .on_one_host = true,
    .windows = ALL, .ring_bytes = 1024, .seed = 1,
};

/* A fleet, and the roles of its nodes for KEY. */
struct scene {
    struct fleet *fleet;
    unsigned owner, backup, writer, reader;
};

static const struct fleet_change *await(const struct scene *s, const struct fleet_change *change)
{
    for (unsigned ms = 0; !change->done && ms < 10000; ms++)
        fleet_run(s->fleet, 1);
    assert_true(change->done);
    return change;
}

/* Return the key's value at a node, or "" for a miss. */
static const char *read_at(const struct scene *s, unsigned node, const char *key)
{
    const struct fleet_ask *read = fleet_ask(s->fleet, node, key, 0, TTL_MS, 0);

    for (unsigned ms = 0; !read->done && ms < 5000; ms++)
        fleet_run(s->fleet, 1);
    assert_true(read->done);
    return read->value;
}

static void assert_all_read(const struct scene *s, uint32_t nodes, const char *value)
{
    for (unsigned i = 0; i < NODES; i++) {
        if (nodes >> i & 1)
            assert_string_equal(read_at(s, i, KEY), value);
    }
}

/* Set KEY, and give every node a copy. */
static struct scene with_copies(const struct fleet_config *config)
{
    struct fleet *f = fleet_new(config);
    struct scene s = {f, fleet_rank(f, KEY, 0), fleet_rank(f, KEY, 1), fleet_rank(f, KEY, 2), fleet_rank(f, KEY, 3)};

    await(&s, fleet_set(f, s.owner, KEY, "old", TTL_MS));
    assert_all_read(&s, ALL, "old");
    assert_true(fleet_holds_copy(f, s.reader, KEY));
    fleet_run(f, 5000);
    return s;
}

static struct scene without_rules(unsigned broken_rules)
{
    struct fleet_config config = usual;

    config.broken_post_rules = broken_rules;
    return with_copies(&config);
}

static const struct fleet_write set = {WRITE_SET, KEY, "new", .ttl_ms = TTL_MS};
static const struct fleet_write delete = {WRITE_DELETE, .key = KEY};
static const struct fleet_write quiet_delete = {WRITE_DELETE, .key = KEY, .needs_no_owner = true};
static const struct fleet_write delete_channel = {WRITE_DELETE_CHANNEL, .key = KEY};
static const struct fleet_write mark = {WRITE_DELETE_CHANNEL, TAG, .is_mark = true};

/* Let the writer write, check that all nodes confirm and see that, and return how many requests it took. */
static size_t requests_of(const struct fleet_config *config, const struct fleet_write *write)
{
    struct scene s = with_copies(config);
    size_t before = fleet_requests(s.fleet);
    const struct fleet_change *change = await(&s, fleet_write(s.fleet, s.writer, write));
    size_t requests = fleet_requests(s.fleet) - before;

    assert_int_equal(change->acknowledged, NODES);
    assert_all_read(&s, ALL, write->text ? write->text : "");
    fleet_free(s.fleet);
    return requests;
}

static void a_write_wakes_only_those_that_must_act(void **state)
{
    (void)state;
    assert_int_equal(requests_of(&usual, &mark), 0);
    assert_int_equal(requests_of(&usual, &quiet_delete), 0);
    assert_int_equal(requests_of(&usual, &delete), 1);              /* the owner, which knows whether there was a value */
    assert_int_equal(requests_of(&usual, &set), 2);                 /* and the backup, for the value */
    assert_int_equal(requests_of(&usual, &delete_channel), 2);      /* and the backup, for its window */
}

static void a_delete_reports_that_there_was_a_value(void **state)
{
    struct scene s = with_copies(&usual);

    (void)state;
    assert_int_equal(await(&s, fleet_delete(s.fleet, s.writer, KEY))->said, 1);
    assert_int_equal(await(&s, fleet_delete(s.fleet, s.reader, KEY))->said, 0);
    fleet_free(s.fleet);
}

static void a_member_without_a_board_gets_a_message(void **state)
{
    struct scene s = with_copies(&usual);
    struct fleet_config config = usual;

    (void)state;
    config.windows &= ~(1u << s.reader);
    fleet_free(s.fleet);
    assert_int_equal(requests_of(&config, &quiet_delete), 3);       /* the owner, the backup and that member */
    assert_int_equal(requests_of(&config, &set), 3);
}

static void with_redis_both_replicas_get_a_message(void **state)
{
    struct fleet_config config = usual;

    (void)state;
    config.tier = true;
    assert_int_equal(requests_of(&config, &quiet_delete), 2);
}

static void a_replica_that_saves_its_writes_has_each_before_it_returns(void **state)
{
    struct scene s = with_copies(&usual);
    struct replication *backup = node_replication(fleet_node(s.fleet, s.backup));

    (void)state;
    replication_set_journal(backup, true);
    await(&s, fleet_write(s.fleet, s.writer, &quiet_delete));
    struct blob *saved = replication_take_journal(backup);
    assert_non_null(saved);
    blob_unref(saved);
    fleet_free(s.fleet);
}

static void a_stalled_worker_delays_no_delete_and_misses_none(void **state)
{
    struct scene s = with_copies(&usual);

    (void)state;
    fleet_silence(s.fleet, s.owner, true);
    fleet_silence(s.fleet, s.reader, true);
    assert_true(fleet_write(s.fleet, s.writer, &quiet_delete)->done);
    fleet_run(s.fleet, 100);
    fleet_silence(s.fleet, s.owner, false);
    fleet_silence(s.fleet, s.reader, false);
    assert_string_equal(read_at(&s, s.reader, KEY), "");
    assert_all_read(&s, ALL, "");
    fleet_free(s.fleet);
}

/* Each story below returns whether it has ended badly. */

static void assert_needs_rule(bool (*story)(unsigned broken_rules), enum posts_rule rule)
{
    assert_false(story(0));
    assert_true(story(rule));
}

static bool ends_with_value(const struct scene *s, unsigned node, const char *key)
{
    bool has_value = *read_at(s, node, key);

    fleet_free(s->fleet);
    return has_value;
}

static bool copy_outlives_delete(unsigned broken_rules)
{
    struct scene s = without_rules(broken_rules);

    await(&s, fleet_write(s.fleet, s.writer, &delete));
    return ends_with_value(&s, s.reader, KEY);
}

static void the_bell_brings_a_post_before_the_next_hit(void **state)
{
    (void)state;
    assert_needs_rule(copy_outlives_delete, POSTS_RULE_BELL);
}

/* The reader is a new member, of which the owner has heard and the writer has not. */
static bool unknown_member_keeps_its_copy(unsigned broken_rules)
{
    struct scene s = without_rules(broken_rules);
    uint32_t others = ALL & ~(1u << s.reader);

    fleet_kill(s.fleet, s.reader);
    fleet_set_all_members(s.fleet, others);
    fleet_run(s.fleet, 5000);
    fleet_start(s.fleet, s.reader);
    for (unsigned i = 0; i < NODES; i++) {
        if (i != s.writer)
            fleet_set_members(s.fleet, i, ALL, 0);
    }
    fleet_run(s.fleet, 100);
    assert_string_equal(read_at(&s, s.reader, KEY), "old");
    await(&s, fleet_write(s.fleet, s.writer, &quiet_delete));
    return ends_with_value(&s, s.reader, KEY);
}

static void only_a_member_with_the_same_members_counts_as_told(void **state)
{
    (void)state;
    assert_needs_rule(unknown_member_keeps_its_copy, POSTS_RULE_ACCORD);
}

/* The writer is killed after it has rung all bells but the owner's. */
static bool owner_misses_torn_delete(unsigned broken_rules)
{
    struct scene s = without_rules(broken_rules);

    fleet_write(s.fleet, s.writer, &quiet_delete);
    fleet_silence_bell(s.fleet, s.owner);
    fleet_kill(s.fleet, s.writer);
    fleet_set_all_members(s.fleet, ALL & ~(1u << s.writer));
    fleet_run(s.fleet, 5000);
    assert_false(fleet_holds(s.fleet, s.backup, KEY));
    return ends_with_value(&s, s.owner, KEY);
}

static void a_node_reads_all_boards_before_its_members_change(void **state)
{
    (void)state;
    assert_needs_rule(owner_misses_torn_delete, POSTS_RULE_READ_FIRST);
}

/* An idle reader meets many times as many deletes as a ring holds. If they overwrite each other, it drops all copies. */
static bool flood_costs_the_copies(unsigned broken_rules)
{
    struct scene s = without_rules(broken_rules);
    char key[32];

    for (unsigned n = 0; n < 100; n++) {
        snprintf(key, sizeof key, "pages=%u", n);
        await(&s, fleet_write(s.fleet, s.writer, &(struct fleet_write){WRITE_DELETE, key, .needs_no_owner = true}));
    }
    size_t before = fleet_requests(s.fleet);
    assert_string_equal(read_at(&s, s.reader, KEY), "old");
    bool has_asked = fleet_requests(s.fleet) > before;
    fleet_free(s.fleet);
    return has_asked;
}

static void a_full_ring_overwrites_nothing(void **state)
{
    (void)state;
    assert_needs_rule(flood_costs_the_copies, POSTS_RULE_ROOM);
}

/* Only the replicas hear of a set without copies. A clear follows within the same millisecond. */
static bool value_outlives_clear(unsigned broken_rules)
{
    struct fleet_config config = usual;
    const char *key = "(sessions=ann";
    bool has_outlived = false;

    config.latency_ms = 0;
    config.ring_bytes = 4096;
    config.broken_post_rules = broken_rules;
    struct scene s = with_copies(&config);
    for (unsigned round = 0; round < 20; round++) {
        const struct fleet_change *write = fleet_set(s.fleet, fleet_rank(s.fleet, key, 0), key, "in", TTL_MS);
        fleet_run(s.fleet, 0);
        assert_true(write->done);
        assert_true(fleet_mark(s.fleet, fleet_rank(s.fleet, key, 2), "(sessions")->done);
        has_outlived |= *read_at(&s, fleet_rank(s.fleet, key, 0), key) != 0;
        fleet_run(s.fleet, 10);
    }
    fleet_free(s.fleet);
    return has_outlived;
}

static void a_write_that_skips_its_owner_outranks_all_versions(void **state)
{
    (void)state;
    assert_needs_rule(value_outlives_clear, POSTS_RULE_VERSIONS);
}

/* Random faults. */

static void the_promises_hold_with_all_rules(void **state)
{
    (void)state;
    assert_true(write_chaos(1, SEEDS_OF(12u), &(struct write_options){.with_posts = true, .explains = true, .out = stdout}));
}

static void the_simulator_notices_a_missing_bell_or_accord(void **state)
{
    (void)state;
    assert_rule_is_needed(1, (struct write_options){.with_posts = true, .broken_post_rules = POSTS_RULE_BELL});
    assert_rule_is_needed(53, (struct write_options){.with_posts = true, .broken_post_rules = POSTS_RULE_ACCORD});
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_write_wakes_only_those_that_must_act),
        cmocka_unit_test(a_delete_reports_that_there_was_a_value),
        cmocka_unit_test(a_member_without_a_board_gets_a_message),
        cmocka_unit_test(with_redis_both_replicas_get_a_message),
        cmocka_unit_test(a_replica_that_saves_its_writes_has_each_before_it_returns),
        cmocka_unit_test(a_stalled_worker_delays_no_delete_and_misses_none),
        cmocka_unit_test(the_bell_brings_a_post_before_the_next_hit),
        cmocka_unit_test(only_a_member_with_the_same_members_counts_as_told),
        cmocka_unit_test(a_node_reads_all_boards_before_its_members_change),
        cmocka_unit_test(a_full_ring_overwrites_nothing),
        cmocka_unit_test(a_write_that_skips_its_owner_outranks_all_versions),
        cmocka_unit_test(the_promises_hold_with_all_rules),
        cmocka_unit_test(the_simulator_notices_a_missing_bell_or_accord),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
