/* Tests of core/replication/torn_writes.h. Each story is told twice: with the rule that it needs, and without it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/replication/replication_state.h"
#include "core/replication/wal.h"
#include "sim/fleet_gossip.h"

#define NODES 5u
#define ALL ((1u << NODES) - 1)
#define TTL_MS 600000u
#define LOAD_MS 1000u
#define SETTLE_MS 3000u
#define KEY "pages=k"

static struct fleet_config config_without(unsigned rules)
{
    return (struct fleet_config){.nodes = NODES, .latency_ms = 1, .load_ms = LOAD_MS, .timeout_ms = 250,
                                 .load_timeout_ms = 30000, .broken_torn_rules = rules, .seed = 1};
}

static struct fleet *fleet_without(unsigned rules)
{
    struct fleet_config config = config_without(rules);

    return fleet_new(&config);
}

/* Return the number that a node reads, or 0. */
static int64_t read_at(struct fleet *f, unsigned node)
{
    const struct fleet_ask *read = fleet_ask(f, node, KEY, 0, TTL_MS, 0);

    while (!read->done)
        fleet_run(f, 1);
    return fleet_number(span_text(read->value));
}

static void set_and_copy(struct fleet *f, uint32_t readers)
{
    fleet_write(f, 0, &(struct fleet_write){WRITE_SET, KEY, .number = 1, .ttl_ms = TTL_MS});
    fleet_run(f, SETTLE_MS);
    FLEET_EACH(i, readers)
        assert_int_equal(read_at(f, i), 1);
    fleet_run(f, SETTLE_MS);
}

static void vanish(struct fleet *f, unsigned node)
{
    fleet_kill(f, node);
    fleet_set_all_members(f, ALL & ~(1u << node));
    fleet_run(f, SETTLE_MS);
}

/* Return whether these nodes read the same, and two of them keep it. Frees the fleet. */
static bool agree(struct fleet *f, uint32_t nodes)
{
    int64_t value = read_at(f, (unsigned)__builtin_ctz(nodes));
    unsigned replicas = 0;
    bool are_equal = true;

    FLEET_EACH(i, nodes) {
        are_equal &= read_at(f, i) == value;
        replicas += fleet_holds(f, i, KEY) && !fleet_holds_copy(f, i, KEY);
    }
    fleet_free(f);
    return are_equal && replicas == (value ? 2 : 0);
}

static unsigned teller_of(struct fleet *f, const struct fleet_write *write)
{
    struct cache *cache = node_cache(fleet_node(f, 0));
    const struct listed_member *of_marks = member_list_owner(cache_members(cache), cache_channel_hash(cache, MARKS_CHANNEL));

    return write->is_mark ? fleet_index_of(f, &of_marks->addr) : fleet_rank(f, KEY, 0);
}

/* Kill the writer in each millisecond of its write, with the frames to any of the others lost. Returns how often the
 * survivors disagree. */
static unsigned count_disagreements(const struct fleet_write *write, unsigned broken_rules)
{
    unsigned count = 0;

    for (uint32_t ms = 0; ms <= 4; ms += 2) {
        for (uint32_t unreached = 0; unreached <= ALL; unreached++) {
            struct fleet *f = fleet_without(broken_rules);
            unsigned writer = teller_of(f, write);
            set_and_copy(f, ALL);
            fleet_write(f, writer, write);
            fleet_run(f, ms);
            fleet_delay_frames(f, writer, unreached, FLEET_FOR_EVER);
            fleet_kill(f, writer);
            fleet_run(f, 2);
            fleet_set_all_members(f, ALL & ~(1u << writer));
            fleet_run(f, SETTLE_MS);
            count += !agree(f, ALL & ~(1u << writer));
        }
    }
    return count;
}

static void the_survivors_agree_wherever_a_write_is_cut_off(void **state)
{
    static const char *const more[] = {"pages=other", NULL};
    static const struct {
        struct fleet_write write;
        enum torn_rule needs;
    } stories[] = {
        {{WRITE_SET, KEY, .number = 2, .ttl_ms = TTL_MS}, TORN_RULE_DROP_COPIES},
        {{WRITE_INCR, KEY, .amount = 1, .ttl_ms = TTL_MS}, TORN_RULE_DROP_COPIES},
        {{WRITE_DELETE, .key = KEY}, TORN_RULE_DROP_COPIES},
        {{WRITE_DELETE, .key = KEY}, TORN_RULE_BACKUP_FIRST},
        {{WRITE_DELETE, KEY, .more = more}, TORN_RULE_BACKUP_FIRST},
        {{WRITE_DELETE_CHANNEL, "pages", .is_mark = true}, TORN_RULE_MARKS},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(stories); i++) {
        assert_int_equal(count_disagreements(&stories[i].write, 0), 0);
        assert_int_not_equal(count_disagreements(&stories[i].write, stories[i].needs), 0);
    }
}

/* Only the backup follows the rules, or not even that. The last frames of a set or a clear reach nobody else. */
static bool older_workers_agree(const struct fleet_write *write, bool has_newer)
{
    struct fleet *f = fleet_without(UINT32_MAX);
    unsigned writer = teller_of(f, write), backup = fleet_rank(f, KEY, fleet_rank(f, KEY, 1) != writer);

    if (has_newer)
        replication_break_torn_rules(node_replication(fleet_node(f, backup)), 0);
    set_and_copy(f, ALL & ~(1u << fleet_rank(f, KEY, 2)));      /* the repair of the new backup's copy would warn all */
    fleet_write(f, writer, write);
    fleet_run(f, write->is_mark ? 2 : 0);       /* a mark first collects the clocks */
    fleet_delay_frames(f, writer, ALL & ~(1u << backup), FLEET_FOR_EVER);
    fleet_run(f, 1);
    vanish(f, writer);
    return agree(f, ALL & ~(1u << writer));
}

static void a_newer_worker_warns_those_of_older_releases(void **state)
{
    static const struct fleet_write writes[] = {
        {WRITE_SET, KEY, .number = 2, .ttl_ms = TTL_MS},
        {WRITE_DELETE_CHANNEL, "pages", .is_mark = true},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(writes); i++) {
        assert_true(older_workers_agree(&writes[i], true));
        assert_false(older_workers_agree(&writes[i], false));
    }
}

static bool agree_after_late_write(unsigned broken_rules)
{
    struct fleet *f = fleet_without(broken_rules);
    unsigned owner = fleet_rank(f, KEY, 0);

    set_and_copy(f, ALL);
    fleet_write(f, owner, &(struct fleet_write){WRITE_SET, KEY, .number = 2, .ttl_ms = TTL_MS});
    fleet_delay_frames(f, owner, ALL, 450);
    fleet_kill(f, owner);
    fleet_set_all_members(f, ALL & ~(1u << owner));
    fleet_run(f, 400);
    FLEET_EACH(i, ALL & ~(1u << owner))
        assert_int_equal(read_at(f, i), 1);
    fleet_run(f, SETTLE_MS);
    return agree(f, ALL & ~(1u << owner));
}

static void a_write_that_arrives_after_its_senders_death_is_passed_on(void **state)
{
    (void)state;
    assert_true(agree_after_late_write(0));
    assert_false(agree_after_late_write(TORN_RULE_PASS_ON));
}

/* Let a node that is no replica run the function, and kill the owner after `ms`. With `deletes`, it has just told its
 * backup of a delete. Returns how often the function has run once that node has asked again. */
static unsigned count_loads(unsigned broken_rules, uint32_t ms, bool deletes)
{
    struct fleet *f = fleet_without(broken_rules);
    unsigned owner = fleet_rank(f, KEY, 0), caller = fleet_rank(f, KEY, NODES - 1);

    fleet_ask(f, caller, KEY, FLEET_LOADS, TTL_MS, 0);
    fleet_run(f, ms);
    if (deletes)
        fleet_delete(f, owner, KEY);
    fleet_run(f, 1);
    vanish(f, owner);
    fleet_ask(f, caller, KEY, FLEET_LOADS, TTL_MS, 0);
    fleet_run(f, SETTLE_MS);
    unsigned loads = fleet_loads(f, KEY);
    fleet_free(f);
    return loads;
}

static void a_result_that_only_a_copy_has_outlasts_its_owner(void **state)
{
    (void)state;
    assert_int_equal(count_loads(0, 2 * LOAD_MS, false), 1);
    assert_int_equal(count_loads(TORN_RULE_SETTLE_FIRST, 2 * LOAD_MS, false), 2);
}

static void a_load_that_outlasts_its_owner_counts_unless_a_torn_delete_has_outdated_it(void **state)
{
    (void)state;
    assert_int_equal(count_loads(0, 10, false), 1);
    assert_int_equal(count_loads(0, 10, true), 2);
    assert_int_equal(count_loads(TORN_RULE_FLIGHTS, 10, true), 1);
}

static void workers_with_a_journal_keep_their_copies(void **state)
{
    (void)state;
    for (unsigned has_journal = 0; has_journal < 2; has_journal++) {
        struct fleet *f = fleet_without(0);
        unsigned owner = fleet_rank(f, KEY, 0), reader = fleet_rank(f, KEY, NODES - 1);
        FLEET_EACH(i, ALL)
            wal_set_whole(node_replication(fleet_node(f, i)), has_journal);
        set_and_copy(f, ALL);
        vanish(f, owner);
        assert_int_equal(fleet_holds(f, reader, KEY), has_journal);
        fleet_free(f);
    }
}

/* Boot one host with real membership. These nodes are guests. */
static struct fleet *host_without(unsigned rules, uint32_t guests)
{
    static const unsigned hosts[NODES] = {0};
    struct fleet_config config = config_without(rules);
    struct fleet *f = fleet_on_hosts(&config, hosts, NULL);

    fleet_boot(f, ALL & ~guests);
    fleet_run(f, 4 * SETTLE_MS);
    fleet_boot_guests(f, guests);
    fleet_run(f, SETTLE_MS);
    set_and_copy(f, ALL);
    return f;
}

static void a_worker_that_is_killed_while_it_shuts_down_has_vanished(void **state)
{
    (void)state;
    for (unsigned is_killed = 0; is_killed < 2; is_killed++) {
        struct fleet *f = host_without(0, 0);
        unsigned leaver = fleet_rank(f, KEY, 0), reader = fleet_rank(f, KEY, NODES - 1);
        fleet_shut_down(f, 1u << leaver);
        fleet_run(f, 3);
        if (is_killed)
            fleet_crash(f, 1u << leaver);
        fleet_run(f, SETTLE_MS);
        assert_int_equal(fleet_holds(f, reader, KEY), !is_killed);
        fleet_free(f);
    }
}

static void a_guest_drops_its_copies_too(void **state)
{
    const unsigned guest = NODES - 1;

    (void)state;
    for (unsigned broken_rules = 0; broken_rules <= TORN_RULE_GUESTS; broken_rules += TORN_RULE_GUESTS) {
        struct fleet *f = host_without(broken_rules, 1u << guest);
        fleet_crash(f, 1u << 0);
        fleet_run(f, SETTLE_MS);
        assert_int_equal(fleet_holds(f, guest, KEY), broken_rules != 0);
        fleet_free(f);
    }
}

/* A former replica keeps the receipts of the first incr, misses the notice of the second, and then gets a copy. It
 * becomes a replica again, before the second incr is retried. Returns the count. */
static int64_t count_after_retry(unsigned broken_rules)
{
    struct fleet *f = fleet_without(broken_rules);
    unsigned owner = fleet_rank(f, KEY, 0), backup = fleet_rank(f, KEY, 1), former = fleet_rank(f, KEY, 2);
    unsigned caller = fleet_rank(f, KEY, 3);

    fleet_set_all_members(f, ALL & ~(1u << owner));
    fleet_run(f, SETTLE_MS);
    fleet_update(f, backup, KEY, WRITE_ADD, 0, 1, TTL_MS);
    fleet_run(f, SETTLE_MS);
    fleet_set_all_members(f, ALL);
    fleet_run(f, SETTLE_MS);

    const struct fleet_change *incr = fleet_update(f, caller, KEY, WRITE_INCR, 1, 0, TTL_MS);
    fleet_silence(f, caller, true);
    for (unsigned ms = 0; ms < SETTLE_MS; ms++) {
        fleet_run(f, 1);
        fleet_delay_frames(f, owner, 1u << caller | 1u << former, FLEET_FOR_EVER);
    }
    fleet_run(f, UPDATED_MS);
    assert_int_equal(read_at(f, former), 2);
    assert_true(fleet_holds_copy(f, former, KEY));
    vanish(f, owner);
    fleet_silence(f, caller, false);
    fleet_run(f, SETTLE_MS);
    assert_true(incr->done && incr->said == WRITE_YES);
    int64_t count = read_at(f, backup);
    fleet_free(f);
    return count;
}

static void a_copy_carries_no_receipts(void **state)
{
    (void)state;
    assert_int_equal(count_after_retry(0), 2);
    assert_int_equal(count_after_retry(TORN_RULE_RECEIPTS), 3);
}

/* A former replica that has got the notice of a delete answers a COLLECT with that delete and its old receipts. */
static void a_known_delete_takes_no_receipt_away(void **state)
{
    struct fleet *f = fleet_without(0);
    unsigned owner = fleet_rank(f, KEY, 0), backup = fleet_rank(f, KEY, 1);
    struct replication *r = node_replication(fleet_node(f, owner));
    struct span key = span_text(KEY);

    (void)state;
    fleet_update(f, owner, KEY, WRITE_ADD, 0, 1, TTL_MS);
    fleet_run(f, SETTLE_MS);
    struct blob *early = blob_copy(receipts_of(r, key));
    fleet_update(f, backup, KEY, WRITE_INCR, 1, 0, TTL_MS);
    fleet_run(f, SETTLE_MS);
    fleet_delete(f, owner, KEY);
    fleet_run(f, SETTLE_MS);
    struct blob *all = blob_copy(receipts_of(r, key));
    assert_int_equal(blob_span(all).bytes, 2 * RECEIPT_BYTES);

    struct replica deleted = replica_here(r, &(struct replica){.item = {.key = key, .channel_hash = hash_name(r, key)}});
    deleted.receipts = blob_span(early);
    assert_true(replica_merge(r, &deleted, FROM_PEER));
    assert_true(span_equal(receipts_of(r, key), blob_span(all)));

    /* But it brings those that are missing. */
    receipts_keep(r, key, blob_span(early), false);
    deleted.receipts = blob_span(all);
    assert_true(replica_merge(r, &deleted, FROM_PEER));
    assert_true(span_equal(receipts_of(r, key), blob_span(all)));
    blob_unref(early);
    blob_unref(all);
    fleet_free(f);
}

/* The leaver takes the owner for dead, and hands a new value to the backup alone. That one has stalled meanwhile, and
 * never hears of the death. */
static void a_node_that_was_absent_passes_a_handoff_on_to_the_other_replica(void **state)
{
    struct fleet_config config = config_without(0);

    (void)state;
    config.nodes = 3;
    struct fleet *f = fleet_new(&config);
    unsigned owner = fleet_rank(f, KEY, 0), backup = fleet_rank(f, KEY, 1), leaver = fleet_rank(f, KEY, 2);
    fleet_set_members(f, leaver, 1u << leaver, 0);
    fleet_set(f, leaver, KEY, "new", TTL_MS);
    fleet_run(f, SETTLE_MS);
    replication_doubt(node_replication(fleet_node(f, backup)), true, fleet_now_ms(f));
    fleet_drain(f, leaver);
    fleet_set_members(f, leaver, 1u << leaver | 1u << backup, 0);
    fleet_run(f, SETTLE_MS);
    assert_true(fleet_holds_value(f, backup, KEY, "new"));
    fleet_kill(f, leaver);
    fleet_set_all_members(f, 1u << owner | 1u << backup);
    fleet_run(f, SETTLE_MS);
    assert_true(fleet_holds_value(f, owner, KEY, "new"));
    fleet_free(f);
}

static uint64_t last_mark_at(struct fleet *f, unsigned node)
{
    return store_marks(cache_store(node_cache(fleet_node(f, node))))->last_id;
}

/* The writer is cut off from its peers, and dies. Redis answers its successor only after that has joined. */
static void all_workers_get_a_mark_that_only_redis_had(void **state)
{
    struct fleet_config config = config_without(0);

    (void)state;
    config.nodes = 3;
    config.tier = true;
    struct fleet *f = fleet_on_hosts(&config, (const unsigned[]){0, 1, 2}, NULL);
    fleet_boot(f, 7);
    fleet_run(f, 10000);
    fleet_cut(f, 1, 6);
    const struct fleet_change *clear = fleet_mark(f, 0, "pages");
    while (!clear->done)
        fleet_run(f, 1);
    uint64_t mark = last_mark_at(f, 0);
    fleet_vanish(f, 1);
    fleet_run(f, SETTLE_MS);
    fleet_tier_fail(f, true);
    fleet_heal(f);
    fleet_boot(f, 1);
    fleet_run(f, 10000);
    assert_true(last_mark_at(f, 1) < mark);
    fleet_tier_fail(f, false);
    fleet_run(f, SETTLE_MS);
    FLEET_EACH(i, 7u)
        assert_int_equal(last_mark_at(f, i), mark);
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_survivors_agree_wherever_a_write_is_cut_off),
        cmocka_unit_test(a_newer_worker_warns_those_of_older_releases),
        cmocka_unit_test(a_write_that_arrives_after_its_senders_death_is_passed_on),
        cmocka_unit_test(a_result_that_only_a_copy_has_outlasts_its_owner),
        cmocka_unit_test(a_load_that_outlasts_its_owner_counts_unless_a_torn_delete_has_outdated_it),
        cmocka_unit_test(workers_with_a_journal_keep_their_copies),
        cmocka_unit_test(a_worker_that_is_killed_while_it_shuts_down_has_vanished),
        cmocka_unit_test(a_guest_drops_its_copies_too),
        cmocka_unit_test(a_copy_carries_no_receipts),
        cmocka_unit_test(a_known_delete_takes_no_receipt_away),
        cmocka_unit_test(a_node_that_was_absent_passes_a_handoff_on_to_the_other_replica),
        cmocka_unit_test(all_workers_get_a_mark_that_only_redis_had),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
