/* Tests of which requests wait for the journal's files, and for how long. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "sim/fleet_gossip.h"
#include "sim/fleet_journal.h"

#define WORKER 1u
#define GUEST 2u
#define KEY "(session"
#define TTL_MS 3600000u
#define LOAD_TIMEOUT_MS 3000u
#define SETTLE_MS 8000u

static struct fleet *one_worker(uint64_t seed, struct fleet_journal_config **journal)
{
    static const unsigned hosts[] = {0, 0};
    struct fleet_config config = {.nodes = 2, .latency_ms = 1, .spread_ms = 2, .load_ms = 1, .timeout_ms = 250,
                                  .load_timeout_ms = LOAD_TIMEOUT_MS, .horizon_ms = 60000, .seed = seed};
    struct fleet *f = fleet_on_hosts(&config, hosts, NULL);

    *journal = fleet_journal_enable(f, &(struct fleet_journal_config){.nodes = WORKER | GUEST});
    fleet_boot(f, WORKER);
    fleet_run(f, SETTLE_MS);
    return f;
}

/* The guest owns the key for a moment, and leaves the recovery to the new worker. */
static void a_guest_finds_its_own_set_while_a_new_worker_recovers(void **state)
{
    struct fleet_journal_config *journal;

    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct fleet *f = one_worker(seed, &journal);
        fleet_boot_guests(f, GUEST);
        fleet_run(f, SETTLE_MS);
        fleet_set(f, 1, KEY, "in", TTL_MS);
        fleet_run(f, 1000);
        fleet_shut_down(f, WORKER);
        fleet_run(f, (uint32_t)(seed % 4));
        fleet_crash(f, fleet_running(f) & WORKER);
        fleet_boot(f, WORKER);
        const struct fleet_ask *read = fleet_ask(f, 1, KEY, FLEET_LOADS, TTL_MS, 0);
        fleet_run(f, SETTLE_MS);
        assert_string_equal(read->value, "in");
        fleet_free(f);
    }
}

/* Each append takes less than half of PEER_LOAD_TIMEOUT, but a write also waits for the one before its own. */
static void a_slow_disk_keeps_the_journal(void **state)
{
    struct fleet_journal_config *journal;
    struct fleet *f = one_worker(1, &journal);

    (void)state;
    fleet_set(f, 0, KEY, "opens the log", TTL_MS);
    fleet_run(f, 1000);
    journal->slow_ms = LOAD_TIMEOUT_MS / 2 - 100;
    for (unsigned i = 0; i < 200; i++) {
        fleet_set(f, 0, KEY, "in", TTL_MS);
        fleet_run(f, 100);
    }
    assert_int_equal(fleet_journal_news(f, NEWS_HANGS), 0);
    journal->slow_ms = 1000 * LOAD_TIMEOUT_MS;
    fleet_run(f, LOAD_TIMEOUT_MS);
    const struct fleet_change *set = fleet_set(f, 0, KEY, "hangs", TTL_MS);
    fleet_run(f, LOAD_TIMEOUT_MS / 2 + 100);
    assert_true(set->done);
    assert_int_equal(fleet_journal_stats(f, 0).state, JOURNAL_FAILING);
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_guest_finds_its_own_set_while_a_new_worker_recovers),
        cmocka_unit_test(a_slow_disk_keeps_the_journal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
