/* Windows between real nodes: threads read while another writes, so that the sanitizers see the whole path. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "tests/support/shell_nodes.h"

#define COUNT 3
#define WRITES 600u
#define VALUE_WORDS 500u        /* so the writes fill the owner's ring twice */

static const struct peerage_ask session = {.key = "(sessions=ann", .key_bytes = sizeof "(sessions=ann" - 1};
static peerage *nodes[COUNT];
static atomic_uint_fast64_t confirmed;      /* the number of the last write that has returned */
static atomic_uint wrong_reads;

/* Write a value that has the number in each of its words. */
static void write_number(peerage *node, uint64_t number)
{
    uint64_t value[VALUE_WORDS];
    struct peerage_item item = {.at = value, .bytes = sizeof value, .ttl_ms = 600000};
    struct peerage_change set = {.verb = PEERAGE_SET, .item = &item};
    struct peerage_report report;

    for (unsigned i = 0; i < VALUE_WORDS; i++)
        value[i] = number;
    assert_int_equal(peerage_change(node, &session, &set, &report, NULL, NULL), 0);
    peerage_report_free(&report);
    confirmed = number;
}

/* Read the value, and count it if it is missing, torn, or older than a write that had returned before. */
static void check_read(peerage *node)
{
    uint64_t at_least = confirmed, value[VALUE_WORDS] = {0};
    struct peerage_answer answer;

    peerage_ask(node, &session, &answer, NULL, NULL);
    if (answer.kind == PEERAGE_VALUE && answer.bytes == sizeof value)
        memcpy(value, answer.at, sizeof value);
    wrong_reads += value[0] < at_least || value[0] != value[VALUE_WORDS - 1];
    peerage_blob_free(answer.blob);
}

static void *keep_reading(void *node)
{
    for (unsigned reads = 1; confirmed < WRITES; reads++) {
        check_read(node);
        if (reads % 16 == 0)
            nodes_sleep_ms(1);
    }
    return NULL;
}

static bool hits_a_window(void)
{
    double before = nodes_stats_of(nodes, COUNT, "hits_window");

    for (int i = 0; i < COUNT; i++)
        check_read(nodes[i]);
    return nodes_stats_of(nodes, COUNT, "hits_window") > before;
}

static void no_read_is_torn_or_older_than_a_confirmed_write(void **state)
{
    struct peerage_options options;
    pthread_t readers[COUNT];

    (void)state;
#ifndef __linux__
    skip();
#endif
    nodes_options(&options);
    nodes_fleet(nodes, COUNT, &options);
    write_number(nodes[0], 1);
    NODES_UNTIL(hits_a_window());
    for (int i = 0; i < COUNT; i++)
        assert_int_equal(pthread_create(&readers[i], NULL, keep_reading, nodes[i]), 0);
    for (uint64_t number = 2; number <= WRITES; number++) {
        write_number(nodes[number % COUNT], number);
        for (int i = 0; i < 2 * COUNT; i++)
            check_read(nodes[i % COUNT]);
    }
    for (int i = 0; i < COUNT; i++)
        pthread_join(readers[i], NULL);
    assert_int_equal(wrong_reads, 0);
    assert_true(nodes_stats_of(nodes, COUNT, "hits_window") > WRITES / 10.0);
    for (int i = 0; i < COUNT; i++)
        peerage_free(nodes[i]);
}

/* Misses and adds. */

static atomic_uint_fast64_t begun;          /* the number of the last write that has begun */

static bool changes(peerage *node, struct peerage_change change)
{
    struct peerage_report report;

    assert_int_equal(peerage_change(node, &session, &change, &report, NULL, NULL), 0);
    bool has_changed = report.changed;
    peerage_report_free(&report);
    return has_changed;
}

/* Each odd write adds the key, and each even one deletes it. A read between two writes must see what the first left. */
static void check_presence(peerage *node)
{
    uint64_t last = confirmed;
    struct peerage_answer answer;

    peerage_ask(node, &session, &answer, NULL, NULL);
    wrong_reads += begun == last && answer.kind != (last % 2 ? PEERAGE_VALUE : PEERAGE_MISS);
    peerage_blob_free(answer.blob);
}

static void *keep_checking_presence(void *node)
{
    for (unsigned reads = 1; confirmed < WRITES; reads++) {
        check_presence(node);
        if (reads % 16 == 0)
            nodes_sleep_ms(1);
    }
    return NULL;
}

static bool misses_in_windows(void)
{
    for (int i = 0; i < COUNT; i++)
        check_presence(nodes[i]);
    return nodes_stats_of(nodes, COUNT, "misses_window") > 0;
}

static void no_miss_is_false_and_no_add_wrong(void **state)
{
    struct peerage_item item = {.at = "in", .bytes = 2, .ttl_ms = 600000};
    struct peerage_change add = {.verb = PEERAGE_ADD, .item = &item};
    struct peerage_options options;
    pthread_t readers[COUNT];

    (void)state;
#ifndef __linux__
    skip();
#endif
    confirmed = 0;
    wrong_reads = 0;
    nodes_options(&options);
    nodes_fleet(nodes, COUNT, &options);
    NODES_UNTIL(misses_in_windows());
    for (int i = 0; i < COUNT; i++)
        assert_int_equal(pthread_create(&readers[i], NULL, keep_checking_presence, nodes[i]), 0);
    for (uint64_t number = 1; number <= WRITES; number++) {
        begun = number;
        if (number % 2)
            assert_true(changes(nodes[number % COUNT], add));
        else
            changes(nodes[number % COUNT], (struct peerage_change){.verb = PEERAGE_DELETE});
        confirmed = number;
        for (int i = 0; i < COUNT; i++) {
            check_presence(nodes[i]);
            assert_false(number % 2 && changes(nodes[i], add));
        }
    }
    for (int i = 0; i < COUNT; i++)
        pthread_join(readers[i], NULL);
    assert_int_equal(wrong_reads, 0);
    assert_true(nodes_stats_of(nodes, COUNT, "adds_window") > 0);
    for (int i = 0; i < COUNT; i++)
        peerage_free(nodes[i]);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_read_is_torn_or_older_than_a_confirmed_write),
        cmocka_unit_test(no_miss_is_false_and_no_add_wrong),
    };

    nodes_child_main(argc, argv);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
