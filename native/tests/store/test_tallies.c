/* The store's counts of memory and misses for each name. */
#include <stdio.h>

#include "core/store/chores.h"
#include "core/store/tallies.h"
#include "core/base/siphash.h"
#include "tests/support/shelf.h"

static struct tally_report reports[TALLIES_MAX + 1];

static struct tally_counts counts_of(struct store *s, const char *name)
{
    unsigned count = tallies_report(s, reports, TALLIES_MAX + 1);

    for (unsigned i = 0; i < count; i++) {
        if (span_equal(span_of(reports[i].name, reports[i].name_bytes), span_text(name)))
            return reports[i].counts;
    }
    return (struct tally_counts){.entries = 0};
}

static struct span numbered(char room[64], const char *format, unsigned number)
{
    return span_of(room, (size_t)snprintf(room, 64, "%s%u", format, number));
}

static void put_until(struct store *s, struct span key, uint64_t now_ms, uint64_t expires_ms)
{
    struct store_item item = shelf_item(key, span_text("value"));

    item.stored_ms = now_ms;
    item.expires_ms = item.stale_until_ms = expires_ms;
    assert_int_equal(shelf_put(s, &item, now_ms), ERR_OK);
}

static void miss(struct store *s, struct span key, uint64_t now_ms)
{
    struct siphash_key hash_key = siphash_key_of(shelf_hash_key);

    tallies_count_miss(s, &(struct tallied_miss){.key = key, .hash = (uint32_t)siphash_span(&hash_key, key), .loads = true},
                       now_ms);
}

static void entries_count_for_the_name_in_their_key_or_label(void **state)
{
    struct store *s = store_new(ROOMY, shelf_hash_key);
    const char *keys[] = {"c:f:1", "c:f:2", "c:ff:1", "c=f:1", "c/page", "cc=1", "plain"};

    (void)state;
    for (unsigned i = 0; i < sizeof keys / sizeof *keys; i++)
        assert_int_equal(shelf_put_text(s, span_text(keys[i]), "value"), ERR_OK);
    tallies_assign(s, span_text("c/page"), span_text("c/view:"));
    assert_int_equal(shelf_put_text(s, span_text("c/page"), "another"), ERR_OK);
    assert_int_equal(counts_of(s, "c:f").entries, 2);
    const char *single[] = {"c:ff", "c", "c/view", "cc", ""};
    for (unsigned i = 0; i < sizeof single / sizeof *single; i++)
        assert_int_equal(counts_of(s, single[i]).entries, 1);
    store_clear(s);
    for (unsigned i = 0, count = tallies_report(s, reports, TALLIES_MAX + 1); i < count; i++)
        assert_int_equal(reports[i].counts.entries + reports[i].counts.bytes, 0);
    store_free(s);
}

static void names_are_bounded_and_idle_ones_make_room(void **state)
{
    struct store *s = store_new(64u << 20, shelf_hash_key);
    uint64_t entries = 0, bytes = 0;
    char key[64];

    (void)state;
    for (unsigned i = 0; i < 10000; i++)
        put_until(s, span_of(key, (size_t)snprintf(key, sizeof key, "c:f%u:", i)), 0, NEVER_MS);
    assert_int_equal(tallies_report(s, reports, TALLIES_MAX + 1), TALLIES_MAX + 1);
    for (unsigned i = 0; i <= TALLIES_MAX; i++) {
        entries += reports[i].counts.entries;
        bytes += reports[i].counts.bytes;
    }
    assert_int_equal(entries, 10000);
    assert_in_range(bytes, shelf_bytes(s) - TALLIES_MAX, shelf_bytes(s));
    for (unsigned i = 0; i < TALLIES_MAX; i++)
        assert_true(store_delete(s, span_of(key, (size_t)snprintf(key, sizeof key, "c:f%u:", i))));
    put_until(s, span_text("c:late:1"), 0, NEVER_MS);
    assert_int_equal(counts_of(s, "c:late").entries, 1);
    store_free(s);
}

static void an_evicted_entry_that_would_have_expired_counts_as_expired(void **state)
{
    struct store *s = store_new(ROOMY, shelf_hash_key);

    (void)state;
    put_until(s, span_text("c:f:soon"), 1, 100);
    put_until(s, span_text("c:f:late"), 1, 100);
    store_set_bound(s, 0, 2);
    assert_int_equal(shelf_entries(s), 0);
    miss(s, span_text("c:f:soon"), 99);
    assert_int_equal(counts_of(s, "c:f").misses[MISS_EVICTED], 1);
    miss(s, span_text("c:f:late"), 100);
    assert_int_equal(counts_of(s, "c:f").misses[MISS_EXPIRED], 1);
    assert_int_equal(counts_of(s, "c:f").just_expired, 0);
    store_free(s);
}

static void a_new_entry_wipes_the_trace(void **state)
{
    struct store *s = store_new(ROOMY, shelf_hash_key);
    struct span key = span_text("c:f:1");

    (void)state;
    tallies_note_unstored(s, key, MISS_NOT_STORED, 1);
    miss(s, key, 1);
    put_until(s, key, 10, 20);
    tallies_note_unstored(s, key, MISS_INVALIDATED, 11);    /* of a load that another has overtaken */
    miss(s, key, 29);
    miss(s, key, 30);
    struct tally_counts counts = counts_of(s, "c:f");
    assert_int_equal(counts.misses[MISS_NOT_STORED], 1);
    assert_int_equal(counts.misses[MISS_EXPIRED], 2);
    assert_int_equal(counts.just_expired, 1);
    store_free(s);
}

/* The first table alone would explain a sixth of these misses. */
static void the_sample_explains_keys_that_return_late(void **state)
{
    struct store *s = store_new(ROOMY, shelf_hash_key);
    const unsigned keys = 100000;
    char key[64];

    (void)state;
    for (unsigned i = 0; i < keys; i++)
        tallies_note_unstored(s, numbered(key, "c:f:", i), MISS_INVALIDATED, 1);
    for (unsigned i = 0; i < keys; i++) {
        miss(s, numbered(key, "c:f:", i), 2);
        miss(s, numbered(key, "c:other:", i), 2);
    }
    struct tally_counts counts = counts_of(s, "c:f");
    assert_int_equal(counts.misses[MISS_NEW] + counts.misses[MISS_INVALIDATED], keys);
    assert_in_range(counts.misses[MISS_INVALIDATED], keys / 100 * 85, keys);
    assert_in_range(counts_of(s, "c:other").misses[MISS_NEW], keys / 100 * 99, keys);
    store_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_count_for_the_name_in_their_key_or_label),
        cmocka_unit_test(names_are_bounded_and_idle_ones_make_room),
        cmocka_unit_test(an_evicted_entry_that_would_have_expired_counts_as_expired),
        cmocka_unit_test(a_new_entry_wipes_the_trace),
        cmocka_unit_test(the_sample_explains_keys_that_return_late),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
