/* A caller that tells the backups itself (core/replication/delegation.h): what that saves, and who finishes the
 * write if the caller does not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "sim/fleet.h"

#define NODES 8u
#define TTL_MS 60000u
#define KEY "(k"
#define SETTLED_MS 2000u

static struct fleet *new_fleet(uint32_t broken_rules)
{
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = NODES, .latency_ms = 1, .timeout_ms = 250,
                                                       .load_timeout_ms = 10000, .seed = 1,
                                                       .broken_rules = broken_rules});

    fleet_run(f, SETTLED_MS);
    return f;
}

static unsigned owner(struct fleet *f) { return fleet_rank(f, KEY, 0); }
static unsigned backup(struct fleet *f) { return fleet_rank(f, KEY, 1); }
static unsigned bystander(struct fleet *f) { return fleet_rank(f, KEY, 3); }

static const struct fleet_change *by_thread(struct fleet *f, unsigned caller, struct fleet_write write)
{
    write.key = KEY;
    write.ttl_ms = TTL_MS;
    write.by_thread = true;
    return fleet_write(f, caller, &write);
}

/* The owner has answered, and the caller has not read that yet. */
static void run_until_owner_has_it(struct fleet *f, const char *value)
{
    while (!fleet_holds_value(f, owner(f), KEY, value))
        fleet_run(f, 1);
}

static void a_batch_takes_two_or_three_requests_for_each_node(void **state)
{
    const char *keys[FLEET_BATCH_MAX + 1] = {NULL};
    char names[FLEET_BATCH_MAX][16];

    (void)state;
    for (unsigned copies = 0; copies < 2; copies++) {
        struct fleet *f = new_fleet(0);
        for (unsigned i = 0; i < FLEET_BATCH_MAX; i++) {
            snprintf(names[i], sizeof names[i], "%sk%u", copies ? "" : "(", i);
            keys[i] = names[i];
        }
        size_t before = fleet_requests(f);
        const struct fleet_change *set =
            fleet_write(f, 0, &(struct fleet_write){WRITE_SET, keys[0], "v", .ttl_ms = TTL_MS, .more = keys + 1});
        while (!set->done)
            fleet_run(f, 1);
        assert_int_equal(set->acknowledged, NODES);
        unsigned requests = (2 + copies) * (NODES - 1);     /* without a journal, notices follow the values */
        assert_int_equal(fleet_requests(f) - before, requests);
        for (unsigned i = 0; i < 2 * FLEET_BATCH_MAX; i++)
            assert_true(fleet_holds_value(f, fleet_rank(f, keys[i / 2], i % 2), keys[i / 2], "v"));
        fleet_run(f, SETTLED_MS);
        assert_int_equal(fleet_requests(f) - before, requests + NODES - 1);      /* each owner's HANDBACK */
        fleet_free(f);
    }
}

/* The simulator resumes a thread's batch in every other millisecond. */
static void the_callers_own_share_of_a_batch_is_stored_with_and_without_resuming(void **state)
{
    const char *keys[FLEET_BATCH_MAX + 1] = {NULL};
    char names[FLEET_BATCH_MAX][16];

    (void)state;
    for (unsigned i = 0; i < FLEET_BATCH_MAX; i++) {
        snprintf(names[i], sizeof names[i], "(k%u", i);
        keys[i] = names[i];
    }
    for (unsigned later_ms = 0; later_ms < 2; later_ms++) {
        struct fleet *f = new_fleet(0);
        fleet_run(f, later_ms);
        size_t before = fleet_requests(f);
        const struct fleet_change *set = fleet_write(f, 0, &(struct fleet_write){
            WRITE_SET, keys[0], "v", .ttl_ms = TTL_MS, .more = keys + 1, .by_thread = true});
        bool has_stored = false;
        for (unsigned i = 0; i < FLEET_BATCH_MAX; i++)
            has_stored |= fleet_holds_value(f, 0, keys[i], "v");
        assert_int_equal(has_stored, fleet_now_ms(f) % 2);      /* at once only if it was resumed */
        while (!set->done)
            fleet_run(f, 1);
        assert_int_equal(set->acknowledged, NODES);
        assert_int_equal(fleet_requests(f) - before, 2 * (NODES - 1));
        for (unsigned i = 0; i < 2 * FLEET_BATCH_MAX; i++)
            assert_true(fleet_holds_value(f, fleet_rank(f, keys[i / 2], i % 2), keys[i / 2], "v"));
        fleet_free(f);
    }
}

static void writes_in_a_row_share_one_handback(void **state)
{
    const unsigned writes = 20;
    struct fleet *f = new_fleet(0);
    size_t before = fleet_requests(f);

    (void)state;
    for (unsigned i = 1; i <= writes; i++) {
        const struct fleet_change *incr =
            by_thread(f, bystander(f), (struct fleet_write){WRITE_INCR, .number = 1, .amount = 1});
        while (!incr->done)
            fleet_run(f, 1);
        assert_int_equal(incr->sum, i);
    }
    fleet_run(f, SETTLED_MS);
    assert_int_equal(fleet_requests(f) - before, 2 * writes + 1);
    fleet_free(f);
}

static void a_caller_that_is_the_backup_needs_one_request(void **state)
{
    struct fleet *f = new_fleet(0);
    size_t before = fleet_requests(f);
    const struct fleet_change *set = by_thread(f, backup(f), (struct fleet_write){WRITE_SET, .text = "v"});

    (void)state;
    fleet_run(f, 10);
    assert_true(set->done && set->acknowledged == 2);
    assert_true(fleet_holds_value(f, backup(f), KEY, "v"));
    assert_int_equal(fleet_requests(f) - before, 1);
    fleet_free(f);
}

static void the_owner_finishes_the_write_of_a_caller_that_died(void **state)
{
    (void)state;
    for (uint32_t broken = 0; broken <= RULE_TAKE_OVER; broken += RULE_TAKE_OVER) {
        struct fleet *f = new_fleet(broken);
        unsigned caller = bystander(f), to = backup(f);
        by_thread(f, caller, (struct fleet_write){WRITE_SET, .text = "v"});
        run_until_owner_has_it(f, "v");
        fleet_kill(f, caller);
        fleet_run(f, 1000);
        assert_int_equal(fleet_holds_value(f, to, KEY, "v"), !broken);
        fleet_free(f);
    }
}

static void the_write_of_a_stalled_caller_takes_effect_once(void **state)
{
    struct fleet *f = new_fleet(0);
    unsigned caller = bystander(f);
    const struct fleet_change *slow = by_thread(f, caller, (struct fleet_write){WRITE_SET, .text = "first"});

    (void)state;
    run_until_owner_has_it(f, "first");
    fleet_silence(f, caller, true);
    fleet_run(f, 1000);
    fleet_set(f, owner(f), KEY, "second", TTL_MS);
    fleet_run(f, 100);
    fleet_silence(f, caller, false);
    fleet_run(f, SETTLED_MS);
    assert_true(slow->done && slow->acknowledged == 2);
    assert_true(fleet_holds_value(f, owner(f), KEY, "second") && fleet_holds_value(f, backup(f), KEY, "second"));
    fleet_free(f);
}

static void a_silent_backup_gets_a_stand_in_and_an_increment_counts_once(void **state)
{
    struct fleet *f = new_fleet(0);
    unsigned caller = bystander(f), stand_in = fleet_rank(f, KEY, 2);

    (void)state;
    fleet_silence(f, backup(f), true);
    const struct fleet_change *incr = by_thread(f, caller, (struct fleet_write){WRITE_INCR, .number = 5, .amount = 1});
    fleet_run(f, 750);
    assert_true(incr->done && incr->said == WRITE_YES);
    assert_int_equal(incr->sum, 5);
    assert_true(fleet_holds(f, stand_in, KEY));
    fleet_free(f);
}

static void a_delete_that_is_sent_anew_counts_its_key_once(void **state)
{
    struct fleet *f = new_fleet(0);
    unsigned caller = bystander(f), dead = owner(f);

    (void)state;
    fleet_set(f, caller, KEY, "v", TTL_MS);
    fleet_run(f, 100);
    const struct fleet_change *delete = by_thread(f, caller, (struct fleet_write){.verb = WRITE_DELETE});
    while (fleet_holds(f, dead, KEY))
        fleet_run(f, 1);
    fleet_silence(f, caller, true);
    fleet_run(f, 10);
    fleet_kill(f, dead);
    fleet_set_all_members(f, ((1u << NODES) - 1) & ~(1u << dead));
    fleet_silence(f, caller, false);
    fleet_run(f, SETTLED_MS);
    assert_true(delete->done);
    assert_int_equal(delete->sum, 1);
    fleet_free(f);
}

/* At every moment of a set. The key has copies, so the third node gets a notice. */
static void the_crash_of_an_owner_leaves_the_old_value_or_the_new_one(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct fleet *f = fleet_new(&(struct fleet_config){.nodes = 3, .latency_ms = 1, .spread_ms = 6, .seed = seed / 10,
                                                           .timeout_ms = 250, .load_timeout_ms = 10000});
        unsigned dead = fleet_rank(f, "k", 0), other = fleet_rank(f, "k", 2);
        fleet_update(f, dead, "k", WRITE_ADD, 0, 100, TTL_MS);
        fleet_run(f, SETTLED_MS);
        fleet_write(f, dead, &(struct fleet_write){WRITE_SET, "k", .number = 200, .ttl_ms = TTL_MS});
        fleet_run(f, (uint32_t)(seed % 10));
        fleet_kill(f, dead);
        fleet_set_all_members(f, 7 & ~(1u << dead));
        const struct fleet_change *incr = fleet_update(f, other, "k", WRITE_INCR, 1, 0, TTL_MS);
        fleet_run(f, SETTLED_MS);
        assert_true(incr->sum == 101 || incr->sum == 201);
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_batch_takes_two_or_three_requests_for_each_node),
        cmocka_unit_test(the_callers_own_share_of_a_batch_is_stored_with_and_without_resuming),
        cmocka_unit_test(writes_in_a_row_share_one_handback),
        cmocka_unit_test(a_caller_that_is_the_backup_needs_one_request),
        cmocka_unit_test(the_owner_finishes_the_write_of_a_caller_that_died),
        cmocka_unit_test(the_write_of_a_stalled_caller_takes_effect_once),
        cmocka_unit_test(a_silent_backup_gets_a_stand_in_and_an_increment_counts_once),
        cmocka_unit_test(a_delete_that_is_sent_anew_counts_its_key_once),
        cmocka_unit_test(the_crash_of_an_owner_leaves_the_old_value_or_the_new_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
