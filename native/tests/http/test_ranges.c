/* Tests which ranges are stored, and that no reader gets a truncated or mixed file. */
#include "steps.h"

#include <stdio.h>

#define PINNED "range: bytes=0-3|if-match: \"a\""
#define PART "ETag: \"a\"|Content-Range: bytes 0-3/300"
#define OLD "ETag: \"a\"|Content-Length: 300"
#define NEW "ETag: \"b\"|Content-Length: 500"
#define OF_OLD "ETag: \"a\"|Content-Range: bytes 0-99/300"
#define OF_NEW "ETag: \"b\"|Content-Range: bytes 0-99/500"

static const struct http_terms timed = {.has_ttl = true, .ttl_s = 60};

static int forget_heads(void **state)
{
    (void)state;
    http_served_heads_clear(&served_heads);
    return 0;
}

static void begin_timed(enum http_method method, const char *lines)
{
    prepare(HTTP_ROLE_READ, method, lines);
    request.terms = timed;
    start();
}

static void take_from_cache(enum http_method method, const char *lines)
{
    begin_timed(method, "");
    AT(LOOK, .yes = true, .found = stored(lines, 1, "1", HTTP_TIER_LOCAL));
    assert_int_equal(step->ending.outcome, HTTP_OUTCOME_HIT);
}

/* Let a request bypass the cache, and return the status that its caller gets. */
static int pass(enum http_method method, const char *asked, int status, const char *said)
{
    prepare(HTTP_ROLE_READ, method, asked);
    request.terms = timed;
    request.is_bypassing = true;
    start();
    SENT(status, said);
    while (step->kind != HTTP_STEP_END)
        step = http_exchange_next(exchange, &(struct http_result){0});
    return step->reply->response.status;
}

static void ranges_are_parsed(void **state)
{
    static const struct {
        const char *lines;
        struct http_range range;
    } cases[] = {
        {"Range: bytes=5-9", {5, 9, -1}},
        {"Range: bytes=5-", {5, -1, -1}},
        {"Range: bytes=-5", {-1, -1, -1}},
        {"Range: bytes=9-5", {9, -1, -1}},
        {"Range: bytes=0-1,5-9", {-1, -1, -1}},
        {"Range: items=5-9", {-1, -1, -1}},
        {"Content-Range: Bytes 5-9/5000000000", {5, 9, 5000000000}},
        {"Content-Range: bytes 5-9/*", {5, 9, -1}},
        {"Content-Range: bytes */7", {-1, -1, 7}},
        {"Content-Range: bytes 5-9/99999999999999999999", {5, 9, -1}},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct http_head head = head_of(cases[i].lines);
        struct http_range range = http_has(&head, HTTP_RANGE) ? http_asked_range(&head) : http_sent_range(&head);
        assert_memory_equal(&range, &cases[i].range, sizeof range);
    }
}

static void only_a_pinned_range_under_a_ttl_is_looked_up(void **state)
{
    static const char *const passing[] = {
        "range: bytes=0-3",           "range: bytes=0-3|if-match: *", "range: bytes=0-3|if-match: W/\"a\"", "range: bytes=0-3|if-match: \"\"",
        PINNED "|if-match: \"b\"",    PINNED "|if-range: \"a\"",      PINNED "|if-none-match: \"b\"",       "if-match: \"a\"",
    };
    static const char *const ignored[] = {"range", "if-*"};

    (void)state;
    begin_timed(HTTP_GET, PINNED);
    assert_int_equal(step->kind, HTTP_STEP_LOOK);
    for (size_t i = 0; i < ARRAY_COUNT(passing); i++) {
        begin_timed(HTTP_GET, passing[i]);
        assert_int_equal(step->kind, HTTP_STEP_SEND);
    }
    for (size_t i = 0; i < ARRAY_COUNT(ignored); i++) {
        struct http_head head = head_of(PINNED);
        assert_false(http_caches_range(&head, &timed, &(struct http_ignored){.headers = span_text(ignored[i])}));
    }
    begin_timed(HTTP_POST, PINNED);
    assert_int_equal(step->kind, HTTP_STEP_SEND);
    begin(HTTP_ROLE_READ, HTTP_GET, PINNED);
    assert_int_equal(step->kind, HTTP_STEP_SEND);
}

static void only_the_pinned_version_is_stored_and_a_large_range_counts_as_its_file(void **state)
{
    static const struct {
        int status;
        const char *lines;
        enum http_detail why;
    } cases[] = {
        {206, PART, HTTP_DETAIL_NONE},
        {200, PART, HTTP_DETAIL_STATUS},
        {206, "ETag: \"a\"", HTTP_DETAIL_STATUS},
        {206, "ETag: W/\"a\"|Content-Range: bytes 0-3/300", HTTP_DETAIL_STATUS},
        {206, "ETag: \"b\"|Content-Range: bytes 0-3/300", HTTP_DETAIL_STATUS},
        {206, "ETag: \"a\"|Content-Range: bytes 1-1048576/9000000000", HTTP_DETAIL_NONE},
        {206, "ETag: \"a\"|Content-Range: bytes 0-1048576/8000000", HTTP_DETAIL_NONE},
        {206, "ETag: \"a\"|Content-Range: bytes 0-1048576/8000001", HTTP_DETAIL_TOO_LARGE},
        {206, "ETag: \"a\"|Content-Range: bytes 0-1048576/*", HTTP_DETAIL_TOO_LARGE},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        assert_int_equal(http_why_range_unstored(&REPLY(cases[i].status, cases[i].lines)->response, TEXT("a"), 8000000), cases[i].why);
}

static void miss(const char *asked, const char *said)
{
    begin_timed(HTTP_GET, asked);
    AT(LOOK, .yes = true);
    AT(ASK, .yes = true);
    SENT(206, said);
}

static void a_pinned_range_is_stored_if_it_is_whole(void **state)
{
    (void)state;
    miss(PINNED, PART);
    READ_WHOLE();
    PASS(LEAVE);
    AT(CHECK, .yes = true, .trip = {.arrived_at = NOW});
    PASS(COUNT_FETCH);
    assert_true(step->entry->reply.response.status == 206 && step->seconds == 60);
    PASS(FINISH);
    PASS(CONTRADICT);
    ends_with(206, PART "|Cache-Status: peerage; fwd=uri-miss; stored", HTTP_OUTCOME_ANSWERED);

    miss(PINNED, OF_OLD);
    READ_WHOLE();
    PASS(LEAVE);
    assert_int_equal(step->fetched.unstored, HTTP_DETAIL_INCOMPLETE);

    miss("", PART);
    PASS(LEAVE);
    assert_int_equal(step->fetched.unstored, HTTP_DETAIL_STATUS);
}

static void an_ignored_pin_becomes_a_412_and_invalidates(void **state)
{
    (void)state;
    miss(PINNED, OF_NEW);
    PASS(LEAVE);
    PASS(COUNT_FETCH);
    assert_false(http_entry_has_reply(step->entry));
    PASS(FINISH);
    PASS(CLOSE);
    assert_int_equal(step->etag.bytes, 0);
    PASS(CONTRADICT);
    ends_with(412, "Content-Length: 0|Cache-Status: peerage; fwd=uri-miss; detail=other-version", HTTP_OUTCOME_ANSWERED);
    assert_int_equal(pass(HTTP_GET, PINNED, 200, NEW), 412);
    assert_int_equal(pass(HTTP_GET, PINNED, 206, "ETag: W/\"b\""), 412);
    assert_int_equal(pass(HTTP_GET, PINNED, 206, "ETag: W/\"a\""), 206);
    assert_int_equal(pass(HTTP_GET, PINNED, 206, ""), 206);
}

static void an_unpinned_range_bypasses_the_cache_and_its_etag_is_compared(void **state)
{
    (void)state;
    begin_timed(HTTP_GET, "range: bytes=0-1");
    SENT(206, "ETag: \"b\"");
    PASS(LEAVE);
    PASS(COUNT_FETCH);
    assert_string_equal(string_of(step->etag), "b");
    PASS(CONTRADICT);
    ends_with(206, "ETag: \"b\"|Cache-Status: peerage; fwd=bypass; detail=range", HTTP_OUTCOME_ANSWERED);
}

static void after_an_unpinned_range_a_head_only_hides_failures(void **state)
{
    (void)state;
    pass(HTTP_GET, PINNED, 206, PART);
    take_from_cache(HTTP_HEAD, OLD);
    pass(HTTP_GET, "range: bytes=0-99", 206, OF_OLD);

    begin_timed(HTTP_HEAD, "");
    AT(LOOK, .yes = true, .found = stored(OLD, 1, "1", HTTP_TIER_LOCAL));
    SENT(304, "");
    AT(READ, .yes = true, .reply = REPLY(0, ""));
    PASS(HANG_UP);
    PASS(LEAVE);
    AT(CHECK, .yes = true, .trip = {.arrived_at = NOW});
    PASS(COUNT_FETCH);
    ends_with(200, OLD "|Age: 0|Cache-Status: peerage; fwd=stale; fwd-status=304; stored; detail=range; ttl=60", HTTP_OUTCOME_ANSWERED);

    begin_timed(HTTP_HEAD, "");
    AT(LOOK, .yes = true);
    AT(FIND, .found = stored(OLD, 1, "1", HTTP_TIER_OTHER));
    AT(SEND, .error = {.fault = HTTP_FAULT_UPSTREAM});
    PASS(LEAVE);
    PASS(COUNT_FETCH);
    AT(FIND_ANEW, .found = stored(OLD, 1, "1", HTTP_TIER_OTHER));
    PASS(CLOSE);
    PASS(NOTE_STALE);
    assert_int_equal(step->ending.outcome, HTTP_OUTCOME_HIDDEN);
    assert_int_equal(pass(HTTP_GET, "range: bytes=0-99", 206, OF_NEW), 412);
}

static void a_range_that_contradicts_a_served_head_is_refused_once(void **state)
{
    static const struct {
        const char *head, *asked;
        int status;
        const char *said;
        bool is_refused;
    } cases[] = {
        {OLD, "range: bytes=0-99", 206, OF_OLD, false},
        {OLD, "range: bytes=0-99", 206, OF_NEW, true},
        {OLD, "range: bytes=0-99|if-match: \"b\"", 206, OF_NEW, false},
        {OLD, "range: bytes=0-99|if-match: \"a\"", 206, "Content-Range: bytes 0-99/500", true},
        {OLD, "range: bytes=0-99", 206, "ETag: W/\"b\"|Content-Range: bytes 0-99/300", true},
        {OLD, "range: bytes=0-99", 200, NEW, true},
        {OLD, "range: bytes=0-99|if-range: \"a\"", 200, NEW, false},
        {OLD, "range: bytes=0-99|if-range: \"b\"", 206, OF_NEW, false},
        {OLD, "range: bytes=100-", 206, OF_NEW, false},
        {OLD, "range: bytes=0-9,20-29", 206, "ETag: \"b\"", true},
        {OLD, "range: 0-9", 206, "ETag: \"b\"", false},
        {OLD, "range: bytes=0-99|authorization: Bearer bob", 206, OF_NEW, false},
        {OLD, "range: bytes=0-99|cookie: user=bob", 206, OF_NEW, false},
        {OLD, "range: bytes=0-99|authorization: AWS4-HMAC-SHA256 Signature=1", 206, OF_NEW, true},
        {"ETag: \"a-gzip\"|Content-Length: 20|Content-Encoding: gzip", "range: bytes=0-99", 206, OF_OLD, false},
        {OLD, "range: bytes=200-299", 416, "", true},
        {OLD, "range: bytes=300-", 416, "Content-Range: bytes */300|ETag: \"page\"", false},
        {OLD, "range: bytes=0-99", 404, NEW, false},
        {"Content-Length: 3000000000", "range: bytes=0-99", 206, "Content-Range: bytes 0-99/4000000000", true},
        {"Content-Length: 300|Last-Modified: 1", "range: bytes=0-99", 206, "Last-Modified: 2", true},
        {OLD "|Last-Modified: 1", "range: bytes=0-99", 206, OF_OLD "|Last-Modified: 2", false},
        {"Content-Length: 20|Content-Encoding: gzip", "range: bytes=0-99", 206, OF_OLD, false},
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        forget_heads(state);
        take_from_cache(HTTP_HEAD, cases[i].head);
        assert_int_equal(pass(HTTP_GET, cases[i].asked, cases[i].status, cases[i].said), cases[i].is_refused ? 412 : cases[i].status);
        assert_int_equal(pass(HTTP_GET, cases[i].asked, cases[i].status, cases[i].said), cases[i].status);
    }
}

static void a_head_that_the_upstream_has_sent_or_confirmed_refuses_nothing(void **state)
{
    pass(HTTP_HEAD, "", 200, OLD);
    assert_int_equal(pass(HTTP_GET, "range: bytes=0-299", 206, OF_NEW), 206);
    forget_heads(state);
    take_from_cache(HTTP_HEAD, OLD);
    pass(HTTP_GET, "range: bytes=0-99", 206, OF_OLD);
    assert_int_equal(pass(HTTP_GET, "range: bytes=0-299", 206, OF_NEW), 206);
}

/* Return the status of a range that comes this long after a HEAD from the cache. */
static int range_after(double seconds, const char *said)
{
    prepare(HTTP_ROLE_READ, HTTP_HEAD, "");
    request.terms = timed;
    request.address.began_at = NOW - seconds;
    start();
    AT(LOOK, .yes = true, .found = stored(OLD, 1, "1", HTTP_TIER_LOCAL));
    int status = pass(HTTP_GET, "range: bytes=0-99", 206, said);
    http_served_heads_clear(&served_heads);
    return status;
}

static void a_change_that_the_cache_has_not_hidden_refuses_nothing(void **state)
{
    const char *half_a_minute_old = OF_NEW "|Date: Mon, 01 Jan 2001 00:00:30 GMT|Last-Modified: Mon, 01 Jan 2001 00:00:00 GMT";

    (void)state;
    assert_int_equal(range_after(31, half_a_minute_old), 412);
    assert_int_equal(range_after(40, half_a_minute_old), 206);
    assert_int_equal(range_after(HTTP_BELIEVED_S, OF_NEW), 412);
    assert_int_equal(range_after(HTTP_BELIEVED_S + 1, OF_NEW), 206);

    take_from_cache(HTTP_HEAD, OLD);
    begin(HTTP_ROLE_OTHER, HTTP_OTHER_METHOD, "");
    SENT(200, "");
    while (step->kind != HTTP_STEP_END)
        step = http_exchange_next(exchange, &(struct http_result){0});
    assert_int_equal(pass(HTTP_GET, "range: bytes=0-299", 206, OF_NEW), 206);
}

static void each_reader_of_an_outdated_head_is_refused_at_the_old_size(void **state)
{
    (void)state;
    for (int readers = 0; readers < 3; readers++)
        take_from_cache(HTTP_HEAD, OLD);
    assert_int_equal(pass(HTTP_GET, "range: bytes=0-99", 206, OF_NEW), 412);
    assert_int_equal(pass(HTTP_GET, "range: bytes=0-99", 206, OF_NEW), 206);
    assert_int_equal(pass(HTTP_GET, "range: bytes=200-299", 206, OF_NEW), 412);

    pass(HTTP_HEAD, "", 200, NEW);
    assert_int_equal(pass(HTTP_GET, "range: bytes=0-499", 206, OF_NEW), 206);
    assert_int_equal(pass(HTTP_GET, "range: bytes=200-299", 206, OF_NEW), 206);
    assert_int_equal(pass(HTTP_GET, "range: bytes=0-299", 206, OF_NEW), 412);
    assert_int_equal(pass(HTTP_GET, "range: bytes=0-299", 206, OF_NEW), 206);
}

static void a_get_counts_as_a_head_after_a_head_without_a_size(void **state)
{
    (void)state;
    take_from_cache(HTTP_GET, OLD);
    assert_int_equal(pass(HTTP_GET, "range: bytes=0-299", 206, OF_NEW), 206);
    pass(HTTP_HEAD, "", 403, "Content-Length: 9");
    take_from_cache(HTTP_GET, OLD);
    assert_int_equal(pass(HTTP_GET, "range: bytes=0-299", 206, OF_NEW), 412);
}

static void the_least_recently_used_url_is_forgotten(void **state)
{
    const struct http_response *changed = &REPLY(206, OF_NEW)->response;
    struct http_head asked = head_of("range: bytes=0-99");
    char url[32];

    (void)state;
    for (unsigned number = 0; number <= HTTP_SERVED_URLS_MAX; number++) {
        snprintf(url, sizeof url, "http://a/%u", number);
        assert_true(http_served_heads_note(&served_heads, (struct http_address){TEXT("http://a"), span_text(url), &asked, NOW},
                                           (struct http_version){.bytes = 300}, true));
    }
    assert_int_equal(served_heads.records.count, HTTP_SERVED_URLS_MAX);
    assert_false(http_served_heads_refuse(&served_heads, (struct http_address){TEXT("http://a"), TEXT("http://a/0"), &asked, NOW}, changed, NOW));
    assert_false(http_served_heads_refuse(&served_heads, (struct http_address){TEXT("http://b"), TEXT("http://b/1"), &asked, NOW}, changed, NOW));
    assert_true(http_served_heads_refuse(&served_heads, (struct http_address){TEXT("http://a"), TEXT("http://A:80/1"), &asked, NOW}, changed, NOW));
}

#define TEST(name) cmocka_unit_test_teardown(name, forget_heads)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(ranges_are_parsed),
        TEST(only_a_pinned_range_under_a_ttl_is_looked_up),
        TEST(only_the_pinned_version_is_stored_and_a_large_range_counts_as_its_file),
        TEST(a_pinned_range_is_stored_if_it_is_whole),
        TEST(an_ignored_pin_becomes_a_412_and_invalidates),
        TEST(an_unpinned_range_bypasses_the_cache_and_its_etag_is_compared),
        TEST(after_an_unpinned_range_a_head_only_hides_failures),
        TEST(a_range_that_contradicts_a_served_head_is_refused_once),
        TEST(a_head_that_the_upstream_has_sent_or_confirmed_refuses_nothing),
        TEST(a_change_that_the_cache_has_not_hidden_refuses_nothing),
        TEST(each_reader_of_an_outdated_head_is_refused_at_the_old_size),
        TEST(a_get_counts_as_a_head_after_a_head_without_a_size),
        TEST(the_least_recently_used_url_is_forgotten),
    };

    return cmocka_run_group_tests(tests, NULL, free_arena);
}
