/* Changes of the members, as stories on virtual time. A node that drains finishes its loads, hands
 * off what its successors lack, and costs nobody a load or an error. After a node has died or
 * joined, every entry is at two nodes again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/base/limits.h"
#include "sim/fleet.h"

#define TTL 10000u
#define ALL 0xfu
#define KEYS 60u

static const struct fleet_config usual = {
    .nodes = 4, .latency_ms = 1, .load_ms = 150, .timeout_ms = 250, .load_timeout_ms = 10000,
    .backup = true, .seed = 1,
};

/* Node i begins to drain, and everybody hears of it at once. */
static void drain(struct fleet *f, unsigned i)
{
    fleet_drain(f, i);
    fleet_set_all_members(f, ALL);
}

static void load_keys(struct fleet *f, unsigned count, uint32_t ttl_ms)
{
    char key[16];

    for (unsigned i = 0; i < count; i++) {
        snprintf(key, sizeof key, "k%u", i);
        fleet_ask(f, fleet_rank(f, key, 0), key, FLEET_REGISTERED, ttl_ms, 0);
    }
    fleet_run(f, 400);
}

static void test_what_the_backup_lacks_is_handed_on(void **state)
{
    (void)state;
    for (unsigned backup = 0; backup < 2; backup++) {
        struct fleet_config config = usual;
        char key[16];
        config.backup = backup;
        struct fleet *f = fleet_new(&config);
        unsigned owner = fleet_rank(f, "k0", 0), owned = 0, after[100][2];
        load_keys(f, 100, TTL);
        for (unsigned i = 0; i < 100; i++) {
            snprintf(key, sizeof key, "k%u", i);
            owned += fleet_rank(f, key, 0) == owner;
            for (unsigned rank = 0, r = 0; r < 2; rank++) {
                unsigned at = fleet_rank(f, key, rank);
                if (at != owner)
                    after[i][r++] = at;
            }
        }
        drain(f, owner);
        fleet_run(f, 1000);
        assert_true(fleet_handed_off(f, owner));
        assert_true(owned > 10);
        for (unsigned i = 0; i < 100; i++) {
            snprintf(key, sizeof key, "k%u", i);
            bool mine = fleet_rank(f, key, 0) == owner;
            assert_true(!mine || fleet_holds(f, after[i][0], key));
            /* The new backup, too: who comes next may fall as well. */
            assert_true(!backup || fleet_holds(f, after[i][1], key));
        }
        fleet_free(f);
    }
}

static uint64_t handed_off(struct fleet *f, unsigned i)
{
    return replication_stats(node_replication(fleet_node(f, i)), fleet_now_ms(f)).handed_off;
}

/* Only where it lacks: with unchanged members the former backup has all, and is sent nothing. */
static void test_nobody_is_sent_what_it_has(void **state)
{
    (void)state;
    struct fleet_config two = usual;
    two.nodes = 2;
    struct fleet *f = fleet_new(&two);
    unsigned owner = fleet_rank(f, "k0", 0);
    load_keys(f, 50, TTL);
    uint64_t before = handed_off(f, owner);
    fleet_drain(f, owner);
    fleet_set_all_members(f, 3);
    fleet_run(f, 1000);
    assert_true(fleet_handed_off(f, owner));
    assert_int_equal(handed_off(f, owner), before);
    fleet_free(f);
}

/* A load that runs when the drain begins is not run a second time by the new owner: it peeks
 * at the one that drains, and waits with it. */
static void test_the_last_load_of_a_draining_owner_is_the_only_one(void **state)
{
    (void)state;
    for (unsigned how = FLEET_LOADS; how <= FLEET_REGISTERED; how++) {
        struct fleet *f = fleet_new(&usual);
        unsigned owner = fleet_rank(f, "k", 0), backup = fleet_rank(f, "k", 1);
        const struct fleet_ask *asks[8];
        asks[0] = fleet_ask(f, owner, "k", how, TTL, 0);
        fleet_run(f, 20);
        drain(f, owner);
        for (unsigned i = 1; i < 8; i++)
            asks[i] = fleet_ask(f, i % 4, "k", how, TTL, 0);
        fleet_run(f, 600);
        for (unsigned i = 0; i < 8; i++)
            assert_int_equal(asks[i]->outcome, OUTCOME_VALUE);
        assert_int_equal(fleet_loads(f, "k"), 1);
        assert_true(fleet_holds(f, backup, "k"));
        assert_int_equal(fleet_flights(f, owner), 0);
        assert_true(fleet_handed_off(f, owner));
        fleet_free(f);
    }
}

static void set_keys(struct fleet *f, unsigned count)
{
    char key[16];

    for (unsigned i = 0; i < count; i++) {
        snprintf(key, sizeof key, "s%u", i);
        fleet_set(f, fleet_rank(f, key, 1), key, "set", 60000);
    }
    fleet_run(f, 100);
}

/* Both kinds of keys are found, and nothing is loaded again. */
static void assert_all_there(struct fleet *f, unsigned count)
{
    char key[16];

    for (unsigned i = 0; i < 2 * count; i++) {
        snprintf(key, sizeof key, "%c%u", i % 2 ? 's' : 'k', i / 2);
        const struct fleet_ask *a = fleet_ask(f, i % 4, key, FLEET_REGISTERED, 60000, 0);
        fleet_run(f, 200);
        assert_int_equal(a->outcome, OUTCOME_VALUE);
        assert_int_equal(fleet_loads(f, key), i % 2 ? 0 : 1);
    }
}

/* Every node goes, one after the other, and is replaced: nothing is lost or fetched twice. The
 * newcomers know nothing of the sets that were made before they came. */
static void test_a_rolling_restart_loses_nothing(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    load_keys(f, KEYS, 60000);
    set_keys(f, KEYS);
    for (unsigned i = 0; i < 4; i++) {
        fleet_drain(f, i);
        fleet_set_all_members(f, ALL);
        fleet_run(f, 500);
        assert_true(fleet_handed_off(f, i));
        fleet_set_all_members(f, ALL & ~(1u << i));
        fleet_kill(f, i);
        fleet_run(f, 200);
        fleet_start(f, i);
        for (unsigned j = 0; j < 4; j++)
            fleet_set_members(f, j, ALL, 1u << i);
        fleet_run(f, 1000);
        fleet_set_all_members(f, ALL);
        fleet_run(f, 200);
    }
    assert_all_there(f, KEYS);
    fleet_free(f);
}

/* The same where each node dies and its replacement is there before its death is known. */
static void test_replaced_before_its_death_is_known(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    load_keys(f, KEYS, 60000);
    set_keys(f, KEYS);
    for (unsigned i = 0; i < 3; i++) {      /* node 3 is the first replacement: not there yet */
        unsigned fresh = (i + 3) % 4;
        uint32_t before = ALL & ~(1u << fresh);
        if (i == 0) {
            fleet_kill(f, fresh);
            fleet_set_all_members(f, before);
            fleet_run(f, 500);
        }
        fleet_kill(f, i);
        fleet_start(f, fresh);
        fleet_set_all_members(f, ALL);
        fleet_run(f, 2000);
        fleet_set_all_members(f, ALL & ~(1u << i));
        fleet_run(f, 4000);
    }
    fleet_start(f, 2);
    fleet_set_all_members(f, ALL);
    fleet_run(f, 500);
    assert_all_there(f, KEYS);
    fleet_free(f);
}

/* All workers of a host are told to go at once, and their successors still start. The old ones
 * wait for them, but only while they have something to hand over. */
static void test_a_leaving_node_waits_for_a_successor(void **state)
{
    (void)state;
    for (unsigned filled = 0; filled < 2; filled++) {
        struct fleet *f = fleet_new(&usual);
        fleet_kill(f, 2);
        fleet_kill(f, 3);
        fleet_set_all_members(f, 3);
        if (filled) {
            load_keys(f, KEYS, 60000);
            set_keys(f, KEYS);
        }
        fleet_drain(f, 0);
        fleet_drain(f, 1);
        fleet_set_all_members(f, 3);
        fleet_run(f, 2000);
        for (unsigned i = 0; i < 2; i++)
            assert_int_equal(fleet_handed_off(f, i), !filled);
        fleet_start(f, 2);
        fleet_start(f, 3);
        fleet_set_all_members(f, ALL);
        fleet_run(f, 1000);
        for (unsigned i = 0; i < 2; i++) {
            assert_true(fleet_handed_off(f, i));
            fleet_kill(f, i);
        }
        fleet_set_all_members(f, 0xc);
        fleet_start(f, 0);
        fleet_start(f, 1);
        fleet_set_all_members(f, ALL);
        fleet_run(f, 500);
        if (filled)
            assert_all_there(f, KEYS);
        fleet_free(f);
    }
}

/* An entry is deleted, by its key or with its channel, while it was on its way to its new owner
 * does not come back there. */
static void test_a_delete_during_the_hand_over(void **state)
{
    (void)state;
    for (unsigned run = 0; run < 16; run++) {
        unsigned at_ms = run / 2;
        struct fleet *f = fleet_new(&usual);
        char key[16];
        load_keys(f, 40, TTL);
        unsigned owner = fleet_rank(f, "k0", 0);
        drain(f, owner);
        fleet_run(f, at_ms);
        const struct fleet_change *gone[40];
        for (unsigned i = 0; i < 40; i++) {
            snprintf(key, sizeof key, "k%u", i);
            gone[i] = (run % 2 ? fleet_delete_channel : fleet_delete)(f, (owner + 1) % 4, key);
        }
        fleet_run(f, 1000);
        for (unsigned i = 0; i < 40; i++) {
            snprintf(key, sizeof key, "k%u", i);
            assert_true(gone[i]->done);
            assert_int_equal(gone[i]->acknowledged, 4);
            for (unsigned j = 0; j < 4; j++)
                assert_false(fleet_holds(f, j, key));
        }
        fleet_free(f);
    }
}

/* A receiver that says nothing holds nobody up for longer than its calls' time. */
static void test_a_silent_receiver(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    load_keys(f, 100, TTL);
    unsigned owner = fleet_rank(f, "k0", 0);
    fleet_silence(f, (owner + 1) % 4, true);
    drain(f, owner);
    fleet_run(f, ANSWER_TIMEOUTS * usual.timeout_ms + 200);
    assert_true(fleet_handed_off(f, owner));
    fleet_free(f);
}

/* The way from node to node adds nothing to a value's time to live. */
static void test_a_value_that_is_handed_off_ends_in_time(void **state)
{
    (void)state;
    struct fleet_config far = usual;
    far.latency_ms = 60;
    far.backup = false;
    struct fleet *f = fleet_new(&far);
    unsigned owner = fleet_rank(f, "k", 0), next = fleet_rank(f, "k", 1);
    fleet_ask(f, owner, "k", FLEET_REGISTERED, 2000, 0);
    fleet_run(f, far.load_ms + 10);
    drain(f, owner);
    fleet_run(f, 1900);
    assert_true(fleet_holds(f, next, "k"));
    fleet_run(f, 100);
    assert_false(fleet_holds(f, next, "k"));
    fleet_free(f);
}

/* But if nobody else is there, the node that leaves waits until the other one answers again. */
static void test_the_only_receiver_is_silent(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    for (unsigned i = 1; i < 4; i++)
        fleet_kill(f, i);
    fleet_set_all_members(f, 1);
    load_keys(f, 20, 60000);
    fleet_start(f, 1);
    fleet_silence(f, 1, true);
    fleet_set_all_members(f, 3);
    fleet_run(f, 400);
    fleet_drain(f, 0);
    fleet_set_all_members(f, 3);
    fleet_run(f, 1000);
    assert_false(fleet_handed_off(f, 0));
    fleet_silence(f, 1, false);
    fleet_run(f, 3000);
    assert_true(fleet_handed_off(f, 0));
    for (unsigned i = 0; i < 20; i++) {
        char key[16];
        snprintf(key, sizeof key, "k%u", i);
        assert_true(fleet_holds(f, 1, key));
    }
    fleet_free(f);
}

/* The entries of a node that died stand at two nodes again before the next one dies. */
static void test_two_crashes_in_a_row_fetch_nothing_twice(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    char key[16];
    load_keys(f, KEYS, TTL);
    for (unsigned i = 0; i < 2; i++) {
        fleet_kill(f, i);
        fleet_set_all_members(f, ALL & ~((2u << i) - 1));
        fleet_run(f, 500);
    }
    for (unsigned i = 0; i < 60; i++) {
        snprintf(key, sizeof key, "k%u", i);
        fleet_ask(f, 2 + i % 2, key, FLEET_REGISTERED, TTL, 0);
        fleet_run(f, 5);
        assert_int_equal(fleet_loads(f, key), 1);
    }
    fleet_free(f);
}

/* A node that comes is given what it owns now: nothing is lost if who had it falls next. */
static void test_a_join_and_then_a_crash(void **state)
{
    (void)state;
    for (unsigned joins = 0; joins < 4; joins++) {
        for (unsigned falls = 0; falls < 4; falls++) {
            struct fleet *f = fleet_new(&usual);
            char key[16];
            fleet_kill(f, joins);
            fleet_set_all_members(f, ALL & ~(1u << joins));
            load_keys(f, 40, TTL);
            fleet_start(f, joins);
            fleet_set_all_members(f, ALL);
            fleet_run(f, 500);
            if (falls != joins) {
                fleet_kill(f, falls);
                fleet_set_all_members(f, ALL & ~(1u << falls));
            }
            for (unsigned i = 0; i < 40; i++) {
                snprintf(key, sizeof key, "k%u", i);
                fleet_ask(f, joins, key, FLEET_REGISTERED, TTL, 0);
                fleet_run(f, 5);
                assert_int_equal(fleet_loads(f, key), 1);
            }
            fleet_free(f);
        }
    }
}

/* The new owner and the old one, asked by somebody who has not heard of the change, look at
 * each other at the same moment: one loads, the other waits for it. */
static void test_two_acting_owners_peek_at_each_other(void **state)
{
    (void)state;
    for (int lead_ms = -3; lead_ms <= 3; lead_ms++) {
        struct fleet *f = fleet_new(&usual);
        unsigned fresh = fleet_rank(f, "k", 0), old = fleet_rank(f, "k", 1), late = 0;
        while (late == fresh || late == old)
            late++;
        fleet_set_all_members(f, ALL & ~(1u << fresh));
        fleet_run(f, 200);
        fleet_set_all_members(f, ALL);                        /* just now: there is reason to peek */
        fleet_set_members(f, late, ALL & ~(1u << fresh), 0);
        const struct fleet_ask *a = NULL, *b = NULL;
        for (int at_ms = -3; at_ms <= 3; at_ms++) {
            if (at_ms == 0)
                a = fleet_ask(f, late, "k", FLEET_REGISTERED, TTL, 0);
            if (at_ms == lead_ms)
                b = fleet_ask(f, fresh, "k", FLEET_REGISTERED, TTL, 0);
            fleet_run(f, 1);
        }
        fleet_run(f, 500);
        assert_int_equal(a->outcome, OUTCOME_VALUE);
        assert_int_equal(b->outcome, OUTCOME_VALUE);
        assert_int_equal(fleet_loads(f, "k"), 1);
        fleet_free(f);
    }
}

static void expect_copies(struct fleet *f, const char *key, const unsigned nodes[3],
                          const char *expected)
{
    char found[4] = "---";

    for (unsigned i = 0; i < 3; i++) {
        if (fleet_holds(f, nodes[i], key))
            found[i] = fleet_holds_copy(f, nodes[i], key) ? 'c' : 'o';
    }
    assert_string_equal(found, expected);
}

/* Of a loaded value, only the owner's entry is no copy. Of a value that was set, neither is the
 * backup's. Here "o" is such an entry, and "c" a copy. */
static void test_copies_become_owned_with_their_key(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    const unsigned nodes[3] = {fleet_rank(f, "k", 0), fleet_rank(f, "k", 1), fleet_rank(f, "k", 2)};

    fleet_ask(f, nodes[2], "k", FLEET_LOADS, TTL, 0);
    fleet_run(f, 400);
    expect_copies(f, "k", nodes, "occ");
    fleet_drain(f, nodes[0]);
    fleet_set_all_members(f, ALL);
    fleet_run(f, 1000);
    expect_copies(f, "k", nodes, "coc");
    fleet_free(f);

    f = fleet_new(&usual);
    fleet_set(f, nodes[0], "k", "v", TTL);
    fleet_run(f, 400);
    expect_copies(f, "k", nodes, "oo-");
    fleet_ask(f, nodes[2], "k", 0, TTL, 0);
    fleet_run(f, 400);
    expect_copies(f, "k", nodes, "ooc");
    fleet_drain(f, nodes[0]);
    fleet_set_all_members(f, ALL);
    fleet_run(f, 1000);
    expect_copies(f, "k", nodes, "coo");
    fleet_free(f);
}

/* A caller with an old member list asks a node that is no replica. That node has only the notice of a set, and the
 * owner does not answer its peek. A result would get the set's version, and so outlive the repair. */
static void test_a_notice_is_not_loaded_over(void **state)
{
    (void)state;
    for (unsigned is_set_during_peek = 0; is_set_during_peek < 2; is_set_during_peek++) {
        struct fleet *f = fleet_new(&usual);
        unsigned owner = fleet_rank(f, "k", 0), asked = fleet_rank(f, "k", 2), caller = fleet_rank(f, "k", 3);
        if (is_set_during_peek) {
            fleet_ask(f, owner, "k", FLEET_LOADS, TTL, 0);
        } else {
            fleet_set(f, owner, "k", "v", TTL);
            fleet_run(f, 20);
            fleet_silence(f, owner, true);
        }
        fleet_set_members(f, caller, 1u << asked | 1u << caller, 0);
        const struct fleet_ask *ask = fleet_ask(f, caller, "k", FLEET_REGISTERED, TTL, 0);
        fleet_run(f, 20);
        if (is_set_during_peek) {
            fleet_set(f, owner, "k", "v", TTL);
            fleet_run(f, 20);
            fleet_silence(f, owner, true);
        }
        fleet_run(f, 2000);
        assert_true(ask->done);
        assert_int_equal(ask->outcome, OUTCOME_VALUE);
        assert_int_equal(fleet_stats(f, asked)->loads_started, 0);
        assert_true(!fleet_holds(f, asked, "k") || fleet_holds_value(f, asked, "k", "v"));
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_the_backup_lacks_is_handed_on),
        cmocka_unit_test(test_nobody_is_sent_what_it_has),
        cmocka_unit_test(test_the_last_load_of_a_draining_owner_is_the_only_one),
        cmocka_unit_test(test_a_rolling_restart_loses_nothing),
        cmocka_unit_test(test_replaced_before_its_death_is_known),
        cmocka_unit_test(test_a_leaving_node_waits_for_a_successor),
        cmocka_unit_test(test_a_delete_during_the_hand_over),
        cmocka_unit_test(test_a_silent_receiver),
        cmocka_unit_test(test_a_value_that_is_handed_off_ends_in_time),
        cmocka_unit_test(test_the_only_receiver_is_silent),
        cmocka_unit_test(test_two_crashes_in_a_row_fetch_nothing_twice),
        cmocka_unit_test(test_a_join_and_then_a_crash),
        cmocka_unit_test(test_two_acting_owners_peek_at_each_other),
        cmocka_unit_test(test_copies_become_owned_with_their_key),
        cmocka_unit_test(test_a_notice_is_not_loaded_over),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
