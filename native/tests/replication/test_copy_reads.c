/* Tests that a hit of a copy counts at the owner, for eviction and for early refresh. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "sim/fleet.h"

#define TTL_MS 3600000u
#define BOUND_BYTES (128u << 10)

static const struct fleet_config usual = {
    .nodes = 3, .latency_ms = 1, .timeout_ms = 250, .load_timeout_ms = 10000, .backup = true, .seed = 1,
};

static struct store *store_of(struct fleet *f, unsigned i) { return cache_store(node_cache(fleet_node(f, i))); }

static const char *key_of(unsigned i)
{
    static char key[32];

    snprintf(key, sizeof key, "k%u", i);
    return key;
}

static void hit(struct fleet *f, unsigned node, const char *key)
{
    struct store_hit found;

    assert_true(cache_get(node_cache(fleet_node(f, node)), span_text(key), fleet_now_ms(f), &found));
}

static bool owner_has_heard(struct fleet *f, const char *key)
{
    return store_was_hit(store_of(f, fleet_rank(f, key, 0)), span_text(key));
}

/* Fill a twentieth of a node's memory with entries that it owns, and that nobody reads. */
static void fill(struct fleet *f, unsigned node, bool is_set, unsigned turn)
{
    static const uint8_t value[100];

    for (unsigned i = 0; i < 30; i++) {
        struct store_item item = {.key = span_text(key_of(turn * 30 + i)), .alone = true, .is_set = is_set,
                                  .bytes = span_of(value, sizeof value), .expires_ms = NEVER_MS, .stale_until_ms = NEVER_MS};
        assert_int_equal(store_put(store_of(f, node), &item, fleet_now_ms(f)), 0);
    }
}

static void the_replicas_keep_what_is_read_from_a_copy(void **state)
{
    (void)state;
    for (unsigned is_set = 0; is_set < 2; is_set++) {
        struct fleet *f = fleet_new(&usual);
        unsigned reader = fleet_rank(f, "hot", 2), replicas = 1 + is_set;
        for (unsigned i = 0; i < usual.nodes; i++)
            store_set_bound(store_of(f, i), BOUND_BYTES, fleet_now_ms(f));
        if (is_set)
            fleet_set(f, reader, "hot", "v", TTL_MS);
        fleet_run(f, 100);
        fleet_ask(f, reader, "hot", FLEET_LOADS, TTL_MS, 0);
        for (unsigned turn = 0; turn < 80; turn++) {
            fleet_run(f, 1500);
            hit(f, reader, "hot");
            for (unsigned rank = 0; rank < replicas; rank++)
                fill(f, fleet_rank(f, "hot", rank), is_set, turn);
        }
        for (unsigned rank = 0; rank < replicas; rank++) {
            struct store_stats held;
            store_stats(store_of(f, fleet_rank(f, "hot", rank)), &held);
            assert_true(held.evicted > held.entries);
            assert_true(fleet_holds(f, fleet_rank(f, "hot", rank), "hot"));
        }
        fleet_free(f);
    }
}

static void a_copy_that_nobody_reads_causes_no_request(void **state)
{
    struct fleet *f = fleet_new(&usual);
    unsigned reader = fleet_rank(f, "k", 2);

    (void)state;
    fleet_ask(f, reader, "k", FLEET_REGISTERED, TTL_MS, 0);
    fleet_run(f, 100);
    owner_has_heard(f, "k");
    size_t before = fleet_requests(f);
    fleet_run(f, 10000);
    assert_int_equal(fleet_requests(f), before);
    assert_false(owner_has_heard(f, "k"));

    for (unsigned i = 0; i < 100; i++)
        hit(f, reader, "k");
    fleet_run(f, 10000);
    assert_int_equal(fleet_requests(f), before + 1);
    assert_true(owner_has_heard(f, "k"));
    fleet_free(f);
}

/* Deliver a push of the result that a node has already. */
static void push_again(struct fleet *f, unsigned node, const char *key)
{
    struct store_hit held;
    struct effects fx;

    assert_true(fleet_find(f, node, key, &held));
    struct blob *value = blob_copy(held.bytes);
    struct message push = {.kind = MESSAGE_PUSH, .key = span_text(key), .ttl_ms = TTL_MS, .sender_id = UINT64_MAX,
                           .channel_hash = held.channel_hash, .delete_id = held.version};
    effects_init(&fx);
    node_frame(fleet_node(f, node), 1, &push, value, fleet_now_ms(f), &fx);
    effects_deinit(&fx);
    blob_unref(value);
}

/* A backup that asks for a result gets it twice. The owner's push may arrive after the answer, on another connection. */
static void a_hit_of_a_backup_counts_although_the_push_replaces_its_copy(void **state)
{
    struct fleet *f = fleet_new(&usual);
    unsigned reader = fleet_rank(f, "k", 1);

    (void)state;
    fleet_ask(f, reader, "k", FLEET_REGISTERED, TTL_MS, 0);
    fleet_run(f, 100);
    owner_has_heard(f, "k");
    hit(f, reader, "k");
    push_again(f, reader, "k");
    fleet_run(f, 10000);
    assert_true(owner_has_heard(f, "k"));
    fleet_free(f);
}

static void more_copies_than_a_pass_names_take_turns(void **state)
{
    struct fleet *f = fleet_new(&usual);
    const unsigned keys = 1200;

    (void)state;
    for (unsigned i = 0; i < keys; i++) {
        fleet_ask(f, 0, key_of(i), FLEET_REGISTERED, TTL_MS, 0);
        fleet_run(f, 5);
    }
    for (unsigned again = 0; again < 3; again++) {
        for (unsigned i = 0; i < keys; i++)
            owner_has_heard(f, key_of(i));
        for (unsigned turn = 0; turn < 20; turn++) {
            for (unsigned i = 0; i < keys; i++)
                hit(f, 0, key_of(i));
            fleet_run(f, 500);
        }
        for (unsigned i = 0; i < keys; i++)
            assert_true(owner_has_heard(f, key_of(i)));
    }
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_replicas_keep_what_is_read_from_a_copy),
        cmocka_unit_test(a_copy_that_nobody_reads_causes_no_request),
        cmocka_unit_test(a_hit_of_a_backup_counts_although_the_push_replaces_its_copy),
        cmocka_unit_test(more_copies_than_a_pass_names_take_turns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
