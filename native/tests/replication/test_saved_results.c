/* Tests when a posted delete of function results may return before it is in the journal (core/replication/wal.h). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "core/journal/names.h"
#include "core/replication/replication_state.h"
#include "sim/fleet_gossip.h"
#include "sim/fleet_journal.h"

#define KEY "upstreams:peerage.http:g1"
#define TTL_MS 3600000u
#define NODES 3u
#define ALL ((1u << NODES) - 1)

static const struct fleet_write of_results = {WRITE_DELETE, .key = KEY, .needs_no_owner = true, .has_only_results = true};
static const struct fleet_write of_any_keys = {WRITE_DELETE, .key = KEY, .needs_no_owner = true};

static void await(struct fleet *f, const bool *is_done)
{
    for (unsigned ms = 0; !*is_done && ms < 30000; ms++)
        fleet_run(f, 1);
    assert_true(*is_done);
}

static bool is_cached(struct fleet *f)
{
    const struct fleet_ask *read = fleet_ask(f, 0, KEY, 0, TTL_MS, 0);

    await(f, &read->done);
    return read->outcome != OUTCOME_MISS;
}

/* Return a settled fleet on one host, in which KEY has a result. */
static struct fleet *with_result(void)
{
    static const unsigned hosts[NODES] = {0};
    struct fleet_config config = {.nodes = NODES, .latency_ms = 1, .timeout_ms = 250, .load_timeout_ms = 10000, .horizon_ms = 60000,
                                  .windows = ALL, .ring_bytes = 4096, .seed = 1};
    struct fleet *f = fleet_on_hosts(&config, hosts, NULL);

    fleet_journal_enable(f, &(struct fleet_journal_config){.nodes = ALL});
    fleet_boot(f, ALL);
    fleet_run(f, 10000);
    await(f, &fleet_ask(f, 0, KEY, FLEET_LOADS, TTL_MS, 0)->done);
    fleet_run(f, 100);
    assert_true(is_cached(f));
    return f;
}

static bool has_appended_all(struct fleet *f)
{
    const struct wal_status *wal = wal_status(node_replication(fleet_node(f, 0)));

    return wal->done == wal->ticket;
}

static void without_saved_results_the_record_follows_later(void **state)
{
    struct fleet *f = with_result();

    (void)state;
    assert_true(fleet_write(f, 0, &of_results)->done);
    assert_false(has_appended_all(f));
    assert_false(is_cached(f));
    fleet_run(f, 1100);
    assert_true(has_appended_all(f));
    fleet_free(f);
}

static void a_delete_that_may_end_a_set_value_waits_for_its_record(void **state)
{
    struct fleet *f = with_result();
    const struct fleet_change *change = fleet_write(f, 0, &of_any_keys);

    (void)state;
    assert_false(change->done);
    await(f, &change->done);
    assert_true(has_appended_all(f));
    fleet_free(f);
}

static void find_generation(void *out, const char *path, uint64_t bytes)
{
    static const char start[] = "live/current/";

    (void)bytes;
    if (strncmp(path, start, sizeof start - 1) == 0)
        *(uint64_t *)out = strtoull(path + sizeof start - 1, NULL, 16);
}

/* A worker that has left without a handoff first has only its marker, and then a file of results. */
static void while_a_file_may_have_results_the_delete_waits_for_its_record(void **state)
{
    struct file files[] = {{FILE_MEMBER, .id = 77}, {FILE_RESULTS, .id = 77, .detail = 1, .place = PLACE_CURRENT}};

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(files); i++) {
        struct fleet *f = with_result();
        await(f, &fleet_write(f, 0, &of_any_keys)->done);
        disk_list(fleet_journal_disk(f), find_generation, &files[i].generation);
        assert_true(disk_open(fleet_journal_disk(f), names_path(&files[i]).text, PORT_CREATE) >= 0);
        fleet_run(f, 1100);
        const struct fleet_change *change = fleet_write(f, 0, &of_results);
        assert_false(change->done);
        await(f, &change->done);
        assert_true(has_appended_all(f));
        fleet_free(f);
    }
}

static void a_crash_after_the_delete_restores_no_saved_result(void **state)
{
    (void)state;
    for (uint32_t after_ms = 0; after_ms <= 2000; after_ms += 100) {
        struct fleet *f = with_result();
        fleet_shut_down(f, ALL);
        while (fleet_running(f))
            fleet_run(f, 20);
        fleet_boot(f, ALL);
        fleet_run(f, after_ms);
        assert_true(is_cached(f));
        await(f, &fleet_write(f, 0, &of_results)->done);
        fleet_crash(f, ALL);
        fleet_boot(f, ALL);
        assert_false(is_cached(f));
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(without_saved_results_the_record_follows_later),
        cmocka_unit_test(a_delete_that_may_end_a_set_value_waits_for_its_record),
        cmocka_unit_test(while_a_file_may_have_results_the_delete_waits_for_its_record),
        cmocka_unit_test(a_crash_after_the_delete_restores_no_saved_result),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
