/* A fleet that starts all at once. The first node finds nobody and owns all keys at once. The
 * others join, and are ready at the same moment by their clocks, which differ a little. Each tells
 * the others, so for a moment their member lists differ. All nodes ask all the while. One seed is
 * one run.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/base/random.h"
#include "sim/fleet.h"
#include "tests/support/seeds.h"

#define KEY_EVERY_MS 25u        /* there are always keys that are asked for the first time */
#define KEYS (2 * JOINING_MS / KEY_EVERY_MS + 3)
#define JOINING_MS 1000u
#define CLOCKS_APART_MS 2u
#define TOLD_WITHIN_MS 2u
#define STEP_MS 4u
#define ASKS_MAX 600u
#define SEEDS SEEDS_OF(100u)

struct figures {
    unsigned keys, loads, failed, peeks;
};

/* When each node hears that another, or itself, is ready. */
struct hearing {
    uint64_t ms[FLEET_NODES_MAX][FLEET_NODES_MAX];
};

static uint32_t still_joining(const struct hearing *h, unsigned i, unsigned nodes, uint64_t now_ms)
{
    uint32_t joining = 0;

    for (unsigned j = 0; j < nodes; j++)
        joining |= (uint32_t)(h->ms[i][j] > now_ms) << j;
    return joining;
}

static void key_name(unsigned k, char name[8])
{
    snprintf(name, 8, "%u", k);
}

static void start(unsigned nodes, uint64_t seed, struct figures *sum)
{
    const struct fleet_config config = {
        .nodes = nodes, .latency_ms = 1, .load_ms = 50, .timeout_ms = 250,
        .load_timeout_ms = 10000, .backup = true, .seed = seed,
    };
    struct fleet *f = fleet_new(&config);
    const struct fleet_ask *asks[ASKS_MAX];
    uint32_t all = (UINT32_C(1) << nodes) - 1, known[FLEET_NODES_MAX];
    uint64_t begin_ms = fleet_now_ms(f) + 100;
    struct hearing h;
    struct prng prng;
    unsigned count = 0;
    char name[8];

    prng_seed(&prng, seed);
    for (unsigned j = 0; j < nodes; j++) {
        uint64_t ready_ms = begin_ms;
        if (j > 0)
            ready_ms += JOINING_MS + prng_below(&prng, CLOCKS_APART_MS + 1);
        for (unsigned i = 0; i < nodes; i++)
            h.ms[i][j] = ready_ms + (i == j ? 0 : prng_below(&prng, TOLD_WITHIN_MS + 1));
        fleet_set_members(f, j, UINT32_C(1) << j, all);        /* first it knows itself */
        fleet_set_members(f, j, all, known[j] = all);
    }
    while (fleet_now_ms(f) < begin_ms + 2 * JOINING_MS) {
        for (unsigned i = 0; i < nodes; i++) {
            uint32_t joining = still_joining(&h, i, nodes, fleet_now_ms(f));
            if (joining != known[i])
                fleet_set_members(f, i, all, known[i] = joining);
        }
        unsigned i = (unsigned)prng_below(&prng, nodes);
        if (known[i] != all && count < ASKS_MAX) {
            key_name((unsigned)((fleet_now_ms(f) - begin_ms) / KEY_EVERY_MS + prng_below(&prng, 3)),
                     name);
            asks[count++] = fleet_ask(f, i, name, FLEET_REGISTERED, 60000, 0);
        }
        fleet_run(f, STEP_MS);
    }
    fleet_run(f, 1000);
    for (unsigned i = 0; i < count; i++)
        sum->failed += !asks[i]->done || asks[i]->outcome != OUTCOME_VALUE;
    for (unsigned k = 0; k < KEYS; k++) {
        key_name(k, name);
        sum->keys += fleet_loads(f, name) > 0;
        sum->loads += fleet_loads(f, name);
    }
    for (unsigned i = 0; i < nodes; i++)
        sum->peeks += (unsigned)fleet_stats(f, i)->peeks_asked;
    fleet_free(f);
}

/* Two that are ready within a datagram's way of each other may both load. */
static void test_a_start_of_all_at_once_fetches_nothing_twice(void **state)
{
    static const unsigned sizes[] = {2, 3, 6, 12};

    (void)state;
    for (unsigned i = 0; i < ARRAY_COUNT(sizes); i++) {
        struct figures sum = {0};
        for (uint64_t seed = 1; seed <= SEEDS; seed++)
            start(sizes[i], seed, &sum);
        print_message("%2u nodes: %u keys, %u loads, %u peeks\n", sizes[i], sum.keys, sum.loads,
                      sum.peeks);
        assert_int_equal(sum.failed, 0);
        assert_true(sum.keys > SEEDS * KEYS / 2);
        assert_true(sum.loads - sum.keys <= sum.keys / 200);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_start_of_all_at_once_fetches_nothing_twice),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
