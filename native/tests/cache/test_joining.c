/* A worker joins while another one hears no gossip, and so does not tell it of writes (core/membership/join.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/base/limits.h"
#include "sim/fleet_gossip.h"

#define TTL_MS 3600000u
#define SETTLE_MS 8000u
#define KEYS 24u                /* enough keys that each worker owns some */
#define DEAF 1u
#define JOINER 4u
#define OLD ((1u << JOINER) - 1)

static struct fleet *running_fleet(const unsigned *hosts)
{
    struct fleet_config config = {.nodes = JOINER + 1, .latency_ms = 1, .timeout_ms = 250, .load_timeout_ms = 10000,
                                  .backup = true, .windows = UINT32_MAX, .ring_bytes = 4096, .seed = 1};
    struct fleet *f = fleet_on_hosts(&config, hosts, NULL);

    fleet_boot(f, OLD);
    fleet_run(f, SETTLE_MS);
    return f;
}

static void await(struct fleet *f, const bool *done)
{
    for (unsigned ms = 0; !*done && ms < 10000; ms++)
        fleet_run(f, 1);
    assert_true(*done);
}

static const char *read_at(struct fleet *f, unsigned node, const char *key)
{
    const struct fleet_ask *read = fleet_ask(f, node, key, 0, TTL_MS, 0);

    await(f, &read->done);
    return read->value;
}

static const struct member_list *members_of(struct fleet *f, unsigned node) { return cache_members(node_cache(fleet_node(f, node))); }

/* Return the key with this number, in a buffer that the next call overwrites. Each key has a tag of its own. */
static const char *key_of(unsigned number)
{
    static char key[32];

    snprintf(key, sizeof key, "pages=%u+pages:%u", number, number);
    return key;
}

static void set_all(struct fleet *f)
{
    for (unsigned k = 0; k < KEYS; k++)
        await(f, &fleet_set(f, 0, key_of(k), "old", TTL_MS)->done);
}

/* Delete each key, or invalidate its tag, just after the joiner has read it. */
static void check_writes_of_deaf_worker(struct fleet *f)
{
    for (unsigned k = 0; k < KEYS; k++) {
        const char *key = key_of(k);
        assert_string_equal(read_at(f, JOINER, key), "old");
        await(f, &(k % 4 == 3 ? fleet_mark(f, DEAF, strchr(key, '+') + 1) : fleet_delete(f, DEAF, key))->done);
        assert_string_equal(read_at(f, JOINER, key), "");
    }
}

static void a_joiner_serves_no_deleted_value_while_an_owner_does_not_list_it(void **state)
{
    static const unsigned sites[][JOINER + 1] = {{0, 0, 0, 0, 0}, {0, 0, 1, 1, 1}};

    (void)state;
    for (unsigned site = 0; site < ARRAY_COUNT(sites); site++) {
        struct fleet *f = running_fleet(sites[site]);
        set_all(f);
        fleet_stall_gossip(f, DEAF, 2900);
        fleet_boot(f, 1u << JOINER);
        fleet_run(f, 2 * JOINING_MS);
        check_writes_of_deaf_worker(f);
        assert_int_equal(members_of(f, DEAF)->count, JOINER);
        assert_int_equal(members_of(f, JOINER)->phase, PHASE_JOINING);
        fleet_run(f, SETTLE_MS);
        assert_int_equal(members_of(f, JOINER)->phase, PHASE_READY);
        set_all(f);
        check_writes_of_deaf_worker(f);
        fleet_free(f);
    }
}

static void a_worker_that_answers_no_request_does_not_hold_a_joiner_up(void **state)
{
    struct fleet *f = running_fleet((const unsigned[JOINER + 1]){0});

    (void)state;
    fleet_stall_requests(f, 1u << DEAF, 60000);
    fleet_boot(f, 1u << JOINER);
    fleet_run(f, 2 * JOINING_MS);
    assert_int_equal(members_of(f, JOINER)->phase, PHASE_READY);
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_joiner_serves_no_deleted_value_while_an_owner_does_not_list_it),
        cmocka_unit_test(a_worker_that_answers_no_request_does_not_hold_a_joiner_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
