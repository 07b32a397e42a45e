/* Tests that an atomic write is refused only by a state that outlasts the owner (core/replication/unconfirmed.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "sim/fleet.h"

#define NODES 5u
#define TTL_MS 60000u
#define TIMEOUT_MS 250u
#define SETTLED_MS 2000u
#define KEY "(k"

static struct fleet *new_fleet(unsigned nodes)
{
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = nodes, .latency_ms = 1, .timeout_ms = TIMEOUT_MS,
                                                       .load_timeout_ms = 10000, .seed = 1});

    fleet_run(f, SETTLED_MS);
    return f;
}

static const struct fleet_change *begin(struct fleet *f, unsigned caller, const char *key, enum write_verb verb,
                                        bool by_thread)
{
    return fleet_write(f, caller, &(struct fleet_write){verb, key, verb == WRITE_ADD || verb >= WRITE_SET ? "v" : NULL,
                                                        .amount = verb == WRITE_INCR, .ttl_ms = TTL_MS,
                                                        .by_thread = by_thread});
}

static int finish(struct fleet *f, const struct fleet_change *change)
{
    while (!change->done)
        fleet_run(f, 1);
    return change->said;
}

/* A write that has reached only the owner, and an atomic write that its state refuses. */
static const struct story {
    enum write_verb first, refused;
    enum write_said said;
} stories[] = {
    {WRITE_ADD, WRITE_ADD, WRITE_NO},
    {WRITE_SET, WRITE_ADD, WRITE_NO},
    {WRITE_ADD, WRITE_INCR, WRITE_NO_NUMBER},
    {WRITE_DELETE, WRITE_TOUCH, WRITE_NO},
    {WRITE_DELETE, WRITE_INCR, WRITE_NO},
    {WRITE_DELETE, WRITE_REPLACE, WRITE_NO},
};

/* The first write stops at the owner, because its caller stalls if it is delegated, and else the backup. All of these
 * nodes die as soon as the refusal has returned. */
static void tell(const struct story *story, const char *key, bool is_delegated, bool by_thread)
{
    struct fleet *f = new_fleet(NODES);
    unsigned owner = fleet_rank(f, key, 0), caller = fleet_rank(f, key, 3), other = fleet_rank(f, key, 4);
    unsigned stalled = is_delegated ? caller : fleet_rank(f, key, 1);
    bool deletes = story->first == WRITE_DELETE;

    if (deletes)
        finish(f, fleet_update(f, owner, key, WRITE_ADD, 0, 7, TTL_MS));
    fleet_run(f, 3 * 10000);        /* a key with receipts is not delegated */
    if (deletes)
        fleet_write(f, caller, &(struct fleet_write){WRITE_DELETE, key, .by_thread = is_delegated});
    else
        begin(f, caller, key, story->first, is_delegated);
    while (fleet_holds(f, owner, key) == deletes)
        fleet_run(f, 1);
    fleet_silence(f, stalled, true);
    assert_int_equal(finish(f, begin(f, other, key, story->refused, by_thread)), story->said);

    uint32_t dead = 1u << owner | 1u << caller | 1u << stalled;
    for (unsigned i = 0; i < NODES; i++) {
        if (dead >> i & 1)
            fleet_kill(f, i);
    }
    fleet_set_all_members(f, ((1u << NODES) - 1) & ~dead);
    assert_int_equal(finish(f, begin(f, other, key, story->refused, by_thread)), story->said);
    fleet_free(f);
}

static void the_state_that_has_refused_a_write_outlasts_the_owner(void **state)
{
    (void)state;
    for (const struct story *story = stories; story < stories + ARRAY_COUNT(stories); story++) {
        for (unsigned by_thread = 0; by_thread < 2; by_thread++) {
            tell(story, KEY, true, by_thread);
            tell(story, KEY, false, by_thread);
            tell(story, "k", false, by_thread);
        }
    }
}

static void each_key_of_a_batch_is_confirmed_by_itself(void **state)
{
    const char *const keys[] = {"(c/a", "(c/b", NULL};
    struct fleet *f = new_fleet(NODES);
    unsigned owner = fleet_rank(f, keys[0], 0), backup = fleet_rank(f, keys[0], 1), caller = fleet_rank(f, keys[0], 3);

    (void)state;
    fleet_write(f, caller, &(struct fleet_write){WRITE_SET, keys[0], "v", .ttl_ms = TTL_MS, .more = keys + 1,
                                                 .by_thread = true});
    while (!fleet_holds(f, owner, keys[0]))
        fleet_run(f, 1);
    fleet_silence(f, caller, true);
    for (const char *const *key = keys; *key; key++) {
        assert_false(fleet_holds(f, backup, *key));
        assert_int_equal(finish(f, begin(f, owner, *key, WRITE_ADD, true)), WRITE_NO);
        assert_true(fleet_holds(f, backup, *key));
    }
    fleet_free(f);
}

/* Without a stand-in, the owner gives the first add back to its caller again and again, and keeps its value. */
static void no_add_is_refused_between_two_attempts_of_another(void **state)
{
    (void)state;
    for (uint32_t after_ms = 0; after_ms < 4 * TIMEOUT_MS; after_ms += 3) {
        struct fleet *f = new_fleet(2);
        unsigned owner = fleet_rank(f, KEY, 0), backup = fleet_rank(f, KEY, 1);
        fleet_silence(f, backup, true);
        const struct fleet_change *first = begin(f, owner, KEY, WRITE_ADD, true);
        fleet_run(f, after_ms);
        const struct fleet_change *second = begin(f, owner, KEY, WRITE_ADD, true);
        fleet_run(f, SETTLED_MS);
        assert_false(first->done || second->done);
        fleet_silence(f, backup, false);
        assert_int_equal(finish(f, first), WRITE_YES);
        assert_int_equal(finish(f, second), WRITE_NO);
        fleet_free(f);
    }
}

static void a_refusal_waits_no_longer_for_a_stalled_backup_than_the_set_does(void **state)
{
    struct fleet *f = new_fleet(2);
    unsigned owner = fleet_rank(f, KEY, 0);

    (void)state;
    fleet_silence(f, fleet_rank(f, KEY, 1), true);
    begin(f, owner, KEY, WRITE_SET, true);
    const struct fleet_change *add = begin(f, owner, KEY, WRITE_ADD, true);
    fleet_run(f, 3 * TIMEOUT_MS);
    assert_true(add->done && add->said == WRITE_NO);
    fleet_free(f);
}

/* Return what an add says that waits for a silent owner, if the next owner has got a value before or during the call. */
static int add_across_a_failover(bool is_set, bool is_earlier)
{
    struct fleet *f = new_fleet(3);
    unsigned owner = fleet_rank(f, KEY, 0), backup = fleet_rank(f, KEY, 1), caller = fleet_rank(f, KEY, 2);

    fleet_silence(f, owner, true);
    const struct fleet_change *add = is_earlier ? NULL : begin(f, caller, KEY, WRITE_ADD, true);
    if (is_set)
        begin(f, backup, KEY, WRITE_SET, true);
    else
        fleet_ask(f, backup, KEY, FLEET_LOADS, TTL_MS, 0);
    fleet_run(f, SETTLED_MS);
    add = add ? add : begin(f, caller, KEY, WRITE_ADD, true);
    fleet_run(f, 4 * TIMEOUT_MS);
    assert_true(fleet_holds(f, backup, KEY) && !add->done);
    fleet_kill(f, owner);
    fleet_set_all_members(f, 1u << backup | 1u << caller);
    int said = finish(f, add);
    fleet_free(f);
    return said;
}

static void a_retried_add_replaces_only_a_result_that_was_loaded_meanwhile(void **state)
{
    (void)state;
    assert_int_equal(add_across_a_failover(false, false), WRITE_YES);
    assert_int_equal(add_across_a_failover(false, true), WRITE_NO);
    assert_int_equal(add_across_a_failover(true, false), WRITE_NO);
}

static size_t requests_of_a_refusal(struct fleet *f, unsigned caller)
{
    size_t before = fleet_requests(f);

    assert_int_equal(finish(f, begin(f, caller, KEY, WRITE_ADD, true)), WRITE_NO);
    return fleet_requests(f) - before;
}

/* The owner hears late that a delegated write is finished. Until then, one refusal has to ask the backup. */
static void a_confirmed_state_refuses_with_one_request(void **state)
{
    (void)state;
    for (unsigned run = 0; run < 4; run++) {
        struct fleet *f = new_fleet(NODES);
        unsigned caller = fleet_rank(f, KEY, 3);
        bool is_delegated = run & 1, is_recent = run & 2;
        finish(f, begin(f, caller, KEY, WRITE_ADD, is_delegated));
        fleet_run(f, is_recent ? 0 : SETTLED_MS);
        assert_int_equal(requests_of_a_refusal(f, caller), is_delegated && is_recent ? 2 : 1);
        assert_int_equal(requests_of_a_refusal(f, caller), 1);
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_state_that_has_refused_a_write_outlasts_the_owner),
        cmocka_unit_test(each_key_of_a_batch_is_confirmed_by_itself),
        cmocka_unit_test(no_add_is_refused_between_two_attempts_of_another),
        cmocka_unit_test(a_refusal_waits_no_longer_for_a_stalled_backup_than_the_set_does),
        cmocka_unit_test(a_retried_add_replaces_only_a_result_that_was_loaded_meanwhile),
        cmocka_unit_test(a_confirmed_state_refuses_with_one_request),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
