/* The format of a window: what a reader finds while the writer replaces, hides and overwrites records. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/store/window.h"

#define BYTES (16u << 10)
#define NODE_ID 7u
#define VALUE_BYTES 120u

struct ends {
    uint64_t memory[BYTES / sizeof(uint64_t)];
    struct window writer, reader;
    atomic_bool stops;
};

static struct ends ends;

static int create(void **state)
{
    (void)state;
    memset(&ends, 0, sizeof ends);
    window_create(&ends.writer, ends.memory, BYTES, NODE_ID, (struct siphash_key){1, 2});
    return !window_open(&ends.reader, ends.memory, BYTES, NODE_ID);
}

static uint32_t hash_of(const char *key) { return (uint32_t)siphash_span(&ends.writer.hash_key, span_text(key)); }

/* Every byte of the value is the lowest of its version. */
static void show(const char *key, uint64_t version)
{
    uint8_t value[VALUE_BYTES];

    memset(value, (uint8_t)version, sizeof value);
    window_show(&ends.writer, hash_of(key), (struct window_record){.version = version, .has_value = true},
                span_text(key), span_of(value, sizeof value));
}

static uint64_t version_of(const char *key)
{
    struct window_hit hit;

    return window_find(&ends.reader, span_text(key), &hit) ? hit.record.version : 0;
}

static void a_reader_finds_only_the_latest_record_of_a_key(void **state)
{
    (void)state;
    assert_int_equal(version_of("(a"), 0);
    show("(a", 1);
    show("(b", 2);
    show("(a", 3);
    assert_int_equal(version_of("(a"), 3);
    window_hide(&ends.writer, hash_of("(a"));
    assert_int_equal(version_of("(a"), 0);
    assert_int_equal(version_of("(b"), 2);
    window_empty(&ends.writer);
    assert_int_equal(version_of("(b"), 0);
    show("(b", 4);
    assert_int_equal(version_of("(b"), 4);
}

static void a_record_that_is_overwritten_during_a_read_is_not_intact(void **state)
{
    struct window_hit hit;

    (void)state;
    show("(a", 1);
    assert_true(window_find(&ends.reader, span_text("(a"), &hit));
    while (hit.value[0] == 1 && hit.value[VALUE_BYTES - 1] == 1)
        show("(b", 2);
    assert_false(window_is_intact(&ends.reader, &hit));
    assert_int_equal(version_of("(a"), 0);
}

static void memory_of_another_node_format_or_size_is_refused(void **state)
{
    struct window other;

    (void)state;
    assert_false(window_open(&other, ends.memory, BYTES, NODE_ID + 1));
    assert_false(window_open(&other, ends.memory, BYTES - 8, NODE_ID));
    assert_false(window_open(&other, ends.memory, 8, NODE_ID));
    ends.writer.head->format++;
    assert_false(window_open(&other, ends.memory, BYTES, NODE_ID));
}

static void *keep_writing(void *unused)
{
    char key[16];

    for (uint64_t version = 1; !ends.stops; version++) {
        snprintf(key, sizeof key, "(%u", (unsigned)(version % 76));     /* about as many as the ring holds */
        show(key, version);
    }
    return unused;
}

static void a_reader_never_takes_a_torn_value_from_a_running_writer(void **state)
{
    uint8_t copy[VALUE_BYTES];
    struct window_hit hit;
    pthread_t writer;
    unsigned torn = 0;

    (void)state;
    assert_int_equal(pthread_create(&writer, NULL, keep_writing, NULL), 0);
    for (unsigned hits = 0; hits < 500000;) {
        if (!window_find(&ends.reader, span_text("(5"), &hit) || hit.record.value_bytes != VALUE_BYTES)
            continue;
        memcpy(copy, hit.value, sizeof copy);
        if (!window_is_intact(&ends.reader, &hit))
            continue;
        hits++;
        torn += copy[0] != (uint8_t)hit.record.version || copy[VALUE_BYTES - 1] != copy[0];
    }
    ends.stops = true;
    pthread_join(writer, NULL);
    assert_int_equal(torn, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_reader_finds_only_the_latest_record_of_a_key, create),
        cmocka_unit_test_setup(a_record_that_is_overwritten_during_a_read_is_not_intact, create),
        cmocka_unit_test_setup(memory_of_another_node_format_or_size_is_refused, create),
        cmocka_unit_test_setup(a_reader_never_takes_a_torn_value_from_a_running_writer, create),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
