/* Tests that pauses, users and models never take the room that another throttle needs, in memory or when saved. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/throttle/gates.h"
#include "tests/support/throttle_stage.h"

#define STORY(name) cmocka_unit_test_teardown(name, stage_close)
#define HOUR_MS 3600000
#define CROWD 100000u

static const struct throttle_request whole_quota = {.limits = {.quota = 10, .refill_ms = 10 * HOUR_MS}, .cost = 10};

static struct span name_of(char room[64], const char *mark, unsigned number)
{
    snprintf(room, 64, "api%s%012x", mark, number);
    return span_text(room);
}

static void pause_crowd(const char *mark)
{
    char room[64];

    for (unsigned i = 0; i < CROWD; i++) {
        struct effects fx;
        effects_init(&fx);
        assert_true(throttles_pause(stage[0].core, name_of(room, mark, i), HOUR_MS, stage_clock(0), &fx));
        effects_deinit(&fx);
    }
}

static void restore_in(unsigned node, struct blob *saved)
{
    struct effects fx;

    effects_init(&fx);
    throttles_restore(stage[node].core, blob_span(saved), 0, stage_clock(node), &fx);
    effects_deinit(&fx);
    blob_unref(saved);
}

static void a_crowd_takes_bounded_room_and_its_latest_pauses_hold(void **state)
{
    char room[64];
    uint64_t ttl_ms;

    (void)state;
    stage_open(1, 0);
    stage_pause(0, HOUR_MS);
    pause_crowd("#model ");
    pause_crowd("#credentials-");
    uint64_t kept = 1 + gate_kind_room(GATE_OF_MODEL) + gate_kind_room(GATE_OF_USER);
    assert_int_equal(throttles_stats(stage[0].core).paused, kept);
    assert_in_range(stage[0].core->gates.count, kept, kept + THROTTLE_SHOWN_MAX);
    assert_true(throttles_paused_ms(stage[0].core, name_of(room, "#model ", CROWD - 1), stage_clock(0)));
    assert_true(throttles_paused_ms(stage[0].core, name_of(room, "#credentials-", CROWD - 1), stage_clock(0)));
    struct blob *shard = throttles_save_shard(stage[0].core, throttle_shard_of(span_text("origin")), stage_clock(0), &ttl_ms);
    stage_close(NULL);
    stage_open(1, 0);
    restore_in(0, shard);
    assert_in_range(throttles_stats(stage[0].core).paused, 2, kept / THROTTLE_SHARDS);
    assert_int_equal(stage_run(0, (struct throttle_request){0}, THROTTLE_SUCCEEDED), THROTTLE_PAUSED);
}

static void a_declared_throttle_keeps_its_statistics_and_its_saved_quota(void **state)
{
    static struct throttle_row rows[THROTTLE_SHOWN_MAX];
    struct throttle_request of_model = whole_quota;
    uint64_t ttl_ms;

    (void)state;
    of_model.name = span_text("api#model big");
    stage_open(1, 0);
    stage_run(0, whole_quota, THROTTLE_SUCCEEDED);
    pause_crowd("#model ");
    stage_run(0, of_model, THROTTLE_SUCCEEDED);
    pause_crowd("#credentials-");
    assert_int_equal(throttles_rows(stage[0].core, stage_clock(0), rows), THROTTLE_SHOWN_MAX);
    const struct throttle_row *declared = &rows[1];     /* the stage has used a name before */
    assert_true(span_equal(span_of(declared->name, declared->name_bytes), span_text("origin")));
    assert_int_equal(declared->counts.entered, 1);
    struct blob *saved = throttles_save(stage[0].core, stage_clock(0), &ttl_ms);
    stage_close(NULL);
    stage_open(1, 0);
    restore_in(0, saved);
    assert_int_equal(stage_run(0, whole_quota, THROTTLE_SUCCEEDED), THROTTLE_OVER_RATE);
    assert_int_equal(stage_run(0, of_model, THROTTLE_SUCCEEDED), THROTTLE_OVER_RATE);
}

static void a_prefix_counts_and_resumes_only_its_own_pauses(void **state)
{
    static const int64_t hours[] = {2, 5, 1, 4};
    uint8_t shards[THROTTLE_SHARDS];
    char room[64];
    struct effects fx;

    (void)state;
    stage_open(1, 0);
    effects_init(&fx);
    struct throttles *t = stage[0].core;
    uint64_t now_ms = stage_clock(0);
    throttles_pause(t, span_text("api"), 9 * HOUR_MS, now_ms, &fx);
    for (unsigned i = 0; i < 4; i++)
        throttles_pause(t, name_of(room, "#route-", i), hours[i] * HOUR_MS, now_ms, &fx);
    assert_int_equal(throttles_paused_together_ms(t, span_text("api#"), 1, now_ms), 5 * HOUR_MS);
    assert_int_equal(throttles_paused_together_ms(t, span_text("api#"), 3, now_ms), 2 * HOUR_MS);
    assert_int_equal(throttles_paused_together_ms(t, span_text("api#"), 5, now_ms), 0);
    unsigned count = throttles_resume_prefix(t, span_text("api#"), shards, now_ms, &fx);
    for (unsigned i = 0; i < 4; i++)
        assert_non_null(memchr(shards, (int)throttle_shard_of(name_of(room, "#route-", i)), count));
    assert_int_equal(throttles_stats(t).paused, 1);
    assert_int_equal(throttles_paused_ms(t, span_text("api"), now_ms), 9 * HOUR_MS);
    effects_deinit(&fx);
}

static void no_crowd_of_declared_pauses_displaces_a_quota(void **state)
{
    struct throttle_request of_model = whole_quota;
    uint64_t ttl_ms;

    (void)state;
    of_model.name = span_text("api#model big");
    stage_open(1, 0);
    pause_crowd(" user ");
    stage_run(0, whole_quota, THROTTLE_SUCCEEDED);
    stage_run(0, of_model, THROTTLE_SUCCEEDED);
    struct blob *saved = throttles_save(stage[0].core, stage_clock(0), &ttl_ms);
    stage_close(NULL);
    stage_open(1, 0);
    restore_in(0, saved);
    assert_int_equal(stage_run(0, whole_quota, THROTTLE_SUCCEEDED), THROTTLE_OVER_RATE);
    assert_int_equal(stage_run(0, of_model, THROTTLE_SUCCEEDED), THROTTLE_OVER_RATE);
}

/* Start a new fleet of one node from the copy of this node. */
static void restart_from(unsigned node)
{
    struct blob *parts[THROTTLE_EXPORT_PARTS];

    assert_true(throttles_have_lasting_memos(stage[node].core, stage_clock(node)));
    for (unsigned i = 0; i < THROTTLE_EXPORT_PARTS; i++)
        parts[i] = throttles_export(stage[node].core, i, stage_clock(node));
    stage_close(NULL);
    stage_open(1, 0);
    for (unsigned i = 0; i < THROTTLE_EXPORT_PARTS; i++)
        restore_in(0, parts[i]);
}

static void the_copy_of_a_host_has_every_declared_pause(void **state)
{
    (void)state;
    stage_open(1, 0);
    pause_crowd(" user ");
    stage_run(0, whole_quota, THROTTLE_SUCCEEDED);
    restart_from(0);
    assert_int_equal(throttles_stats(stage[0].core).paused, CROWD);
    assert_int_equal(stage_run(0, whole_quota, THROTTLE_SUCCEEDED), THROTTLE_OVER_RATE);
}

static void an_idle_worker_leaves_with_the_exact_count(void **state)
{
    struct throttle_request one = {.limits = {.quota = 100, .refill_ms = 24 * HOUR_MS}, .cost = 1};

    (void)state;
    stage_open(2, 0);
    for (unsigned i = 0; i < 3; i++)        /* use less than a tenth, so that the members get no copy */
        stage_run(0, one, THROTTLE_SUCCEEDED);
    stage_shut_down(1);
    restart_from(1);
    assert_int_equal(stage_use_up(0, one), 97);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORY(a_crowd_takes_bounded_room_and_its_latest_pauses_hold),
        STORY(a_declared_throttle_keeps_its_statistics_and_its_saved_quota),
        STORY(a_prefix_counts_and_resumes_only_its_own_pauses),
        STORY(no_crowd_of_declared_pauses_displaces_a_quota),
        STORY(the_copy_of_a_host_has_every_declared_pause),
        STORY(an_idle_worker_leaves_with_the_exact_count),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
