/* Tests of a value that only Redis still has. It counts unless the fleet knows of a later write. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/replication/durability.h"
#include "core/replication/tier.h"
#include "core/replication/wal.h"
#include "core/store/chores.h"
#include "core/store/versions.h"
#include "sim/fleet_state.h"

#define NODES 3u
#define KEY "visits"
#define TTL_MS 60000u
#define SETTLED_MS 2000u

/* The write that the nodes remember in place of the value. */
struct memory {
    int64_t later_by;           /* its version, less that of the value */
    bool is_delete;             /* else they have only heard of a set */
    bool is_inherited;          /* they have recovered it from files */
};

/* Return a fleet in which only Redis has the value 7, which was written with `verb`. */
static struct fleet *fleet_remembering(enum write_verb verb, struct memory m)
{
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = NODES, .latency_ms = 1, .timeout_ms = 250,
                                                       .load_timeout_ms = 10000, .tier = true, .seed = 1});
    struct store_hit hit;

    fleet_write(f, 0, &(struct fleet_write){verb, KEY, .number = 7, .ttl_ms = TTL_MS});
    fleet_run(f, SETTLED_MS);
    assert_true(fleet_find(f, fleet_rank(f, KEY, 0), KEY, &hit));
    struct tombstone write = {.name = span_text(KEY), .version = hit.version + (uint64_t)m.later_by,
                              .at_ms = fleet_now_ms(f) - 1};
    for (unsigned i = 0; i < NODES; i++) {
        struct store *store = cache_store(node_cache(fleet_node(f, i)));
        store_forget(store, write.name);
        store_bury(store, &write, m.is_delete, fleet_now_ms(f));
        if (m.is_inherited)
            tier_note_files(node_replication(fleet_node(f, i)), 0, fleet_now_ms(f));
    }
    return f;
}

static void a_read_takes_only_the_value_of_the_last_write(void **state)
{
    (void)state;
    for (int64_t later_by = 0; later_by <= 1; later_by++) {
        struct fleet *f = fleet_remembering(WRITE_SET, (struct memory){.later_by = later_by});
        const struct fleet_ask *read = fleet_ask(f, fleet_rank(f, KEY, 0), KEY, 0, 0, 0);
        fleet_run(f, SETTLED_MS);
        assert_true(read->done);
        assert_int_equal(read->outcome == OUTCOME_VALUE, later_by == 0);
        fleet_free(f);
    }
}

static void an_increment_takes_only_the_value_of_the_last_write(void **state)
{
    (void)state;
    for (int64_t later_by = 0; later_by <= 1; later_by++) {
        struct fleet *f = fleet_remembering(WRITE_SET, (struct memory){.later_by = later_by});
        const struct fleet_change *incr = fleet_update(f, 0, KEY, WRITE_INCR, 1, 100, TTL_MS);
        fleet_run(f, SETTLED_MS);
        assert_true(incr->done);
        assert_int_equal(incr->sum, later_by ? 100 : 8);
        fleet_free(f);
    }
}

/* A process may be killed when Redis has its write, and the journal has not. */
static void only_a_later_write_gets_past_an_inherited_tombstone(void **state)
{
    static const struct {
        enum write_verb verb;
        struct memory memory;
        bool is_found;
    } cases[] = {
        {WRITE_ADD, {-1, true, true}, true},
        {WRITE_ADD, {1, true, true}, false},
        {WRITE_SET, {-1, true, true}, true},
        {WRITE_SET, {0, true, true}, false},
        {WRITE_ADD, {-1, true, false}, false},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct fleet *f = fleet_remembering(cases[i].verb, cases[i].memory);
        const struct fleet_ask *read = fleet_ask(f, fleet_rank(f, KEY, 2), KEY, 0, 0, 0);
        fleet_run(f, SETTLED_MS);
        assert_true(read->done);
        assert_int_equal(read->outcome == OUTCOME_VALUE, cases[i].is_found);
        fleet_free(f);

        f = fleet_remembering(cases[i].verb, cases[i].memory);
        const struct fleet_change *incr = fleet_update(f, 0, KEY, WRITE_INCR, 1, 100, TTL_MS);
        fleet_run(f, SETTLED_MS);
        assert_int_equal(incr->sum, cases[i].is_found ? 8 : 100);
        fleet_free(f);
    }
}

/* End node 0's append after a stall so long that the waiting writes are left to the repair. */
static void oversleep_append(struct fleet *f)
{
    struct replication *r = node_replication(fleet_node(f, 0));
    struct wal_batch batch;
    struct effects fx;

    wal_take(r, &batch);
    fleet_run(f, WAL_FRESH_MS);
    replication_doubt(r, true, fleet_now_ms(f));
    effects_init(&fx);
    wal_done(r, batch.ticket, true, fleet_now_ms(f), &fx);
    fleet_apply(f, 0, &fx);
    effects_deinit(&fx);
    wal_batch_deinit(&batch);
    wal_set_mode(r, WAL_OFF);
}

static void a_write_that_stalls_in_the_journal_removes_the_older_value(void **state)
{
    static const char key[] = "pages=home+pages:news";
    static const struct fleet_write writes[] = {
        {WRITE_SET, key, .number = 8, .ttl_ms = TTL_MS},
        {WRITE_DELETE, .key = key},
        {WRITE_DELETE_CHANNEL, "pages:news", .is_mark = true},
        {WRITE_DELETE, .key = "pages=other"},       /* after this one, the value stays */
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(writes); i++) {
        struct fleet *f = fleet_new(&(struct fleet_config){.nodes = 1, .latency_ms = 1, .timeout_ms = 250, .seed = 1,
                                                           .load_timeout_ms = 4 * WAL_FRESH_MS, .tier = true});
        struct store *store = cache_store(node_cache(fleet_node(f, 0)));
        fleet_set(f, 0, key, "old", TTL_MS);
        fleet_run(f, SETTLED_MS);
        wal_set_mode(node_replication(fleet_node(f, 0)), WAL_ON);
        const struct fleet_change *write = fleet_write(f, 0, &writes[i]);
        oversleep_append(f);
        assert_false(write->done);
        fleet_leave_write(f, 0, write);     /* so that it is not sent again */
        fleet_run(f, SETTLED_MS);

        /* The node forgets the write, as after an eviction or beyond the horizon. */
        store_clear(store);
        store_clear_tombstones(store);
        marks_forget_before(store_marks(store), UINT64_MAX);
        const struct fleet_ask *read = fleet_ask(f, 0, key, 0, 0, 0);
        fleet_run(f, SETTLED_MS);
        assert_true(read->done);
        assert_int_equal(read->outcome, i + 1 < ARRAY_COUNT(writes) ? OUTCOME_MISS : OUTCOME_VALUE);
        fleet_free(f);
    }
}

static void assert_counts_to(struct fleet *f, int64_t sum)
{
    const struct fleet_change *incr = fleet_update(f, 0, KEY, WRITE_INCR, 1, 100, TTL_MS);

    fleet_run(f, SETTLED_MS);
    assert_true(incr->done);
    assert_int_equal(incr->sum, sum);
}

/* Redis gives a swap the version of a later delete, which only it remembers after a power loss. */
static void an_increment_in_an_outage_outranks_the_swap_before_it(void **state)
{
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = 1, .latency_ms = 1, .timeout_ms = 250,
                                                       .load_timeout_ms = 10000, .tier = true, .seed = 1});
    struct effect delete = {.kind = EFFECT_TIER_DELETE, .message.key = span_text(KEY)};
    struct store_hit hit;

    (void)state;
    fleet_write(f, 0, &(struct fleet_write){WRITE_SET, KEY, .number = 7, .ttl_ms = TTL_MS});
    fleet_run(f, SETTLED_MS);
    assert_true(fleet_find(f, 0, KEY, &hit));
    delete.message.delete_id = hit.version + (UINT64_C(1000) << VERSION_TIME_SHIFT);
    fleet_tier_carry(f, 0, &delete);

    assert_counts_to(f, 8);
    fleet_tier_fail(f, true);
    assert_counts_to(f, 9);
    fleet_tier_fail(f, false);
    assert_counts_to(f, 10);
    fleet_free(f);
}

static void a_mark_from_before_a_restart_hides_no_later_value(void **state)
{
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = 1, .latency_ms = 1, .timeout_ms = 250,
                                                       .load_timeout_ms = 10000, .tier = true, .seed = 1});

    (void)state;
    fleet_mark(f, 0, KEY);
    fleet_run(f, SETTLED_MS);
    fleet_kill(f, 0);
    fleet_start(f, 0);
    fleet_set_all_members(f, 1);
    fleet_run(f, SETTLED_MS);
    fleet_set(f, 0, KEY, "later", TTL_MS);
    fleet_run(f, SETTLED_MS);
    fleet_evict(f, 0, KEY);

    const struct fleet_ask *read = fleet_ask(f, 0, KEY, 0, 0, 0);
    fleet_run(f, SETTLED_MS);
    assert_string_equal(read->value, "later");
    fleet_free(f);
}

/* A worker reads a count from Redis while both replicas are silent, and then becomes its owner. */
static void an_increment_keeps_the_expiry_of_a_value_that_was_read_without_its_replicas(void **state)
{
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = NODES, .latency_ms = 1, .timeout_ms = 250,
                                                       .load_timeout_ms = 10000, .tier = true, .seed = 1});
    unsigned owner = fleet_rank(f, KEY, 0), backup = fleet_rank(f, KEY, 1), reader = fleet_rank(f, KEY, 2);
    struct store_hit hit;

    (void)state;
    fleet_write(f, owner, &(struct fleet_write){WRITE_SET, KEY, .number = 7, .ttl_ms = TTL_MS});
    fleet_run(f, SETTLED_MS);
    assert_true(fleet_find(f, owner, KEY, &hit));
    uint64_t expires_ms = hit.expires_ms;
    fleet_silence(f, owner, true);
    fleet_silence(f, backup, true);
    const struct fleet_ask *read = fleet_ask(f, reader, KEY, 0, 0, 0);
    fleet_run(f, SETTLED_MS);
    assert_true(read->done && read->tier == TIER_REDIS);
    fleet_set_members(f, reader, 1u << reader, 0);
    const struct fleet_change *incr = fleet_update(f, reader, KEY, WRITE_INCR, 1, 0, TTL_MS);
    fleet_run(f, 100);
    assert_int_equal(incr->sum, 8);
    assert_true(fleet_find(f, reader, KEY, &hit));
    assert_in_range(hit.expires_ms, expires_ms - 10, expires_ms + 10);
    fleet_free(f);
}

/* A refused write leaves the key to the load, and any other outranks the load. */
static void all_nodes_agree_after_an_atomic_write_during_a_load(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2 * NODES; i++) {
        bool counts = i >= NODES;
        struct fleet *f = fleet_remembering(WRITE_SET, (struct memory){.later_by = -1});
        for (unsigned node = 0; node < NODES; node++)
            store_clear_tombstones(cache_store(node_cache(fleet_node(f, node))));
        fleet_set_load_ms(f, 200);
        const struct fleet_ask *load = fleet_ask(f, i % NODES, KEY, FLEET_LOADS, TTL_MS, 0);
        fleet_run(f, 50);
        const struct fleet_change *write = fleet_update(f, 0, KEY, counts ? WRITE_INCR : WRITE_ADD, 1, 100, TTL_MS);
        fleet_run(f, SETTLED_MS);
        assert_true(load->done && write->done);
        assert_int_equal(fleet_loads(f, KEY), 1);
        assert_int_equal(write->said, counts ? WRITE_YES : WRITE_NO);
        for (unsigned node = 0; node < NODES; node++) {
            const struct fleet_ask *read = fleet_ask(f, node, KEY, 0, 0, 0);
            fleet_run(f, 50);
            if (counts)
                assert_int_equal(fleet_number(span_text(read->value)), 8);
            else
                assert_string_equal(read->value, load->value);
        }
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_takes_only_the_value_of_the_last_write),
        cmocka_unit_test(an_increment_takes_only_the_value_of_the_last_write),
        cmocka_unit_test(only_a_later_write_gets_past_an_inherited_tombstone),
        cmocka_unit_test(a_write_that_stalls_in_the_journal_removes_the_older_value),
        cmocka_unit_test(an_increment_in_an_outage_outranks_the_swap_before_it),
        cmocka_unit_test(a_mark_from_before_a_restart_hides_no_later_value),
        cmocka_unit_test(an_increment_keeps_the_expiry_of_a_value_that_was_read_without_its_replicas),
        cmocka_unit_test(all_nodes_agree_after_an_atomic_write_during_a_load),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
