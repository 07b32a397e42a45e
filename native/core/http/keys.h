/* Decides who may get whose response: two requests share one only if their digests are equal.
 *
 * A digest is keyed, and covers all that the upstream can see of a request, except what the options ignore. So
 * different users get different keys, wherever the request has their credentials, and nobody can test a guessed
 * password against a key.
 */
#ifndef PEERAGE_HTTP_KEYS_H
#define PEERAGE_HTTP_KEYS_H

#include "core/http/headers.h"

#define HTTP_SECRET_BYTES 32u
#define HTTP_DIGEST_BYTES 32u   /* hex digits */

/* The options `ignore_headers`, in lower case, and `ignore_cookies`. Each has its patterns with commas between them.
 * They add to the headers of tracers and the cookies of load balancers, which are always ignored. */
struct http_ignored {
    struct span headers, cookies;
};

/* Return whether a header is left out of the key. The name must be in lower case. */
bool http_is_unkeyed(const struct http_ignored *, struct span name);
bool http_ignores_cookie(const struct http_ignored *, struct span name);

/* Return the headers that are part of a key, in the order of their names, which must be in lower case. */
struct http_headers http_keyed_headers(const struct http_ignored *, struct http_headers, struct arena *);

struct http_key_parts {
    const uint8_t *secret;      /* HTTP_SECRET_BYTES */
    struct span context;        /* the key's format, the route, and the options for storing */
    struct span method, url, body_digest, tenant;
    struct http_headers keyed;
};

void http_digest(const struct http_key_parts *, uint8_t out[HTTP_DIGEST_BYTES]);

#endif
