/* Tests the rules of core/cache/latches.h in the simulator, with scenarios and random faults (sim/latch_faults.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/cache/posts.h"
#include "sim/fleet_gossip.h"
#include "sim/write_chaos.h"
#include "tests/support/needed_rules.h"
#include "tests/support/seeds.h"

#define KEY "(sessions=ann"
#define TTL_MS 3600000u
#define NODES 4u
#define ALL ((1u << NODES) - 1)
#define TIMEOUT_MS 250u

static const struct fleet_config usual = {
    .nodes = NODES, .latency_ms = 1, .timeout_ms = TIMEOUT_MS, .load_timeout_ms = 10000, .backup = true,
    .windows = ALL, .ring_bytes = 4096, .has_idle_turns = true, .seed = 1,
};
static const struct fleet_write set = {WRITE_SET, KEY, "new", .ttl_ms = TTL_MS, .by_thread = true, .is_blind = true};
static const struct fleet_write delete = {WRITE_DELETE, .key = KEY, .by_thread = true};
static const struct fleet_write add = {WRITE_ADD, KEY, .number = 7, .ttl_ms = TTL_MS, .by_thread = true};
static const struct fleet_write incr = {WRITE_INCR, KEY, .amount = 1, .ttl_ms = TTL_MS, .by_thread = true};

/* A fleet on one host, and the roles of its nodes for KEY. */
struct scene {
    struct fleet *fleet;
    unsigned owner, backup, writer, reader;
    const struct fleet_write *rival;        /* what the reader writes while the writer is stopped */
    const struct fleet_change *rivalled;
};

static struct scene start(const struct fleet_config *config)
{
    static const unsigned hosts[FLEET_NODES_MAX] = {0};
    struct fleet *f = fleet_on_hosts(config, hosts, NULL);

    fleet_boot(f, ALL);
    fleet_run(f, 20010);
    return (struct scene){.fleet = f, .owner = fleet_rank(f, KEY, 0), .backup = fleet_rank(f, KEY, 1),
                          .writer = fleet_rank(f, KEY, 2), .reader = fleet_rank(f, KEY, 3)};
}

static const struct fleet_change *await(const struct scene *s, const struct fleet_change *change)
{
    for (unsigned ms = 0; !change->done && ms < 10000; ms++)
        fleet_run(s->fleet, 1);
    assert_true(change->done);
    return change;
}

/* Return the key's value at a node, or "" for a miss. */
static const char *read_at(const struct scene *s, unsigned node)
{
    const struct fleet_ask *read = fleet_ask(s->fleet, node, KEY, 0, TTL_MS, 0);

    for (unsigned ms = 0; !read->done && ms < 5000; ms++)
        fleet_run(s->fleet, 1);
    assert_true(read->done);
    return read->value;
}

/* Let the writer write, and return how many requests that took. The replicas have applied the write afterwards. */
static size_t requests_of(const struct scene *s, const struct fleet_write *write, int said)
{
    size_t before = fleet_requests(s->fleet);

    assert_int_equal(await(s, fleet_write(s->fleet, s->writer, write))->said, said);
    size_t requests = fleet_requests(s->fleet) - before;
    fleet_run(s->fleet, 2 * TIMEOUT_MS);
    return requests;
}

static void only_an_incr_wakes_the_owner_and_no_write_the_backup(void **state)
{
    struct scene s = start(&usual);

    (void)state;
    assert_int_equal(requests_of(&s, &delete, 0), 0);
    assert_int_equal(requests_of(&s, &add, WRITE_YES), 0);
    assert_int_equal(requests_of(&s, &incr, WRITE_YES), 1);
    assert_int_equal(requests_of(&s, &set, 0), 0);
    assert_true(fleet_holds_value(s.fleet, s.owner, KEY, "new") && fleet_holds_value(s.fleet, s.backup, KEY, "new"));
    assert_int_equal(requests_of(&s, &(struct fleet_write){WRITE_SET, KEY, "newer", .ttl_ms = TTL_MS, .by_thread = true}, 1), 0);
    assert_int_equal(requests_of(&s, &delete, 1), 0);
    assert_false(fleet_holds(s.fleet, s.owner, KEY) || fleet_holds(s.fleet, s.backup, KEY));
    fleet_free(s.fleet);
}

static void a_new_value_takes_one_request_for_any_number_of_reads(void **state)
{
    struct scene s = start(&usual);

    (void)state;
    assert_true(fleet_write(s.fleet, s.writer, &set)->done);
    for (unsigned reads = 0; reads < 10; reads++)
        assert_string_equal(read_at(&s, s.reader), "new");
    assert_int_equal(fleet_window_hits(s.fleet), 9);
    fleet_free(s.fleet);
}

static void a_reader_wakes_a_backup_whose_window_lags(void **state)
{
    struct scene s = start(&usual);

    (void)state;
    requests_of(&s, &add, WRITE_YES);
    await(&s, fleet_write(s.fleet, s.writer, &incr));
    for (unsigned reads = 0; reads < 10; reads++)
        read_at(&s, s.reader);
    assert_int_equal(fleet_window_hits(s.fleet), 8);
    fleet_free(s.fleet);
}

static void a_value_expires_by_the_time_of_its_post(void **state)
{
    struct scene s = start(&usual);

    (void)state;
    assert_true(fleet_set(s.fleet, s.writer, KEY, "brief", 50)->done);
    fleet_run(s.fleet, 51);
    assert_string_equal(read_at(&s, s.reader), "");
    assert_string_equal(read_at(&s, s.backup), "");
    fleet_free(s.fleet);
}

static void a_stalled_backup_gets_a_stand_in(void **state)
{
    struct scene s = start(&usual);

    (void)state;
    fleet_stall_requests(s.fleet, 1u << s.backup, 10000);
    fleet_run(s.fleet, 2 * TIMEOUT_MS);
    assert_int_equal(await(&s, fleet_write(s.fleet, s.reader, &set))->unreached, 1);
    assert_true(fleet_holds_value(s.fleet, s.writer, KEY, "new"));
    fleet_free(s.fleet);
}

static void beside_redis_or_a_member_without_shared_memory_the_owner_writes(void **state)
{
    struct fleet_config configs[] = {usual, usual};

    (void)state;
    configs[0].tier = true;
    configs[1].windows = ALL >> 1;
    for (unsigned k = 0; k < 2; k++) {
        struct scene s = start(&configs[k]);
        assert_true(requests_of(&s, &set, 0) > 0);
        assert_int_equal(fleet_post_counts(s.fleet).latched, 0);
        fleet_free(s.fleet);
    }
}

static void let_rival_write(void *context)
{
    struct scene *s = context;

    s->rivalled = fleet_write(s->fleet, s->reader, s->rival);
    fleet_run(s->fleet, 10);
    assert_true(s->rivalled->done);
}

/* Return how many of two equal writes have taken effect, if the first is stopped at this step while the second runs. */
static int winners(const struct fleet_write *write, unsigned step, unsigned broken_rules)
{
    struct fleet_config config = usual;

    config.broken_post_rules = broken_rules;
    struct scene s = start(&config);
    if (write == &delete)
        requests_of(&s, &set, 0);
    s.rival = write;
    fleet_hold_next_write(s.fleet);
    const struct fleet_change *first = fleet_write(s.fleet, s.writer, write);
    assert_true(fleet_interrupt_write(s.fleet, &(struct fleet_interruption){step, 20, false, let_rival_write, &s}));
    int count = await(&s, first)->said + s.rivalled->said;
    fleet_free(s.fleet);
    return count;
}

static void a_stopped_writer_delays_nobody_and_one_of_two_writes_wins(void **state)
{
    (void)state;
    for (unsigned step = 0; step < FLEET_LATCH_STEPS; step++) {
        assert_int_equal(winners(&delete, step, 0), 1);
        assert_int_equal(winners(&add, step, 0), 1);
    }
}

static void both_would_win_without_the_latch_or_the_gate(void **state)
{
    const unsigned before_commit = 5;

    (void)state;
    for (unsigned rule = LATCHES_RULE_WRITERS; rule <= LATCHES_RULE_REVOKE; rule *= 2) {
        assert_int_equal(winners(&delete, before_commit, rule), 2);
        assert_int_equal(winners(&add, before_commit, rule), 2);
    }
}

static void do_nothing(void *context) { (void)context; }

static void the_latch_of_a_killed_writer_is_freed_without_a_write(void **state)
{
    for (unsigned step = 0; step < FLEET_LATCH_STEPS; step++) {
        struct scene s = start(&usual);
        requests_of(&s, &add, WRITE_YES);
        fleet_hold_next_write(s.fleet);
        fleet_write(s.fleet, s.writer, &set);
        assert_true(fleet_interrupt_write(s.fleet, &(struct fleet_interruption){step, 1, true, do_nothing, state}));
        fleet_crash(s.fleet, 1u << s.writer);
        fleet_run(s.fleet, 10000);
        assert_string_equal(read_at(&s, s.reader), read_at(&s, s.backup));
        fleet_run(s.fleet, 10000);      /* until the backup has heard of that read, and shows the version again */
        read_at(&s, s.reader);
        assert_int_equal(fleet_window_hits(s.fleet), 1);
        fleet_free(s.fleet);
    }
}

/* Random faults. */

static const struct write_options chaos = {.with_posts = true, .with_latches = true};

static void the_promises_hold_with_all_rules(void **state)
{
    struct write_options options = chaos;

    (void)state;
    options.explains = true;
    options.out = stdout;
    assert_true(write_chaos(1, SEEDS_OF(12u), &options));
}

/* In this seed, a latched set overtakes an add on its way to the backup, which has older receipts. */
static void an_add_that_a_latched_set_overtakes_keeps_its_receipt(void **state)
{
    struct write_options options = chaos;

    (void)state;
    options.out = stdout;
    assert_true(write_chaos(2073, 1, &options));
}

static void the_simulator_notices_each_missing_rule(void **state)
{
    static const struct { unsigned rule, seed; } searches[] = {
        {LATCHES_RULE_READERS, 17}, {LATCHES_RULE_WRITERS, 15}, {LATCHES_RULE_OWNER, 12}, {LATCHES_RULE_REVOKE, 25},
    };

    (void)state;
    for (size_t k = 0; k < ARRAY_COUNT(searches); k++) {
        struct write_options options = chaos;
        options.broken_post_rules = searches[k].rule;
        assert_rule_is_needed(searches[k].seed, options);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_an_incr_wakes_the_owner_and_no_write_the_backup),
        cmocka_unit_test(a_new_value_takes_one_request_for_any_number_of_reads),
        cmocka_unit_test(a_reader_wakes_a_backup_whose_window_lags),
        cmocka_unit_test(a_value_expires_by_the_time_of_its_post),
        cmocka_unit_test(a_stalled_backup_gets_a_stand_in),
        cmocka_unit_test(beside_redis_or_a_member_without_shared_memory_the_owner_writes),
        cmocka_unit_test(a_stopped_writer_delays_nobody_and_one_of_two_writes_wins),
        cmocka_unit_test(both_would_win_without_the_latch_or_the_gate),
        cmocka_unit_test(the_latch_of_a_killed_writer_is_freed_without_a_write),
        cmocka_unit_test(the_promises_hold_with_all_rules),
        cmocka_unit_test(an_add_that_a_latched_set_overtakes_keeps_its_receipt),
        cmocka_unit_test(the_simulator_notices_each_missing_rule),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
