/* The rules of core/cache/windows.h, in the simulator. The story of a rule runs twice: with the rule it ends well, and
 * without it a window gives the answer that the rule forbids. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/cache/windows.h"
#include "core/store/mirror.h"
#include "sim/fleet_gossip.h"
#include "sim/write_chaos.h"
#include "tests/support/seeds.h"

#define KEY "(sessions=ann"
#define TTL_MS 3600000u
#define NODES 5u
#define ALL ((1u << NODES) - 1)

static const struct fleet_config usual = {
    .nodes = NODES, .latency_ms = 1, .timeout_ms = 250, .load_timeout_ms = 10000, .backup = true, .on_one_host = true,
    .windows = ALL, .seed = 1,
};

/* A fleet, and the roles of its nodes for one key. */
struct scene {
    struct fleet *fleet;
    const char *key;
    unsigned owner, backup, writer, reader;
};

static const struct fleet_ask *get(const struct scene *s)
{
    const struct fleet_ask *read = fleet_ask(s->fleet, s->reader, s->key, 0, TTL_MS, 0);

    for (unsigned ms = 0; !read->done && ms < 1000; ms++)
        fleet_run(s->fleet, 1);
    return read;
}

/* Return true if a lookup ends at once with a value from the windows. No time passes. */
static bool hits(const struct scene *s) { return fleet_ask(s->fleet, s->reader, s->key, 0, TTL_MS, 0)->by_window; }

static void await(const struct scene *s, const struct fleet_change *change)
{
    for (unsigned ms = 0; !change->done && ms < 10000; ms++)
        fleet_run(s->fleet, 1);
    assert_true(change->done);
}

/* Set the key, and read it once by a request. */
static struct scene log_in(struct fleet *f, const char *key, uint32_t ttl_ms)
{
    struct scene s = {f, key, fleet_rank(f, key, 0), fleet_rank(f, key, 1),
                      fleet_rank(f, key, 2), fleet_rank(f, key, 3)};

    await(&s, fleet_set(f, s.writer, key, "in", ttl_ms));
    const struct fleet_ask *first = get(&s);
    assert_string_equal(first->value, "in");
    assert_false(first->by_window);
    return s;
}

static struct scene logged_in(unsigned broken_rules)
{
    struct fleet_config config = usual;

    config.broken_window_rules = broken_rules;
    struct scene s = log_in(fleet_new(&config), KEY, TTL_MS);
    assert_true(hits(&s));
    return s;
}

/* End the story with a last lookup, and return whether a window has answered it. */
static bool ends_with_hit(const struct scene *s)
{
    bool is_hit = hits(s);

    fleet_free(s->fleet);
    return is_hit;
}

static void assert_needs_rule(bool (*story)(unsigned broken_rules), enum windows_rule rule)
{
    assert_false(story(0));
    assert_true(story(rule));
}

/* Rule 1. The backup has just run, so the lease holds. */
static bool delete_goes_around_the_owner(unsigned broken_rules)
{
    struct scene s = logged_in(broken_rules);

    fleet_silence(s.fleet, s.owner, true);
    await(&s, fleet_delete(s.fleet, s.backup, KEY));
    return ends_with_hit(&s);
}

static void a_value_counts_only_while_both_replicas_show_it(void **state)
{
    (void)state;
    assert_needs_rule(delete_goes_around_the_owner, WINDOWS_RULE_BOTH_REPLICAS);
}

/* Rule 2. */
static bool reads_in_a_fleet_of(const unsigned hosts[NODES], unsigned zones, uint32_t guests, unsigned broken_rules)
{
    struct fleet_config config = usual;
    bool has_hit = false;

    config.broken_window_rules = broken_rules;
    struct fleet *f = fleet_on_hosts(&config, hosts, NULL);
    for (unsigned i = 0; i < NODES; i++)
        fleet_set_zone(f, i, 1 + i % zones);
    fleet_boot(f, ALL & ~guests);
    fleet_boot_guests(f, guests);
    fleet_run(f, 20000);
    fleet_set(f, 0, KEY, "in", TTL_MS);
    for (unsigned turn = 0; turn < 2 * NODES; turn++) {
        fleet_run(f, 20);
        has_hit |= fleet_ask(f, turn % NODES, KEY, 0, TTL_MS, 0)->by_window;
    }
    fleet_free(f);
    return has_hit;
}

static const unsigned one_host[NODES] = {0}, last_elsewhere[NODES] = {[NODES - 1] = 1};

static bool fleet_has_two_zones(unsigned broken_rules) { return reads_in_a_fleet_of(one_host, 2, 0, broken_rules); }

static bool guest_is_on_another_host(unsigned broken_rules)
{
    return reads_in_a_fleet_of(last_elsewhere, 1, 1u << (NODES - 1), broken_rules);
}

static void windows_need_one_host_and_one_zone(void **state)
{
    (void)state;
    assert_true(reads_in_a_fleet_of(one_host, 1, 0, 0));
    assert_needs_rule(fleet_has_two_zones, WINDOWS_RULE_ONE_HOST);
    assert_needs_rule(guest_is_on_another_host, WINDOWS_RULE_ONE_HOST);
}

/* Rule 3. The reader hears nothing of the delete, or rule 5 would hide the value. */
static bool delete_goes_around_stalled_replicas(unsigned broken_rules)
{
    struct scene s = logged_in(broken_rules);

    fleet_silence(s.fleet, s.owner, true);
    fleet_silence(s.fleet, s.backup, true);
    fleet_silence(s.fleet, s.reader, true);
    await(&s, fleet_delete(s.fleet, s.writer, KEY));
    return ends_with_hit(&s);
}

static void one_replica_must_have_run_within_its_lease(void **state)
{
    (void)state;
    assert_needs_rule(delete_goes_around_stalled_replicas, WINDOWS_RULE_LEASE);
}

static void a_short_peer_timeout_shortens_the_lease(void **state)
{
    struct fleet_config config = usual;

    (void)state;
    config.timeout_ms = 50;
    struct scene s = log_in(fleet_new(&config), KEY, TTL_MS);
    fleet_silence(s.fleet, s.owner, true);
    fleet_silence(s.fleet, s.backup, true);
    assert_true(hits(&s));
    fleet_run(s.fleet, config.timeout_ms);
    assert_false(ends_with_hit(&s));
}

/* Rule 4. */
static bool delete_goes_around_killed_replicas(unsigned broken_rules)
{
    struct scene s = logged_in(broken_rules);

    fleet_kill(s.fleet, s.owner);
    fleet_kill(s.fleet, s.backup);
    fleet_set_members(s.fleet, s.writer, 1u << s.writer, 0);       /* only the writer has heard of it */
    await(&s, fleet_delete(s.fleet, s.writer, KEY));
    return ends_with_hit(&s);
}

static struct listed_member *as_reader_sees(const struct scene *s, unsigned node)
{
    return &cache_view(node_cache(fleet_node(s->fleet, s->reader)))->list->members[node];
}

static bool owner_is_suspect(unsigned broken_rules)
{
    struct scene s = logged_in(broken_rules);

    as_reader_sees(&s, s.owner)->suspect = true;
    return ends_with_hit(&s);
}

static bool owner_is_silent(unsigned broken_rules)
{
    struct scene s = logged_in(broken_rules);

    cache_peer(node_cache(fleet_node(s.fleet, s.reader)), &as_reader_sees(&s, s.owner)->addr, PEER_SILENT,
               fleet_now_ms(s.fleet));
    return ends_with_hit(&s);
}

static bool backup_is_unreachable(unsigned broken_rules)
{
    struct scene s = logged_in(broken_rules);
    struct answer answer = {.blob = NULL};

    /* The node takes no step afterwards, because its replication does not know of this. */
    as_reader_sees(&s, s.backup)->standing.unreachable = true;
    bool is_hit = windows_answer(node_cache(fleet_node(s.fleet, s.reader)), &(struct message){.key = span_text(KEY)},
                                 fleet_now_ms(s.fleet), &answer);
    answer_deinit(&answer);
    fleet_free(s.fleet);
    return is_hit;
}

static void neither_replica_may_have_ended_or_be_in_doubt(void **state)
{
    (void)state;
    assert_needs_rule(delete_goes_around_killed_replicas, WINDOWS_RULE_NOT_ENDED);
    assert_needs_rule(owner_is_suspect, WINDOWS_RULE_HEALTHY);
    assert_needs_rule(owner_is_silent, WINDOWS_RULE_HEALTHY);
    assert_needs_rule(backup_is_unreachable, WINDOWS_RULE_HEALTHY);
}

static bool has_mark(struct fleet *f, unsigned node) { return cache_last_mark(node_cache(fleet_node(f, node))); }

/* Rule 5. Both replicas stall while the clear is on its way to them, so their leases still hold when the reader has
 * it. */
static bool clear_reaches_only_the_reader(unsigned broken_rules)
{
    struct fleet_config config = usual;
    char key[32];

    config.broken_window_rules = broken_rules;
    struct fleet *f = fleet_new(&config);
    struct cache *any = node_cache(fleet_node(f, 0));
    const struct member_list *members = cache_members(any);
    uint64_t marks_hash = cache_channel_hash(any, MARKS_CHANNEL);
    unsigned orders_marks = (unsigned)(member_list_owner(members, marks_hash) - members->members);
    for (unsigned i = 0; i == 0 || fleet_rank(f, key, 2) != orders_marks; i++)
        snprintf(key, sizeof key, "(sessions=%u", i);
    struct scene s = log_in(f, key, TTL_MS);
    fleet_mark(f, orders_marks, "(sessions");
    while (!has_mark(f, orders_marks))
        fleet_run(f, 1);
    fleet_silence(f, s.owner, true);
    fleet_silence(f, s.backup, true);
    fleet_run(f, 5);
    assert_true(has_mark(f, s.reader) && !has_mark(f, s.owner) && !has_mark(f, s.backup));
    return ends_with_hit(&s);
}

static bool reader_knows_a_later_delete(unsigned broken_rules)
{
    struct scene s = logged_in(broken_rules);
    struct cache *reader = node_cache(fleet_node(s.fleet, s.reader));
    struct store_hit held;

    assert_true(fleet_find(s.fleet, s.owner, KEY, &held));
    struct tombstone later = {span_text(KEY), held.channel_hash, held.version + 2, fleet_now_ms(s.fleet), false};
    store_bury(cache_store(reader), &later, false, fleet_now_ms(s.fleet));
    return ends_with_hit(&s);
}

static void the_reader_applies_its_own_marks_and_tombstones(void **state)
{
    (void)state;
    assert_needs_rule(clear_reaches_only_the_reader, WINDOWS_RULE_OWN_MARKS);
    assert_needs_rule(reader_knows_a_later_delete, WINDOWS_RULE_OWN_MARKS);
}

/* Everyday events. */

static void a_hit_needs_no_request_and_a_miss_does(void **state)
{
    struct scene s = logged_in(0);
    size_t requests = fleet_requests(s.fleet);

    (void)state;
    assert_string_equal(get(&s)->value, "in");
    assert_int_equal(fleet_requests(s.fleet), requests);
    await(&s, fleet_delete(s.fleet, s.writer, KEY));
    for (unsigned i = 0; i < 3; i++) {
        requests = fleet_requests(s.fleet);
        assert_int_equal(get(&s)->outcome, OUTCOME_MISS);
        assert_true(fleet_requests(s.fleet) > requests);
    }
    fleet_free(s.fleet);
}

static void every_kind_of_write_hides_the_old_value(void **state)
{
    static const struct {
        const char *key;
        struct fleet_write write;
    } cases[] = {
        {KEY, {.verb = WRITE_SET, .key = KEY, .text = "new", .ttl_ms = TTL_MS}},
        {KEY, {.verb = WRITE_SET, .key = KEY, .text = "new", .ttl_ms = TTL_MS, .by_thread = true}},
        {KEY, {.verb = WRITE_TOUCH, .key = KEY, .ttl_ms = 5000}},
        {KEY, {.verb = WRITE_DELETE, .key = KEY}},
        {"(user/ann", {.verb = WRITE_DELETE_CHANNEL, .key = "(user"}},
        {KEY, {.verb = WRITE_DELETE_CHANNEL, .key = "(sessions", .is_mark = true}},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct fleet_config config = usual;
        config.broken_window_rules = WINDOWS_RULE_OWN_MARKS;       /* so only the replicas can hide it */
        struct scene s = log_in(fleet_new(&config), cases[i].key, TTL_MS);
        assert_true(hits(&s));
        await(&s, fleet_write(s.fleet, s.writer, &cases[i].write));
        assert_false(ends_with_hit(&s));
    }
}

static void a_value_ends_with_its_ttl(void **state)
{
    struct scene s = log_in(fleet_new(&usual), KEY, 100);

    (void)state;
    assert_true(hits(&s));
    fleet_run(s.fleet, 100);
    assert_false(ends_with_hit(&s));
}

static void keys_with_copies_or_tags_and_refreshes_use_no_window(void **state)
{
    struct fleet *f = fleet_new(&usual);
    struct scene tagged = log_in(f, "(sessions=ann+(sessions:t", TTL_MS), copied = log_in(f, "pages=a", TTL_MS);
    struct scene plain = log_in(f, KEY, TTL_MS);

    (void)state;
    assert_false(hits(&tagged));
    assert_false(hits(&copied));
    await(&plain, fleet_mark(f, plain.writer, "(sessions:t"));
    assert_true(hits(&plain));
    assert_false(fleet_ask(f, plain.reader, KEY, FLEET_FRESH | FLEET_LOADS, TTL_MS, 0)->by_window);
    fleet_free(f);
}

static void a_replica_without_a_window_is_asked_as_before(void **state)
{
    struct fleet *f = fleet_new(&usual);
    unsigned replicas[] = {fleet_rank(f, KEY, 0), fleet_rank(f, KEY, 1)};

    (void)state;
    fleet_free(f);
    for (unsigned i = 0; i < ARRAY_COUNT(replicas); i++) {
        struct fleet_config config = usual;
        config.windows &= ~(1u << replicas[i]);
        struct scene s = log_in(fleet_new(&config), KEY, TTL_MS);
        assert_string_equal(get(&s)->value, "in");
        assert_int_equal(fleet_window_hits(s.fleet), 0);
        fleet_free(s.fleet);
    }
}

static void hits_end_with_a_change_of_members_and_return_after_it(void **state)
{
    struct scene s = logged_in(0);
    uint32_t others = ALL & ~(1u << s.writer);

    (void)state;
    fleet_kill(s.fleet, s.writer);
    fleet_set_members(s.fleet, s.backup, others, 0);
    assert_false(hits(&s));
    fleet_set_all_members(s.fleet, others);
    for (unsigned i = 0; i < 3; i++) {
        fleet_run(s.fleet, 2000);
        assert_string_equal(get(&s)->value, "in");
    }
    assert_true(ends_with_hit(&s));
}

/* Eviction. */

static void a_value_that_is_read_all_the_time_reaches_its_owner_once_a_minute(void **state)
{
    struct scene s = logged_in(0);
    uint64_t served = fleet_stats(s.fleet, s.owner)->served_hits;

    (void)state;
    for (uint32_t ms = 0; ms < MIRROR_VALUE_MS + 1000; ms += 100) {
        fleet_ask(s.fleet, s.owner, "(another", 0, TTL_MS, 0);      /* this renews the owner's lease */
        fleet_run(s.fleet, 100);
        assert_string_equal(get(&s)->value, "in");
    }
    assert_int_equal(fleet_stats(s.fleet, s.owner)->served_hits, served + 1);
    fleet_free(s.fleet);
}

/* The other values have copies, so they take no room in the windows. */
static void a_value_that_is_read_in_windows_stays_while_memory_turns_over(void **state)
{
    struct scene s = logged_in(0);
    char key[32];

    (void)state;
    for (unsigned i = 0; i < NODES; i++)
        store_set_bound(cache_store(node_cache(fleet_node(s.fleet, i))), 256u << 10, fleet_now_ms(s.fleet));
    await(&s, fleet_set(s.fleet, s.writer, "(sessions=idle", "in", TTL_MS));
    for (unsigned i = 0; i < 8000; i++) {
        snprintf(key, sizeof key, "pages=%u", i);
        fleet_set(s.fleet, s.writer, key, "a value that nobody will ever read again", TTL_MS);
        if (i % 10 == 0) {
            fleet_run(s.fleet, 3);
            assert_string_equal(get(&s)->value, "in");
        }
    }
    assert_true(fleet_holds(s.fleet, s.owner, KEY) && fleet_holds(s.fleet, s.backup, KEY));
    assert_false(fleet_holds(s.fleet, fleet_rank(s.fleet, "(sessions=idle", 0), "(sessions=idle"));
    assert_true(fleet_window_hits(s.fleet) > 100);
    fleet_free(s.fleet);
}

/* Chaos. */

static void the_promises_about_writes_hold_with_windows(void **state)
{
    struct write_options options = {.with_windows = true, .explains = true, .out = stdout};

    (void)state;
    assert_true(write_chaos(1, SEEDS_OF(24u), &options));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_value_counts_only_while_both_replicas_show_it),
        cmocka_unit_test(windows_need_one_host_and_one_zone),
        cmocka_unit_test(one_replica_must_have_run_within_its_lease),
        cmocka_unit_test(a_short_peer_timeout_shortens_the_lease),
        cmocka_unit_test(neither_replica_may_have_ended_or_be_in_doubt),
        cmocka_unit_test(the_reader_applies_its_own_marks_and_tombstones),
        cmocka_unit_test(a_hit_needs_no_request_and_a_miss_does),
        cmocka_unit_test(every_kind_of_write_hides_the_old_value),
        cmocka_unit_test(a_value_ends_with_its_ttl),
        cmocka_unit_test(keys_with_copies_or_tags_and_refreshes_use_no_window),
        cmocka_unit_test(a_replica_without_a_window_is_asked_as_before),
        cmocka_unit_test(hits_end_with_a_change_of_members_and_return_after_it),
        cmocka_unit_test(a_value_that_is_read_all_the_time_reaches_its_owner_once_a_minute),
        cmocka_unit_test(a_value_that_is_read_in_windows_stays_while_memory_turns_over),
        cmocka_unit_test(the_promises_about_writes_hold_with_windows),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
