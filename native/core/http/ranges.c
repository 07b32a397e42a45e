/* See ranges.h. */
#include "core/http/ranges.h"

#include "core/base/siphash.h"

#define DIGITS_MAX 18u          /* these fit into 63 bits */

static const struct http_range no_range = {HTTP_NO_NUMBER, HTTP_NO_NUMBER, HTTP_NO_NUMBER};

/* Parse a size or an offset. Unlike `http_number`, this does not cap the result, so it fits any file. */
static int64_t size_in(struct span text)
{
    struct span digits = text_trim(text);
    int64_t size = 0;

    if (!digits.bytes || digits.bytes > DIGITS_MAX)
        return HTTP_NO_NUMBER;
    for (size_t i = 0; i < digits.bytes; i++) {
        if (!text_is_digit(digits.at[i]))
            return HTTP_NO_NUMBER;
        size = size * 10 + (digits.at[i] - '0');
    }
    return size;
}

/* Parse "bytes=0-9" or "bytes 0-9/100". */
static struct http_range range_in(struct span value, uint8_t after_unit)
{
    value = text_trim(value);
    if (!text_is(text_take(&value, after_unit), TEXT("bytes")) || text_find(value, TEXT(",")) != TEXT_NOWHERE)
        return no_range;
    struct span last = text_take(&value, '/'), first = text_take(&last, '-');
    struct http_range range = {size_in(first), size_in(last), size_in(value)};
    if (range.first == HTTP_NO_NUMBER || range.last < range.first)      /* as in "-500", which means the last 500 bytes */
        range.last = HTTP_NO_NUMBER;
    return range;
}

struct http_range http_asked_range(const struct http_head *request) { return range_in(request->value[HTTP_RANGE], '='); }
struct http_range http_sent_range(const struct http_head *response) { return range_in(response->value[HTTP_CONTENT_RANGE], ' '); }

bool http_asks_fixed_bytes(const struct http_head *request)
{
    struct span ranges = text_trim(request->value[HTTP_RANGE]);
    bool has_several = text_is(text_take(&ranges, '='), TEXT("bytes")) && text_find(ranges, TEXT(",")) != TEXT_NOWHERE;

    return has_several || http_asked_range(request).last != HTTP_NO_NUMBER;
}

/* Pins. */

static struct span strong_tag_in(struct span value)
{
    value = text_trim(value);
    return text_starts(value, TEXT("W/")) ? SPAN_NONE : text_unquote(value);
}

struct span http_strong_etag(const struct http_head *response) { return strong_tag_in(response->value[HTTP_ETAG]); }

struct span http_any_etag(const struct http_head *response)
{
    struct span etag = text_trim(response->value[HTTP_ETAG]);

    text_cut_start(&etag, TEXT("W/"));
    return text_unquote(etag);
}

struct span http_pin_of(const struct http_head *request)
{
    struct span tag = strong_tag_in(request->value[HTTP_IF_MATCH]);
    bool is_one = !span_equal(tag, TEXT("*")) && text_find(tag, TEXT(",")) == TEXT_NOWHERE;

    return is_one && tag.bytes && request->value[HTTP_RANGE].bytes ? tag : SPAN_NONE;
}

/* Storing. */

bool http_caches_range(const struct http_head *request, const struct http_terms *terms, const struct http_ignored *ignored)
{
    static const enum http_field others[] = {
        HTTP_IF_MODIFIED_SINCE, HTTP_IF_NONE_MATCH, HTTP_IF_RANGE, HTTP_IF_UNMODIFIED_SINCE, HTTP_UPGRADE,
    };

    for (size_t i = 0; i < ARRAY_COUNT(others); i++) {
        if (http_has(request, others[i]))
            return false;
    }
    return terms->has_ttl && http_pin_of(request).bytes && !http_is_unkeyed(ignored, http_field_name(HTTP_RANGE)) &&
           !http_is_unkeyed(ignored, http_field_name(HTTP_IF_MATCH));
}

enum http_detail http_why_range_unstored(const struct http_response *response, struct span pin, int64_t max_body)
{
    struct http_range range = http_sent_range(&response->head);

    if (response->status != 206 || range.last == HTTP_NO_NUMBER || !pin.bytes || !span_equal(http_strong_etag(&response->head), pin))
        return HTTP_DETAIL_STATUS;
    bool is_small = range.last - range.first < HTTP_SMALL_RANGE_BYTES;
    return is_small || (range.file_bytes != HTTP_NO_NUMBER && range.file_bytes <= max_body) ? HTTP_DETAIL_NONE : HTTP_DETAIL_TOO_LARGE;
}

bool http_fills_range(const struct http_head *response, size_t body_bytes)
{
    struct http_range range = http_sent_range(response);

    return range.last != HTTP_NO_NUMBER && (uint64_t)(range.last - range.first) + 1 == body_bytes;
}

/* Versions. */

static uint64_t hash_of(struct span validator) { return validator.bytes ? siphash_span(&(struct siphash_key){0}, validator) | 1 : 0; }

struct http_version http_version_of(const struct http_response *response)
{
    const struct http_head *head = &response->head;
    struct span coding = text_trim(head->value[HTTP_CONTENT_ENCODING]);
    struct http_version version = {.bytes = HTTP_NO_NUMBER};

    if (response->status == 416)        /* its other headers describe the error page */
        version.bytes = http_sent_range(head).file_bytes;
    if (response->status != 200 && response->status != 206)
        return version;
    if (!coding.bytes || text_is(coding, TEXT("identity")))
        version.bytes = response->status == 206 ? http_sent_range(head).file_bytes : size_in(head->value[HTTP_CONTENT_LENGTH]);
    version.etag = hash_of(http_any_etag(head));
    version.modified = hash_of(text_trim(head->value[HTTP_LAST_MODIFIED]));
    return version;
}

enum http_likeness http_compare_versions(struct http_version a, struct http_version b)
{
    bool have_sizes = a.bytes != HTTP_NO_NUMBER && b.bytes != HTTP_NO_NUMBER;

    if (have_sizes && a.bytes != b.bytes)
        return HTTP_OTHER_VERSION;
    if (a.etag && b.etag)
        return a.etag == b.etag ? HTTP_SAME_VERSION : HTTP_OTHER_VERSION;
    if (a.modified && b.modified)
        return a.modified == b.modified ? HTTP_SAME_VERSION : HTTP_OTHER_VERSION;
    return have_sizes ? HTTP_SAME_VERSION : HTTP_INCOMPARABLE;
}
