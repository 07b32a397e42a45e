/* Tests posts, claims and latches between real nodes. Threads keep reading while all nodes write or load, so that the
 * sanitizers see the whole path. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/support/shell_nodes.h"

#define COUNT 4
#define WRITES 1500u
#define COLD_KEYS 1000u
#define TOKENS 1000u
#define CLAIMABLE "pages:peerage.http:="

static peerage *nodes[COUNT];
static const char *key;
static atomic_uint_fast64_t source;         /* what a load returns. It rises before each write */
static atomic_uint_fast64_t confirmed;      /* `source` at the last write that has returned */
static atomic_uint wrong_reads, hits_again, loads_of[COLD_KEYS], adds_of[TOKENS], deletes_of[TOKENS];

/* The last local hit of one reader. */
struct last_hit {
    uint64_t number, generation, until_ms;
};

static uint64_t load(peerage *node, uint64_t load_id)
{
    uint64_t number = source;
    struct peerage_item item = {.at = &number, .bytes = sizeof number, .ttl_ms = 600000};

    peerage_finish(node, load_id, &item, 1);
    return number;
}

/* Read as a cached function does: without the lock, from the store, or from others. */
static uint64_t read_number(peerage *node, struct last_hit *last)
{
    struct peerage_answer answer;
    uint64_t number = 0;

    if (peerage_hit_again(node, last->generation, last->until_ms)) {
        hits_again++;
        return last->number;
    }
    bool is_local = peerage_get(node, key, strlen(key), &answer) == 1;
    if (!is_local)
        answer = nodes_ask(node, key, PEERAGE_LOADS);
    if (answer.kind == PEERAGE_LOAD)
        return load(node, answer.load_id);
    if (answer.kind == PEERAGE_VALUE && answer.bytes == sizeof number)
        memcpy(&number, answer.at, sizeof number);
    if (is_local)
        *last = (struct last_hit){number, answer.generation, answer.until_ms};
    peerage_blob_free(answer.blob);
    return number;
}

static void *keep_reading(void *node)
{
    struct last_hit last = {0};

    for (unsigned reads = 1; confirmed < WRITES; reads++) {
        uint64_t at_least = confirmed;
        wrong_reads += read_number(node, &last) < at_least;
        if (reads % 64 == 0)
            nodes_sleep_ms(1);
    }
    return NULL;
}

/* Delete the key through its owner or without it, or clear the key's cache. */
static void invalidate(peerage *node, uint64_t number)
{
    const struct peerage_ask names[] = {
        {.key = key, .key_bytes = strlen(key)},
        {.key = key, .key_bytes = strlen(key), .flags = PEERAGE_HASTY | PEERAGE_NO_ADDRESSES},
        {.key = "pages", .key_bytes = 5, .channel = PEERAGE_MARKS, .channel_bytes = PEERAGE_MARKS_BYTES},
    };
    const struct peerage_ask *name = &names[number % 3];
    struct peerage_change change = {.verb = name->channel ? PEERAGE_DELETE_CHANNEL : PEERAGE_DELETE};
    struct peerage_report report;

    source = number;
    assert_int_equal(peerage_change(node, name, &change, &report, NULL, NULL), 0);
    assert_int_equal(report.unreached_count, 0);
    peerage_report_free(&report);
    confirmed = number;
}

static bool has_posted(void)
{
    invalidate(nodes[0], 1);
    return nodes_stats_of(nodes, COUNT, "writes_posted") > 0;
}

static bool has_claimed(void)
{
    static unsigned tries;
    char cold[64];

    snprintf(cold, sizeof cold, CLAIMABLE "first%u", tries++);
    assert_int_equal(nodes_ask_or_load(nodes[0], cold, cold).kind, PEERAGE_LOAD);
    return nodes_stats_of(nodes, COUNT, "loads_claimed") > 0;
}

static void start_fleet(const char *written_key)
{
    struct peerage_options options;

#ifndef __linux__
    skip();
#endif
    key = written_key;
    nodes_options(&options);
    nodes_fleet(nodes, COUNT, &options);
    NODES_UNTIL(key ? has_posted() : has_claimed());
}

static void free_fleet(void)
{
    for (int i = 0; i < COUNT; i++)
        peerage_free(nodes[i]);
}

static void read_during_writes(void)
{
    pthread_t readers[COUNT];

    for (int i = 0; i < COUNT; i++)
        assert_int_equal(pthread_create(&readers[i], NULL, keep_reading, nodes[i]), 0);
    for (uint64_t number = 2; number <= WRITES; number++) {
        invalidate(nodes[number % COUNT], number);
        if (number % 4 == 0)
            nodes_sleep_ms(1);
    }
    for (int i = 0; i < COUNT; i++)
        pthread_join(readers[i], NULL);
    assert_int_equal(wrong_reads, 0);
}

static void no_hit_is_older_than_a_write_that_has_returned(void **state)
{
    (void)state;
    start_fleet("pages=home");
    read_during_writes();
    assert_true(hits_again > 0);
    assert_true(nodes_stats_of(nodes, COUNT, "writes_posted") > WRITES / 10.0);
    free_fleet();
}

static void nor_is_a_claimed_result(void **state)
{
    (void)state;
    start_fleet(CLAIMABLE "home");
    read_during_writes();
    assert_true(nodes_stats_of(nodes, COUNT, "loads_claimed") > 0);
    free_fleet();
}

static void *ask_for_cold_keys(void *node)
{
    char cold[64];

    for (unsigned n = 0; n < COLD_KEYS; n++) {
        snprintf(cold, sizeof cold, CLAIMABLE "%u", n);
        struct peerage_answer answer = nodes_ask_or_load(node, cold, cold);
        if (answer.kind == PEERAGE_LOAD)
            loads_of[n]++;
        else
            wrong_reads += !nodes_is(&answer, cold);
    }
    return NULL;
}

static void nodes_that_race_for_cold_keys_load_each_once(void **state)
{
    pthread_t askers[COUNT];

    (void)state;
    start_fleet(NULL);      /* after a write, new nodes would claim nothing for a while */
    for (int i = 0; i < COUNT; i++)
        assert_int_equal(pthread_create(&askers[i], NULL, ask_for_cold_keys, nodes[i]), 0);
    for (int i = 0; i < COUNT; i++)
        pthread_join(askers[i], NULL);
    assert_int_equal(wrong_reads, 0);
    for (unsigned n = 0; n < COLD_KEYS; n++)
        assert_int_equal(loads_of[n], 1);
    assert_true(nodes_stats_of(nodes, COUNT, "loads_claimed") > 1);
    free_fleet();
}

/* Add or delete a token, and return whether that has changed it. */
static bool change_token(peerage *node, int verb, const char *name, unsigned number)
{
    char token[64];
    struct peerage_ask ask = {.key = token, .key_bytes = (size_t)snprintf(token, sizeof token, "(tokens=%s%u", name, number)};
    struct peerage_item item = {.at = &number, .bytes = sizeof number, .ttl_ms = 600000};
    struct peerage_change change = {.verb = verb, .item = verb == PEERAGE_ADD ? &item : NULL};
    struct peerage_report report;

    wrong_reads += peerage_change(node, &ask, &change, &report, NULL, NULL) != 0;
    bool has_changed = verb == PEERAGE_ADD ? report.changed : report.existed;
    peerage_report_free(&report);
    struct peerage_answer answer = nodes_ask(node, token, 0);
    wrong_reads += (answer.kind == PEERAGE_VALUE) != (verb == PEERAGE_ADD);
    peerage_blob_free(answer.blob);
    return has_changed;
}

static bool has_latched(void)
{
    static unsigned tries;

    change_token(nodes[0], PEERAGE_ADD, "first", tries++);
    return nodes_stats_of(nodes, COUNT, "writes_latched") > 0;
}

static void *add_tokens(void *node)
{
    for (unsigned n = 0; n < TOKENS; n++)
        adds_of[n] += change_token(node, PEERAGE_ADD, "", n);
    return NULL;
}

static void *delete_tokens(void *node)
{
    for (unsigned n = 0; n < TOKENS; n++)
        deletes_of[n] += change_token(node, PEERAGE_DELETE, "", n);
    return NULL;
}

static void race(void *(*work)(void *))
{
    pthread_t threads[2 * COUNT];

    for (int i = 0; i < 2 * COUNT; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, work, nodes[i % COUNT]), 0);
    for (int i = 0; i < 2 * COUNT; i++)
        pthread_join(threads[i], NULL);
}

static void of_the_nodes_that_race_for_a_token_one_adds_and_one_deletes_it(void **state)
{
    (void)state;
    start_fleet("pages=home");
    NODES_UNTIL(has_latched());
    race(add_tokens);
    race(delete_tokens);
    assert_int_equal(wrong_reads, 0);
    for (unsigned n = 0; n < TOKENS; n++)
        assert_true(adds_of[n] == 1 && deletes_of[n] == 1);
    assert_true(nodes_stats_of(nodes, COUNT, "writes_latched") > TOKENS / 10.0);
    free_fleet();
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_hit_is_older_than_a_write_that_has_returned),
        cmocka_unit_test(nor_is_a_claimed_result),
        cmocka_unit_test(nodes_that_race_for_cold_keys_load_each_once),
        cmocka_unit_test(of_the_nodes_that_race_for_a_token_one_adds_and_one_deletes_it),
    };

    nodes_child_main(argc, argv);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
