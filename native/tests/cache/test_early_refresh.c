/* Refreshes, as stories on virtual time.
 *
 * A question that wants a new value (FRESH) never ends with one from before it, whatever was under
 * way when it came, nor is an older one stored after it.
 *
 * The owner loads a popular value again before its end, however it got the value.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/base/limits.h"
#include "sim/fleet.h"

#define TTL 60000u
#define EARLY_MS 10000u
#define LOAD_MS 150u
#define LOOK_MS (250u / 3)      /* of the timeout */
#define ALL 15u

static const struct fleet_config usual = {
    .nodes = 4, .latency_ms = 1, .load_ms = LOAD_MS, .timeout_ms = 250, .load_timeout_ms = 10000,
    .backup = true, .seed = 1,
};

static const unsigned hows[] = {FLEET_LOADS, FLEET_REGISTERED, FLEET_LOADS | FLEET_THREAD,
                                FLEET_REGISTERED | FLEET_THREAD};

static void assert_value(const struct fleet_ask *a, const char *value)
{
    assert_true(a->done);
    assert_int_equal(a->outcome, OUTCOME_VALUE);
    assert_string_equal(a->value, value);
}

/* Which node stands at a rank of the key among all four. */
struct ranks {
    unsigned owner, backup, third, fourth;
};

static struct ranks ranks_of(struct fleet *f)
{
    return (struct ranks){fleet_rank(f, "k", 0), fleet_rank(f, "k", 1), fleet_rank(f, "k", 2),
                          6 - fleet_rank(f, "k", 0) - fleet_rank(f, "k", 1) -
                              fleet_rank(f, "k", 2)};
}

/* The owner has just come, and the backup has what it loaded before. */
static struct ranks after_a_join(struct fleet *f)
{
    struct ranks at = ranks_of(f);

    fleet_set_all_members(f, ALL & ~(1u << at.owner));
    const struct fleet_ask *a = fleet_ask(f, at.backup, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, LOAD_MS + 10);
    assert_value(a, "k#1");
    fleet_set_all_members(f, ALL);
    return at;
}

static void test_it_takes_no_value_from_the_former_owner(void **state)
{
    (void)state;
    for (size_t h = 0; h < ARRAY_COUNT(hows); h++) {
        for (unsigned remote = 0; remote < 2; remote++) {
            struct fleet *f = fleet_new(&usual);
            struct ranks at = after_a_join(f);
            const struct fleet_ask *a = fleet_ask(f, remote ? at.third : at.owner, "k",
                                                  hows[h] | FLEET_FRESH, TTL, 0);
            fleet_run(f, LOAD_MS + 10);
            assert_value(a, "k#2");
            assert_int_equal(fleet_stats(f, at.owner)->peeks_hit, 0);
            fleet_free(f);
        }
    }
}

/* Callers that wait for the former owner's answer get the new value, too. */
static void test_it_ends_a_look(void **state)
{
    (void)state;
    for (size_t h = 0; h < ARRAY_COUNT(hows); h++) {
        for (unsigned remote = 0; remote < 2; remote++) {
            struct fleet *f = fleet_new(&usual);
            struct ranks at = after_a_join(f);
            fleet_silence(f, at.backup, true);
            const struct fleet_ask *a = fleet_ask(f, at.owner, "k", 0, TTL, 0);
            const struct fleet_ask *b = fleet_ask(f, at.fourth, "k", hows[h], TTL, 0);
            fleet_run(f, 10);
            const struct fleet_ask *c = fleet_ask(f, remote ? at.third : at.owner, "k",
                                                  hows[h] | FLEET_FRESH, TTL, 0);
            fleet_silence(f, at.backup, false);   /* its word is read by nobody */
            fleet_run(f, LOAD_MS + 20);
            assert_value(a, "k#2");
            assert_value(b, "k#2");
            assert_value(c, "k#2");
            assert_true(c->done_ms - a->asked_ms < LOOK_MS + LOAD_MS);
            assert_int_equal(fleet_loads(f, "k"), 2);
            assert_int_equal(fleet_stats(f, at.owner)->peeks_asked, 1);
            assert_int_equal(fleet_stats(f, at.owner)->loads_joined, 2);
            fleet_free(f);
        }
    }
}

/* There is nothing that it wants, and it does not end what others wait for. */
static void test_without_a_loader_it_is_a_miss(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    struct ranks at = after_a_join(f);
    const struct fleet_ask *a = fleet_ask(f, at.owner, "k", 0, TTL, 0);
    const struct fleet_ask *b = fleet_ask(f, at.owner, "k", FLEET_FRESH, TTL, 0);
    const struct fleet_ask *c = fleet_ask(f, at.third, "k", FLEET_FRESH, TTL, 0);
    assert_true(b->done);
    assert_int_equal(b->outcome, OUTCOME_MISS);
    fleet_run(f, 10);
    assert_value(a, "k#1");
    assert_true(c->done);
    assert_int_equal(c->outcome, OUTCOME_MISS);
    fleet_free(f);
}

/* A question that has been sent is answered from before it, for who asked it alone. */
static void test_it_does_not_wait_for_an_older_question(void **state)
{
    (void)state;
    for (size_t h = 0; h < ARRAY_COUNT(hows); h++) {
        struct fleet *f = fleet_new(&usual);
        struct ranks at = ranks_of(f);
        fleet_ask(f, at.owner, "k", FLEET_LOADS, TTL, 0);
        fleet_run(f, LOAD_MS + 10);
        const struct fleet_ask *a = fleet_ask(f, at.third, "k", hows[h], TTL, 0);
        const struct fleet_ask *b = fleet_ask(f, at.third, "k", hows[h] | FLEET_FRESH, TTL, 0);
        fleet_run(f, 10);
        assert_value(a, "k#1");
        assert_false(fleet_holds(f, at.third, "k"));
        fleet_run(f, LOAD_MS);
        assert_value(b, "k#2");
        assert_int_equal(fleet_loads(f, "k"), 2);
        for (unsigned i = 0; i < 4; i++)
            assert_true(i == at.fourth || fleet_holds_value(f, i, "k", "k#2"));
        fleet_free(f);
    }
}

/* The load may have read its data before they changed. */
static void test_it_does_not_join_a_load_that_has_begun(void **state)
{
    (void)state;
    for (size_t h = 0; h < ARRAY_COUNT(hows); h++) {
        for (unsigned rank = 0; rank < 4; rank++) {
            struct fleet *f = fleet_new(&usual);
            struct ranks at = ranks_of(f);
            const struct fleet_ask *a = fleet_ask(f, at.third, "k", hows[h], TTL, 0);
            fleet_run(f, LOAD_MS / 2);
            const struct fleet_ask *b = fleet_ask(f, fleet_rank(f, "k", rank), "k",
                                                  hows[h] | FLEET_FRESH, TTL, 0);
            fleet_run(f, LOAD_MS + 10);
            assert_value(a, "k#1");
            assert_value(b, "k#2");
            assert_true(fleet_holds_value(f, at.owner, "k", "k#2"));
            assert_true(fleet_holds_value(f, at.backup, "k", "k#2"));
            fleet_free(f);
        }
    }
}

/* If they overlap all the time, readers still get new values. */
static void test_overlapping_refreshes_are_stored(void **state)
{
    (void)state;
    for (size_t h = 0; h < ARRAY_COUNT(hows); h++) {
        struct fleet *f = fleet_new(&usual);
        struct ranks at = ranks_of(f);
        char value[8];
        for (unsigned i = 0; i < 8; i++) {
            fleet_ask(f, i % 4, "k", hows[h] | FLEET_FRESH, TTL, 0);
            fleet_run(f, LOAD_MS * 2 / 3);
            snprintf(value, sizeof value, "k#%u", i);       /* the one before has ended */
            assert_true(i == 0 || fleet_holds_value(f, at.owner, "k", value));
        }
        fleet_run(f, LOAD_MS);
        assert_true(fleet_holds_value(f, at.owner, "k", "k#8"));
        assert_true(fleet_holds_value(f, at.backup, "k", "k#8"));
        assert_int_equal(fleet_loads(f, "k"), 8);
        fleet_free(f);
    }
}

/* A node asked the owner, and then became the owner: the old answer comes after the new value. */
static void test_an_older_answer_takes_no_place(void **state)
{
    (void)state;
    for (unsigned remote = 0; remote < 2; remote++) {
        struct fleet_config far = usual;
        far.latency_ms = 40;
        far.load_ms = 10;
        struct fleet *f = fleet_new(&far);
        struct ranks at = ranks_of(f);
        for (unsigned i = 0; i < 4; i++)
            fleet_set_members(f, i, ALL, 1u << at.owner);
        fleet_ask(f, at.backup, "k", FLEET_LOADS, TTL, 0);
        fleet_run(f, 100);
        /* The question is under way when the caller ends its joining. */
        const struct fleet_ask *b = NULL;
        if (remote) {
            fleet_set_members(f, at.third, ALL, 0);
            b = fleet_ask(f, at.third, "k", FLEET_REGISTERED | FLEET_FRESH, TTL, 0);
            fleet_run(f, 30);
        }
        const struct fleet_ask *a = fleet_ask(f, at.owner, "k", FLEET_LOADS, TTL, 0);
        fleet_set_all_members(f, ALL);
        if (!remote)
            b = fleet_ask(f, at.owner, "k", FLEET_REGISTERED | FLEET_FRESH, TTL, 0);
        fleet_run(f, 1000);
        assert_value(a, "k#1");
        assert_value(b, "k#2");
        assert_true(fleet_holds_value(f, at.owner, "k", "k#2"));
        fleet_free(f);
    }
}

/* A registered loader waits to be taken: after a timeout who waits on an event loop runs it. */
static void test_a_caller_on_a_loop_takes_over_what_nobody_takes(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    struct ranks at = ranks_of(f);
    fleet_stick(f, at.owner, true);
    const struct fleet_ask *a = fleet_ask(f, at.owner, "k", FLEET_REGISTERED | FLEET_FRESH, TTL,
                                          0);
    fleet_run(f, 250 + LOAD_MS + 10);
    assert_value(a, "k#1");
    fleet_free(f);
}

/* For a value that one node can't read and others can: it loads for itself, and they keep
 * theirs. */
static void test_a_node_may_load_for_itself_alone(void **state)
{
    (void)state;
    for (size_t h = 0; h < ARRAY_COUNT(hows); h++) {
        struct fleet *f = fleet_new(&usual);
        struct ranks at = ranks_of(f);
        fleet_ask(f, at.owner, "k", hows[h], TTL, 0);
        fleet_run(f, LOAD_MS + 10);
        const struct fleet_ask *a = fleet_ask(f, at.third, "k", hows[h] | FLEET_FRESH | FLEET_HERE,
                                              TTL, 0);
        const struct fleet_ask *b = fleet_ask(f, at.third, "k", hows[h] | FLEET_FRESH | FLEET_HERE,
                                              TTL, 0);
        fleet_run(f, LOAD_MS);
        assert_value(a, "k#2");
        assert_value(b, "k#2");
        assert_value(fleet_ask(f, at.third, "k", 0, TTL, 0), "k#2");
        const struct fleet_ask *c = fleet_ask(f, at.fourth, "k", 0, TTL, 0);
        fleet_run(f, 10);
        assert_value(c, "k#1");
        assert_value(fleet_ask(f, at.backup, "k", 0, TTL, 0), "k#1");
        fleet_free(f);
    }
}

/* Early refresh. */

static struct fleet *fleet_with_early_refresh(void)
{
    struct fleet *f = fleet_new(&usual);

    for (unsigned i = 0; i < usual.nodes; i++)
        cache_set_early(node_cache(fleet_node(f, i)), span_text("registered"), EARLY_MS);
    return f;
}

/* The owner was busy, so a caller ran the function. */
static void test_a_value_loaded_by_permit_is_refreshed_early(void **state)
{
    (void)state;
    struct fleet *f = fleet_with_early_refresh();
    struct ranks at = ranks_of(f);
    fleet_stick(f, at.owner, true);
    const struct fleet_ask *a = fleet_ask(f, at.third, "k", FLEET_REGISTERED, TTL, 0);
    fleet_run(f, 700);
    assert_value(a, "k#1");
    assert_int_equal(fleet_stats(f, at.owner)->permits_granted, 1);
    fleet_stick(f, at.owner, false);
    fleet_ask(f, at.fourth, "k", FLEET_REGISTERED, TTL, 0);
    fleet_run(f, TTL - EARLY_MS);
    assert_true(fleet_holds_value(f, at.owner, "k", "k#2"));
    assert_int_equal(fleet_stats(f, at.owner)->early, 1);
    fleet_free(f);
}

/* The new owner has the value from the former one. Nobody asks it before the end, so it loads once
 * more, and not again. */
static void test_a_node_that_joins_refreshes_what_it_was_handed(void **state)
{
    (void)state;
    struct fleet *f = fleet_with_early_refresh();
    struct ranks at = ranks_of(f);
    fleet_set_all_members(f, ALL & ~(1u << at.owner));
    fleet_ask(f, at.backup, "k", FLEET_REGISTERED, TTL, 0);
    fleet_run(f, TTL / 2);
    fleet_set_all_members(f, ALL);
    fleet_run(f, TTL / 2 - EARLY_MS + 3 * LOAD_MS);
    assert_int_equal(fleet_stats(f, at.owner)->early, 1);
    assert_int_equal(fleet_loads_ended(f, "k"), 2);
    fleet_run(f, TTL - 1000);
    assert_int_equal(fleet_loads(f, "k"), 2);
    assert_true(fleet_holds_value(f, at.owner, "k", "k#2"));    /* it has a whole ttl */
    fleet_free(f);
}

static void test_the_backup_of_a_lost_owner_refreshes_early(void **state)
{
    (void)state;
    for (unsigned dies = 0; dies < 2; dies++) {
        struct fleet *f = fleet_with_early_refresh();
        struct ranks at = ranks_of(f);
        fleet_ask(f, at.owner, "k", FLEET_REGISTERED, TTL, 0);
        fleet_run(f, TTL / 2);
        if (dies) {
            fleet_kill(f, at.owner);
            fleet_set_all_members(f, ALL & ~(1u << at.owner));
        } else {
            fleet_drain(f, at.owner);
            fleet_set_all_members(f, ALL);
        }
        fleet_run(f, TTL / 2 - EARLY_MS + 3 * LOAD_MS);
        assert_true(fleet_holds_value(f, at.backup, "k", "k#2"));
        assert_true(fleet_holds_value(f, at.third, "k", "k#2"));
        assert_int_equal(fleet_stats(f, at.backup)->early, 1);
        assert_int_equal(fleet_loads(f, "k"), 2);
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_it_takes_no_value_from_the_former_owner),
        cmocka_unit_test(test_it_ends_a_look),
        cmocka_unit_test(test_without_a_loader_it_is_a_miss),
        cmocka_unit_test(test_it_does_not_wait_for_an_older_question),
        cmocka_unit_test(test_it_does_not_join_a_load_that_has_begun),
        cmocka_unit_test(test_overlapping_refreshes_are_stored),
        cmocka_unit_test(test_an_older_answer_takes_no_place),
        cmocka_unit_test(test_a_caller_on_a_loop_takes_over_what_nobody_takes),
        cmocka_unit_test(test_a_node_may_load_for_itself_alone),
        cmocka_unit_test(test_a_value_loaded_by_permit_is_refreshed_early),
        cmocka_unit_test(test_a_node_that_joins_refreshes_what_it_was_handed),
        cmocka_unit_test(test_the_backup_of_a_lost_owner_refreshes_early),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
