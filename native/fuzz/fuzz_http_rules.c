/* Fuzzes the parsers of headers, dates, paths, patterns and bodies. Each parser gets the same input, in which each line
 * counts as one header. No input may give an impossible lifetime, and each match must lie within its text. */
#include <stdlib.h>

#include "core/http/dates.h"
#include "core/http/front.h"
#include "core/http/inference.h"
#include "core/http/paths.h"
#include "core/http/patterns.h"
#include "core/http/ranges.h"

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes);

static void require(bool holds)
{
    if (!holds)
        abort();
}

static void require_part(struct span part, struct span whole)
{
    require(!part.bytes || (part.at >= whole.at && part.at + part.bytes <= whole.at + whole.bytes));
}

static void check_text(struct span text)
{
    struct span rest = text, pattern = text_take(&rest, '\n');
    int64_t strict = http_strict_date(pattern), lenient = http_date(pattern);

    require(strict == HTTP_NO_DATE || strict == lenient);
    require(http_path_fits(pattern, pattern));
    if (text_find(pattern, TEXT("[")) == TEXT_NOWHERE && http_path_fits(pattern, rest))
        require(http_name_fits(pattern, rest));
    http_name_fits(pattern, rest);
    http_is_inference(text);
    require(http_searched_path(text).bytes > 0);
    require_part(http_model_in_path(text, true), text);
    require_part(http_model_in_json(text), text);
    require_part(http_model_in_form(text), text);
}

static void check_paths(struct span text, struct arena *arena)
{
    struct span spellings[HTTP_SPELLINGS_MAX];
    struct http_target target;

    if (http_split_plain_url(text, &target)) {
        require_part(target.origin, text);
        require_part(target.path, text);
    }
    require(http_generation_tags(TEXT("t"), text, true, arena).bytes > 0);
    for (size_t i = http_spellings(text, true, spellings, arena); i--;)
        require(span_equal(text_until(spellings[i], text.bytes), text_until(text, spellings[i].bytes)));
    http_url_may_write(text);
    require(http_unmatched_lines((struct http_headers){0}, &text, 1, arena).count <= 1);
}

static void check_ranges(struct span text)
{
    struct http_head head = {0};

    head.value[HTTP_RANGE] = head.value[HTTP_CONTENT_RANGE] = head.value[HTTP_IF_MATCH] = head.value[HTTP_ETAG] = text;
    struct http_range asked = http_asked_range(&head), sent = http_sent_range(&head);
    require(asked.last == HTTP_NO_NUMBER || (asked.first >= 0 && asked.first <= asked.last));
    require(sent.last == HTTP_NO_NUMBER || http_fills_range(&head, (size_t)(sent.last - sent.first) + 1));
    require_part(http_pin_of(&head), text);
    struct http_response response = {206, head};
    require(http_compare_versions(http_version_of(&response), http_version_of(&response)) != HTTP_OTHER_VERSION);
    http_why_range_unstored(&response, http_pin_of(&head), 1000);
}

static void check_headers(struct http_headers headers, struct arena *arena)
{
    struct http_response response = {.status = 200};
    struct http_terms terms = {.stale_s = 5};
    struct http_ignored ignored = {TEXT("x-*"), TEXT("[a-c]?")};

    http_head_init(&response.head, headers, arena);
    struct http_lifetime l = http_lifetime_of(&response, &terms, (struct http_trip){1e9, 1e9 + 1});
    require(l.age_s >= 0 && l.fresh_s >= 0 && l.fresh_s <= l.loading_s && l.fresh_s <= l.failing_s && l.fresh_s <= (double)HTTP_NUMBER_MAX);
    struct http_directives asked = http_directives_in(response.head.value[HTTP_CACHE_CONTROL]);
    require(http_plan_for(&l, &asked) != HTTP_PLAN_HIT || l.age_s < l.fresh_s);
    require(http_confirms(&response.head, &response.head));
    require(http_for_others(&response.head, arena).count <= headers.count);
    require(http_revalidated(headers, headers, arena).count == headers.count);
    struct http_headers keyed = http_keyed_headers(&ignored, headers, arena);
    require(http_keyed_headers(&ignored, keyed, arena).count == keyed.count);
    http_is_login(&response.head);
    http_write_may_reach_further(response.head.value[HTTP_ETAG], &response.head, &response.head);
    http_why_unstored(&response, &terms, false);
    http_why_personal(&response.head, &ignored, arena);
    http_conditions_for(&response);
    http_is_unmodified(&response.head, &response.head);
    http_is_event_stream(&response.head);
    http_stated_length(&response.head);
}

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes)
{
    struct arena arena = {0};
    struct http_headers headers = http_headers_new(bytes, &arena);

    check_text(span_of(in, bytes));
    check_paths(span_of(in, bytes), &arena);
    check_ranges(span_of(in, bytes));
    for (struct span rest = span_of(in, bytes); rest.bytes;) {
        struct span value = text_take(&rest, '\n'), name = text_take(&value, ':');
        http_headers_append(&headers, (struct http_header){name, value, NULL});
    }
    check_headers(headers, &arena);
    arena_deinit(&arena);
    return 0;
}
