/* Tests that joined copies belong to one manifest, stay within the bound, and cost no entry its place. */
#include "core/store/chores.h"
#include "core/store/joined.h"
#include "tests/support/shelf.h"

#define BOUND (1u << 20)
#define PIECES 12u

static const uint8_t filler[8000];
static unsigned objects;

static void release(void *object) { --*(unsigned *)object; }

static struct joined_name name_of(const char *key, const char *manifest)
{
    return (struct joined_name){span_text(key), span_text(manifest), false};
}

/* Add a joined copy whose pieces have the keys of shelf_key. */
static bool add(struct store *s, struct joined_name name, size_t bytes)
{
    struct joined_pieces pieces = {span_text("pages=key:"), PIECES, VALUE_PLAIN};
    bool is_taken = joined_add(s, &name, &pieces, &(struct kept_object){&objects, bytes, release}, 0);

    objects += is_taken;
    while (kept_trim(s))
        ;
    shelf_let_go(s);
    return is_taken;
}

static bool hits(struct store *s, struct joined_name name, uint64_t now_ms)
{
    bool is_found = joined_find(s, &name, now_ms).object;

    shelf_let_go(s);
    return is_found;
}

static void put(struct store *s, unsigned key)
{
    struct store_item item = shelf_item(shelf_key(key), span_of(filler, sizeof filler));

    item.is_set = true;
    assert_int_equal(shelf_put(s, &item, 0), ERR_OK);
}

static size_t take_due(struct store *s, uint64_t now_ms)
{
    uint8_t manifest[STORE_INLINE_BYTES_MAX];
    size_t bytes = joined_take_due(s, now_ms, manifest);

    shelf_let_go(s);
    return bytes;
}

static void a_copy_serves_one_manifest_and_one_kind_of_reader(void **state)
{
    struct store *s = store_new(BOUND, shelf_hash_key);
    struct joined_name readonly = name_of("a", "first");

    (void)state;
    readonly.is_readonly = true;
    assert_true(add(s, name_of("a", "first"), 1000) && add(s, name_of("b", "first"), 1000));
    assert_true(hits(s, name_of("a", "first"), 0) && !hits(s, readonly, 0));
    assert_false(hits(s, name_of("a", "second"), 0));
    assert_int_equal(objects, 1);
    assert_false(add(s, name_of("c", "first"), BOUND));
    store_free(s);
    assert_int_equal(objects, 0);
}

static void pieces_elsewhere_are_due_after_a_hit_and_an_unused_copy_goes(void **state)
{
    struct store *s = store_new(BOUND, shelf_hash_key);

    (void)state;
    assert_true(add(s, name_of("a", "first"), 1000) && !take_due(s, 5000));
    assert_true(hits(s, name_of("a", "first"), 5000));
    assert_true(take_due(s, 6000) && !take_due(s, 9000) && objects == 1);
    assert_true(!take_due(s, 70000) && objects == 0);
    put(s, PIECES - 1);
    assert_true(add(s, name_of("a", "first"), 1000) && !take_due(s, 70000) && objects == 1);
    store_delete(s, shelf_key(PIECES - 1));
    assert_true(!take_due(s, 70000) && objects == 0);
    store_free(s);
}

/* The reader of the second store has no copy, and reads the pieces at each hit. */
static void the_store_evicts_as_it_would_without_copies(void **state)
{
    struct store *s = store_new(BOUND, shelf_hash_key), *plain = store_new(BOUND, shelf_hash_key);
    struct store_hit hit;
    unsigned copy_hits = 0;

    (void)state;
    for (unsigned key = 0; key < 400; key++) {
        put(s, key);
        put(plain, key);
        assert_true(shelf_bytes(s) + kept_stats(s).bytes_spare <= BOUND);
        if (key % 30 != PIECES)
            continue;
        bool has_copy = hits(s, name_of("a", "first"), 0);
        for (unsigned piece = 0; piece < PIECES; piece++)
            assert_true(store_get(plain, shelf_key(piece), 0, false, &hit) &&
                        (has_copy || store_get(s, shelf_key(piece), 0, false, &hit)));
        copy_hits += has_copy;
        if (!has_copy)
            add(s, name_of("a", "first"), PIECES * sizeof filler);
    }
    for (unsigned key = 0; key < 400; key++)
        assert_int_equal(shelf_has(s, shelf_key(key)), shelf_has(plain, shelf_key(key)));
    assert_true(copy_hits > 0 && objects == 0);
    store_free(s);
    store_free(plain);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_copy_serves_one_manifest_and_one_kind_of_reader),
        cmocka_unit_test(pieces_elsewhere_are_due_after_a_hit_and_an_unused_copy_goes),
        cmocka_unit_test(the_store_evicts_as_it_would_without_copies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
