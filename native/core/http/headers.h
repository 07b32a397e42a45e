/* The headers of a request or a response, and the values of those that concern a cache.
 *
 * The libraries have parsed the message already. Names may have any case. All spans are borrowed from the caller or
 * from the arena. The cited sections are those of RFC 9111.
 */
#ifndef PEERAGE_HTTP_HEADERS_H
#define PEERAGE_HTTP_HEADERS_H

#include "core/http/arena.h"
#include "core/http/text.h"

#define HTTP_NUMBER_MAX (INT64_C(1) << 31)      /* the largest number of seconds in a header (1.2.2) */
#define HTTP_NO_NUMBER INT64_C(-1)

struct http_header {
    struct span name, value;
    void *source;               /* the caller's own object for this header. NULL if the core has made or changed it */
};

struct http_headers {
    struct http_header *at;
    size_t count;
};

enum http_field {
    HTTP_AGE,
    HTTP_AUTHORIZATION,
    HTTP_CACHE_CONTROL,
    HTTP_CONNECTION,
    HTTP_CONTENT_ENCODING,
    HTTP_CONTENT_LENGTH,
    HTTP_CONTENT_RANGE,
    HTTP_CONTENT_TYPE,
    HTTP_DATE,
    HTTP_ETAG,
    HTTP_EXPIRES,
    HTTP_IF_MATCH,
    HTTP_IF_MODIFIED_SINCE,
    HTTP_IF_NONE_MATCH,
    HTTP_IF_RANGE,
    HTTP_IF_UNMODIFIED_SINCE,
    HTTP_LAST_MODIFIED,
    HTTP_RANGE,
    HTTP_SET_COOKIE,
    HTTP_TRANSFER_ENCODING,
    HTTP_UPGRADE,
    HTTP_VARY,
    HTTP_FIELD_COUNT
};

/* Headers with an index. The values of a repeated header are joined by commas, and an absent one is empty. */
struct http_head {
    struct http_headers headers;
    uint32_t present;           /* a bit for each field */
    struct span value[HTTP_FIELD_COUNT];
};

void http_head_init(struct http_head *, struct http_headers, struct arena *);
struct span http_field_name(enum http_field);           /* in lower case */
static inline bool http_has(const struct http_head *head, enum http_field field) { return head->present >> field & 1; }

/* Return the number in a header or directive, or HTTP_NO_NUMBER if it has anything but digits. */
int64_t http_number(struct span);

/* Return a list with room for this many headers, and append to it. */
struct http_headers http_headers_new(size_t capacity, struct arena *);
static inline void http_headers_append(struct http_headers *list, struct http_header header)
{
    if (list->at)
        list->at[list->count++] = header;
}

/* A sorted set of names, which ignores case. */
struct http_names {
    struct span *at;
    size_t count;
};

struct http_names http_names_in(struct span list, struct arena *);      /* the names in a list such as `Vary` */
struct http_names http_names_of(struct http_headers, struct arena *);
bool http_names_have(struct http_names, struct span name);

/* Return the headers without the hop-by-hop and proxy headers (3.1). */
struct http_headers http_end_to_end(const struct http_head *, struct arena *);

/* Return a list without the headers of these names. */
struct http_headers http_headers_without(struct http_headers, const struct span *names, size_t count, struct arena *);

#endif
