/* See headers.h. */
#include "core/http/headers.h"

#include <stdlib.h>

#include "core/http/order.h"

#define SEPARATOR TEXT(", ")

static const struct span field_names[HTTP_FIELD_COUNT] = {
    [HTTP_AGE] = TEXT_ITEM("age"),
    [HTTP_AUTHORIZATION] = TEXT_ITEM("authorization"),
    [HTTP_CACHE_CONTROL] = TEXT_ITEM("cache-control"),
    [HTTP_CONNECTION] = TEXT_ITEM("connection"),
    [HTTP_CONTENT_ENCODING] = TEXT_ITEM("content-encoding"),
    [HTTP_CONTENT_LENGTH] = TEXT_ITEM("content-length"),
    [HTTP_CONTENT_RANGE] = TEXT_ITEM("content-range"),
    [HTTP_CONTENT_TYPE] = TEXT_ITEM("content-type"),
    [HTTP_DATE] = TEXT_ITEM("date"),
    [HTTP_ETAG] = TEXT_ITEM("etag"),
    [HTTP_EXPIRES] = TEXT_ITEM("expires"),
    [HTTP_IF_MATCH] = TEXT_ITEM("if-match"),
    [HTTP_IF_MODIFIED_SINCE] = TEXT_ITEM("if-modified-since"),
    [HTTP_IF_NONE_MATCH] = TEXT_ITEM("if-none-match"),
    [HTTP_IF_RANGE] = TEXT_ITEM("if-range"),
    [HTTP_IF_UNMODIFIED_SINCE] = TEXT_ITEM("if-unmodified-since"),
    [HTTP_LAST_MODIFIED] = TEXT_ITEM("last-modified"),
    [HTTP_RANGE] = TEXT_ITEM("range"),
    [HTTP_SET_COOKIE] = TEXT_ITEM("set-cookie"),
    [HTTP_TRANSFER_ENCODING] = TEXT_ITEM("transfer-encoding"),
    [HTTP_UPGRADE] = TEXT_ITEM("upgrade"),
    [HTTP_VARY] = TEXT_ITEM("vary"),
};

static const struct span hop_by_hop[] = {
    TEXT_ITEM("connection"),         TEXT_ITEM("keep-alive"),                TEXT_ITEM("proxy-connection"),
    TEXT_ITEM("te"),                 TEXT_ITEM("transfer-encoding"),         TEXT_ITEM("upgrade"),
    TEXT_ITEM("proxy-authenticate"), TEXT_ITEM("proxy-authentication-info"), TEXT_ITEM("proxy-authorization"),
};

/* Return the index of a name in a table, or `count`. */
static size_t index_of(struct span name, const struct span *table, size_t count)
{
    size_t i = 0;

    while (i < count && !text_is(name, table[i]))
        i++;
    return i;
}

static struct span join_values(struct http_headers headers, struct span name, struct arena *arena)
{
    size_t bytes = 0;

    for (size_t i = 0; i < headers.count; i++)
        bytes += text_is(headers.at[i].name, name) ? headers.at[i].value.bytes + SEPARATOR.bytes : 0;
    uint8_t *joined = arena_take(arena, bytes, 1), *end = joined;
    if (!joined)
        return SPAN_NONE;
    for (size_t i = 0; i < headers.count; i++) {
        if (text_is(headers.at[i].name, name)) {
            span_copy(headers.at[i].value, &end);
            span_copy(SEPARATOR, &end);
        }
    }
    return span_of(joined, bytes - SEPARATOR.bytes);
}

void http_head_init(struct http_head *head, struct http_headers headers, struct arena *arena)
{
    uint32_t repeated = 0;

    *head = (struct http_head){.headers = headers};
    for (size_t i = 0; i < headers.count; i++) {
        size_t field = index_of(headers.at[i].name, field_names, HTTP_FIELD_COUNT);
        if (field < HTTP_FIELD_COUNT) {
            repeated |= head->present & 1u << field;
            head->present |= 1u << field;
            head->value[field] = headers.at[i].value;
        }
    }
    for (size_t field = 0; repeated >> field; field++) {
        if (repeated >> field & 1)
            head->value[field] = join_values(headers, field_names[field], arena);
    }
}

struct span http_field_name(enum http_field field) { return field_names[field]; }

int64_t http_number(struct span text)
{
    struct span digits = text_trim(text);
    int64_t number = 0;

    for (size_t i = 0; i < digits.bytes; i++) {
        if (!text_is_digit(digits.at[i]))
            return HTTP_NO_NUMBER;
        number = number * 10 + (digits.at[i] - '0');
        number = number < HTTP_NUMBER_MAX ? number : HTTP_NUMBER_MAX;
    }
    return digits.bytes ? number : HTTP_NO_NUMBER;
}

struct http_headers http_headers_new(size_t capacity, struct arena *arena)
{
    return (struct http_headers){arena_take(arena, capacity, sizeof(struct http_header)), 0};
}

/* Sets of names. */

static int compare_names(const void *a, const void *b) { return text_compare(*(const struct span *)a, *(const struct span *)b); }

static struct http_names sort_names(struct http_names names, struct arena *arena)
{
    if (names.count < 2)
        return names;
    const struct span **sorted = arena_take(arena, names.count, sizeof *sorted);
    struct http_names set = {sorted ? arena_take(arena, names.count, sizeof *set.at) : NULL, 0};
    if (!set.at)
        return set;
    for (size_t i = 0; i < names.count; i++)
        sorted[i] = &names.at[i];
    http_order(sorted, names.count, arena);
    for (size_t i = 0; i < names.count; i++) {
        if (!set.count || !text_is(set.at[set.count - 1], *sorted[i]))
            set.at[set.count++] = *sorted[i];
    }
    return set;
}

struct http_names http_names_in(struct span list, struct arena *arena)
{
    size_t count = 0;

    for (struct span rest = list; rest.bytes;)
        count += text_trim(text_take(&rest, ',')).bytes > 0;
    struct http_names names = {count ? arena_take(arena, count, sizeof(struct span)) : NULL, 0};
    while (names.at && list.bytes) {
        struct span name = text_trim(text_take(&list, ','));
        if (name.bytes)
            names.at[names.count++] = name;
    }
    return sort_names(names, arena);
}

struct http_names http_names_of(struct http_headers headers, struct arena *arena)
{
    struct http_names names = {arena_take(arena, headers.count, sizeof(struct span)), 0};

    for (size_t i = 0; names.at && i < headers.count; i++)
        names.at[names.count++] = headers.at[i].name;
    return sort_names(names, arena);
}

bool http_names_have(struct http_names names, struct span name)
{
    return names.count && bsearch(&name, names.at, names.count, sizeof *names.at, compare_names);
}

/* Filters. */

struct http_headers http_headers_without(struct http_headers headers, const struct span *names, size_t count, struct arena *arena)
{
    struct http_headers kept = http_headers_new(headers.count, arena);

    for (size_t i = 0; i < headers.count; i++) {
        if (index_of(headers.at[i].name, names, count) == count)
            http_headers_append(&kept, headers.at[i]);
    }
    return kept;
}

struct http_headers http_end_to_end(const struct http_head *head, struct arena *arena)
{
    struct http_names named = http_names_in(head->value[HTTP_CONNECTION], arena);
    struct http_headers all = http_headers_without(head->headers, hop_by_hop, ARRAY_COUNT(hop_by_hop), arena);
    struct http_headers kept = {all.at, 0};

    for (size_t i = 0; i < all.count; i++) {
        if (!http_names_have(named, all.at[i].name))
            http_headers_append(&kept, all.at[i]);
    }
    return kept;
}
