/* Tests of core/cache/posts.h that need a whole host, with real membership, a guest and the journal. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "sim/fleet_gossip.h"
#include "sim/fleet_journal.h"

#define KEY "pages=home"
#define TTL_MS 3600000u
#define SETTLE_MS 8000u
#define RING_BYTES 1024u
#define GUEST 4u
#define WORKERS ((1u << GUEST) - 1)

/* A host, and the roles of its workers for KEY. */
struct scene {
    struct fleet *fleet;
    unsigned owner, backup, writer, reader;
};

static const char *read_at(const struct scene *s, unsigned node)
{
    const struct fleet_ask *read = fleet_ask(s->fleet, node, KEY, 0, TTL_MS, 0);

    for (unsigned ms = 0; !read->done && ms < 30000; ms++)
        fleet_run(s->fleet, 1);
    assert_true(read->done);
    return read->value;
}

/* Start the workers, set KEY, and give each a copy. With `ring_bytes` 0 they make no posts. */
static struct scene with_copies(uint32_t ring_bytes)
{
    static const unsigned hosts[GUEST + 1] = {0};
    struct fleet_config config = {.nodes = GUEST + 1, .latency_ms = 1, .timeout_ms = 250, .load_timeout_ms = 10000,
                                  .backup = true, .windows = WORKERS, .ring_bytes = ring_bytes, .seed = 1};
    struct fleet *f = fleet_on_hosts(&config, hosts, NULL);

    fleet_journal_enable(f, &(struct fleet_journal_config){.nodes = WORKERS | 1u << GUEST});
    fleet_boot(f, WORKERS);
    fleet_run(f, SETTLE_MS);
    struct scene s = {f, fleet_rank(f, KEY, 0), fleet_rank(f, KEY, 1), fleet_rank(f, KEY, 2), fleet_rank(f, KEY, 3)};
    fleet_set(f, s.owner, KEY, "old", TTL_MS);
    fleet_run(f, SETTLE_MS);
    FLEET_EACH(i, WORKERS)
        assert_string_equal(read_at(&s, i), "old");
    return s;
}

/* Run until the next post is made, and no further. */
static void await_post(const struct scene *s)
{
    uint64_t added = fleet_post_counts(s->fleet).added;

    for (unsigned ms = 0; fleet_post_counts(s->fleet).added == added; ms++) {
        assert_true(ms < 100);
        fleet_run(s->fleet, 1);
    }
}

/* The reader may hear of the guest just after it has read the post, and before the writer looks at its accord. It then
 * counts as told. The simulator can't stop the writer there, so the writer's message is lost instead. */
static void a_reader_applies_a_post_although_it_lists_other_guests(void **state)
{
    struct scene s = with_copies(RING_BYTES);

    (void)state;
    fleet_stall_gossip(s.fleet, s.reader, 1000);
    fleet_boot_guests(s.fleet, 1u << GUEST);
    fleet_run(s.fleet, 500);
    assert_int_equal(cache_members(node_cache(fleet_node(s.fleet, s.owner)))->count, GUEST + 1);
    assert_int_equal(cache_members(node_cache(fleet_node(s.fleet, s.reader)))->count, GUEST);
    assert_true(fleet_holds_copy(s.fleet, s.reader, KEY));
    fleet_set(s.fleet, s.owner, KEY, "new", TTL_MS);
    await_post(&s);
    fleet_delay_frames(s.fleet, s.owner, 1u << s.reader, FLEET_FOR_EVER);
    assert_string_equal(read_at(&s, s.reader), "new");
    fleet_free(s.fleet);
}

/* The value does not fit into the ring, so the backup gets a message. */
static void posted_notices_wait_for_the_backup_also_with_the_journal(void **state)
{
    struct scene s = with_copies(RING_BYTES);
    char value[RING_BYTES + 1] = {0};

    (void)state;
    memset(value, 'n', RING_BYTES);
    fleet_set(s.fleet, s.writer, KEY, value, TTL_MS);
    await_post(&s);
    assert_true(fleet_holds_value(s.fleet, s.backup, KEY, value));
    fleet_free(s.fleet);
}

static bool is_written(const char *value) { return strcmp(value, "old") == 0 || strcmp(value, "new") == 0; }

/* A set whose messages never reach the backup, and whose senders then fail. */
struct torn_set {
    uint32_t ring_bytes;
    bool is_batch;              /* its caller sends the notices, as messages (replication/delegation.h) */
    uint32_t run_ms;
    uint32_t stall_ms;          /* 0: the senders are killed */
};

/* Check that every read finds the old value or the new one. Returns whether a notice has overtaken the backup. */
static bool check_torn_set(const struct torn_set *torn)
{
    static const char *const more[] = {"pages=other", NULL};
    struct scene s = with_copies(torn->ring_bytes);
    unsigned caller = torn->is_batch ? s.writer : s.owner;
    uint32_t senders = 1u << s.owner | 1u << caller;

    fleet_write(s.fleet, caller, &(struct fleet_write){WRITE_SET, KEY, "new", .ttl_ms = TTL_MS, .more = torn->is_batch ? more : NULL});
    for (unsigned ms = 0; ms <= torn->run_ms; ms++) {
        fleet_run(s.fleet, ms > 0);
        FLEET_EACH(i, senders)
            fleet_delay_frames(s.fleet, i, 1u << s.backup, 20);
    }
    FLEET_EACH(i, senders)
        fleet_delay_frames(s.fleet, i, 1u << s.backup, FLEET_FOR_EVER);
    if (torn->stall_ms)
        fleet_stall(s.fleet, senders, torn->stall_ms);
    else
        fleet_crash(s.fleet, senders);
    fleet_run(s.fleet, 1);
    bool has_overtaken = !fleet_holds(s.fleet, s.reader, KEY) && fleet_holds_value(s.fleet, s.backup, KEY, "old");
    assert_true(is_written(read_at(&s, s.reader)));
    fleet_run(s.fleet, torn->stall_ms + SETTLE_MS);
    const char *after = read_at(&s, s.backup);
    assert_true(is_written(after));
    FLEET_EACH(i, fleet_running(s.fleet))
        assert_string_equal(read_at(&s, i), after);
    fleet_free(s.fleet);
    return has_overtaken;
}

static void a_notice_that_overtakes_the_backup_causes_no_miss(void **state)
{
    static const uint32_t stalls_ms[] = {0, 1000, 20000};

    (void)state;
    for (unsigned kind = 0; kind < 4; kind++) {
        struct torn_set torn = {.ring_bytes = kind % 2 * RING_BYTES, .is_batch = kind / 2};
        bool has_overtaken = false;
        for (torn.run_ms = 0; torn.run_ms < 10; torn.run_ms++) {
            for (unsigned k = 0; k < ARRAY_COUNT(stalls_ms); k++) {
                torn.stall_ms = stalls_ms[k];
                has_overtaken |= check_torn_set(&torn);
            }
        }
        assert_int_equal(has_overtaken, torn.is_batch || !torn.ring_bytes);     /* only messages overtake */
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reader_applies_a_post_although_it_lists_other_guests),
        cmocka_unit_test(posted_notices_wait_for_the_backup_also_with_the_journal),
        cmocka_unit_test(a_notice_that_overtakes_the_backup_causes_no_miss),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
