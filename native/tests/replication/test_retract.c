/* Tests that an owner which was declared dead takes back its atomic write, and nothing else. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/replication/side_record.h"
#include "core/replication/wal.h"
#include "sim/fleet_state.h"

#define TTL_MS 600000u

static void a_delete_outlasts_the_retraction_of_the_writes_that_followed_it(void **state)
{
    static const char *const keys[] = {"with copies", "(without"};

    (void)state;
    for (unsigned i = 0; i < 2 * ARRAY_COUNT(keys); i++) {
        const char *key = keys[i % 2];
        struct fleet *f = fleet_new(&(struct fleet_config){.nodes = 2, .latency_ms = 1, .timeout_ms = 250,
                                                           .load_timeout_ms = 10000, .seed = 1});
        unsigned owner = fleet_rank(f, key, 0), backup = 1 - owner;
        fleet_set(f, owner, key, "logged in", TTL_MS);
        fleet_run(f, 100);
        fleet_silence(f, backup, true);
        const struct fleet_change *logout = fleet_delete(f, owner, key);
        fleet_run(f, 5000);
        assert_true(logout->done);
        fleet_set_members(f, backup, 1u << backup, 0);
        fleet_silence(f, backup, false);
        fleet_run(f, 1000);
        for (unsigned writes = 0; writes <= i / 2; writes++)
            fleet_update(f, owner, key, WRITE_INCR, 1, 1, TTL_MS);
        fleet_run(f, 15000);
        assert_true(fleet_holds_value(f, backup, key, "logged in"));
        fleet_set_all_members(f, 3);
        fleet_run(f, 5000);
        assert_false(fleet_holds(f, owner, key) || fleet_holds(f, backup, key));
        fleet_free(f);
    }
}

/* Return a fleet whose backup has missed a write of `value`, or a delete if that is NULL. Then the owner has retracted
 * so many atomic writes, which their callers had sent again by then. */
static struct fleet *after_retracted_retries(const char *key, const char *value, unsigned writes)
{
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = 2, .latency_ms = 1, .timeout_ms = 250,
                                                       .load_timeout_ms = 10000, .seed = 1});
    unsigned owner = fleet_rank(f, key, 0), backup = 1 - owner;
    struct store_hit hit;

    fleet_set(f, owner, key, "old", TTL_MS);
    fleet_run(f, 100);
    fleet_silence(f, backup, true);
    const struct fleet_change *missed = value ? fleet_set(f, owner, key, value, TTL_MS) : fleet_delete(f, owner, key);
    fleet_run(f, 5000);
    assert_true(missed->done);
    for (unsigned i = 0; i < writes; i++)
        fleet_update(f, owner, key, value || i ? WRITE_TOUCH : WRITE_ADD, 0, value || i ? 0 : 1, TTL_MS);
    fleet_run(f, 3000);
    assert_true(fleet_find(f, owner, key, &hit) && hit.updated);
    fleet_set_members(f, backup, 1u << backup, 0);
    fleet_silence(f, backup, false);
    fleet_run(f, 15000);
    fleet_set_all_members(f, 3);
    fleet_run(f, 5000);
    return f;
}

static void a_delete_outlasts_the_retraction_of_a_retry(void **state)
{
    static const char *const keys[] = {"with copies", "(without"};

    (void)state;
    for (unsigned i = 0; i < 2 * ARRAY_COUNT(keys); i++) {
        struct fleet *f = after_retracted_retries(keys[i % 2], NULL, 1 + i / 2);
        assert_false(fleet_holds(f, 0, keys[i % 2]) || fleet_holds(f, 1, keys[i % 2]));
        fleet_free(f);
    }
}

static void a_set_outlasts_the_retraction_of_a_retry(void **state)
{
    static const char *const keys[] = {"with copies", "(without"};

    (void)state;
    for (unsigned i = 0; i < 2 * ARRAY_COUNT(keys); i++) {
        struct fleet *f = after_retracted_retries(keys[i % 2], "new", 1 + i / 2);
        assert_true(fleet_holds_value(f, 0, keys[i % 2], "new") && fleet_holds_value(f, 1, keys[i % 2], "new"));
        fleet_free(f);
    }
}

static void a_set_outlasts_the_retraction_of_the_writes_that_followed_it(void **state)
{
    static const char *const keys[] = {"with copies", "(without"};

    (void)state;
    for (unsigned i = 0; i < 2 * ARRAY_COUNT(keys); i++) {
        const char *key = keys[i % 2];
        struct fleet *f = fleet_new(&(struct fleet_config){.nodes = 2, .latency_ms = 1, .timeout_ms = 250,
                                                           .load_timeout_ms = 10000, .seed = 1});
        unsigned owner = fleet_rank(f, key, 0), backup = 1 - owner;
        fleet_set(f, owner, key, "old", TTL_MS);
        fleet_run(f, 100);
        fleet_silence(f, backup, true);
        const struct fleet_change *set = fleet_set(f, owner, key, "new", TTL_MS);
        fleet_run(f, 5000);
        assert_true(set->done);
        fleet_set_members(f, backup, 1u << backup, 0);
        fleet_silence(f, backup, false);
        fleet_run(f, 1000);
        for (unsigned writes = 0; writes <= i / 2; writes++)
            fleet_update(f, owner, key, WRITE_TOUCH, 0, 0, TTL_MS);
        fleet_run(f, 15000);
        assert_true(fleet_holds_value(f, backup, key, "old"));
        fleet_set_all_members(f, 3);
        fleet_run(f, 5000);
        assert_true(fleet_holds_value(f, owner, key, "new") && fleet_holds_value(f, backup, key, "new"));
        fleet_free(f);
    }
}

/* Return the value that a recovery would take from these records. */
static struct span winner_of(const struct wal_batch *batch)
{
    struct replica e, winner = {.has_value = false};

    for (struct list *l = batch->pages.next; l != &batch->pages; l = l->next) {
        const struct page *page = &CONTAINER_OF(l, struct wal_page, of)->page;
        struct reader in = reader_of(span_of(page->blob->at + 1, page->bytes - 1));
        while (replica_decode(&in, 0, 0, &e))
            winner = !side_record_is(&e) && e.item.version > winner.item.version ? e : winner;
    }
    return winner.item.bytes;
}

static void a_retracted_write_neither_voids_the_journal_nor_wins_in_it(void **state)
{
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = 2, .latency_ms = 1, .timeout_ms = 250,
                                                       .load_timeout_ms = 10000, .seed = 1});
    unsigned owner = fleet_rank(f, "(key", 0), backup = 1 - owner;
    struct replication *r = node_replication(f->stations[owner].node);
    struct wal_batch records;

    (void)state;
    wal_set_mode(r, WAL_UNAWAITED);
    fleet_run(f, 1000);
    fleet_set_members(f, backup, 1u << backup, 0);
    fleet_set(f, backup, "(key", "confirmed", TTL_MS);
    fleet_run(f, 1000);
    fleet_update(f, owner, "(key", WRITE_INCR, 1, 1, TTL_MS);
    fleet_run(f, 1000);
    assert_int_not_equal(wal_status(r)->ticket, 0);
    fleet_set_all_members(f, 3);
    fleet_run(f, 5000);
    assert_int_equal(wal_status(r)->trouble, WAL_FINE);
    wal_take(r, &records);
    assert_true(span_equal(winner_of(&records), span_text("confirmed")));
    assert_true(fleet_holds_value(f, owner, "(key", "confirmed") && fleet_holds_value(f, backup, "(key", "confirmed"));
    wal_batch_deinit(&records);
    fleet_free(f);
}

/* Let an owner increment 7 after its backup has declared it dead. Returns what a new fleet then finds in Redis. */
static int64_t in_redis_after_a_refusal(uint32_t broken_rules)
{
    const char *key = "(count";
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = 2, .latency_ms = 1, .timeout_ms = 250, .tier = true,
                                                       .load_timeout_ms = 10000, .broken_rules = broken_rules, .seed = 1});
    unsigned owner = fleet_rank(f, key, 0), backup = 1 - owner;

    fleet_update(f, owner, key, WRITE_ADD, 0, 7, TTL_MS);
    fleet_run(f, 1000);
    fleet_set_members(f, backup, 1u << backup, 0);
    const struct fleet_change *incr = fleet_update(f, owner, key, WRITE_INCR, 1, 0, TTL_MS);
    fleet_run(f, 15000);
    assert_true(incr->done && incr->said < 0);
    fleet_kill(f, owner);
    fleet_kill(f, backup);
    fleet_start(f, 0);
    fleet_set_all_members(f, 1);
    const struct fleet_ask *read = fleet_ask(f, 0, key, 0, 0, 0);
    fleet_run(f, 1000);
    int64_t found = fleet_number(span_text(read->value));
    fleet_free(f);
    return found;
}

static void a_refused_write_leaves_nothing_in_redis(void **state)
{
    (void)state;
    assert_int_equal(in_redis_after_a_refusal(0), 7);
    assert_int_equal(in_redis_after_a_refusal(RULE_TIER_CONFIRMED), 8);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_delete_outlasts_the_retraction_of_a_retry),
        cmocka_unit_test(a_set_outlasts_the_retraction_of_a_retry),
        cmocka_unit_test(a_set_outlasts_the_retraction_of_the_writes_that_followed_it),
        cmocka_unit_test(a_delete_outlasts_the_retraction_of_the_writes_that_followed_it),
        cmocka_unit_test(a_retracted_write_neither_voids_the_journal_nor_wins_in_it),
        cmocka_unit_test(a_refused_write_leaves_nothing_in_redis),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
