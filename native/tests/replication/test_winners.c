/* Tests of the index of winning records that a compaction or a recovery builds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/random.h"
#include "core/journal/winners.h"

#define KEYS 200000u

static size_t bytes_of(const struct winners *w)
{
    size_t slots = 0;

    for (size_t i = 0; i < WINNERS_PARTS; i++)
        slots += w->parts[i].room;
    return slots * sizeof(struct winner);
}

static void each_key_keeps_its_greatest_version_in_under_40_bytes(void **state)
{
    struct winners w = {0};
    struct prng prng;

    (void)state;
    prng_seed(&prng, 1);
    for (uint32_t n = 1; n <= KEYS; n++) {
        uint64_t hash = prng_next(&prng) | 1;
        assert_null(winners_find(&w, hash));
        assert_true(winners_offer(&w, &(struct winner){.hash = hash, .version = 2, .chunk = n}));
        assert_true(winners_offer(&w, &(struct winner){.hash = hash, .version = 1}));
        assert_true(n < KEYS / 10 || bytes_of(&w) < (size_t)40 * n);
    }
    prng_seed(&prng, 1);
    for (uint32_t n = 1; n <= KEYS; n++) {
        const struct winner *found = winners_find(&w, prng_next(&prng) | 1);
        assert_true(found && found->chunk == n);
    }
    winners_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_key_keeps_its_greatest_version_in_under_40_bytes)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
