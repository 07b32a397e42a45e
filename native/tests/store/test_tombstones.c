/* The table of tombstones keeps each for a time. If it is full, it says up to when it has forgotten. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/base/memory.h"
#include "core/base/random.h"
#include "core/store/tombstones.h"

#define KEPT_MS 1000u
#define NAMES 200u

static void put(struct tombstones *d, uint64_t hash, uint64_t version, uint64_t now_ms)
{
    struct tombstone t = {.name = span_text("key"), .version = version, .at_ms = now_ms};

    tombstones_put(d, hash, &t, now_ms);
}

static uint64_t version_of(const struct tombstones *d, uint64_t hash, uint64_t now_ms)
{
    const struct tombstone *t = tombstones_find(d, hash, now_ms);

    return t ? t->version : 0;
}

static void a_full_table_forgets_the_oldest_and_says_so(void **state)
{
    struct tombstones d;

    (void)state;
    tombstones_init(&d, KEPT_MS, UINT64_MAX);
    for (unsigned i = 1; i <= 10; i++)
        put(&d, i, i, i);
    d.bytes_max = d.bytes;
    put(&d, 1, 11, 11);
    assert_int_equal(d.forgotten_ms, 0);
    put(&d, 12, 12, 12);
    assert_int_equal(d.forgotten_ms, 2);
    assert_int_equal(d.bytes, d.bytes_max);
    assert_int_equal(version_of(&d, 1, 12), 11);
    assert_int_equal(version_of(&d, 2, 12), 0);
    assert_int_equal(version_of(&d, 3, 12), 3);
    tombstones_deinit(&d);
}

static void expired_ones_are_freed_in_small_steps(void **state)
{
    struct tombstones d;

    (void)state;
    tombstones_init(&d, 4, UINT64_MAX);
    for (unsigned i = 0; i < 20000; i++) {
        put(&d, i, i + 1, i);
        assert_in_range(d.all.count, 1, 16);
    }
    assert_int_equal(d.forgotten_ms, 0);
    tombstones_deinit(&d);
}

static void it_keeps_the_greatest_version_until_its_time(void **state)
{
    uint64_t versions[NAMES] = {0}, until_ms[NAMES] = {0}, now_ms = 0;
    unsigned expired = 0;
    struct tombstones d;
    struct prng prng;

    (void)state;
    tombstones_init(&d, KEPT_MS, UINT64_MAX);
    prng_seed(&prng, 11);
    for (unsigned step = 0; step < 60000; step++) {
        uint64_t i = prng_below(&prng, NAMES), version = prng_next(&prng) | 1;
        now_ms += prng_below(&prng, 6);
        put(&d, i, version, now_ms);
        if (now_ms >= until_ms[i] || version > versions[i]) {
            versions[i] = version;
            until_ms[i] = now_ms + KEPT_MS;
        }
        i = prng_below(&prng, NAMES);
        assert_int_equal(version_of(&d, i, now_ms), now_ms < until_ms[i] ? versions[i] : 0);
        expired += versions[i] && now_ms >= until_ms[i];
    }
    assert_true(expired > 100);
    tombstones_deinit(&d);
}

/* Handed-off tombstones are older than those that came before them, so they expire out of turn. */
static void one_that_expired_out_of_turn_is_replaced(void **state)
{
    struct tombstones d;

    (void)state;
    tombstones_init(&d, KEPT_MS, UINT64_MAX);
    put(&d, 1, 5, 900);
    put(&d, 2, 4, 0);
    put(&d, 2, 6, 1100);
    assert_int_equal(d.all.count, 2);
    assert_int_equal(version_of(&d, 2, 1100), 6);
    tombstones_deinit(&d);
}

static void a_walk_survives_removals_and_meets_new_ones(void **state)
{
    struct tombstones d;

    (void)state;
    tombstones_init(&d, KEPT_MS, UINT64_MAX);
    put(&d, 1, 1, 0);
    put(&d, 2, 2, 0);
    tombstones_remove(&d, tombstones_next(&d, TOMBSTONES_HANDOFF));
    assert_int_equal(tombstones_next(&d, TOMBSTONES_HANDOFF)->version, 2);
    assert_null(tombstones_next(&d, TOMBSTONES_HANDOFF));
    put(&d, 2, 3, 0);
    for (unsigned walk = 0; walk < TOMBSTONES_WALKS; walk++)
        assert_int_equal(tombstones_next(&d, walk)->version, 3);
    tombstones_deinit(&d);
}

static void out_of_memory_counts_as_a_full_table(void **state)
{
    struct tombstones d;

    (void)state;
    tombstones_init(&d, KEPT_MS, UINT64_MAX);
    put(&d, 1, 1, 10);
    mem_fail_after(0);
    put(&d, 1, 2, 20);
    mem_fail_after(-1);
    assert_int_equal(d.forgotten_ms, 20);
    assert_int_equal(version_of(&d, 1, 20), 1);
    tombstones_deinit(&d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_full_table_forgets_the_oldest_and_says_so),
        cmocka_unit_test(expired_ones_are_freed_in_small_steps),
        cmocka_unit_test(it_keeps_the_greatest_version_until_its_time),
        cmocka_unit_test(one_that_expired_out_of_turn_is_replaced),
        cmocka_unit_test(a_walk_survives_removals_and_meets_new_ones),
        cmocka_unit_test(out_of_memory_counts_as_a_full_table),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
