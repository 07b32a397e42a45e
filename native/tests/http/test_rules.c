/* Tests which response is stored, for how long, under which key, and which request it answers. */
#include "heads.h"

#include "core/http/paths.h"
#include "core/http/rules.h"

#define TTL(seconds) .has_ttl = true, .ttl_s = (seconds)

static void the_lifetime_of_a_response(void **state)
{
    static const struct {
        int status;
        const char *lines;
        struct http_terms terms;
        struct http_lifetime expected;
    } cases[] = {
        {200, "", {.stale_s = 9}, {0, 0, 0, 0}},
        {200, "Cache-Control: max-age=60", {.stale_s = 0}, {0, 60, 60, 60}},
        {200, "Cache-Control: max-age=60, s-maxage=5", {.stale_s = 0}, {0, 5, 5, 5}},
        {200, "Cache-Control: max-age=60|Age: 20", {.stale_s = 9}, {20, 60, 69, 69}},
        {200, "Cache-Control: max-age=60, stale-while-revalidate=5, stale-if-error=30", {.stale_s = 9}, {0, 60, 69, 90}},
        {200, "Cache-Control: max-age=60, must-revalidate, stale-if-error=30", {.stale_s = 9}, {0, 60, 60, 60}},
        {200, "Cache-Control: max-age=60, no-cache", {.stale_s = 0}, {0, 0, 0, 0}},
        {200, "Cache-Control: max-age=0, stale-while-revalidate=5", {.stale_s = 9}, {0, 0, 0, 0}},
        {200, "Cache-Control: max-age=0, stale-if-error=30", {.stale_s = 90}, {0, 0, 0, 30}},
        {200, "Cache-Control: max-age=0, stale-if-error=30, must-revalidate", {.stale_s = 0}, {0, 0, 0, 0}},
        {200, "Cache-Control: max-age=-1", {.stale_s = 0}, {0, 0, 0, 0}},
        {200, "Date: " DATE "|Expires: Fri, 01 Jan 2027 00:01:00 GMT", {.stale_s = 0}, {0, 60, 60, 60}},
        {200, "Expires: Fri, 01 Jan 2027 00:01:00 UTC", {.stale_s = 0}, {0, 0, 0, 0}},
        {200, "Date: Thu, 31 Dec 2026 23:59:29 GMT|Cache-Control: max-age=60", {.stale_s = 0}, {30, 60, 60, 60}},
        {200, "Cache-Control: no-cache, must-revalidate|Age: 500", {TTL(7), .stale_s = 9}, {0, 7, 16, 16}},
        {404, "", {TTL(600), .stale_s = 60}, {0, 10, 10, 70}},
        {404, "", {TTL(4), .stale_s = 60}, {0, 4, 10, 64}},
        {410, "", {TTL(600), .stale_s = 60}, {0, 600, 660, 660}},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct http_response response = {cases[i].status, head_of(cases[i].lines)};
        struct http_lifetime found = http_lifetime_of(&response, &cases[i].terms, (struct http_trip){NOW, NOW}), wanted = cases[i].expected;
        if (found.age_s != wanted.age_s || found.fresh_s != wanted.fresh_s || found.loading_s != wanted.loading_s ||
            found.failing_s != wanted.failing_s)
            fail_msg("%s: %g %g %g %g", cases[i].lines, found.age_s, found.fresh_s, found.loading_s, found.failing_s);
    }
}

static enum http_detail why_unstored(int status, const char *lines, struct http_terms terms, bool has_authorization)
{
    return http_why_unstored(&(struct http_response){status, head_of(lines)}, &terms, has_authorization);
}

static void what_may_be_stored(void **state)
{
    struct http_terms none = {0}, timed = {TTL(5), .is_named = true}, forced = {TTL(5), .force = true};
    struct http_terms named = {TTL(5), .force = true, .is_named = true};
    static const int never[] = {101, 304, 401, 429, 500, 503};

    (void)state;
    assert_int_equal(why_unstored(206, "Cache-Control: max-age=60", none, true), HTTP_DETAIL_STATUS);
    assert_int_equal(why_unstored(200, "Cache-Control: no-store", timed, true), HTTP_DETAIL_NO_STORE);
    assert_int_equal(why_unstored(200, "Cache-Control: no-store", forced, false), HTTP_DETAIL_NONE);
    assert_int_equal(why_unstored(302, "Cache-Control: no-store", forced, false), HTTP_DETAIL_NO_STORE);
    assert_int_equal(why_unstored(200, "Cache-Control: no-store, must-understand", none, false), HTTP_DETAIL_NONE);
    assert_int_equal(why_unstored(299, "Cache-Control: must-understand", none, false), HTTP_DETAIL_STATUS);
    assert_int_equal(why_unstored(200, "Cache-Control: private", none, true), HTTP_DETAIL_NONE);
    assert_int_equal(why_unstored(200, "Cache-Control: private; max-age=60", none, false), HTTP_DETAIL_PRIVATE);
    assert_int_equal(why_unstored(200, "Cache-Control: private", timed, false), HTTP_DETAIL_PRIVATE);
    assert_int_equal(why_unstored(200, "Cache-Control: private", forced, false), HTTP_DETAIL_PRIVATE);
    assert_int_equal(why_unstored(200, "Cache-Control: private", named, false), HTTP_DETAIL_NONE);
    for (size_t i = 0; i < ARRAY_COUNT(never); i++)
        assert_int_equal(why_unstored(never[i], "Cache-Control: max-age=9", timed, true), HTTP_DETAIL_STATUS);
}

static enum http_detail why_personal(const char *lines)
{
    struct http_head head = head_of(lines);

    return http_why_personal(&head, &(struct http_ignored){SPAN_NONE, TEXT("lb*")}, &arena);
}

static void a_cookie_or_an_unkeyed_variant_is_personal(void **state)
{
    (void)state;
    assert_int_equal(why_personal("Set-Cookie: __cf_bm=1|Set-Cookie: lb1 =2|Vary: Accept, Authorization"), HTTP_DETAIL_NONE);
    assert_int_equal(why_personal("Set-Cookie: __cf_bm=1|set-cookie: id=2"), HTTP_DETAIL_SET_COOKIE);
    assert_int_equal(why_personal("Vary: Accept|Vary: X-Request-Id"), HTTP_DETAIL_VARY);
    assert_int_equal(why_personal("Vary: *"), HTTP_DETAIL_VARY);
}

static enum http_plan plan_for(const struct http_lifetime *stored, const char *header)
{
    struct http_directives asked = http_directives_in(span_text(header));

    return http_plan_for(stored, &asked);
}

static void the_plan_of_a_read(void **state)
{
    struct http_lifetime fresh = {5, 10, 20, 30};

    (void)state;
    assert_int_equal(plan_for(NULL, ""), HTTP_PLAN_FETCH);
    assert_int_equal(plan_for(NULL, "no-cache"), HTTP_PLAN_REFRESH);
    assert_int_equal(plan_for(&fresh, ""), HTTP_PLAN_HIT);
    assert_int_equal(plan_for(&fresh, "max-age=0"), HTTP_PLAN_REFRESH);
    assert_int_equal(plan_for(&fresh, "min-fresh=9"), HTTP_PLAN_REVALIDATE);
    assert_int_equal(plan_for(&(struct http_lifetime){15, 10, 20, 30}, ""), HTTP_PLAN_SERVE_STALE);
    assert_int_equal(plan_for(&(struct http_lifetime){25, 10, 20, 30}, ""), HTTP_PLAN_REVALIDATE);
    assert_int_equal(plan_for(&(struct http_lifetime){5, 0, 0, 30}, ""), HTTP_PLAN_FETCH_ALONE);
}

static void a_validator_stays_with_the_body_that_it_describes(void **state)
{
    struct http_response stored = {200, head_of("ETag: \"1\"|Last-Modified: " DATE "|Date: " DATE "|A: 1|Content-Length: 5")};
    struct http_head same = head_of("ETag: W/\"1\"|a: 2|Content-Length: 0"), other = head_of("ETag: \"2\"");

    (void)state;
    assert_string_equal(lines_of(http_headers_of_conditions(http_conditions_for(&stored), &arena)), "If-None-Match: \"1\"");
    assert_true(http_confirms(&same, &stored.head) && !http_confirms(&other, &stored.head));
    assert_string_equal(lines_of(http_revalidated(stored.head.headers, same.headers, &arena)),
                        "ETag: \"1\"|Last-Modified: " DATE "|Content-Length: 5|a: 2");
}

static bool is_unmodified(const char *asked, const char *said)
{
    struct http_head request = head_of(asked), response = head_of(said);

    return http_is_unmodified(&request, &response);
}

static void an_etag_goes_before_a_date_and_an_empty_one_matches_nothing(void **state)
{
    (void)state;
    assert_true(is_unmodified("If-None-Match: \"0\", W/\"1\"", "ETag: \"1\""));
    assert_true(is_unmodified("If-Modified-Since: " DATE, "Last-Modified: " DATE));
    assert_false(is_unmodified("If-None-Match: \"0\"|If-Modified-Since: " DATE, "Last-Modified: " DATE));
    assert_false(is_unmodified("If-None-Match: \"0\",,\"1\"", ""));
}

static void a_wildcard_drops_no_credentials_from_a_key(void **state)
{
    struct http_ignored ignored = {TEXT("x-*,x-trace-token"), SPAN_NONE};
    struct http_headers given = headers_of("x-user: 2|x-nonce: 1|x-trace-token: 1|x-user-agent: 1|pragma: 1|x-user: 1|"
                                           "cookie: GCLB=1; id=1|baggage: sentry-a=1|traceparent: 1|accept: 1");

    (void)state;
    assert_string_equal(lines_of(http_keyed_headers(&ignored, given, &arena)), "accept: 1|cookie: id=1|x-user: 2|x-user: 1");
}

/* Python's hashlib has made the expected digest. */
static void the_digest_is_that_of_earlier_releases(void **state)
{
    static const uint8_t secret[HTTP_SECRET_BYTES];
    struct http_key_parts parts = {secret, TEXT("context"), TEXT("GET"), TEXT("http://a/"), SPAN_NONE, TEXT("t"), headers_of("accept: x")};
    uint8_t digest[HTTP_DIGEST_BYTES];

    (void)state;
    http_digest(&parts, digest);
    assert_memory_equal(digest, "1aa73f2be59a7425703b80d4be087763", sizeof digest);
}

/* Python's hashlib and zlib have made the expected values. */
static void a_path_has_the_names_that_other_workers_give_it(void **state)
{
    uint8_t digest[HTTP_DIGEST_BYTES];

    (void)state;
    http_target_digest(TEXT("('http://a', '/b')"), digest);
    assert_memory_equal(digest, "b50bf63d46b5375782e953cdffee76ff", sizeof digest);
    assert_string_equal(string_of(http_generation_tags(TEXT("t"), TEXT("/a/bc"), true, &arena)), "t,t.0.0,t.1.2908,t.2.1972");
    assert_null(strstr(string_of(http_generation_tags(TEXT("t"), TEXT("/1/2/3/4/5/6/7"), false, &arena)), "t.6."));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_lifetime_of_a_response),
        cmocka_unit_test(what_may_be_stored),
        cmocka_unit_test(a_cookie_or_an_unkeyed_variant_is_personal),
        cmocka_unit_test(the_plan_of_a_read),
        cmocka_unit_test(a_validator_stays_with_the_body_that_it_describes),
        cmocka_unit_test(an_etag_goes_before_a_date_and_an_empty_one_matches_nothing),
        cmocka_unit_test(a_wildcard_drops_no_credentials_from_a_key),
        cmocka_unit_test(the_digest_is_that_of_earlier_releases),
        cmocka_unit_test(a_path_has_the_names_that_other_workers_give_it),
    };

    return cmocka_run_group_tests(tests, NULL, free_arena);
}
