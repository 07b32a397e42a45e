/* Parses the `Cache-Control` of a request or a response (RFC 9111, 5.2, and RFC 5861).
 *
 * If a directive is repeated, the first occurrence counts. A semicolon is a separator too: some servers separate
 * directives with it, and their `private` must not be missed while their `max-age` counts.
 */
#ifndef PEERAGE_HTTP_DIRECTIVES_H
#define PEERAGE_HTTP_DIRECTIVES_H

#include "core/http/headers.h"

enum http_directive {
    HTTP_MAX_AGE,
    HTTP_MIN_FRESH,
    HTTP_MUST_REVALIDATE,
    HTTP_MUST_UNDERSTAND,
    HTTP_NO_CACHE,
    HTTP_NO_STORE,
    HTTP_ONLY_IF_CACHED,
    HTTP_PRIVATE,
    HTTP_PROXY_REVALIDATE,
    HTTP_PUBLIC,
    HTTP_S_MAXAGE,
    HTTP_STALE_IF_ERROR,
    HTTP_STALE_WHILE_REVALIDATE,
    HTTP_OTHER_DIRECTIVE,
    HTTP_DIRECTIVE_COUNT
};

/* A zeroed struct has no directive. */
struct http_directives {
    uint32_t present;           /* a bit for each directive */
    int64_t argument[HTTP_DIRECTIVE_COUNT];
};

struct http_directives http_directives_in(struct span header);
struct span http_directive_name(enum http_directive);

static inline bool http_says(const struct http_directives *said, enum http_directive which) { return said->present >> which & 1; }

/* Return the argument of a directive, or HTTP_NO_NUMBER if it is absent or no number. */
static inline int64_t http_seconds(const struct http_directives *said, enum http_directive which)
{
    return http_says(said, which) ? said->argument[which] : HTTP_NO_NUMBER;
}

#endif
