/* A process that stands still, or is cut off, while others wait for what it owns or loads: stories
 * on virtual time.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/base/random.h"
#include "sim/fleet.h"

#define TTL 60000u

static const struct fleet_config usual = {
    .nodes = 4, .latency_ms = 1, .load_ms = 400, .timeout_ms = 250, .load_timeout_ms = 60000,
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

/* A permit's holder stands still, or its link is cut: nothing closes, and membership needs seconds.
 * Everybody else has the value in time for a caller who has two seconds, whether the others wait
 * at the owner or elsewhere, and whether they came before the silence or long after it. */
static void test_a_silent_permit_holder_holds_nobody_up(void **state)
{
    static const uint32_t befores[] = {0, 20, 5000};

    (void)state;
    for (size_t b = 0; b < ARRAY_COUNT(befores); b++) {
        struct fleet *f = fleet_new(&usual);
        unsigned owner = fleet_rank(f, "k", 0), holder = stranger_to(f, "k");
        fleet_ask(f, holder, "k", FLEET_LOADS | FLEET_THREAD, TTL, 0);
        fleet_run(f, 20);
        assert_int_equal(fleet_stats(f, owner)->permits_granted, 1);
        fleet_silence(f, holder, true);
        if (befores[b] == 5000)     /* nobody waits, and membership declares it dead */
            fleet_set_all_members(f, 15u & ~(1u << holder));
        fleet_run(f, befores[b]);
        const struct fleet_ask *asks[4] = {0};
        for (unsigned i = 0; i < 4; i++)
            asks[i] = i == holder ? NULL : fleet_ask(f, i, "k", FLEET_LOADS, TTL, 0);
        fleet_run(f, 2000);
        for (unsigned i = 0; i < 4; i++) {
            if (asks[i])
                assert_int_equal(asks[i]->outcome, OUTCOME_VALUE);
        }
        assert_int_equal(fleet_loads(f, "k"), 2);
        fleet_free(f);
    }
}

/* Node 0 owns some keys and loads others for all, each at another point of the way, when it falls
 * silent. Every question of the others has its value within 2 s. */
static void silence_amid(uint64_t seed, unsigned how)
{
    const struct fleet_ask *asks[84];
    char keys[24][16];
    unsigned count = 0;
    struct fleet *f = fleet_new(&usual);
    struct prng prng;

    prng_seed(&prng, seed);
    for (unsigned k = 0; k < 24; k++)
        snprintf(keys[k], sizeof keys[k], "%u-%u", (unsigned)seed, k);
    for (unsigned k = 0; k < 20; k++) {
        fleet_ask(f, 0, keys[k], how, TTL, 0);
        for (unsigned i = 1; i < 4; i++)
            asks[count++] = fleet_ask(f, i, keys[k], how, TTL, 0);
        fleet_run(f, 30 + (uint32_t)prng_below(&prng, 20));
    }
    fleet_silence(f, 0, true);
    for (unsigned k = 16; k < 24; k++) {
        for (unsigned i = 1; i < 4; i++)
            asks[count++] = fleet_ask(f, i, keys[k], how, TTL, 0);
    }
    fleet_run(f, 2000);
    for (unsigned n = 0; n < count; n++) {
        if (!asks[n]->done || asks[n]->outcome != OUTCOME_VALUE ||
            asks[n]->done_ms - asks[n]->asked_ms >= 2000)
            fail_msg("seed %u, how %u: question %u has no value in time", (unsigned)seed, how, n);
    }
    fleet_free(f);
}

static void test_a_silence_in_any_state_costs_no_caller_its_two_seconds(void **state)
{
    static const unsigned hows[] = {FLEET_LOADS, FLEET_REGISTERED, FLEET_LOADS | FLEET_THREAD,
                                    FLEET_REGISTERED | FLEET_THREAD};
    (void)state;
    for (uint64_t seed = 1; seed <= 100; seed++)
        silence_amid(seed, hows[seed % ARRAY_COUNT(hows)]);
}

/* Both replicas of a key without copies are silent, so its caller loads it. Then another member leaves. */
static void test_later_callers_share_one_new_load_after_a_change_of_members(void **state)
{
    static const char key[] = "(sessions=k";
    struct fleet *f = fleet_new(&usual);
    unsigned owner = fleet_rank(f, key, 0), backup = fleet_rank(f, key, 1), caller = stranger_to(f, key);
    const struct fleet_ask *asks[5];

    (void)state;
    fleet_set_load_ms(f, 10000);
    fleet_silence(f, owner, true);
    fleet_silence(f, backup, true);
    fleet_ask(f, caller, key, FLEET_LOADS, TTL, 0);
    fleet_run(f, 3000);
    assert_int_equal(fleet_loads(f, key), 1);
    fleet_set_members(f, caller, 1u << owner | 1u << backup | 1u << caller, 0);
    for (size_t i = 0; i < ARRAY_COUNT(asks); i++) {
        fleet_run(f, 50);
        asks[i] = fleet_ask(f, caller, key, FLEET_LOADS, TTL, 0);
    }
    fleet_run(f, 20000);
    for (size_t i = 0; i < ARRAY_COUNT(asks); i++)
        assert_int_equal(asks[i]->outcome, OUTCOME_VALUE);
    assert_int_equal(fleet_loads(f, key), 2);
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_silent_permit_holder_holds_nobody_up),
        cmocka_unit_test(test_a_silence_in_any_state_costs_no_caller_its_two_seconds),
        cmocka_unit_test(test_later_callers_share_one_new_load_after_a_change_of_members),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
