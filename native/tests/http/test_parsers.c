/* Tests the parsers of headers, directives, dates, patterns and model names. */
#include "heads.h"

#include "core/base/memory.h"
#include "core/http/dates.h"
#include "core/http/directives.h"
#include "core/http/inference.h"
#include "core/http/patterns.h"

static void repeated_headers_are_joined_in_any_case(void **state)
{
    struct http_head head = head_of("VARY: a|Age: 1|vary: |Vary: b");

    (void)state;
    assert_string_equal(string_of(head.value[HTTP_VARY]), "a, , b");
    assert_true(http_has(&head, HTTP_AGE) && !http_has(&head, HTTP_ETAG));
    assert_int_equal(http_names_in(TEXT("b, A,,a "), &arena).count, 2);
}

static void connection_names_further_hop_by_hop_headers(void **state)
{
    struct http_head head = head_of("Connection: x-b, X-A|X-A: 1|TE: 2|X-C: 3|x-B: 4");

    (void)state;
    assert_string_equal(lines_of(http_end_to_end(&head, &arena)), "X-C: 3");
}

static void an_arena_says_that_memory_has_run_out(void **state)
{
    struct http_headers headers = headers_of("Vary: a|Vary: b");
    struct arena empty = {0};
    struct http_head head;

    (void)state;
    mem_fail_after(0);
    http_head_init(&head, headers, &empty);
    mem_fail_after(-1);
    assert_true(empty.failed);
}

static void a_number_has_only_digits_and_a_limit(void **state)
{
    (void)state;
    assert_int_equal(http_number(TEXT(" 060 ")), 60);
    assert_int_equal(http_number(TEXT("999999999999999999999999")), HTTP_NUMBER_MAX);
    assert_true(http_number(TEXT("-1")) == HTTP_NO_NUMBER && http_number(TEXT("")) == HTTP_NO_NUMBER);
}

static void the_first_directive_counts_and_quotes_hide_others(void **state)
{
    struct http_directives said = http_directives_in(TEXT("Max-Age=\"5\", max-age=9; private=\"a\\\", no-store\", s-maxage=x"));

    (void)state;
    assert_int_equal(http_seconds(&said, HTTP_MAX_AGE), 5);
    assert_true(http_says(&said, HTTP_PRIVATE) && !http_says(&said, HTTP_NO_STORE));
    assert_true(http_says(&said, HTTP_S_MAXAGE) && http_seconds(&said, HTTP_S_MAXAGE) == HTTP_NO_NUMBER);
    said = http_directives_in(TEXT("private=\"a, no-store"));
    assert_true(http_says(&said, HTTP_NO_STORE));
}

static void only_three_forms_of_a_date_are_strict(void **state)
{
    static const char *const strict[] = {DATE, "Friday, 01-Jan-27 00:00:00 GMT", "Fri Jan  1 00:00:00 2027"};
    static const char *const lenient[] = {"Fri, 01 Jan 2027 01:30:00 +0130", "31 December 2026 19:00 EST", "Fri, 1 Jan 2027 0:0:0 UTC"};

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(strict); i++) {
        assert_int_equal(http_strict_date(span_text(strict[i])), NOW);
        assert_int_equal(http_date(span_text(lenient[i])), NOW);
        assert_true(http_strict_date(span_text(lenient[i])) == HTTP_NO_DATE);
    }
    assert_int_equal(http_date(TEXT("Tue, 29 Feb 2000 00:00:01 GMT")), 951782401);
    assert_true(http_date(TEXT("0")) == HTTP_NO_DATE && http_date(TEXT("2027-01-01T00:00:00Z")) == HTTP_NO_DATE);
}

static void only_the_patterns_of_names_have_sets(void **state)
{
    (void)state;
    assert_true(http_path_fits(TEXT("/a/*/c*"), TEXT("/a/b/c/b/c")));
    assert_true(http_path_fits(TEXT("/a[1]"), TEXT("/a[1]")));
    assert_false(http_path_fits(TEXT("/a[1]"), TEXT("/a1")));
    assert_false(http_path_fits(TEXT("/a/*/c"), TEXT("/a/c")));
    assert_true(http_name_fits(TEXT("x-[a-c]?[!0-9]*"), TEXT("x-b1z")));
    assert_false(http_name_fits(TEXT("x-[a-c]?[!0-9]*"), TEXT("x-b12")));
    assert_true(http_name_fits(TEXT("x["), TEXT("x[")));
}

static void a_path_may_name_the_model(void **state)
{
    static const char *const cases[][2] = {
        {"/openai/deployments/big/chat/completions/", "big"}, {"/v1/models/g-2.5:streamGenerateContent", "g-2.5"},
        {"/model/arn:a/b/invoke-with-stream", "arn:a/b"},     {"/v1/audio/translations", "audio/translations"},
        {"/v1/models/7:setIamPolicy", ""},                    {"/apps/deployments/web/scale", ""},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        assert_string_equal(string_of(http_model_in_path(span_text(cases[i][0]), true)), cases[i][1]);
    assert_true(http_is_inference(TEXT("/v1beta/messages")) && !http_is_inference(TEXT("/v1/dealers/7/messages")));
    assert_string_equal(string_of(http_searched_path(TEXT("/books/search/batch"))), "/books");
    assert_string_equal(string_of(http_searched_path(TEXT("/search/"))), "/");
}

static void only_a_bodys_own_field_names_the_model(void **state)
{
    static const char *const cases[][2] = {
        {" { \"model\" : \"big\", never read", "big"},
        {"{\"a\": \"\\\\\", \"model\": \"b\\\"\", \"t\": [{\"model\": \"nested\"}]}", "b\\\""},
        {"{\"a\": \"model\", \"b\": {\"model\": \"x\"}}", ""},
        {"[{\"model\": \"x\"}]", ""},
        {"{\"a\": 1, \"model\": \"cut off\"", ""},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        assert_string_equal(string_of(http_model_in_json(span_text(cases[i][0]))), cases[i][1]);
    assert_string_equal(string_of(http_model_in_form(TEXT("x; name=\"model\"\r\nA: b\r\n\r\nwhisper\r\n--a"))), "whisper");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(repeated_headers_are_joined_in_any_case),
        cmocka_unit_test(connection_names_further_hop_by_hop_headers),
        cmocka_unit_test(an_arena_says_that_memory_has_run_out),
        cmocka_unit_test(a_number_has_only_digits_and_a_limit),
        cmocka_unit_test(the_first_directive_counts_and_quotes_hide_others),
        cmocka_unit_test(only_three_forms_of_a_date_are_strict),
        cmocka_unit_test(only_the_patterns_of_names_have_sets),
        cmocka_unit_test(a_path_may_name_the_model),
        cmocka_unit_test(only_a_bodys_own_field_names_the_model),
    };

    return cmocka_run_group_tests(tests, NULL, free_arena);
}
