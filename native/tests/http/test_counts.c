/* Tests an origin's counts, and what each kind of request knows about hangs and failures. */
#include "heads.h"

#include <stdio.h>

#include "core/http/counts.h"

static struct http_counts counts;

static int set_up(void **state)
{
    (void)state;
    http_counts_init(&counts);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    http_counts_deinit(&counts);
    return 0;
}

/* Send a POST to a model, or a GET if `model` is empty. */
static struct http_kind *send_at(struct http_counted *fetch, const char *model, double now_s)
{
    http_counts_begin(&counts, fetch, *model ? TEXT("POST") : TEXT("GET"), span_text(model), &(struct http_step){0}, now_s);
    http_counted_send(fetch, now_s);
    return fetch->open.kind;
}

/* End a fetch. A status of 0 means that it times out. */
static void end_at(struct http_counted *fetch, int status, double now_s)
{
    bool has_failed = !status || status >= 500;

    if (status)
        http_counted_take_head(fetch, status, false, now_s);
    http_counts_end(&counts, fetch, &(struct http_counted_end){.fetched.has_failed = has_failed, .cause = TEXT("broken")}, now_s);
}

static struct http_kind *fetch_at(const char *model, int status, double now_s)
{
    struct http_counted fetch;
    struct http_kind *kind = send_at(&fetch, model, now_s);

    end_at(&fetch, status, now_s);
    return kind;
}

static struct http_kind *stream_at(struct http_counted *fetch, const char *model, double now_s)
{
    send_at(fetch, model, now_s);
    http_counted_take_head(fetch, 200, true, now_s);
    http_counts_end(&counts, fetch, &(struct http_counted_end){0}, now_s);
    http_counts_follow(&counts, fetch, now_s);
    http_counted_read(fetch, true, now_s);
    return fetch->open.kind;
}

static void a_success_ends_only_the_failures_of_its_own_kind(void **state)
{
    struct http_kind *chat = NULL;

    (void)state;
    for (int i = 0; i < 3; i++) {
        chat = fetch_at("big", 500, i);
        fetch_at("", 200, i);
        fetch_at("small", 200, i);
    }
    assert_true(chat->failed_in_a_row == 3 && counts.totals.failed_in_a_row == 0);
    assert_string_equal(chat->failure, "broken");
    assert_true(counts.totals.runs == 9 && counts.totals.failed == 3);
    fetch_at("big", 401, 4);
    assert_true(chat->failed_in_a_row == 0 && chat->rejection == 401 && chat->totals[HTTP_FATE_REJECTED] == 1);
}

static void a_silence_outlasts_the_fetches_that_give_up_and_ends_with_a_response(void **state)
{
    struct http_counted fetch, queued;
    struct http_kind *kind = send_at(&fetch, "big", 10);

    (void)state;
    http_counts_begin(&counts, &queued, TEXT("POST"), TEXT("big"), &(struct http_step){0}, 1);
    end_at(&fetch, 0, 12);
    send_at(&fetch, "big", 13);
    struct http_kind_report report = http_kind_report(kind, 18);
    assert_true(report.waiting == 1 && report.overdue == 1 && report.given_up == 1 && report.oldest_s == 5 && report.silent_s == 8);
    end_at(&fetch, 200, 19);
    report = http_kind_report(kind, 20);
    assert_true(report.waiting == 0 && report.silent_s == 0 && report.usual_s == 6 && report.slowest_s == 6);
    assert_true(http_kind_report(kind, 700).slowest_s == 0 && http_kind_report(kind, 700).latest.ended == 0);
    http_open_drop(&queued.open);
}

static void a_stream_stalls_only_while_its_caller_waits_for_a_part(void **state)
{
    struct http_counted fetch;
    struct http_kind *kind = stream_at(&fetch, "big", 0);

    (void)state;
    assert_true(kind->is_stream && http_kind_report(kind, 0.5).waiting == 0);
    http_open_hear(&fetch.open, 2);
    http_counted_read(&fetch, false, 2);
    assert_true(http_kind_report(kind, 50).waiting == 0);
    http_counted_read(&fetch, true, 50);
    assert_true(http_kind_report(kind, 55).silent_s == 5);
    http_counts_end_body(&counts, &fetch, false, SPAN_NONE, 56);
    assert_true(http_kind_report(kind, 57).given_up == 1 && counts.totals.broken == 0);
    stream_at(&fetch, "big", 57);
    http_counts_end_body(&counts, &fetch, false, TEXT("reset"), 57);
    assert_true(kind->failed_in_a_row == 1 && counts.totals.broken == 1 && counts.totals.runs == 2);
}

static void a_subscription_may_be_silent_until_its_like_has_ended(void **state)
{
    struct http_counted first, second;
    struct http_kind *kind = stream_at(&first, "", 0);

    (void)state;
    stream_at(&second, "", 0);
    assert_true(http_kind_report(kind, 100).waiting == 0);
    http_counts_end_body(&counts, &first, true, SPAN_NONE, 100);
    assert_true(http_kind_report(kind, 101).waiting == 1 && http_kind_report(kind, 101).usual_s == 100);
    http_open_drop(&second.open);
}

static void invented_models_displace_no_kind_that_works(void **state)
{
    struct http_kind *real = fetch_at("real", 200, 0);
    char name[HTTP_KIND_NAME_BYTES + 2] = {0};

    (void)state;
    for (unsigned i = 0; i < 10 * HTTP_KINDS_MAX; i++) {
        snprintf(name, sizeof name, "invented-%u", i);
        assert_true(fetch_at(name, 404, 1)->name_bytes > 0);
    }
    assert_true(fetch_at("real", 200, 2) == real && real->totals[HTTP_FATE_GOOD] == 2);
    for (unsigned i = 1; i < HTTP_KINDS_MAX; i++) {
        snprintf(name, sizeof name, "good-%u", i);
        assert_true(fetch_at(name, 200, 3)->name_bytes > 0);
    }
    assert_true(fetch_at("late", 200, 4)->name_bytes == 0);
    assert_true(fetch_at("late", 200, 302) == real);
    memset(name, 'x', sizeof name - 1);
    assert_true(fetch_at(name, 200, 1000)->name_bytes == 0);
}

static void a_child_forgets_the_counts_and_the_fetches_of_its_parent(void **state)
{
    struct http_counted fetch;
    struct http_kind *kind = send_at(&fetch, "", 0);

    (void)state;
    fetch_at("", 500, 0);
    http_counts_reset(&counts);
    assert_true(counts.totals.runs == 0 && kind->failed_in_a_row == 0 && http_kind_report(kind, 9).waiting == 1);
    http_counts_reset_in_child(&counts);
    assert_true(http_kind_report(kind, 9).waiting == 0);
    end_at(&fetch, 200, 9);     /* the thread that has forked continues its fetch */
    assert_true(counts.totals.runs == 1);
}

static void each_request_is_counted_once_however_many_reasons_there_are(void **state)
{
    uint64_t requests = 0, tallied = 0;

    (void)state;
    for (enum http_outcome outcome = HTTP_OUTCOME_HIT; outcome <= HTTP_OUTCOME_CANCELLED; outcome++) {
        for (enum http_detail detail = 0; detail < HTTP_DETAIL_COUNT; detail++, requests++)
            http_counts_add_request(&counts, &(struct http_ending){.outcome = outcome, .detail = detail}, 0);
    }
    for (size_t i = 0; i < counts.totals.tally_count; i++)
        tallied += counts.totals.tallies[i].total;
    assert_true(tallied == counts.totals.returned && counts.totals.hits + counts.totals.waited + tallied == requests);
}

static void the_log_hears_only_of_what_repeats(void **state)
{
    struct http_ending passed = {.outcome = HTTP_OUTCOME_ANSWERED, .forward = HTTP_FORWARD_REQUEST};
    struct http_counted_end stored = {.fetched = {.is_stored = true, .is_new = true}, .url = TEXT("https://a.example/")};
    struct http_counted fetch;

    (void)state;
    for (unsigned i = 1; i <= HTTP_PASSED_EVERY; i++)
        assert_true(!!http_counts_add_request(&counts, &passed, 0) == (i == HTTP_PASSED_EVERY));
    for (int i = 0; i < 2; i++) {
        send_at(&fetch, "", 0);
        assert_true(http_counts_end(&counts, &fetch, &stored, 0) == i);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_success_ends_only_the_failures_of_its_own_kind),
        TEST(a_silence_outlasts_the_fetches_that_give_up_and_ends_with_a_response),
        TEST(a_stream_stalls_only_while_its_caller_waits_for_a_part),
        TEST(a_subscription_may_be_silent_until_its_like_has_ended),
        TEST(invented_models_displace_no_kind_that_works),
        TEST(a_child_forgets_the_counts_and_the_fetches_of_its_parent),
        TEST(each_request_is_counted_once_however_many_reasons_there_are),
        TEST(the_log_hears_only_of_what_repeats),
    };

    return cmocka_run_group_tests(tests, NULL, free_arena);
}
