/* Atomic updates over a whole fleet, as stories on virtual time: every call counts once, whatever
 * happens to the nodes. One seed is one run; FLEET_SEED=n runs it alone, FLEET_SEEDS=m runs m. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "core/base/limits.h"
#include "core/base/random.h"
#include "sim/fleet.h"

#define TTL 600000u
#define NODES 5u
#define CALLS_MAX 4000u
#define ADD_EVERY (UPDATED_KEYS_MAX < 1000u ? 50u : 4u)

static const struct fleet_config usual = {
    .nodes = 4, .latency_ms = 1, .load_ms = 150, .timeout_ms = 250, .load_timeout_ms = 10000,
    .backup = true, .seed = 1,
};

static int64_t now_at(struct fleet *f, unsigned i, const char *key)
{
    const struct fleet_change *u = fleet_update(f, i, key, WRITE_INCR, 0, 0, TTL);

    fleet_run(f, 12000);
    assert_true(u->done);
    return u->said == WRITE_YES ? u->sum : -1;
}

static void test_every_verb(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    const struct fleet_change *u[6];

    u[0] = fleet_update(f, 0, "k", WRITE_TOUCH, 0, 0, TTL);
    fleet_run(f, 50);
    u[1] = fleet_update(f, 1, "k", WRITE_INCR, 5, 0, TTL);
    fleet_run(f, 50);
    u[2] = fleet_update(f, 2, "k", WRITE_ADD, 0, 7, TTL);
    fleet_run(f, 50);
    u[3] = fleet_update(f, 3, "k", WRITE_ADD, 0, 8, TTL);
    fleet_run(f, 50);
    u[4] = fleet_update(f, 0, "k", WRITE_INCR, -10, 0, TTL);
    fleet_run(f, 50);
    u[5] = fleet_update(f, 1, "k", WRITE_TOUCH, 0, 0, 100);
    fleet_run(f, 50);
    static const int said[] = {WRITE_NO, WRITE_NO, WRITE_YES, WRITE_NO, WRITE_YES, WRITE_YES};
    for (unsigned i = 0; i < 6; i++) {
        assert_true(u[i]->done);
        assert_int_equal(u[i]->said, said[i]);
    }
    assert_int_equal(u[4]->sum, -3);
    fleet_run(f, 100);
    assert_int_equal(now_at(f, 2, "k"), -1);        /* the ttl of the last touch is over */
    fleet_free(f);
}

static void test_only_owner_and_backup_keep_what_is_updated(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);

    fleet_write(f, 0, &(struct fleet_write){WRITE_SET, "k", .number = 1, .ttl_ms = TTL});
    fleet_run(f, 50);
    for (unsigned i = 0; i < 4; i++)
        fleet_ask(f, i, "k", 0, TTL, 0);
    fleet_run(f, 50);
    for (unsigned round = 0; round < 3; round++) {
        fleet_update(f, round, "k", WRITE_INCR, 1, 1, TTL);
        fleet_run(f, 50);
        for (unsigned i = 0; i < 4; i++)
            fleet_ask(f, i, "k", 0, TTL, 0);
        fleet_run(f, 50);
        for (unsigned i = 0; i < 4; i++)
            assert_int_equal(fleet_holds(f, i, "k"),
                             i == fleet_rank(f, "k", 0) || i == fleet_rank(f, "k", 1));
    }
    fleet_free(f);
}

/* While the backup is silent, another node gets the copies. It must not keep an old one. */
static void test_a_node_that_stood_in_for_the_backup_drops_its_copy(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, "k", 0), backup = fleet_rank(f, "k", 1);

    for (unsigned round = 0; round < 4; round++) {
        fleet_silence(f, backup, round == 1);
        const struct fleet_change *u = fleet_update(f, owner, "k", WRITE_INCR, 1, 1, TTL);
        fleet_run(f, 1000);
        assert_true(u->done);
    }
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(fleet_holds(f, i, "k"), i == owner || i == backup);
    fleet_free(f);
}

/* A fleet in which nodes are replaced, killed and stand still, at most one at a time. The others
 * hear of it within a second, each in its own time, and make a second copy again before the next
 * one fails: two copies bear one fault. */
struct run {
    struct fleet *f;
    struct prng prng;
    bool dead[NODES], drains[NODES];
    uint64_t joining_until_ms[NODES], list_due_ms[NODES];
    unsigned life[NODES], silent;           /* NODES: none */
    bool left_out;                          /* the others take the silent one for dead */
    uint64_t next_ms;                       /* the next fault */
    uint64_t heard_ms;                      /* the last list was delivered */
    const struct fleet_change *calls[CALLS_MAX], *adds[CALLS_MAX][3];
    unsigned node[CALLS_MAX], lives[CALLS_MAX], count, add_count;
};

static unsigned awake(struct run *r)
{
    unsigned i;

    do
        i = (unsigned)prng_below(&r->prng, NODES);
    while (r->dead[i] || i == r->silent);
    return i;
}

/* A list that is due now is not put off: a node that has just started would count alone without its
 * first one. */
static void spread_the_word(struct run *r)
{
    for (unsigned i = 0; i < NODES; i++) {
        uint64_t due_ms = fleet_now_ms(r->f) + 1 + prng_below(&r->prng, 1000);
        if (!r->list_due_ms[i] || r->list_due_ms[i] > fleet_now_ms(r->f))
            r->list_due_ms[i] = due_ms;
    }
}

static void deliver_lists(struct run *r)
{
    uint64_t now_ms = fleet_now_ms(r->f);
    uint32_t live = 0, joining = 0;

    for (unsigned i = 0; i < NODES; i++) {
        if (r->joining_until_ms[i] && r->joining_until_ms[i] <= now_ms) {
            r->joining_until_ms[i] = 0;
            spread_the_word(r);
            r->list_due_ms[i] = now_ms;
        }
        live |= (uint32_t)(!r->dead[i] && !(r->left_out && i == r->silent)) << i;
        joining |= (uint32_t)(r->joining_until_ms[i] != 0) << i;
    }
    for (unsigned i = 0; i < NODES; i++) {
        if (!r->dead[i] && i != r->silent && r->list_due_ms[i] && r->list_due_ms[i] <= now_ms) {
            fleet_set_members(r->f, i, live, joining);
            r->list_due_ms[i] = 0;
            r->heard_ms = now_ms;
        }
    }
}

static void end_node(struct run *r, unsigned i)
{
    fleet_kill(r->f, i);
    r->dead[i] = true;
    r->drains[i] = false;
    r->life[i]++;
    spread_the_word(r);
}

/* A process that stalled for so long doubts its entries (shell/runtime/locked.c). */
static void go_on(struct run *r)
{
    unsigned i = r->silent;

    if (i == NODES)
        return;
    if (r->left_out)
        replication_doubt(node_replication(fleet_node(r->f, i)), true, fleet_now_ms(r->f));
    r->silent = NODES;
    r->left_out = false;
    fleet_silence(r->f, i, false);
    spread_the_word(r);
}

/* All have heard of the last fault, and have had time to copy. */
static bool have_two_copies(const struct run *r)
{
    for (unsigned i = 0; i < NODES; i++) {
        if (r->list_due_ms[i])
            return false;
    }
    return fleet_now_ms(r->f) >= r->heard_ms + 200;
}

static void fault(struct run *r)
{
    unsigned i = (unsigned)prng_below(&r->prng, NODES);

    r->next_ms = fleet_now_ms(r->f) + 300 + prng_below(&r->prng, 2200);
    for (unsigned k = 0; k < NODES; k++) {
        if (r->dead[k]) {
            fleet_start(r->f, k);
            r->dead[k] = false;
            r->joining_until_ms[k] = fleet_now_ms(r->f) + 1000;
            spread_the_word(r);
            r->list_due_ms[k] = fleet_now_ms(r->f);
            return;
        }
        if (r->drains[k] && fleet_handed_off(r->f, k)) {
            end_node(r, k);
            return;
        }
        if (r->drains[k])
            return;
    }
    if (r->silent < NODES && !r->left_out && prng_below(&r->prng, 2)) {
        r->left_out = true;
        spread_the_word(r);
        return;
    }
    if (r->silent < NODES) {
        go_on(r);
        return;
    }
    if (!have_two_copies(r)) {
        r->next_ms = fleet_now_ms(r->f) + 50;
        return;
    }
    switch (prng_below(&r->prng, 3)) {
    case 0:
        end_node(r, i);
        break;
    case 1:
        fleet_drain(r->f, i);
        r->drains[i] = true;
        spread_the_word(r);
        r->list_due_ms[i] = fleet_now_ms(r->f);
        break;
    default:
        fleet_silence(r->f, i, true);
        r->silent = i;
        r->next_ms = fleet_now_ms(r->f) + prng_below(&r->prng, 2500);
        break;
    }
}

static void run_seed(uint64_t seed)
{
    struct fleet_config config = usual;
    struct run *r = calloc(1, sizeof *r);
    unsigned sure = 0, unsure = 0, unsure_adds = 0;
    char key[16];

    assert_non_null(r);
    config.nodes = NODES;
    config.seed = seed;
    config.spread_ms = (uint32_t)(seed % 4);
    config.skew_ms = (uint32_t)(seed % 3) * 5000;
    r->f = fleet_new(&config);
    r->silent = NODES;
    prng_seed(&r->prng, seed);
    r->next_ms = fleet_now_ms(r->f) + 500;
    while (r->count < CALLS_MAX) {
        unsigned i = awake(r);
        r->node[r->count] = i;
        r->lives[r->count] = r->life[i];
        r->calls[r->count++] = fleet_update(r->f, i, "k", WRITE_INCR, 1, 1, TTL);
        if (r->count % ADD_EVERY == 0) {
            snprintf(key, sizeof key, "a%u", r->add_count);
            for (unsigned k = 0; k < 3; k++)
                r->adds[r->add_count][k] = fleet_update(r->f, awake(r), key, WRITE_ADD, 0, 1, TTL);
            r->add_count++;
        }
        fleet_run(r->f, (uint32_t)prng_below(&r->prng, 20));
        if (fleet_now_ms(r->f) >= r->next_ms)
            fault(r);
        deliver_lists(r);
    }
    go_on(r);
    for (unsigned n = 0; n < 300; n++) {
        fleet_run(r->f, 50);
        deliver_lists(r);
    }
    for (unsigned n = 0; n < r->count; n++) {
        bool lives = r->lives[n] == r->life[r->node[n]];
        if (!r->calls[n]->done && lives)
            fail_msg("FLEET_SEED=%llu: call %u of node %u never ended", (unsigned long long)seed, n,
                     r->node[n]);
        if (r->calls[n]->done && r->calls[n]->said >= 0)
            sure++;
        else
            unsure++;
    }
    unsigned asker = 0;
    while (r->dead[asker])
        asker++;
    int64_t sum = now_at(r->f, asker, "k");
    if (getenv("FLEET_SEED"))
        print_message("%u sure, %u unsure, sum %lld\n", sure, unsure, (long long)sum);
    if (sum < (int64_t)sure || sum > (int64_t)(sure + unsure))
        fail_msg("FLEET_SEED=%llu: %u calls returned, %u may have run, and the sum is %lld",
                 (unsigned long long)seed, sure, unsure, (long long)sum);
    if (unsure > r->count / 10)
        fail_msg("FLEET_SEED=%llu: %u of %u calls failed", (unsigned long long)seed, unsure,
                 r->count);
    for (unsigned n = 0; n < r->add_count; n++) {
        unsigned won = 0, lost = 0;
        for (unsigned k = 0; k < 3; k++) {
            won += r->adds[n][k]->done && r->adds[n][k]->said == WRITE_YES;
            lost += r->adds[n][k]->done && r->adds[n][k]->said == WRITE_NO;
        }
        unsure_adds += won + lost < 3;
        if (won > 1 || lost == 3)
            fail_msg("FLEET_SEED=%llu: %u callers of three won the add of a%u",
                     (unsigned long long)seed, won, n);
    }
    if (unsure_adds > r->add_count / 10)
        fail_msg("FLEET_SEED=%llu: %u of %u adds failed", (unsigned long long)seed, unsure_adds,
                 r->add_count);
    fleet_free(r->f);
    free(r);
}

static void test_each_call_counts_once(void **state)
{
    const char *one = getenv("FLEET_SEED"), *many = getenv("FLEET_SEEDS");
    uint64_t first = one ? strtoull(one, NULL, 10) : 1;
    uint64_t count = many ? strtoull(many, NULL, 10) : one ? 1 : 12;

    (void)state;
    for (uint64_t seed = first; seed < first + count; seed++)
        run_seed(seed);
}

enum mover { LEAVES, JOINS, DIES };

/* A new owner gets the key. Meanwhile everybody reads it. */
static void read_while_it_moves(unsigned seed, enum mover how)
{
    struct fleet_config config = usual;
    config.spread_ms = 5;
    config.seed = seed;
    struct fleet *f = fleet_new(&config);
    const struct fleet_ask *asked[300];
    unsigned mover = seed % 4, count = 0;
    uint32_t others = 15u & ~(1u << mover);
    char key[] = {'k', (char)('!' + seed / 4), '\0'};

    if (how == JOINS)
        fleet_set_all_members(f, others);
    fleet_update(f, (mover + 1) % 4, key, WRITE_ADD, 0, 7, TTL);
    fleet_run(f, 200);
    if (how == LEAVES)
        fleet_drain(f, mover);
    if (how == DIES)
        fleet_kill(f, mover);
    for (unsigned i = 0; how != DIES && i < 4; i++)
        fleet_set_members(f, i, 15u, how == JOINS ? 1u << mover : 0);
    while (count < ARRAY_COUNT(asked)) {
        for (unsigned i = 0; i < 4; i++) {
            if (i != mover)
                asked[count++] = fleet_ask(f, i, key, 0, TTL, 0);
        }
        fleet_run(f, 1);
        if (count == ARRAY_COUNT(asked) / 2)
            fleet_set_all_members(f, how == JOINS ? 15u : others);
    }
    fleet_run(f, 1000);
    for (unsigned i = 0; i < count; i++) {
        if (!asked[i]->done || asked[i]->outcome != OUTCOME_VALUE)
            fail_msg("seed %u: the key was missing after %u ms", seed, i / 3);
    }
    fleet_free(f);
}

static void test_a_value_is_there_while_a_node_leaves(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < 100; seed++)
        read_while_it_moves(seed, LEAVES);
}

static void test_a_value_is_there_while_a_node_joins(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < 100; seed++)
        read_while_it_moves(seed, JOINS);
}

static void test_a_value_is_there_while_a_node_dies(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < 100; seed++)
        read_while_it_moves(seed, DIES);
}

/* While the backup is silent, more keys are busy than a node remembers with the small limits of
 * `make sanitize`. */
static void test_many_busy_keys_move_to_a_new_backup(void **state)
{
    (void)state;
    struct fleet_config config = usual;
    config.nodes = 2;
    struct fleet *f = fleet_new(&config);
    unsigned owner = fleet_rank(f, "c/", 0), backup = 1 - owner;
    const struct fleet_change *calls[200];
    char key[16];

    fleet_silence(f, backup, true);
    for (unsigned i = 0; i < ARRAY_COUNT(calls); i++) {
        snprintf(key, sizeof key, "c/%u", i);
        calls[i] = fleet_update(f, owner, key, WRITE_ADD, 0, 7, TTL);
    }
    fleet_run(f, 500);
    fleet_kill(f, backup);
    fleet_set_all_members(f, 1u << owner);
    fleet_run(f, 2000);
    fleet_start(f, backup);
    fleet_set_all_members(f, 3);
    fleet_run(f, 2000);
    for (unsigned i = 0; i < ARRAY_COUNT(calls); i++) {
        snprintf(key, sizeof key, "c/%u", i);
        assert_true(calls[i]->done);
        assert_int_equal(calls[i]->said, WRITE_YES);
        assert_true(fleet_holds(f, backup, key));
    }
    fleet_free(f);
}

/* One node has not heard of the newcomer, and refuses to give it the key, again and again. */
static void test_a_reader_waits_only_so_long_for_a_key_that_moves(void **state)
{
    (void)state;
    struct fleet *f = fleet_new(&usual);
    unsigned fresh = fleet_rank(f, "k", 0), late = fleet_rank(f, "k", 3);
    uint32_t others = 15u & ~(1u << fresh);
    fleet_set_all_members(f, others);
    fleet_run(f, 20);
    for (unsigned i = 0; i < 4; i++) {
        if (i != late)
            fleet_set_members(f, i, 15u, 0);
    }
    fleet_update(f, fresh, "k", WRITE_ADD, 0, 7, TTL);
    fleet_run(f, 5);
    const struct fleet_ask *asked = fleet_ask(f, fresh, "k", 0, TTL, 0);
    fleet_run(f, usual.timeout_ms + 20);
    assert_true(asked->done);
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_verb),
        cmocka_unit_test(test_only_owner_and_backup_keep_what_is_updated),
        cmocka_unit_test(test_a_node_that_stood_in_for_the_backup_drops_its_copy),
        cmocka_unit_test(test_a_value_is_there_while_a_node_leaves),
        cmocka_unit_test(test_a_value_is_there_while_a_node_joins),
        cmocka_unit_test(test_a_value_is_there_while_a_node_dies),
        cmocka_unit_test(test_many_busy_keys_move_to_a_new_backup),
        cmocka_unit_test(test_a_reader_waits_only_so_long_for_a_key_that_moves),
        cmocka_unit_test(test_each_call_counts_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
