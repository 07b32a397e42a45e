/* Tests that a result's ttl counts from the moment when its function returned, however long it then travels. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "sim/fleet.h"

#define KEY "rate"
#define TTL_MS 5000u
#define LOAD_MS 100u
#define STALL_MS 600u
#define SLACK_MS 15u

static const struct fleet_config usual = {
    .nodes = 3, .latency_ms = 1, .load_ms = LOAD_MS, .timeout_ms = 250, .load_timeout_ms = 10000, .backup = true, .seed = 1,
};

/* Return a fleet whose nodes had not heard from each other for hours, and have just exchanged one write. */
static struct fleet *fleet_after_a_write(const struct fleet_config *config)
{
    struct fleet *f = fleet_new(config);

    fleet_delete(f, fleet_rank(f, KEY, 2), KEY);
    fleet_run(f, 60000);
    return f;
}

static uint64_t expiry_at(struct fleet *f, unsigned rank)
{
    struct store_hit hit;

    assert_true(fleet_find(f, fleet_rank(f, KEY, rank), KEY, &hit));
    return hit.expires_ms;
}

/* Begin a load on the node that is no replica. Returns the time at which its function returns. */
static uint64_t begin_load(struct fleet *f, uint32_t ttl_ms)
{
    const struct fleet_ask *ask = fleet_ask(f, fleet_rank(f, KEY, 2), KEY, FLEET_LOADS, ttl_ms, 0);

    fleet_run(f, LOAD_MS / 2);
    assert_true(ask->load_began_ms);
    return ask->load_began_ms + LOAD_MS;
}

static void stall(struct fleet *f, unsigned rank, uint32_t ms)
{
    unsigned node = fleet_rank(f, KEY, rank);

    fleet_silence(f, node, true);
    fleet_run(f, ms);
    fleet_silence(f, node, false);
}

static void assert_expiry(struct fleet *f, uint64_t expires_ms)
{
    fleet_run(f, 100);
    for (unsigned rank = 0; rank < 2; rank++)
        assert_in_range(expiry_at(f, rank), expires_ms, expires_ms + SLACK_MS);
    fleet_free(f);
}

static void a_stall_of_the_owner_or_the_backup_does_not_lengthen_the_ttl(void **state)
{
    (void)state;
    for (unsigned rank = 0; rank < 2; rank++) {
        struct fleet *f = fleet_after_a_write(&usual);
        uint64_t returned_ms = begin_load(f, TTL_MS);
        stall(f, rank, rank ? 2 * LOAD_MS : STALL_MS);      /* the owner gives a PUSH up after one timeout */
        assert_expiry(f, returned_ms + TTL_MS);
    }
}

static void workers_of_one_host_need_no_recent_frame(void **state)
{
    struct fleet_config config = usual;

    (void)state;
    config.on_one_host = true;
    struct fleet *f = fleet_new(&config);
    uint64_t returned_ms = begin_load(f, TTL_MS);
    stall(f, 0, STALL_MS);
    assert_expiry(f, returned_ms + TTL_MS);
}

static void skewed_clocks_shorten_nothing(void **state)
{
    (void)state;
    for (uint32_t skew_ms = 100; skew_ms <= 10000; skew_ms *= 10) {
        struct fleet_config config = usual;
        config.skew_ms = skew_ms;
        struct fleet *f = fleet_after_a_write(&config);
        assert_expiry(f, begin_load(f, TTL_MS) + TTL_MS);
    }
}

/* The receiver's clock steps, and no frame has told the other nodes of that. */
static void a_step_of_the_receivers_clock_shortens_nothing(void **state)
{
    (void)state;
    for (unsigned rank = 0; rank < 2; rank++) {
        struct fleet *f = fleet_after_a_write(&usual);
        struct effects none;
        effects_init(&none);
        node_tick(fleet_node(f, fleet_rank(f, KEY, rank)), fleet_now_ms(f), fleet_wall_ms(f) + 60000, &none);
        effects_deinit(&none);
        assert_expiry(f, begin_load(f, TTL_MS) + TTL_MS);
    }
}

static void a_result_that_expires_on_its_way_is_not_for_those_who_ask_later(void **state)
{
    struct fleet *f = fleet_after_a_write(&usual);

    (void)state;
    unsigned owner = fleet_rank(f, KEY, 0);
    begin_load(f, LOAD_MS);
    fleet_silence(f, owner, true);
    fleet_run(f, STALL_MS);
    const struct fleet_ask *late = fleet_ask(f, owner, KEY, FLEET_LOADS, LOAD_MS, 0);
    fleet_silence(f, owner, false);
    fleet_run(f, 1000);
    assert_string_equal(late->value, KEY "#2");
    fleet_free(f);
}

/* Deliver a PUSH that a former member sent `transit_ms` ago, and return whether the node of that rank keeps it. */
static bool keeps_push(unsigned rank, uint32_t transit_ms)
{
    struct fleet *f = fleet_new(&usual);
    unsigned node = fleet_rank(f, KEY, rank);
    struct blob *value = blob_copy(span_text("result"));
    struct effects fx;

    fleet_run(f, 1000);
    struct message push = {.kind = MESSAGE_PUSH, .key = span_text(KEY), .ttl_ms = TTL_MS, .sender_id = UINT64_MAX,
                           .channel_hash = cache_channel_hash(node_cache(fleet_node(f, node)), span_text(KEY)),
                           .clock = (fleet_wall_ms(f) - transit_ms) << VERSION_TIME_SHIFT};
    effects_init(&fx);
    node_frame(fleet_node(f, node), 1, &push, value, fleet_now_ms(f), &fx);
    effects_deinit(&fx);
    blob_unref(value);
    bool holds = fleet_holds(f, node, KEY);
    fleet_free(f);
    return holds;
}

/* Any other node may have dropped its copies since, and forgotten the writes that replaced the result. */
static void only_a_replica_keeps_a_result_that_is_pushed_late(void **state)
{
    (void)state;
    for (unsigned rank = 0; rank < 3; rank++) {
        assert_true(keeps_push(rank, usual.timeout_ms / 2));
        assert_int_equal(keeps_push(rank, STALL_MS), rank < 2);
    }
}

static void time_on_the_way_comes_off_the_ttl_and_then_off_the_stale_time(void **state)
{
    static const struct {
        uint32_t ttl_ms, stale_ms, ttl_left_ms, stale_left_ms;
    } cases[] = {
        {3000, 500, 2000, 500}, {401, 900, 1, 300}, {401, 100, 1, 0}, {0, 0, 0, 0},
        {UINT32_MAX, 0, UINT32_MAX, 0}, {401, UINT32_MAX, 1, UINT32_MAX},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct message m = {.ttl_ms = cases[i].ttl_ms, .stale_ms = cases[i].stale_ms, .age_ms = 7};
        message_age(&m, 1000);
        assert_int_equal(m.ttl_ms, cases[i].ttl_left_ms);
        assert_int_equal(m.stale_ms, cases[i].stale_left_ms);
        assert_int_equal(m.age_ms, 1007);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_stall_of_the_owner_or_the_backup_does_not_lengthen_the_ttl),
        cmocka_unit_test(workers_of_one_host_need_no_recent_frame),
        cmocka_unit_test(skewed_clocks_shorten_nothing),
        cmocka_unit_test(a_step_of_the_receivers_clock_shortens_nothing),
        cmocka_unit_test(a_result_that_expires_on_its_way_is_not_for_those_who_ask_later),
        cmocka_unit_test(only_a_replica_keeps_a_result_that_is_pushed_late),
        cmocka_unit_test(time_on_the_way_comes_off_the_ttl_and_then_off_the_stale_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
