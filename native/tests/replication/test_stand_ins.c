/* Tests of core/replication/stand_ins.c: a lost host takes no write with it, although another worker stalls. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "sim/fleet_gossip.h"

#define KEYS 40u                /* enough for each order of ranks */
#define TIMEOUT_MS 250u
#define TTL_MS 600000u
#define STALL_MS 2400u          /* too short for membership to give the worker up */
#define REPAIR_MS 30000u
#define FIRST_HOST 3u           /* nodes 0 and 1 */
#define STALLED 2u
#define AWAKE 3u                /* the stalled node's neighbour */

static char keys[KEYS][24];

/* Start five workers, of which node 4 is on `last_host`. Each key has the value 1, and every second key has copies. */
static struct fleet *fleet_with_values(unsigned last_host)
{
    struct fleet_config config = {.nodes = 5, .latency_ms = 1, .timeout_ms = TIMEOUT_MS, .load_timeout_ms = 30000, .seed = 1};
    struct fleet *f = fleet_on_hosts(&config, (const unsigned[]){0, 0, 1, 1, last_host}, NULL);

    fleet_boot(f, 31);
    fleet_run(f, 10000);
    assert_true(fleet_agrees(f, 31));
    for (unsigned k = 0; k < KEYS; k++) {
        snprintf(keys[k], sizeof keys[k], k % 2 ? "(sessions=%u" : "pages=%u", k);
        fleet_write(f, 0, &(struct fleet_write){WRITE_SET, keys[k], .number = 1, .ttl_ms = TTL_MS});
    }
    fleet_run(f, 1000);
    return f;
}

/* Return the key's owner, its backup on another host, or the next in rank. */
static unsigned rank_of(struct fleet *f, const char *key, unsigned rank)
{
    struct cache *cache = node_cache(fleet_node(f, 0));
    unsigned at[RANKS_MAX];

    assert_int_equal(member_list_rank(cache_members(cache), cache_channel_hash(cache, fleet_channel(key)), RANKS_MAX, at), RANKS_MAX);
    return fleet_index_of(f, &cache_members(cache)->members[at[rank]].addr);
}

static int64_t read_at(struct fleet *f, unsigned node, const char *key)
{
    const struct fleet_ask *read = fleet_ask(f, node, key, 0, TTL_MS, 0);

    while (!read->done)
        fleet_run(f, 1);
    return fleet_number(span_text(read->value));
}

/* Lose the first host, and check that all survivors then read this number for the keys in `checked`. Frees the fleet. */
static void lose_first_host(struct fleet *f, uint64_t checked, int64_t number)
{
    assert_int_not_equal(checked, 0);
    fleet_vanish(f, FIRST_HOST);
    fleet_run(f, REPAIR_MS);
    for (unsigned k = 0; k < KEYS; k++) {
        uint32_t readers = checked >> k & 1 ? fleet_running(f) : 0;
        FLEET_EACH(i, readers)
            assert_int_equal(read_at(f, i, keys[k]), number);
    }
    fleet_free(f);
}

/* Write the keys that the first host owns, and whose backup has stalled. Returns them, as bits. */
static uint64_t write_during_stall(struct fleet *f, struct fleet_write write)
{
    const struct fleet_change *changes[KEYS];
    uint64_t written = 0;
    unsigned count = 0;

    fleet_stall(f, 1u << STALLED, STALL_MS);
    for (unsigned k = 0; k < KEYS; k++) {
        if (rank_of(f, keys[k], 1) != STALLED || !(FIRST_HOST >> rank_of(f, keys[k], 0) & 1))
            continue;
        write.key = keys[k];
        changes[count++] = fleet_write(f, rank_of(f, keys[k], 0), &write);
        written |= 1ull << k;
    }
    fleet_run(f, 4 * TIMEOUT_MS);
    while (count--)
        assert_true(changes[count]->done && changes[count]->said >= 0);
    return written;
}

static void a_write_outlasts_its_host_while_the_backup_stalls(void **state)
{
    static const struct {
        struct fleet_write write;
        int64_t leaves;
    } stories[] = {
        {{WRITE_SET, .number = 5, .ttl_ms = TTL_MS}, 5},
        {{WRITE_INCR, .amount = 1, .ttl_ms = TTL_MS}, 2},
        {{.verb = WRITE_DELETE}, 0},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(stories); i++) {
        struct fleet *f = fleet_with_values(1);
        lose_first_host(f, write_during_stall(f, stories[i].write), stories[i].leaves);
    }
}

/* So it does not matter which of them the last frames of a lost host have reached. */
static void other_hosts_get_no_notice_of_a_write_that_only_one_host_has(void **state)
{
    struct fleet *f = fleet_with_values(1);
    uint64_t written = write_during_stall(f, (struct fleet_write){WRITE_SET, .number = 5, .ttl_ms = TTL_MS});
    unsigned count = 0;

    (void)state;
    for (unsigned k = 0; k < KEYS; k += 2) {
        if (!(written >> k & 1) || !fleet_holds(f, 0, keys[k]) || !fleet_holds(f, 1, keys[k]))
            continue;
        assert_true(fleet_holds(f, AWAKE, keys[k]) && fleet_holds(f, 4, keys[k]));
        count++;
    }
    assert_int_not_equal(count, 0);
    fleet_free(f);
}

static void a_write_without_copies_does_not_wait_for_a_remote_stand_in(void **state)
{
    struct fleet *f = fleet_with_values(1);
    unsigned k = 1;

    (void)state;
    /* Its owner and the next in rank are on the first host. */
    while (k < KEYS && (1u << rank_of(f, keys[k], 0) | 1u << rank_of(f, keys[k], 2)) != FIRST_HOST)
        k += 2;
    assert_true(k < KEYS);
    unsigned owner = rank_of(f, keys[k], 0);
    fleet_vanish(f, 31 & ~FIRST_HOST);
    const struct fleet_change *set = fleet_set(f, owner, keys[k], "new", TTL_MS);
    fleet_run(f, 3 * TIMEOUT_MS);
    assert_true(set->done);
    assert_int_equal(set->acknowledged, 2);
    fleet_free(f);
}

static void a_leaving_worker_hands_its_values_to_two_hosts_while_a_replica_stalls(void **state)
{
    struct fleet *f = fleet_with_values(2);

    (void)state;
    fleet_stall(f, 1u << STALLED, STALL_MS);
    fleet_shut_down(f, 1u << 4);
    fleet_run(f, STALL_MS - 100);
    assert_int_equal(fleet_running(f), 15);
    lose_first_host(f, (1ull << KEYS) - 1, 1);
}

/* The other host has more workers than a write has rounds. */
static void a_neighbour_stands_in_when_the_host_is_cut_off(void **state)
{
    (void)state;
    for (unsigned k = 0; k < KEYS / 2; k++) {
        struct fleet *f = fleet_with_values(1);
        unsigned owner = rank_of(f, keys[k], 0);
        if (FIRST_HOST >> owner & 1) {
            fleet_cut(f, FIRST_HOST, 31 & ~FIRST_HOST);
            fleet_cut(f, 31 & ~FIRST_HOST, FIRST_HOST);
            const struct fleet_change *set = fleet_write(f, owner, &(struct fleet_write){WRITE_SET, keys[k], .number = 2, .ttl_ms = TTL_MS});
            while (!set->done)
                fleet_run(f, 1);
            fleet_crash(f, 1u << owner);
            fleet_heal(f);
            fleet_run(f, REPAIR_MS);
            assert_int_equal(read_at(f, AWAKE, keys[k]), 2);
        }
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_write_outlasts_its_host_while_the_backup_stalls),
        cmocka_unit_test(other_hosts_get_no_notice_of_a_write_that_only_one_host_has),
        cmocka_unit_test(a_write_without_copies_does_not_wait_for_a_remote_stand_in),
        cmocka_unit_test(a_leaving_worker_hands_its_values_to_two_hosts_while_a_replica_stalls),
        cmocka_unit_test(a_neighbour_stands_in_when_the_host_is_cut_off),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
