/* Tests when a posted delete of function results may return before it is in the journal (core/replication/wal.h). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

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

/* Stop all workers gracefully, so that they save their results, and start them again. */
static void restart(struct fleet *f)
{
    fleet_shut_down(f, ALL);
    while (fleet_running(f))
        fleet_run(f, 20);
    fleet_boot(f, ALL);
}

/* A worker stalls at each of its changes of the disk in turn, so the files of results last beyond their recovery. */
static void a_crash_after_the_delete_restores_no_saved_result(void **state)
{
    struct fleet *f = with_result();

    (void)state;
    restart(f);
    assert_true(is_cached(f));
    fleet_free(f);
    for (unsigned effects = 0; effects < 12; effects++) {
        for (uint32_t after_ms = 1000; after_ms <= 1400; after_ms += 20) {
            f = with_result();
            restart(f);
            fleet_journal_trap(f, 2, effects, 300);
            fleet_run(f, after_ms);
            await(f, &fleet_write(f, 0, &of_results)->done);
            fleet_journal_untrap(f);
            fleet_crash(f, ALL);
            fleet_boot(f, ALL);
            assert_false(is_cached(f));
            fleet_free(f);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(without_saved_results_the_record_follows_later),
        cmocka_unit_test(a_delete_that_may_end_a_set_value_waits_for_its_record),
        cmocka_unit_test(a_crash_after_the_delete_restores_no_saved_result),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
