/* Tests that kept objects belong to one value and one kind of reader, and stay within their rooms. */
#include "core/store/chores.h"
#include "core/store/kept.h"
#include "tests/support/shelf.h"

#define BOUND (8u << 20)
#define TENTH_OF_ROOM (BOUND / KEPT_PART / 10 - 1000)

static const struct kept_reader copying = {.is_readonly = false}, readonly = {.is_readonly = true};
static const uint8_t large[2 * STORE_INLINE_BYTES_MAX];
static unsigned objects;

static void release(void *object) { --*(unsigned *)object; }

static struct store_hit hit_of(struct store *s, unsigned key)
{
    struct store_hit hit;

    assert_true(store_get(s, shelf_key(key), 0, false, &hit));
    return hit;
}

static struct store_hit put_value(struct store *s, unsigned key, uint8_t value_type, struct span bytes)
{
    struct store_item item = shelf_item(shelf_key(key), bytes);

    item.value_type = value_type;
    assert_int_equal(shelf_put(s, &item, 0), ERR_OK);
    return hit_of(s, key);
}

static struct store_hit put(struct store *s, unsigned key) { return put_value(s, key, VALUE_PLAIN, span_of(large, sizeof large)); }

static struct kept_found find(struct store *s, unsigned key, struct kept_reader reader)
{
    struct store_hit hit = hit_of(s, key);

    return kept_find(s, &hit, reader);
}

static enum kept_verdict keep(struct store *s, unsigned key, struct store_hit of, struct kept_reader reader, size_t bytes)
{
    struct kept_source source = {shelf_key(key), of.bytes, of.value_type};
    enum kept_verdict verdict = kept_add(s, &source, reader, &(struct kept_object){&objects, bytes, release});

    objects += verdict == KEPT_TAKEN;
    while (kept_trim(s))
        ;
    shelf_let_go(s);
    return verdict;
}

static unsigned wanted_of_6400(struct store *s, unsigned key, struct kept_reader reader)
{
    unsigned wanted = 0;

    for (unsigned n = 0; n < 6400; n++)
        wanted += find(s, key, reader).is_wanted;
    return wanted;
}

static int begin(void **state)
{
    *state = store_new(BOUND, shelf_hash_key);
    return 0;
}

static int end(void **state)
{
    store_free(*state);
    return (int)objects;
}

static void an_object_belongs_to_the_value_that_it_was_made_of(void **state)
{
    struct store *s = *state;
    struct store_hit old = put(s, 1);

    blob_ref(old.blob);
    assert_int_equal(keep(s, 2, old, copying, 100), KEPT_MISSED);
    assert_int_equal(keep(s, 1, old, copying, 100), KEPT_TAKEN);
    assert_ptr_equal(find(s, 1, copying).object, &objects);
    struct store_hit fresh = put(s, 1);
    assert_int_equal(objects, 0);
    assert_int_equal(keep(s, 1, old, copying, 100), KEPT_MISSED);
    assert_int_equal(keep(s, 1, fresh, copying, 100), KEPT_TAKEN);
    assert_null(kept_find_again(s, &(struct kept_source){shelf_key(1), old.bytes, VALUE_PLAIN}, copying).object);
    blob_unref(old.blob);
}

static void a_small_value_is_known_by_its_bytes_and_type(void **state)
{
    struct store *s = *state;
    struct store_hit copy = {.bytes = span_text("old"), .value_type = VALUE_PLAIN};

    put_value(s, 1, VALUE_PLAIN, span_text("new"));
    assert_int_equal(keep(s, 1, copy, copying, 100), KEPT_MISSED);
    put_value(s, 1, VALUE_PICKLE, span_text("old"));
    assert_int_equal(keep(s, 1, copy, copying, 100), KEPT_MISSED);
    put_value(s, 1, VALUE_PLAIN, span_text("old"));
    assert_int_equal(keep(s, 1, copy, copying, 100), KEPT_TAKEN);
}

static void readonly_readers_have_an_object_of_their_own(void **state)
{
    struct store *s = *state;
    struct store_hit hit = put(s, 1);

    keep(s, 1, hit, readonly, 100);
    assert_null(find(s, 1, copying).object);
    keep(s, 1, hit, copying, 100);
    keep(s, 1, hit, readonly, 100);
    assert_int_equal(objects, 2);
    store_delete(s, shelf_key(1));
    assert_int_equal(kept_stats(s).bytes_beside, 0);
}

static void only_text_takes_spare_memory_and_a_refusal_is_remembered(void **state)
{
    struct store *s = *state;

    assert_int_equal(keep(s, 1, put(s, 1), readonly, BOUND / 4), KEPT_TOO_LARGE);
    assert_int_equal(wanted_of_6400(s, 1, readonly), 0);
    assert_int_equal(keep(s, 2, put_value(s, 2, VALUE_STR, span_of(large, sizeof large)), readonly, BOUND / 4), KEPT_TAKEN);
    assert_non_null(find(s, 2, copying).object);
    assert_true(kept_stats(s).bytes_spare > BOUND / 4 && kept_stats(s).bytes_beside < 1000);
}

static void objects_are_wanted_less_while_the_room_is_crowded(void **state)
{
    struct store *s = *state;

    put(s, 0);
    assert_in_range(wanted_of_6400(s, 0, copying), 700, 900);
    for (unsigned key = 1; key <= 11; key++)
        keep(s, key, put(s, key), copying, TENTH_OF_ROOM);
    assert_in_range(wanted_of_6400(s, 0, copying), 60, 140);
    assert_in_range(wanted_of_6400(s, 0, readonly), 60, 140);
    for (unsigned key = 5; key <= 11; key++)
        store_delete(s, shelf_key(key));
    assert_int_equal(wanted_of_6400(s, 0, readonly), 6400);
}

static void an_object_that_is_hit_outlives_the_others(void **state)
{
    struct store *s = *state;

    for (unsigned key = 0; key < 100; key++) {
        keep(s, key, put(s, key), copying, TENTH_OF_ROOM);
        assert_true(key < 5 || find(s, 5, copying).object);
        assert_true(objects <= 10 && kept_stats(s).bytes_beside <= BOUND / KEPT_PART);
    }
}

static void a_lower_bound_drops_text_in_steps_and_no_entry(void **state)
{
    struct store *s = *state;

    store_set_bound(s, ROOMY, 0);
    for (unsigned key = 0; key < 3 * CHORE_STEP; key++)
        keep(s, key, put_value(s, key, VALUE_STR, span_of(large, sizeof large)), copying, 4000);
    store_set_bound(s, shelf_bytes(s), 0);
    shelf_let_go(s);
    assert_int_equal(objects, 2 * CHORE_STEP);
    while (store_do_chores(s, 0))
        ;
    assert_int_equal(kept_stats(s).bytes_spare, 0);
    assert_int_equal(shelf_entries(s), 3 * CHORE_STEP);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_object_belongs_to_the_value_that_it_was_made_of),
        TEST(a_small_value_is_known_by_its_bytes_and_type),
        TEST(readonly_readers_have_an_object_of_their_own),
        TEST(only_text_takes_spare_memory_and_a_refusal_is_remembered),
        TEST(objects_are_wanted_less_while_the_room_is_crowded),
        TEST(an_object_that_is_hit_outlives_the_others),
        TEST(a_lower_bound_drops_text_in_steps_and_no_entry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
