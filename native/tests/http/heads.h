/* Makes heads from a text such as "Age: 5|ETag: x", for the tests of this folder. */
#ifndef PEERAGE_TESTS_HTTP_HEADS_H
#define PEERAGE_TESTS_HTTP_HEADS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/http/headers.h"

#define NOW 1798761600
#define DATE "Fri, 01 Jan 2027 00:00:00 GMT"

static struct arena arena;

static inline int free_arena(void **state)
{
    (void)state;
    arena_deinit(&arena);
    arena.failed = false;
    return 0;
}

static inline struct http_headers headers_of(const char *lines)
{
    struct http_headers headers = http_headers_new(strlen(lines), &arena);

    for (struct span rest = span_text(lines); rest.bytes;) {
        struct span value = text_take(&rest, '|'), name = text_take(&value, ':');
        http_headers_append(&headers, (struct http_header){name, text_from(value, 1), NULL});
    }
    return headers;
}

static inline struct http_head head_of(const char *lines)
{
    struct http_head head;

    http_head_init(&head, headers_of(lines), &arena);
    return head;
}

static inline const char *string_of(struct span text)
{
    uint8_t *copy = arena_take(&arena, text.bytes + 1, 1), *end = copy;

    span_copy(text, &end);
    *end = 0;
    return (const char *)copy;
}

static inline const char *lines_of(struct http_headers headers)
{
    uint8_t *lines = arena_take(&arena, 4096, 1), *end = lines;

    for (size_t i = 0; i < headers.count; i++) {
        span_copy(i ? TEXT("|") : SPAN_NONE, &end);
        span_copy(headers.at[i].name, &end);
        span_copy(TEXT(": "), &end);
        span_copy(headers.at[i].value, &end);
    }
    *end = 0;
    return (const char *)lines;
}

#endif
