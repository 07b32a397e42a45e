/* Tests the paths that an HTTP exchange can take. */
#include "steps.h"

#define FRESH "Cache-Control: max-age=60"

static void a_hit_takes_one_step(void **state)
{
    (void)state;
    begin(HTTP_ROLE_READ, HTTP_GET, "");
    AT(LOOK, .yes = true, .found = stored(FRESH, 10.5, "1", HTTP_TIER_LOCAL));
    ends_with(200, FRESH "|Age: 10|Cache-Status: peerage; hit; ttl=49", HTTP_OUTCOME_HIT);
}

static void a_miss_is_stored_before_its_caller_gets_it(void **state)
{
    (void)state;
    begin(HTTP_ROLE_READ, HTTP_GET, "");
    PASS(LOOK);
    PASS(NAME);
    AT(ASK, .yes = true);
    SENT(200, FRESH "|ETag: \"a\"");
    READ_WHOLE();
    assert_int_equal(step->leaving.verdict, HTTP_SUCCEEDED);
    PASS(LEAVE);
    AT(CHECK, .yes = true, .trip = {.arrived_at = NOW});
    PASS(COUNT_FETCH);
    assert_true(step->seconds == 60 + HTTP_KEPT_S && span_equal(step->etag, TEXT("a")) && step->entry->reply.body.bytes == 4);
    PASS(FINISH);
    ends_with(200, FRESH "|ETag: \"a\"|Cache-Status: peerage; fwd=uri-miss; stored", HTTP_OUTCOME_ANSWERED);
}

static void a_waiter_gets_anothers_fetch(void **state)
{
    (void)state;
    begin(HTTP_ROLE_READ, HTTP_GET, "");
    AT(LOOK, .yes = true);
    AT(ASK, .found = stored(FRESH, 0, "1", HTTP_TIER_LOAD));
    ends_with(200, FRESH "|Age: 0|Cache-Status: peerage; fwd=uri-miss; collapsed; ttl=60", HTTP_OUTCOME_WAITED);
}

static void begin_revalidation(const char *lines)
{
    begin(HTTP_ROLE_READ, HTTP_GET, "");
    AT(LOOK, .yes = true, .found = stored(lines, 70, "1", HTTP_TIER_LOCAL));
    assert_true(step->plan == HTTP_PLAN_REVALIDATE && span_equal(step->token, TEXT("1")));
    AT(ASK, .yes = true);
}

static void a_304_renews_the_entry_and_keeps_its_cookie_out(void **state)
{
    (void)state;
    begin_revalidation(FRESH "|ETag: a");
    assert_string_equal(lines_of(step->conditions), "If-None-Match: a");
    SENT(304, "Set-Cookie: GCLB=1");
    AT(READ, .yes = true, .reply = REPLY(0, ""));
    PASS(HANG_UP);
    PASS(LEAVE);
    AT(CHECK, .yes = true, .trip = {.arrived_at = NOW});
    PASS(COUNT_FETCH);
    assert_string_equal(lines_of(step->entry->reply.response.head.headers), FRESH "|ETag: a");
    PASS(FINISH);
    ends_with(200, FRESH "|ETag: a|Set-Cookie: GCLB=1|Age: 0|Cache-Status: peerage; fwd=stale; fwd-status=304; stored; ttl=60",
              HTTP_OUTCOME_ANSWERED);
}

static void a_304_for_another_validator_is_asked_again_without_conditions(void **state)
{
    (void)state;
    begin_revalidation(FRESH "|ETag: a");
    SENT(304, "ETag: b");
    AT(READ, .yes = true, .reply = REPLY(0, ""));
    PASS(HANG_UP);
    PASS(LEAVE);
    PASS(COUNT_FETCH);
    PASS(CLOSE);
    assert_true(step->kind == HTTP_STEP_SEND && !step->conditions.count);
}

static void a_stale_response_hides_a_failure_unless_a_write_has_come(void **state)
{
    const char *lines = "Cache-Control: max-age=60, stale-if-error=600";

    (void)state;
    for (int has_write = 0; has_write < 2; has_write++) {
        begin_revalidation(lines);
        AT(SEND, .error = {.fault = HTTP_FAULT_UPSTREAM});
        assert_int_equal(step->leaving.verdict, HTTP_FAILED);
        PASS(LEAVE);
        PASS(COUNT_FETCH);
        assert_true(step->is_shareable);
        PASS(FAIL);
        AT(FIND_ANEW, .found = has_write ? (struct http_found){0} : stored(lines, 70, "1", HTTP_TIER_OTHER));
        if (has_write) {
            AT(RAISE, .trouble = HTTP_TROUBLE_ERROR);
            PASS(RELEASE);
            PASS(CLOSE);
            ends_in_trouble(HTTP_OUTCOME_FAILED);
        } else {
            PASS(CLOSE);
            PASS(NOTE_STALE);
            ends_with(200, "Cache-Control: max-age=60, stale-if-error=600|Age: 70|Cache-Status: peerage; fwd=stale; detail=stale-if-error; ttl=-10",
                      HTTP_OUTCOME_HIDDEN);
        }
    }
}

static void trouble_of_the_cache_fails_no_request(void **state)
{
    (void)state;
    begin(HTTP_ROLE_READ, HTTP_GET, "");
    PASS(LOOK);
    AT(NAME, .trouble = HTTP_TROUBLE_OF_CACHE);
    SENT(200, FRESH);
    PASS(LEAVE);
    PASS(COUNT_FETCH);
    ends_with(200, FRESH "|Cache-Status: peerage; fwd=bypass; detail=unavailable", HTTP_OUTCOME_ANSWERED);
}

static void a_repeat_sends_nothing_if_the_late_fetch_brings_its_entry(void **state)
{
    (void)state;
    begin(HTTP_ROLE_READ, HTTP_GET, "");
    AT(LOOK, .yes = true);
    AT(ASK, .yes = true, .is_repeat = true);
    AT(AWAIT_LATE, .found = stored(FRESH, 0, "1", HTTP_TIER_OTHER));
    PASS(FINISH);
    ends_with(200, FRESH "|Age: 0|Cache-Status: peerage; fwd=uri-miss; collapsed; ttl=60", HTTP_OUTCOME_WAITED);
}

static void a_cancelled_write_invalidates_only_if_it_was_sent(void **state)
{
    (void)state;
    for (int was_sent = 0; was_sent < 2; was_sent++) {
        begin(HTTP_ROLE_OTHER, HTTP_POST, "");
        AT(SEND, .trouble = HTTP_TROUBLE_CANCELLED, .was_sent = was_sent);
        PASS(CLOSE);
        PASS(LEAVE);
        if (was_sent) {
            assert_false(step->has_succeeded);
            PASS(INVALIDATE);
            PASS(CLOSE);
        }
        PASS(COUNT_FETCH);
        ends_in_trouble(HTTP_OUTCOME_CANCELLED);
    }
}

static void a_streamed_write_keeps_its_slots_and_invalidates_again(void **state)
{
    (void)state;
    begin(HTTP_ROLE_OTHER, HTTP_POST, "");
    AT(SEND, .reply = REPLY(200, ""), .sending = {.can_read_ahead = true, .can_flow = true, .has_limits = true});
    PASS(READ);
    PASS(FOLLOW);
    assert_true(step->has_succeeded && step->is_flowing);
    PASS(INVALIDATE);
    PASS(COUNT_FETCH);
    ends_with(200, "Cache-Status: peerage; fwd=method; detail=method", HTTP_OUTCOME_ANSWERED);
}

static void a_refused_write_costs_nothing_and_invalidates_nothing(void **state)
{
    (void)state;
    begin(HTTP_ROLE_OTHER, HTTP_POST, "");
    AT(SEND, .reply = REPLY(429, ""), .refusal = TEXT("paused"));
    assert_true(step->leaving.refunds);
    PASS(LEAVE);
    PASS(COUNT_FETCH);
    ends_with(429, "Cache-Status: peerage; detail=paused", HTTP_OUTCOME_REFUSED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_hit_takes_one_step),
        cmocka_unit_test(a_miss_is_stored_before_its_caller_gets_it),
        cmocka_unit_test(a_waiter_gets_anothers_fetch),
        cmocka_unit_test(a_304_renews_the_entry_and_keeps_its_cookie_out),
        cmocka_unit_test(a_304_for_another_validator_is_asked_again_without_conditions),
        cmocka_unit_test(a_stale_response_hides_a_failure_unless_a_write_has_come),
        cmocka_unit_test(trouble_of_the_cache_fails_no_request),
        cmocka_unit_test(a_repeat_sends_nothing_if_the_late_fetch_brings_its_entry),
        cmocka_unit_test(a_cancelled_write_invalidates_only_if_it_was_sent),
        cmocka_unit_test(a_streamed_write_keeps_its_slots_and_invalidates_again),
        cmocka_unit_test(a_refused_write_costs_nothing_and_invalidates_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, free_arena);
}
