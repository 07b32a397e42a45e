/* Tests that the store's large jobs go in bounded steps, and that nobody sees what they have yet to remove. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/base/errors.h"
#include "core/ownership/view.h"
#include "core/store/chores.h"
#include "core/store/versions.h"
#include "tests/support/shelf.h"

#define MANY (5 * CHORE_STEP)
#define BOUND_BYTES (64u << 20)

enum kind { LOADED = 0, COPY = 1, SET = 2 };

static const uint8_t hash_key[16];

static struct span key(unsigned number)
{
    static char text[16];

    snprintf(text, sizeof text, "k%06u", number);
    return span_text(text);
}

static int put(struct store *s, unsigned number, unsigned kind)
{
    struct store_item item = shelf_item(key(number), span_text("value"));

    item.is_copy = kind & COPY;
    item.is_set = kind & SET;
    return store_put(s, &item, 0);
}

static struct store *store_with(unsigned kind, uint64_t *due_ms)
{
    struct store *s = store_new(BOUND_BYTES, hash_key);

    for (unsigned i = 0; i < MANY; i++)
        assert_int_equal(put(s, i, kind), ERR_OK);
    *due_ms = NEVER_MS;
    store_report_chores(s, due_ms);
    return s;
}

static struct store_stats stats_of(const struct store *s)
{
    struct store_stats stats;

    store_stats(s, &stats);
    return stats;
}

static unsigned finish(struct store *s, uint64_t now_ms)
{
    unsigned steps = 1;

    while (store_do_chores(s, now_ms))
        assert_true(++steps < MANY);
    return steps;
}

static void dropped_copies_are_gone_at_once_and_freed_in_steps(void **state)
{
    struct view view = {.settled = true};
    struct store_hit hit;
    struct span walked;
    uint64_t due_ms, hash;
    struct store *s = store_with(COPY | SET, &due_ms);

    (void)state;
    assert_int_equal(put(s, MANY, SET), ERR_OK);
    store_drop_copies(s, &view);
    assert_int_equal(due_ms, 0);
    assert_int_equal(stats_of(s).entries, MANY + 1 - CHORE_STEP);
    assert_false(shelf_has(s, key(MANY - 1)));
    assert_false(store_peek(s, key(MANY - 2), 0, &hit));
    store_set_copy(s, key(MANY - 3), false);
    assert_false(shelf_has(s, key(MANY - 3)));
    uint64_t cursor = 0;
    for (unsigned i = 0; i < 100; i++) {
        cursor = store_walk(s, cursor, 0, &walked, &hash, &hit);
        assert_true(hit.gone || !hit.is_copy);
    }
    assert_int_equal(put(s, MANY + 1, COPY), ERR_FULL);
    assert_int_equal(finish(s, 0), 4);
    assert_int_equal(stats_of(s).entries, 1);
    assert_int_equal(put(s, MANY + 1, COPY), ERR_OK);
    assert_true(shelf_has(s, key(MANY + 1)) && shelf_has(s, key(MANY)));
    shelf_bytes(s);
    store_free(s);
}

static void a_backup_stays_only_while_the_placement_does(void **state)
{
    static struct member_list other = {.placement = 1, .self = -1};
    struct view view = {.settled = true};
    struct store_hit hit;
    uint64_t due_ms;
    struct store *s = store_with(COPY, &due_ms);

    (void)state;
    store_drop_copies(s, &view);
    assert_true(store_peek(s, key(MANY - 1), 0, &hit) && !hit.is_copy);
    view.list = &other;
    assert_false(store_peek(s, key(MANY - 2), 0, &hit));
    finish(s, 0);
    assert_int_equal(stats_of(s).entries, CHORE_STEP + 1);
    store_free(s);
}

static void a_cleared_store_is_empty_at_once_and_keeps_its_bound(void **state)
{
    uint64_t due_ms;
    struct store *s = store_with(SET, &due_ms);
    uint64_t bound = stats_of(s).bytes;

    (void)state;
    store_set_bound(s, bound, 0);
    store_clear(s);
    assert_int_equal(due_ms, 0);
    assert_int_equal(stats_of(s).entries, 0);
    assert_true(stats_of(s).bytes > bound / 2);
    assert_false(shelf_has(s, key(MANY - 1)));
    for (unsigned i = 0; i < MANY / 2; i++) {
        assert_int_equal(put(s, i, SET), ERR_OK);
        assert_true(stats_of(s).bytes <= bound);
    }
    finish(s, 0);
    assert_int_equal(stats_of(s).entries, MANY / 2);
    assert_int_equal(stats_of(s).evicted, 0);
    shelf_bytes(s);
    store_clear(s);
    store_free(s);              /* with chores left */
}

static void a_lower_bound_comes_in_steps_and_refuses_no_write(void **state)
{
    uint64_t due_ms;
    struct store *s = store_with(SET, &due_ms);
    uint64_t bound = stats_of(s).bytes / 16;

    (void)state;
    store_set_bound(s, bound, 0);
    assert_int_equal(due_ms, 0);
    assert_int_equal(stats_of(s).evicted, CHORE_STEP);
    assert_int_equal(put(s, MANY, SET), ERR_OK);
    assert_in_range(stats_of(s).evicted, CHORE_STEP, CHORE_STEP + 32);
    assert_int_equal(finish(s, 0), 4);
    assert_int_equal(stats_of(s).bytes_max, bound);
    assert_true(shelf_bytes(s) <= bound && shelf_has(s, key(MANY)));
    store_free(s);
}

static void bury(struct store *s, unsigned number, uint64_t now_ms)
{
    store_bury(s, &(struct tombstone){key(number), 0, 2, now_ms, false}, true, now_ms);
}

static void an_overdraft_of_tombstones_ends_in_steps(void **state)
{
    struct store *s = store_new(BOUND_BYTES, hash_key);
    struct tombstones *all = store_tombstones(s, true);
    uint64_t due_ms = NEVER_MS;

    (void)state;
    store_report_chores(s, &due_ms);
    all->overdraft_until_ms = 100;
    for (unsigned i = 0; i < MANY; i++)
        bury(s, i, 1);
    all->bytes_max = all->bytes / 4 + 1000;
    bury(s, MANY, 99);
    assert_true(all->forgotten_ms == 0 && due_ms == NEVER_MS);
    bury(s, MANY + 1, 100);
    assert_true(all->all.count == MANY + 1 && all->forgotten_ms == 1 && due_ms == 0);
    assert_int_equal(finish(s, 100), 4);
    assert_in_range(all->bytes, all->bytes_max - 200, all->bytes_max);
    assert_int_equal(store_last_write(s, key(MANY), 0, 100).version, 2);

    store_clear_tombstones(s);
    assert_int_equal(store_last_write(s, key(MANY), 0, 100).version, 0);
    assert_true(all->bytes == 0 && !tombstones_next(all, TOMBSTONES_HANDOFF));
    store_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(dropped_copies_are_gone_at_once_and_freed_in_steps),
        cmocka_unit_test(a_backup_stays_only_while_the_placement_does),
        cmocka_unit_test(a_cleared_store_is_empty_at_once_and_keeps_its_bound),
        cmocka_unit_test(a_lower_bound_comes_in_steps_and_refuses_no_write),
        cmocka_unit_test(an_overdraft_of_tombstones_ends_in_steps),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
