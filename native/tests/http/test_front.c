/* Tests what is decided before an exchange begins: its terms, its triggers, its paths and its time. */
#include "heads.h"

#include <strings.h>

#include "core/http/front.h"
#include "core/http/order.h"
#include "core/http/paths.h"
#include "core/http/waits.h"

static void the_first_pattern_of_a_method_gives_the_terms(void **state)
{
    const struct http_pattern patterns[] = {
        {TEXT("/a/*"), true, true, 5}, {TEXT("/a/never"), false, true, 0}, {TEXT("/a/*"), false, false, 0}, {TEXT("*"), false, true, 7}};
    struct http_lifetimes lifetimes = {patterns, 4, 9, true};

    (void)state;
    assert_ptr_equal(http_first_fitting(&lifetimes, true, TEXT("/a/b")), &patterns[0]);
    assert_ptr_equal(http_first_fitting(&lifetimes, false, TEXT("/a/b")), &patterns[2]);
    assert_null(http_first_fitting(&lifetimes, true, TEXT("/b")));
    assert_false(http_may_cache_get(&lifetimes, TEXT("/a/never")));
    assert_true(http_may_cache_get(&lifetimes, TEXT("/a/b")));
    struct http_terms any = http_terms_of(&lifetimes, &patterns[3]);
    assert_true(any.has_ttl && any.ttl_s == 7 && !any.is_named && any.stale_s == 9 && any.force);
    assert_true(http_terms_of(&lifetimes, &patterns[0]).is_named);
    assert_false(http_terms_of(&lifetimes, NULL).has_ttl);
}

static bool reaches_further(const char *url, const char *request, const char *response)
{
    struct http_head asked = head_of(request), answered = head_of(response);

    return http_write_may_reach_further(span_text(url), &asked, &answered);
}

static void an_ordinary_request_sets_off_no_trigger(void **state)
{
    struct http_head bearer = head_of("authorization: Bearer x"), login = head_of("authorization: NTLM x");

    (void)state;
    assert_true(http_is_login(&login) && !http_is_login(&bearer));
    assert_false(http_url_may_write(TEXT("http://a/query?page=2&q=a%20b")));
    assert_true(http_url_may_write(TEXT("http://a/?query=mutation")) && http_url_may_write(TEXT("http://a/?%41ction=Stop")));
    assert_false(reaches_further("http://a/delete?b", "authorization: Bearer x", "ETag: 1"));
    assert_true(reaches_further("http://a/?delete", "", "") && reaches_further("http://a/", "", "Location: /b"));
    assert_true(reaches_further("http://a/", "authorization: AWS4", "") && reaches_further("http://s3.amazonaws.com/", "", ""));
}

static void a_line_that_no_given_header_explains_is_unmatched(void **state)
{
    const struct span lines[] = {TEXT("Host: a"), TEXT("Accept:  x"), TEXT("X-User: ann"), TEXT("B: 1")};

    (void)state;
    assert_string_equal(lines_of(http_unmatched_lines(headers_of("user-agent: u|accept: x|b: 1"), lines, 4, &arena)), "X-User: ann");
}

static void only_a_plain_url_is_split(void **state)
{
    static const char *const others[] = {"HTTP://a/", "http://A/", "http://u@a/", "http://a", "http:///", "http://a/%41", "http://a/#b"};
    struct http_target target;

    (void)state;
    assert_true(http_split_plain_url(TEXT("https://a:443/b/c?%41"), &target));
    assert_string_equal(string_of(target.origin), "https://a");
    assert_string_equal(string_of(target.path), "/b/c");
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        assert_false(http_split_plain_url(span_text(others[i]), &target));
}

static void a_write_has_both_spellings_of_each_path_above_it(void **state)
{
    static const char *const expected[] = {"/a/b", "/a/b/", "/", "/a", "/a/"};
    struct span found[HTTP_SPELLINGS_MAX];

    (void)state;
    assert_int_equal(http_spellings(TEXT("/a/b"), false, found, &arena), 2);
    assert_int_equal(http_spellings(TEXT("/a/b"), true, found, &arena), 5);
    for (size_t i = 0; i < 5; i++)
        assert_string_equal(string_of(found[i]), expected[i]);
}

static void names_are_sorted_in_any_case_and_equal_ones_keep_their_order(void **state)
{
    enum { COUNT = 500 };
    static uint8_t letters[COUNT][4];
    static struct span names[COUNT];
    const struct span *order[COUNT];
    uint32_t drawn = 1;

    (void)state;
    for (size_t i = 0; i < COUNT; i++) {
        for (size_t at = 0; at < 4; at++) {
            drawn = drawn * 75 % 65537;
            letters[i][at] = (uint8_t)"aAb-"[drawn % 4];
        }
        names[i] = span_of(letters[i], i % 5);
        order[i] = &names[i];
    }
    http_order(order, COUNT, &arena);
    for (size_t i = 1; i < COUNT; i++) {
        int sign = strcasecmp(string_of(*order[i - 1]), string_of(*order[i]));
        assert_true(sign < 0 || (sign == 0 && order[i - 1] < order[i]));
    }
}

static void a_timeout_is_divided_among_the_waits(void **state)
{
    struct http_patience p = {.read_s = 8, .all_s = 16, .unlimited_s = 60}, endless = {.unlimited_s = 60};
    struct http_lateness lateness = {.queues_s = 50, .load_timeout_s = 10, .slowest_s = 6};

    (void)state;
    http_count_wait(&p, 0.005);
    assert_true(http_fleet_s(&p) == 2 && http_fleet_s(&endless) == 0);
    http_count_wait(&p, 5);
    assert_true(http_fleet_s(&p) == HTTP_LOOKUP_S_MIN && http_queue_s(&p, 30, HTTP_QUEUE_SHARE) == 1);
    http_count_wait(&p, 5);
    assert_true(http_waiting_s(&p) == HTTP_LOOKUP_S_MIN);
    p.has_awaited_fetch = true;
    assert_true(http_waiting_s(&p) < 0);
    assert_true(http_late_s(&p, &lateness) == 66 && http_late_s(&endless, &lateness) == 12);
    assert_true(http_wait_ms(0) == 0 && http_wait_ms(-1) == 1 && http_wait_ms(1e30) == 86400000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_first_pattern_of_a_method_gives_the_terms),
        cmocka_unit_test(an_ordinary_request_sets_off_no_trigger),
        cmocka_unit_test(a_line_that_no_given_header_explains_is_unmatched),
        cmocka_unit_test(only_a_plain_url_is_split),
        cmocka_unit_test(a_write_has_both_spellings_of_each_path_above_it),
        cmocka_unit_test(names_are_sorted_in_any_case_and_equal_ones_keep_their_order),
        cmocka_unit_test(a_timeout_is_divided_among_the_waits),
    };

    return cmocka_run_group_tests(tests, NULL, free_arena);
}
