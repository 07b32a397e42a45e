/* Ownership and flights of several whole nodes, as stories on virtual time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "sim/fleet.h"

#define TTL 10000u

static const struct fleet_config usual = {
    .nodes = 4, .latency_ms = 1, .load_ms = 150, .timeout_ms = 250, .load_timeout_ms = 10000,
    .backup = true, .seed = 1,
};

/* A node that is neither owner nor backup of the key. */
static unsigned stranger_to(struct fleet *f, const char *key)
{
    for (unsigned i = 0;; i++) {
        if (i != fleet_rank(f, key, 0) && i != fleet_rank(f, key, 1))
            return i;
    }
}

static void assert_value(const struct fleet_ask *a, const char *value)
{
    assert_true(a->done);
    assert_int_equal(a->outcome, OUTCOME_VALUE);
    assert_string_equal(a->value, value);
}

static void test_one_load_for_all(void **state)
{
    static const unsigned hows[] = {FLEET_LOADS, FLEET_REGISTERED, FLEET_LOADS | FLEET_THREAD,
                                    FLEET_REGISTERED | FLEET_THREAD};
    (void)state;
    for (size_t h = 0; h < ARRAY_COUNT(hows); h++) {
        struct fleet *f = fleet_new(&usual);
        const struct fleet_ask *asks[40];
        for (unsigned i = 0; i < 40; i++) {
            asks[i] = fleet_ask(f, i % 4, "k", hows[h], TTL, 0);
            fleet_run(f, 3);
        }
        fleet_run(f, 400);
        for (unsigned i = 0; i < 40; i++)
            assert_value(asks[i], "k#1");
        assert_int_equal(fleet_loads(f, "k"), 1);
        for (unsigned i = 0; i < 4; i++) {
            assert_int_equal(fleet_flights(f, i), 0);
            assert_true(fleet_holds(f, i, "k"));
        }
        fleet_free(f);
    }
}

static void test_an_owner_hit_is_kept_for_the_rest_of_its_ttl(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), other = stranger_to(f, "k");
    fleet_ask(f, owner, "k", FLEET_LOADS, 1000, 0);
    fleet_run(f, 150 + 600);        /* it is 600 ms old */
    const struct fleet_ask *a = fleet_ask(f, other, "k", FLEET_LOADS, 1000, 0);
    fleet_run(f, 50);
    assert_value(a, "k#1");
    assert_int_equal(a->tier, TIER_OWNER);
    assert_true(fleet_holds(f, other, "k"));
    fleet_run(f, 300);
    assert_true(fleet_holds(f, other, "k"));
    fleet_run(f, 60);               /* past 1000 ms since the owner stored it */
    assert_false(fleet_holds(f, other, "k"));
    assert_int_equal(fleet_loads(f, "k"), 1);
    fleet_free(f);
}

/* A request from outside never joins a flight that itself asks. */
static void test_opposite_views_both_answer(void **state)
{
    (void)state;
    for (unsigned how = FLEET_LOADS; how <= (FLEET_LOADS | FLEET_THREAD); how += FLEET_THREAD) {
        struct fleet_config two = usual;
        two.nodes = 2;
        struct fleet *f = fleet_new(&two);
        unsigned owner = fleet_rank(f, "k", 0), other = 1 - owner;
        /* The owner takes the other one for the owner: each asks the other, at once. */
        fleet_disagree(f, owner);
        const struct fleet_ask *a = fleet_ask(f, owner, "k", how, TTL, 0);
        const struct fleet_ask *b = fleet_ask(f, other, "k", how, TTL, 0);
        fleet_run(f, 2000);
        assert_int_equal(fleet_stats(f, owner)->served_loads, 1);
        assert_int_equal(fleet_stats(f, other)->served_loads, 1);
        assert_true(a->done && b->done);
        assert_int_equal(a->outcome, OUTCOME_VALUE);
        assert_int_equal(b->outcome, OUTCOME_VALUE);
        assert_in_range(fleet_loads(f, "k"), 1, 2);
        fleet_free(f);
    }
}

static void test_a_silent_owners_askers_meet_at_the_backup(void **state)
{
    (void)state;
    struct fleet_config eight = usual;
    eight.nodes = 8;
    struct fleet *f = fleet_new(&eight);
    unsigned owner = fleet_rank(f, "k", 0);
    const struct fleet_ask *asks[8];
    fleet_silence(f, owner, true);
    for (unsigned i = 0; i < 8; i++)
        asks[i] = i == owner ? NULL : fleet_ask(f, i, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 2 * 250 + 150 + 50);
    for (unsigned i = 0; i < 8; i++) {
        if (asks[i])
            assert_int_equal(asks[i]->outcome, OUTCOME_VALUE);
    }
    assert_in_range(fleet_loads(f, "k"), 1, 2);
    fleet_free(f);
}

/* Avoided for 3 s; then one question tries, the others keep away until it is answered. */
static void test_an_avoided_owner_costs_no_timeout_and_is_tried_by_one(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), other = stranger_to(f, "k");
    fleet_silence(f, owner, true);
    const struct fleet_ask *first = fleet_ask(f, other, "k", FLEET_LOADS, 500, 0);
    fleet_run(f, 1000);
    assert_true(first->done);
    assert_true(first->done_ms - first->asked_ms >= 250);
    const struct fleet_ask *second = fleet_ask(f, other, "k", FLEET_LOADS, 500, 0);
    fleet_run(f, 1000);
    assert_true(second->done_ms - second->asked_ms < 250);
    fleet_silence(f, owner, false);
    fleet_run(f, 2500);
    assert_int_equal(fleet_stats(f, other)->asks_silent, 1);
    const struct fleet_ask *third = fleet_ask(f, other, "k", FLEET_LOADS, 500, 0);
    fleet_run(f, 500);
    assert_int_equal(third->outcome, OUTCOME_VALUE);
    assert_true(fleet_holds(f, owner, "k"));
    fleet_free(f);
}

/* A worker whose Python is stuck says "busy" in time. */
static void test_a_stuck_python_is_busy_not_silent(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), other = stranger_to(f, "k");
    fleet_stick(f, owner, true);
    const struct fleet_ask *a = fleet_ask(f, other, "k", FLEET_REGISTERED, 500, 0);
    fleet_run(f, 700);
    assert_value(a, "k#1");
    assert_int_equal(fleet_stats(f, owner)->served_busy, 1);
    assert_int_equal(fleet_stats(f, other)->asks_busy, 1);
    assert_int_equal(fleet_stats(f, other)->asks_silent, 0);
    assert_int_equal(fleet_flights(f, owner), 0);
    fleet_free(f);
}

/* An event loop that runs only now and then is an example. The owner says "busy" once, and still sees
 * to it that one caller loads. */
static void test_a_stuck_owner_lets_one_caller_load(void **state)
{
    (void)state;
    for (unsigned key = 0; key < 50; key++) {
        struct fleet *f = fleet_new(&usual);
        char name[8];
        const struct fleet_ask *asks[4] = {0};
        snprintf(name, sizeof name, "k%u", key);
        unsigned owner = fleet_rank(f, name, 0);
        fleet_stick(f, owner, true);
        for (unsigned i = 0; i < 4; i++) {
            if (i != owner)
                asks[i] = fleet_ask(f, i, name, FLEET_REGISTERED, TTL, 0);
            fleet_run(f, key % 4);
        }
        fleet_run(f, 700);
        for (unsigned i = 0; i < 4; i++)
            assert_true(i == owner || asks[i]->outcome == OUTCOME_VALUE);
        assert_int_equal(fleet_loads(f, name), 1);
        assert_true(fleet_holds(f, owner, name));
        fleet_free(f);
    }
}

/* A 30 s report is run once, however often its callers' timeout passes. */
static void test_a_long_load_runs_once(void **state)
{
    (void)state;
    struct fleet_config slow = usual;
    slow.load_ms = 25000;
    slow.load_timeout_ms = 30000;
    for (unsigned how = FLEET_LOADS; how <= FLEET_REGISTERED; how++) {
        struct fleet *f = fleet_new(&slow);
        const struct fleet_ask *asks[4];
        for (unsigned i = 0; i < 4; i++)
            asks[i] = fleet_ask(f, i, "k", how, TTL, 0);
        fleet_run(f, 26000);
        for (unsigned i = 0; i < 4; i++)
            assert_value(asks[i], "k#1");
        assert_int_equal(fleet_loads(f, "k"), 1);
        fleet_free(f);
    }
}

/* If a function takes longer than its load timeout, one more caller runs it too. The first value that
 * comes is everybody's, and is stored. */
static void test_the_value_of_a_late_function_counts(void **state)
{
    (void)state;
    struct fleet_config slow = usual;
    slow.load_ms = 12000;
    struct fleet *f = fleet_new(&slow);
    const struct fleet_ask *asks[12];
    fleet_ask(f, stranger_to(f, "alone"), "alone", FLEET_LOADS, TTL, 0);
    for (unsigned i = 0; i < 12; i++)
        asks[i] = fleet_ask(f, i % 4, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 12100);
    unsigned waiting = 0;
    for (unsigned i = 0; i < 12; i++)
        waiting += !asks[i]->done;
    assert_in_range(waiting, 1, 2);     /* for their own: the owner and the first holder chose one each */
    assert_int_equal(fleet_loads(f, "k"), 1 + waiting);
    const struct fleet_ask *later = fleet_ask(f, 0, "k", FLEET_LOADS, TTL, 0);
    const struct fleet_ask *after = fleet_ask(f, 0, "alone", FLEET_LOADS, TTL, 0);
    fleet_run(f, 10);
    assert_value(later, "k#1");
    assert_value(after, "alone#1");
    fleet_run(f, 10000);
    for (unsigned i = 0; i < 12; i++)
        assert_int_equal(asks[i]->outcome, OUTCOME_VALUE);
    fleet_free(f);
}

/* The owner asks the second holder of a permit whether it lives, not the first. */
static void test_the_second_caller_may_take_long_too(void **state)
{
    (void)state;
    struct fleet_config slow = usual;
    slow.load_ms = 2000;
    struct fleet *f = fleet_new(&slow);
    unsigned owner = fleet_rank(f, "k", 0);
    fleet_fail_loads(f, true);
    for (unsigned i = 0; i < 4; i++) {
        if (i != owner)
            fleet_ask(f, i, "k", FLEET_LOADS, TTL, 0);
    }
    fleet_run(f, 2100);
    fleet_fail_loads(f, false);
    fleet_run(f, 2100);
    assert_int_equal(fleet_loads(f, "k"), 2);
    fleet_free(f);
}

/* An owner that accepted and falls silent (its link is cut) is left after three words missing:
 * a caller who has two seconds still gets its value. */
static void test_an_accepted_load_of_a_silent_owner_is_left_within_a_second(void **state)
{
    (void)state;
    struct fleet_config slow = usual;
    slow.load_ms = 600;
    struct fleet *f = fleet_new(&slow);
    unsigned owner = fleet_rank(f, "k", 0), other = stranger_to(f, "k");
    const struct fleet_ask *a = fleet_ask(f, other, "k", FLEET_REGISTERED, TTL, 0);
    fleet_run(f, 100);              /* accepted */
    fleet_silence(f, owner, true);
    fleet_run(f, 1900);
    assert_true(a->done);
    assert_int_equal(a->outcome, OUTCOME_VALUE);
    assert_int_equal(fleet_loads(f, "k"), 2);
    fleet_free(f);
}

static void test_an_error_goes_to_all_and_the_next_call_loads_afresh(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    const struct fleet_ask *asks[8];
    fleet_fail_loads(f, true);
    for (unsigned i = 0; i < 8; i++)
        asks[i] = fleet_ask(f, i % 4, "k", FLEET_REGISTERED, TTL, 0);
    fleet_run(f, 400);
    for (unsigned i = 0; i < 8; i++) {
        assert_int_equal(asks[i]->outcome, OUTCOME_FAILED);
        assert_string_equal(asks[i]->value, "k#1");
    }
    fleet_fail_loads(f, false);
    const struct fleet_ask *again = fleet_ask(f, 0, "k", FLEET_REGISTERED, TTL, 0);
    fleet_run(f, 400);
    assert_value(again, "k#2");
    fleet_free(f);
}

/* A permit dies with its holder; the next waiter loads. */
static void test_the_next_caller_loads_when_the_caller_with_the_permit_is_killed(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), holder = stranger_to(f, "k");
    unsigned other = fleet_rank(f, "k", 1);
    fleet_ask(f, holder, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 20);
    assert_int_equal(fleet_stats(f, owner)->permits_granted, 1);
    const struct fleet_ask *a = fleet_ask(f, other, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 20);
    fleet_kill(f, holder);
    fleet_run(f, 400);
    assert_int_equal(a->outcome, OUTCOME_VALUE);
    assert_int_equal(fleet_loads(f, "k"), 2);
    assert_int_equal(fleet_loads_ended(f, "k"), 1);
    fleet_free(f);
}

/* The first caller leaves; the others get the value of the one load. */
static void test_the_first_callers_leaving_fails_nobody(void **state)
{
    (void)state;
    for (unsigned how = FLEET_LOADS; how <= FLEET_REGISTERED; how++) {
        struct fleet *f = fleet_new(&usual);
        unsigned other = stranger_to(f, "k");
        const struct fleet_ask *first = fleet_ask(f, other, "k", how, TTL, 0), *asks[6];
        for (unsigned i = 0; i < 6; i++)
            asks[i] = fleet_ask(f, i % 4, "k", how, TTL, 0);
        fleet_run(f, 10);
        fleet_leave(f, first);
        fleet_run(f, 500);
        assert_false(first->done);
        for (unsigned i = 0; i < 6; i++)
            assert_int_equal(asks[i]->outcome, OUTCOME_VALUE);
        assert_int_equal(fleet_loads_ended(f, "k"), 1);
        fleet_free(f);
    }
}

/* A node that becomes owner asks the former one (its backup now) once before it loads. */
static void test_a_join_fetches_nothing_twice(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), backup = fleet_rank(f, "k", 1);
    unsigned other = stranger_to(f, "k");
    uint32_t without = 15u & ~(1u << owner);
    for (unsigned i = 0; i < 4; i++)
        fleet_set_members(f, i, i == owner ? 15 : without, 1u << owner);
    fleet_ask(f, backup, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 400);
    assert_int_equal(fleet_loads(f, "k"), 1);
    fleet_set_all_members(f, 15);             /* the owner has joined */
    const struct fleet_ask *a = fleet_ask(f, other, "k", FLEET_LOADS, TTL, 0);
    const struct fleet_ask *b = fleet_ask(f, owner, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 400);
    assert_value(a, "k#1");
    assert_value(b, "k#1");
    assert_int_equal(fleet_stats(f, owner)->peeks_hit, 1);
    fleet_free(f);
}

/* The handoff ends before the load does. The former owner becomes the backup, or no replica at all. */
static void test_a_load_that_outlasts_a_join_reaches_the_new_owner(void **state)
{
    (void)state;
    for (unsigned how = 0; how < 4; how++) {
        struct fleet_config config = usual;
        config.backup = how % 2;
        config.load_ms = 2000;
        struct fleet *f = fleet_new(&config);
        unsigned owner = fleet_rank(f, "k", 0), former = fleet_rank(f, "k", 1 + how / 2);
        fleet_set_all_members(f, 1u << former);
        fleet_ask(f, former, "k", FLEET_LOADS, TTL, 0);
        fleet_run(f, 10);
        fleet_set_all_members(f, 15);
        fleet_run(f, 3000);
        assert_true(fleet_holds_value(f, owner, "k", "k#1"));
        fleet_free(f);
    }
}

/* Nodes came one right after another, and what the first of them has loaded was not handed off
 * yet: who looks for it goes back from newcomer to newcomer, by itself if it was one. */
static void test_newcomers_in_a_row_fetch_nothing_twice(void **state)
{
    (void)state;
    for (unsigned how = 0; how < 3; how++) {
        struct fleet *f = fleet_new(&usual);
        unsigned owner = fleet_rank(f, "k", 0), backup = fleet_rank(f, "k", 1);
        unsigned first = fleet_rank(f, "k", 2), second = how == 1 ? owner : backup;
        fleet_set_all_members(f, 1u << first);
        const struct fleet_ask *a = fleet_ask(f, first, "k", FLEET_LOADS, TTL, 0);
        fleet_run(f, 152);
        assert_value(a, "k#1");
        fleet_set_all_members(f, 1u << first | 1u << second);
        fleet_run(f, 10);
        fleet_set_all_members(f, 1u << first | 1u << owner | 1u << backup);
        if (how == 2)
            fleet_kill(f, backup);    /* and nobody has heard of it */
        a = fleet_ask(f, owner, "k", FLEET_LOADS, TTL, 0);
        fleet_run(f, 20);
        assert_value(a, "k#1");
        assert_int_equal(fleet_loads(f, "k"), 1);
        fleet_free(f);
    }
}

/* A further entry that was deleted while its load ran is neither kept nor pushed. */
static void test_what_was_deleted_during_the_load_is_not_pushed(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    struct cache *s = node_cache(fleet_node(f, fleet_rank(f, "c/a", 0)));
    struct question q = {.ask = {.key = span_text("c/a"), .channel = span_text("c"),
                                 .ttl_ms = TTL, .flags = MESSAGE_LOADS},
                         .by_thread = true};
    struct blob *value = blob_copy(span_text("old"));
    struct loaded items[] = {{.blob = value, .ttl_ms = TTL},
                             {.key = span_text("c/b"), .blob = value, .ttl_ms = TTL},
                             {.key = span_text("c/c"), .blob = value, .ttl_ms = TTL}};
    uint64_t now_ms = fleet_now_ms(f);
    struct failover_rank ranks[RANKS_MAX];
    struct waiter w = {0};
    struct effects fx;
    struct answer out;
    unsigned count, pushed = 0;

    effects_init(&fx);
    cache_ask(s, &q, &w, now_ms, &out, ranks, &count, &fx);
    assert_int_equal(out.outcome, OUTCOME_LOAD);
    fleet_delete(f, fleet_rank(f, "c/a", 0), "c/b");
    cache_finish(s, out.load_id, items, 3, now_ms, &fx);
    for (size_t i = 0; i < fx.count; i++) {
        if (fx.at[i].kind != EFFECT_CALL)
            continue;
        assert_int_equal(fx.at[i].message.kind, MESSAGE_PUSH);
        assert_false(span_equal(fx.at[i].message.key, span_text("c/b")));
        pushed++;
    }
    assert_int_equal(pushed, 2);
    effects_deinit(&fx);
    blob_unref(value);
    fleet_free(f);
}

/* Of nodes that were heard of together, the start times tell which came first. */
static void test_newcomers_heard_of_together(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), backup = fleet_rank(f, "k", 1);
    unsigned first = fleet_rank(f, "k", 2), order[] = {first, backup, owner};
    uint32_t there = 0;
    for (unsigned i = 0; i < 4; i++)
        fleet_kill(f, i);
    for (unsigned n = 0; n < 3; n++) {
        fleet_start(f, order[n]);
        there |= 1u << order[n];
        fleet_set_all_members(f, there);
        fleet_run(f, 10);
        if (n == 1)
            continue;
        const struct fleet_ask *a = fleet_ask(f, order[n], "k", FLEET_LOADS, TTL, 0);
        fleet_run(f, 155);
        assert_value(a, "k#1");
    }
    assert_int_equal(fleet_loads(f, "k"), 1);
    fleet_free(f);
}

/* A node whose load was waited for has looked at the others itself. */
static void test_a_look_that_waited_is_the_last(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), backup = fleet_rank(f, "k", 1);
    unsigned first = fleet_rank(f, "k", 2);
    fleet_set_all_members(f, 1u << first);
    fleet_run(f, 10);
    fleet_set_all_members(f, 1u << first | 1u << backup);
    fleet_ask(f, backup, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 10);
    fleet_set_all_members(f, 1u << first | 1u << owner | 1u << backup);
    const struct fleet_ask *a = fleet_ask(f, owner, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 20);
    fleet_kill(f, backup);
    fleet_run(f, 200);
    assert_true(a->done);
    assert_int_equal(a->outcome, OUTCOME_VALUE);
    assert_int_equal(fleet_loads(f, "k"), 2);
    fleet_free(f);
}

/* A caller's clock may be read just before the loop takes up a new member list. */
static void test_a_view_from_after_the_question(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0);
    fleet_set_all_members(f, 15u & ~(1u << owner));
    fleet_run(f, 200);
    fleet_set_all_members(f, 15);
    struct cache *s = node_cache(fleet_node(f, owner));
    struct question q = {.ask = {.key = span_text("k"), .ttl_ms = TTL, .flags = MESSAGE_LOADS},
                         .by_thread = true};
    struct failover_rank ranks[RANKS_MAX];
    struct waiter w = {0};
    struct effects fx;
    struct answer out;
    unsigned count;
    effects_init(&fx);
    cache_ask(s, &q, &w, fleet_now_ms(f) - 15, &out, ranks, &count, &fx);
    assert_int_equal(out.outcome, OUTCOME_WAIT);
    cache_reply(s, out.load_id, &(struct message){.kind = MESSAGE_MISS}, NULL,
                fleet_now_ms(f) - 15, &fx);
    assert_int_equal(fleet_stats(f, owner)->peeks_asked, 1);
    cache_leave(s, &w, &fx);
    effects_deinit(&fx);
    fleet_free(f);
}

static void test_a_silent_former_owner_is_not_asked(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), backup = fleet_rank(f, "k", 1);
    char of_backup[8];
    for (unsigned n = 0; n == 0 || fleet_rank(f, of_backup, 0) != backup; n++)
        snprintf(of_backup, sizeof of_backup, "%u", n);
    fleet_silence(f, backup, true);
    fleet_ask(f, owner, of_backup, FLEET_LOADS, TTL, 0);
    fleet_run(f, 600);
    fleet_set_members(f, owner, 1u << owner | 1u << backup, 0);
    uint64_t before = fleet_stats(f, owner)->peeks_asked;
    const struct fleet_ask *a = fleet_ask(f, owner, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 151);
    assert_value(a, "k#1");
    assert_int_equal(fleet_stats(f, owner)->peeks_asked, before);
    fleet_free(f);
}

/* The backup holds what the owner loaded: a crash fetches nothing twice. */
static void test_a_crash_fetches_nothing_twice(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), other = stranger_to(f, "k");
    fleet_ask(f, owner, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 400);
    assert_true(fleet_holds(f, fleet_rank(f, "k", 1), "k"));
    fleet_kill(f, owner);
    const struct fleet_ask *a = fleet_ask(f, other, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 100);
    assert_value(a, "k#1");
    assert_int_equal(a->tier, TIER_BACKUP);
    fleet_free(f);
}

/* The killed node's replacement on its port is another node. */
static void test_a_replacement_on_the_port(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), other = stranger_to(f, "k");
    fleet_kill(f, owner);
    fleet_start(f, owner);
    const struct fleet_ask *a = fleet_ask(f, other, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 400);
    assert_int_equal(a->outcome, OUTCOME_VALUE);
    assert_int_equal(fleet_loads(f, "k"), 1);
    assert_true(a->done_ms - a->asked_ms < 250);
    fleet_free(f);
}

/* A load that began before a delete never stores after it, anywhere. */
static void test_a_load_begun_before_a_delete_is_not_stored(void **state)
{
    (void)state;
    for (unsigned how = FLEET_LOADS; how <= FLEET_REGISTERED; how++) {
        struct fleet *f = fleet_new(&usual);
        const struct fleet_ask *asks[4];
        for (unsigned i = 0; i < 4; i++)
            asks[i] = fleet_ask(f, i, "k", how, TTL, 0);
        fleet_run(f, 50);
        const struct fleet_change *gone = fleet_delete(f, 0, "k");
        fleet_run(f, 600);
        assert_true(gone->done);
        assert_int_equal(gone->acknowledged, 4);
        assert_int_equal(gone->unreached, 0);
        for (unsigned i = 0; i < 4; i++) {
            assert_int_equal(asks[i]->outcome, OUTCOME_VALUE);
            assert_false(fleet_holds(f, i, "k"));
        }
        fleet_free(f);
    }
}

/* The same for a delete of the whole channel, whoever asks for it and at whatever
 * moment of an accepted load: all who wait get the value and nobody keeps it, not the owner, the
 * backup, the callers, nor who ran the load by permit; what was there of the channel goes; a
 * question after the delete loads afresh, also beside the old load; and another channel is left
 * alone. */
static void delete_the_channel_during_its_load(unsigned how, unsigned by, unsigned at_ms)
{
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "c/k", 0);
    const struct fleet_ask *asks[4], *again[4];

    for (unsigned i = 0; i < 4; i++)
        fleet_ask(f, i, "c/there", how, TTL, 0);
    fleet_run(f, 400);
    for (unsigned i = 0; i < 4; i++)
        assert_true(fleet_holds(f, i, "c/there"));
    for (unsigned i = 0; i < 4; i++) {      /* not the owner: closures run by permit */
        asks[i] = i == owner ? NULL : fleet_ask(f, i, "c/k", how, TTL, 0);
        fleet_ask(f, i, "d/k", how, TTL, 0);
    }
    uint64_t permits = fleet_stats(f, owner)->permits_granted;
    fleet_run(f, at_ms);
    assert_int_equal(fleet_loads(f, "c/k"), 1);
    if (!(how & FLEET_REGISTERED))
        assert_true(fleet_stats(f, owner)->permits_granted > permits);
    const struct fleet_change *gone = fleet_delete_channel(f, by, "c");
    fleet_run(f, 10);
    assert_true(gone->done);
    assert_int_equal(gone->acknowledged, 4);
    assert_int_equal(gone->unreached, 0);
    assert_int_equal(fleet_loads_ended(f, "c/k"), 0);
    for (unsigned i = 0; i < 4; i++)
        assert_false(fleet_holds(f, i, "c/there"));
    const struct fleet_ask *fresh = at_ms % 2 ? fleet_ask(f, (by + 1) % 4, "c/k", how, TTL, 0)
                                              : NULL;
    fleet_run(f, 148 - at_ms);              /* the old load has ended, the fresh one not */
    assert_int_equal(fleet_loads_ended(f, "c/k"), 1);
    for (unsigned i = 0; i < 4; i++) {
        if (asks[i])
            assert_value(asks[i], "c/k#1");
        assert_false(fleet_holds(f, i, "c/k"));
        assert_true(fleet_holds(f, i, "d/k"));
    }
    for (unsigned i = 0; i < 4; i++)
        again[i] = fleet_ask(f, i, "c/k", how, TTL, 0);
    fleet_run(f, 400);
    if (fresh)
        assert_value(fresh, "c/k#2");
    for (unsigned i = 0; i < 4; i++) {
        assert_value(again[i], "c/k#2");
        assert_true(fleet_holds(f, i, "c/k"));
        assert_int_equal(fleet_flights(f, i), 0);
    }
    assert_int_equal(fleet_loads(f, "c/k"), 2);
    assert_int_equal(fleet_loads(f, "d/k"), 1);
    fleet_free(f);
}

static void test_a_load_begun_before_a_delete_of_its_channel_is_not_stored(void **state)
{
    static const unsigned hows[] = {FLEET_LOADS, FLEET_REGISTERED, FLEET_LOADS | FLEET_THREAD,
                                    FLEET_REGISTERED | FLEET_THREAD};
    (void)state;
    for (size_t h = 0; h < ARRAY_COUNT(hows); h++) {
        for (unsigned by = 0; by < 4; by++) {
            for (unsigned at_ms = 3; at_ms < 140; at_ms += 9)
                delete_the_channel_during_its_load(hows[h], by, at_ms);
        }
    }
}

static void test_a_delete_says_who_was_not_reached(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), other = stranger_to(f, "k");
    for (unsigned i = 0; i < 4; i++)
        fleet_ask(f, i, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 400);
    fleet_silence(f, other, true);
    const struct fleet_change *gone = fleet_delete(f, owner, "k");
    fleet_run(f, 2000);
    assert_true(gone->done);
    assert_int_equal(gone->acknowledged, 3);
    assert_int_equal(gone->unreached, 1);
    fleet_free(f);
}

/* Is the owner silent, the backup runs the delete. */
static void test_the_backup_runs_a_delete_when_the_owner_is_silent(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), other = stranger_to(f, "k");
    for (unsigned i = 0; i < 4; i++)
        fleet_ask(f, i, "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 400);
    fleet_silence(f, owner, true);
    const struct fleet_change *gone = fleet_delete(f, other, "k");
    fleet_run(f, 3000);
    assert_true(gone->done);
    assert_int_equal(gone->acknowledged, 3);
    assert_int_equal(gone->unreached, 1);
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(fleet_holds(f, i, "k"), i == owner);
    fleet_free(f);
}

static void test_stale_is_served_while_the_owner_refreshes(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), other = stranger_to(f, "k");
    fleet_ask(f, owner, "k", FLEET_REGISTERED, 1000, 30000);
    fleet_run(f, 1500);
    const struct fleet_ask *a = fleet_ask(f, other, "k", FLEET_REGISTERED, 1000, 30000);
    fleet_run(f, 20);
    assert_value(a, "k#1");         /* at once */
    assert_false(fleet_holds(f, other, "k"));
    fleet_run(f, 200);
    const struct fleet_ask *b = fleet_ask(f, other, "k", FLEET_REGISTERED, 1000, 30000);
    fleet_run(f, 20);
    assert_value(b, "k#2");
    assert_int_equal(fleet_loads(f, "k"), 2);
    fleet_free(f);
}

static void test_plain_get(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    const struct fleet_ask *a = fleet_ask(f, stranger_to(f, "k"), "k", 0, TTL, 0);
    const struct fleet_ask *b = fleet_ask(f, fleet_rank(f, "k", 0), "k", 0, TTL, 0);
    fleet_run(f, 50);
    assert_true(a->done && b->done);
    assert_int_equal(a->outcome, OUTCOME_MISS);
    assert_int_equal(b->outcome, OUTCOME_MISS);
    assert_int_equal(fleet_loads(f, "k"), 0);
    fleet_free(f);
}

/* Any single kill at any moment of a load, whoever it hits: every caller of a living node gets
 * its value, and no more than two loads end. */
static void test_any_single_kill_at_any_moment(void **state)
{
    (void)state;
    for (unsigned how = FLEET_LOADS; how <= FLEET_REGISTERED; how++) {
        for (unsigned victim = 0; victim < 4; victim++) {
            for (unsigned at_ms = 0; at_ms < 170; at_ms += 3) {
                struct fleet *f = fleet_new(&usual);
                const struct fleet_ask *asks[12];
                for (unsigned i = 0; i < 12; i++)
                    asks[i] = fleet_ask(f, i % 4, "k", how, TTL, 0);
                fleet_run(f, at_ms);
                fleet_kill(f, victim);
                fleet_run(f, 1500);
                for (unsigned i = 0; i < 12; i++) {
                    if (i % 4 != victim && asks[i]->outcome != OUTCOME_VALUE)
                        fail_msg("how %u victim %u at %u ms: asker %u got %d", how, victim, at_ms,
                                 i, asks[i]->done ? (int)asks[i]->outcome : -1);
                }
                if (fleet_loads(f, "k") > 2)
                    fail_msg("how %u victim %u at %u ms: %u loads", how, victim, at_ms,
                             fleet_loads(f, "k"));
                fleet_free(f);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_load_for_all),
        cmocka_unit_test(test_an_owner_hit_is_kept_for_the_rest_of_its_ttl),
        cmocka_unit_test(test_opposite_views_both_answer),
        cmocka_unit_test(test_a_silent_owners_askers_meet_at_the_backup),
        cmocka_unit_test(test_an_avoided_owner_costs_no_timeout_and_is_tried_by_one),
        cmocka_unit_test(test_a_stuck_python_is_busy_not_silent),
        cmocka_unit_test(test_a_stuck_owner_lets_one_caller_load),
        cmocka_unit_test(test_a_long_load_runs_once),
        cmocka_unit_test(test_the_value_of_a_late_function_counts),
        cmocka_unit_test(test_the_second_caller_may_take_long_too),
        cmocka_unit_test(test_an_accepted_load_of_a_silent_owner_is_left_within_a_second),
        cmocka_unit_test(test_an_error_goes_to_all_and_the_next_call_loads_afresh),
        cmocka_unit_test(test_the_next_caller_loads_when_the_caller_with_the_permit_is_killed),
        cmocka_unit_test(test_the_first_callers_leaving_fails_nobody),
        cmocka_unit_test(test_a_join_fetches_nothing_twice),
        cmocka_unit_test(test_a_load_that_outlasts_a_join_reaches_the_new_owner),
        cmocka_unit_test(test_newcomers_in_a_row_fetch_nothing_twice),
        cmocka_unit_test(test_what_was_deleted_during_the_load_is_not_pushed),
        cmocka_unit_test(test_newcomers_heard_of_together),
        cmocka_unit_test(test_a_look_that_waited_is_the_last),
        cmocka_unit_test(test_a_view_from_after_the_question),
        cmocka_unit_test(test_a_silent_former_owner_is_not_asked),
        cmocka_unit_test(test_a_crash_fetches_nothing_twice),
        cmocka_unit_test(test_a_replacement_on_the_port),
        cmocka_unit_test(test_a_load_begun_before_a_delete_is_not_stored),
        cmocka_unit_test(test_a_load_begun_before_a_delete_of_its_channel_is_not_stored),
        cmocka_unit_test(test_a_delete_says_who_was_not_reached),
        cmocka_unit_test(test_the_backup_runs_a_delete_when_the_owner_is_silent),
        cmocka_unit_test(test_stale_is_served_while_the_owner_refreshes),
        cmocka_unit_test(test_plain_get),
        cmocka_unit_test(test_any_single_kill_at_any_moment),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
