/* Tests the rules of core/replication/gateways.h in the simulator: first the cost of each write, then a scenario for
 * each rule, and then random faults. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/replication/posting.h"
#include "core/replication/replication_state.h"
#include "sim/fleet_gossip.h"
#include "sim/fleet_state.h"
#include "sim/write_chaos.h"
#include "tests/support/seeds.h"

#define KEY "pages=home+pages:news"
#define TAG "pages:news"
#define PATH "upstreams:peerage.http:g=items"
#define PARENT "upstreams:peerage.http:g=root"
#define TTL_MS 3600000u
#define TIMEOUT_MS 250u
#define KEY_BYTES 48u
#define HOSTS 3u
#define PER_HOST 4u
#define NODES (HOSTS * PER_HOST)
#define ALL ((1u << NODES) - 1)

static const struct fleet_config usual = {
    .nodes = NODES, .nodes_per_host = PER_HOST, .latency_ms = 1, .timeout_ms = TIMEOUT_MS, .load_timeout_ms = 10000,
    .backup = true, .windows = ALL, .ring_bytes = 4096, .seed = 1,
};

static const char *const parent[] = {PARENT, NULL};
static const char *const further_keys[] = {"pages=a", "pages=b", NULL};
static const struct fleet_write set = {WRITE_SET, KEY, "new", .ttl_ms = TTL_MS};
static const struct fleet_write delete = {WRITE_DELETE, .key = KEY};
static const struct fleet_write batch = {WRITE_DELETE, .key = KEY, .more = further_keys};
static const struct fleet_write mark = {WRITE_DELETE_CHANNEL, TAG, .is_mark = true};
static const struct fleet_write http_write = {WRITE_DELETE, .key = PATH, .more = parent, .needs_no_owner = true};

/* Nodes and their roles. */

static uint32_t host_of(unsigned node) { return ((1u << PER_HOST) - 1) << (node - node % PER_HOST); }
static unsigned first_of(uint32_t nodes) { return (unsigned)__builtin_ctz(nodes); }
static struct replication *replication_of(struct fleet *f, unsigned node) { return node_replication(fleet_node(f, node)); }
static uint64_t hash_of(struct fleet *f, struct span channel) { return cache_channel_hash(node_cache(fleet_node(f, 0)), channel); }

/* Return the channel's owner, or its backup for rank 1. The members are in the order of the nodes. */
static unsigned ranked(struct fleet *f, struct span channel, unsigned rank)
{
    unsigned at[RANKS_MAX];

    assert_int_equal(member_list_rank(replication_of(f, 0)->view->list, hash_of(f, channel), 2, at), 2);
    return at[rank];
}

static unsigned owner_of(struct fleet *f, const char *key) { return ranked(f, span_text(key), 0); }
static unsigned backup_of(struct fleet *f, const char *key) { return ranked(f, span_text(key), 1); }
static uint32_t replicas_of(struct fleet *f, const char *key) { return 1u << owner_of(f, key) | 1u << backup_of(f, key); }

/* Return the nodes of the host that has neither replica of the key. */
static uint32_t third_host(struct fleet *f, const char *key) { return ALL & ~host_of(owner_of(f, key)) & ~host_of(backup_of(f, key)); }

static unsigned gateway_among(struct fleet *f, uint32_t host, uint64_t hash)
{
    const struct listed_member *members = replication_of(f, 0)->view->list->members;
    unsigned best = first_of(host);

    FLEET_EACH(i, host) {
        if (rendezvous_score(hash, members[i].hash) > rendezvous_score(hash, members[best].hash))
            best = i;
    }
    return best;
}

/* Writing and reading. */

static const struct fleet_change *write_at(struct fleet *f, unsigned node, const struct fleet_write *write)
{
    const struct fleet_change *change = fleet_write(f, node, write);

    for (unsigned ms = 0; !change->done && ms < 10000; ms++)
        fleet_run(f, 1);
    assert_true(change->done && change->said >= 0);
    return change;
}

/* Return the key's value at a node, or "" for a miss. */
static const char *ask_at(struct fleet *f, unsigned node, const char *key, unsigned how)
{
    const struct fleet_ask *read = fleet_ask(f, node, key, how, TTL_MS, 0);

    for (unsigned ms = 0; !read->done && ms < 5000; ms++)
        fleet_run(f, 1);
    assert_true(read->done);
    return read->value;
}

static const char *read_at(struct fleet *f, unsigned node, const char *key) { return ask_at(f, node, key, 0); }

static void assert_all_read(struct fleet *f, uint32_t nodes, const char *key, const char *value)
{
    FLEET_EACH(i, nodes)
        assert_string_equal(read_at(f, i, key), value);
}

static void set_with_copies(struct fleet *f, const char *key)
{
    write_at(f, 0, &(struct fleet_write){WRITE_SET, key, "old", .ttl_ms = TTL_MS});
    assert_all_read(f, ALL, key, "old");
}

static const char *key_read_after(const struct fleet_write *write) { return write == &http_write ? PATH : KEY; }

/* Give each node a copy of the key that the write outdates. The caller makes the write once before, so that the nodes
 * learn what their gateways can do. */
static void prepare(struct fleet *f, unsigned caller, const struct fleet_write *write)
{
    write_at(f, caller, write);
    if (write == &http_write)
        assert_all_read(f, ALL, PATH, ask_at(f, caller, PATH, FLEET_LOADS));
    else
        set_with_copies(f, KEY);
    fleet_run(f, 5000);
}

static struct fleet *without_rules(unsigned broken_rules)
{
    struct fleet_config config = usual;

    config.broken_post_rules = broken_rules;
    return fleet_new(&config);
}

/* Make a write on the node that runs it, check that all nodes confirm and see it, and return its count of requests. */
static size_t requests_of(const struct fleet_config *config, const struct fleet_write *write)
{
    struct fleet *f = fleet_new(config);
    unsigned caller = write->is_mark ? ranked(f, MARKS_CHANNEL, 0) : owner_of(f, KEY);

    prepare(f, caller, write);
    size_t before = fleet_requests(f);
    const struct fleet_change *change = write_at(f, caller, write);
    size_t requests = fleet_requests(f) - before;
    assert_int_equal(change->acknowledged, NODES);
    assert_all_read(f, ALL, key_read_after(write), write->text ? write->text : "");
    fleet_free(f);
    return requests;
}

/* The cost. */

static void a_write_sends_one_notice_to_each_other_host(void **state)
{
    (void)state;
    assert_int_equal(requests_of(&usual, &set), HOSTS - 1);
    assert_int_equal(requests_of(&usual, &delete), HOSTS - 1);
    assert_int_equal(requests_of(&usual, &mark), 2 * (HOSTS - 1));          /* each COLLECT comes first */
    assert_int_equal(requests_of(&usual, &http_write), 2 * (HOSTS - 1));
    assert_in_range(requests_of(&usual, &batch), HOSTS - 1, 2 + 3 + HOSTS - 1);     /* two other owners, and three backups */
}

static void hosts_without_shared_memory_get_each_message_once(void **state)
{
    struct fleet_config config = usual;

    (void)state;
    config.windows = 0;
    assert_int_equal(requests_of(&config, &delete), NODES - 1);
    assert_int_equal(requests_of(&config, &mark), 2 * (NODES - 1));
}

static void one_worker_without_a_board_makes_its_host_get_messages(void **state)
{
    struct fleet *f = fleet_new(&usual);
    struct fleet_config config = usual;

    (void)state;
    config.windows &= ~(1u << first_of(third_host(f, KEY)));
    fleet_free(f);
    assert_int_equal(requests_of(&config, &delete), 1 + PER_HOST);
}

/* Rule 6. */
static void only_the_keys_of_responses_skip_their_owners_and_only_without_redis(void **state)
{
    static const struct fleet_write quiet_batch = {WRITE_DELETE, .key = KEY, .more = further_keys, .needs_no_owner = true};
    struct fleet_config config = usual;

    (void)state;
    for (unsigned has_redis = 0; has_redis < 2; has_redis++) {
        config.tier = has_redis;
        struct fleet *f = fleet_new(&config);
        prepare(f, 0, &quiet_batch);
        write_at(f, 0, &quiet_batch);
        assert_int_equal(fleet_post_counts(f).deletes_passed_on, 0);
        write_at(f, 0, &http_write);
        assert_int_equal(fleet_post_counts(f).deletes_passed_on, has_redis ? 0 : HOSTS - 1);
        fleet_free(f);
    }
}

/* Gateways that fail (rule 4). */

enum mishap { STALLS, IS_KILLED, LOSES_ACCORD, MISHAPS };

static void check_mishap(const struct fleet_write *write, enum mishap mishap)
{
    struct fleet *f = fleet_new(&usual);
    struct span channel = write->is_mark ? MARKS_CHANNEL : span_text(KEY);
    unsigned caller = ranked(f, channel, 0);
    uint32_t host = ALL & ~host_of(caller) & ~host_of(ranked(f, channel, 1));
    unsigned gateway = gateway_among(f, host, write->more ? replication_of(f, caller)->caller_id : hash_of(f, channel));

    prepare(f, caller, write);
    if (mishap == STALLS)
        fleet_silence(f, gateway, true);
    else if (mishap == IS_KILLED)
        fleet_kill(f, gateway);
    else
        replication_set_journal(replication_of(f, first_of(host & ~(1u << gateway))), true);
    uint64_t begun_ms = fleet_now_ms(f);
    const struct fleet_change *change = write_at(f, caller, write);
    uint32_t told = mishap == LOSES_ACCORD ? ALL : ALL & ~(1u << gateway);
    assert_int_equal(change->witnesses, told);
    assert_in_range(change->done_ms - begun_ms, 0, mishap == STALLS ? OWNER_TIMEOUTS * TIMEOUT_MS : TIMEOUT_MS / 2);
    assert_all_read(f, told, key_read_after(write), "");
    fleet_free(f);
}

static void a_gateway_that_fails_leaves_no_copy_behind_it(void **state)
{
    (void)state;
    for (enum mishap mishap = 0; mishap < MISHAPS; mishap++) {
        check_mishap(&delete, mishap);
        check_mishap(&batch, mishap);
        check_mishap(&mark, mishap);
        check_mishap(&http_write, mishap);
    }
}

static void a_stalled_worker_behind_a_gateway_delays_no_write_and_misses_none(void **state)
{
    struct fleet *f = fleet_new(&usual);
    unsigned stalled = first_of(host_of(backup_of(f, KEY)) & ~replicas_of(f, KEY));

    (void)state;
    prepare(f, 0, &delete);
    fleet_silence(f, stalled, true);
    uint64_t begun_ms = fleet_now_ms(f);
    assert_in_range(write_at(f, 0, &delete)->done_ms - begun_ms, 0, 10);
    fleet_silence(f, stalled, false);
    assert_string_equal(read_at(f, stalled, KEY), "");
    fleet_free(f);
}

/* Two addresses of one machine share memory, so the writer's own post tells the gateway. It does not tell the reader. */
static void a_gateway_that_shares_the_writers_memory_is_not_relied_on(void **state)
{
    struct fleet *f = fleet_new(&usual);
    unsigned owner = owner_of(f, KEY), gateway = gateway_among(f, third_host(f, KEY), hash_of(f, span_text(KEY)));
    unsigned reader = first_of(third_host(f, KEY) & ~(1u << gateway));

    (void)state;
    prepare(f, owner, &delete);
    fleet_posts_greet(&f->stations[owner], &f->stations[gateway]);
    fleet_posts_greet(&f->stations[gateway], &f->stations[owner]);
    write_at(f, owner, &delete);
    assert_string_equal(read_at(f, reader, KEY), "");
    fleet_free(f);
}

/* Each scenario below returns true if it has ended with a wrong result. */

static void assert_needs_rule(bool (*story)(unsigned broken_rules), enum posts_rule rule)
{
    assert_false(story(0));
    assert_true(story(rule));
}

static bool ends_with_value(struct fleet *f, unsigned node, const char *key)
{
    bool has_value = *read_at(f, node, key);

    fleet_free(f);
    return has_value;
}

/* The gateway and one neighbour think all others are dead. Its post reaches all that it lists, but not the reader. */
static bool unlisted_reader_keeps_copy(unsigned broken_rules)
{
    struct fleet *f = without_rules(broken_rules);
    uint32_t host = third_host(f, KEY), listed = 1u << gateway_among(f, host, hash_of(f, span_text(KEY)));
    unsigned owner = owner_of(f, KEY);

    prepare(f, owner, &delete);
    listed |= 1u << first_of(host & ~listed);
    FLEET_EACH(i, listed)
        fleet_set_members(f, i, listed, 0);
    fleet_run(f, 1000);
    write_at(f, owner, &delete);
    return ends_with_value(f, first_of(host & ~listed), KEY);
}

static void a_gateway_acts_only_for_a_writer_with_the_same_members(void **state)
{
    (void)state;
    assert_needs_rule(unlisted_reader_keeps_copy, GATEWAYS_RULE_MEMBERS);
}

/* Only the two replicas of a session have its version, which is ahead of all other clocks. Nobody asks them for it. */
static bool session_outlives_clear(unsigned broken_rules)
{
    static const struct fleet_write clear = {WRITE_DELETE_CHANNEL, "(sessions", .is_mark = true};
    struct fleet *f = without_rules(broken_rules);
    unsigned clearer = ranked(f, MARKS_CHANNEL, 0), number = 0;
    uint32_t asked = host_of(clearer);
    char key[KEY_BYTES];

    for (unsigned node = 0; node < NODES; node += PER_HOST)
        asked |= 1u << gateway_among(f, host_of(node), hash_of(f, MARKS_CHANNEL));
    do
        snprintf(key, sizeof key, "(sessions=%u", number++);
    while (replicas_of(f, key) & asked);
    prepare(f, clearer, &clear);
    struct replication *owner = replication_of(f, owner_of(f, key));
    versions_hear_clock(owner, versions_now(owner) + (UINT64_C(100) << VERSION_TIME_SHIFT));
    write_at(f, owner_of(f, key), &(struct fleet_write){WRITE_SET, key, "old", .ttl_ms = TTL_MS});
    write_at(f, clearer, &clear);
    return ends_with_value(f, owner_of(f, key), key);
}

static void a_gateway_answers_with_the_versions_of_its_whole_host(void **state)
{
    (void)state;
    assert_needs_rule(session_outlives_clear, POSTS_RULE_VERSIONS);
}

/* One owner runs a batch whose keys have different backups on one host. The caller is joining, so it leaves the notices to
 * that owner. */
static bool second_key_keeps_copies(unsigned broken_rules)
{
    struct fleet *f = without_rules(broken_rules);
    unsigned caller = NODES - 1, number = 0;
    char second[KEY_BYTES];

    FLEET_EACH(i, ALL)
        fleet_set_members(f, i, ALL, 1u << caller);
    fleet_run(f, 5000);
    uint32_t beside_backup = host_of(backup_of(f, KEY)) & ~replicas_of(f, KEY);
    do
        snprintf(second, sizeof second, "pages=%u", number++);
    while (owner_of(f, second) != owner_of(f, KEY) || !(beside_backup >> backup_of(f, second) & 1));
    set_with_copies(f, second);
    write_at(f, caller, &(struct fleet_write){WRITE_DELETE, KEY, .more = (const char *const[]){second, NULL}});
    return ends_with_value(f, first_of(beside_backup & ~replicas_of(f, second)), second);
}

static void a_backup_with_a_part_of_a_batch_does_not_act_for_its_host(void **state)
{
    (void)state;
    assert_needs_rule(second_key_keeps_copies, GATEWAYS_RULE_ALL_KEYS);
}

/* The caller of an HTTP write dies when only its own host has the post. That host has the owner, but not the backup. */
static bool backup_keeps_response(unsigned broken_rules)
{
    struct fleet *f = without_rules(broken_rules);
    unsigned owner = owner_of(f, PATH), backup = backup_of(f, PATH);
    unsigned caller = first_of(host_of(owner) & ~(1u << owner));

    prepare(f, caller, &http_write);
    assert_true(fleet_holds(f, backup, PATH));
    uint64_t posts = fleet_post_counts(f).added;
    fleet_write(f, caller, &http_write);
    for (unsigned ms = 0; fleet_post_counts(f).added == posts; ms++) {
        assert_true(ms < 100);
        fleet_run(f, 1);
    }
    fleet_delay_frames(f, caller, ALL, FLEET_FOR_EVER);
    fleet_kill(f, caller);
    fleet_set_all_members(f, ALL & ~(1u << caller));
    fleet_run(f, 5000);
    assert_false(fleet_holds(f, owner, PATH));
    return ends_with_value(f, backup, PATH);
}

static void the_replicas_agree_after_a_caller_has_died_between_two_hosts(void **state)
{
    (void)state;
    assert_needs_rule(backup_keeps_response, GATEWAYS_RULE_HANDOFF);
}

/* Files (rule 8). */

static bool page_deletes(struct span page, const char *key, uint64_t now_ms)
{
    struct reader in = reader_of(page);
    struct replica e;

    if (take_u8(&in) != PAGE_OF_REPLICAS)
        return false;
    while (replica_decode(&in, now_ms, 0, &e)) {
        if (!e.has_value && span_equal(e.item.key, span_text(key)))
            return true;
    }
    return false;
}

static bool has_recorded_delete(struct fleet *f, unsigned node, const char *key)
{
    bool has_record = false;

    LIST_FOREACH(&replication_of(f, node)->wal.pages, l)
        has_record |= page_deletes(page_span(&CONTAINER_OF(l, struct wal_page, of)->page), key, fleet_now_ms(f));
    return has_record;
}

static void the_journal_of_each_host_gets_an_http_write(void **state)
{
    struct fleet *f = fleet_new(&usual);
    uint32_t hosts_with_record = 0;

    (void)state;
    FLEET_EACH(i, ALL) {
        wal_set_mode(replication_of(f, i), WAL_UNAWAITED);
        posting_follow(replication_of(f, i), fleet_now_ms(f));
    }
    write_at(f, 0, &batch);
    write_at(f, 0, &http_write);
    assert_int_equal(fleet_post_counts(f).deletes_passed_on, HOSTS - 1);
    FLEET_EACH(i, ALL)
        hosts_with_record |= has_recorded_delete(f, i, PATH) && has_recorded_delete(f, i, PARENT) ? host_of(i) : 0;
    assert_int_equal(hosts_with_record, ALL);
    fleet_free(f);
}

static void a_replica_that_saves_a_snapshot_has_an_http_write_before_it_returns(void **state)
{
    struct fleet *f = fleet_new(&usual);
    unsigned caller = first_of(third_host(f, PATH));
    struct replication *backup = replication_of(f, backup_of(f, PATH));

    (void)state;
    prepare(f, caller, &http_write);
    replication_set_journal(backup, true);
    write_at(f, caller, &http_write);
    struct blob *saved = replication_take_journal(backup);
    assert_true(page_deletes(blob_span(saved), PATH, fleet_now_ms(f)));
    blob_unref(saved);
    fleet_free(f);
}

static void an_older_snapshot_does_not_revive_what_an_http_write_has_ended(void **state)
{
    struct fleet *f = fleet_new(&usual);
    unsigned caller = first_of(third_host(f, PATH)), owner = owner_of(f, PATH), count = 0;
    struct export_cursor cursor = {0};
    struct blob *pages[2];

    (void)state;
    prepare(f, caller, &http_write);
    for (; count < ARRAY_COUNT(pages); count++)
        pages[count] = replication_export(replication_of(f, owner), &cursor, fleet_now_ms(f));
    assert_true(cursor.done);
    write_at(f, caller, &http_write);
    assert_int_equal(fleet_post_counts(f).deletes_passed_on, HOSTS - 1);
    assert_all_read(f, ALL, PATH, "");
    fleet_run(f, 120000);       /* only the replicas remember a delete for so long */
    for (unsigned k = 0; k < count; k++) {
        assert_true(replication_import(replication_of(f, caller), blob_span(pages[k]), 120000, fleet_now_ms(f)));
        blob_unref(pages[k]);
    }
    fleet_run(f, 5000);
    assert_all_read(f, ALL, PATH, "");
    fleet_free(f);
}

/* Random faults. */

static void the_promises_hold_with_all_rules(void **state)
{
    struct write_options options = {.with_posts = true, .with_gateways = true, .explains = true, .out = stdout};

    (void)state;
    assert_true(write_chaos(1, SEEDS_OF(6u), &options));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_write_sends_one_notice_to_each_other_host),
        cmocka_unit_test(hosts_without_shared_memory_get_each_message_once),
        cmocka_unit_test(one_worker_without_a_board_makes_its_host_get_messages),
        cmocka_unit_test(only_the_keys_of_responses_skip_their_owners_and_only_without_redis),
        cmocka_unit_test(a_gateway_that_fails_leaves_no_copy_behind_it),
        cmocka_unit_test(a_stalled_worker_behind_a_gateway_delays_no_write_and_misses_none),
        cmocka_unit_test(a_gateway_that_shares_the_writers_memory_is_not_relied_on),
        cmocka_unit_test(a_gateway_acts_only_for_a_writer_with_the_same_members),
        cmocka_unit_test(a_gateway_answers_with_the_versions_of_its_whole_host),
        cmocka_unit_test(a_backup_with_a_part_of_a_batch_does_not_act_for_its_host),
        cmocka_unit_test(the_replicas_agree_after_a_caller_has_died_between_two_hosts),
        cmocka_unit_test(the_journal_of_each_host_gets_an_http_write),
        cmocka_unit_test(a_replica_that_saves_a_snapshot_has_an_http_write_before_it_returns),
        cmocka_unit_test(an_older_snapshot_does_not_revive_what_an_http_write_has_ended),
        cmocka_unit_test(the_promises_hold_with_all_rules),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
