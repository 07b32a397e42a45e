/* Ranges (RFC 9110, 14), and the version of a file that a response shows.
 *
 * No cache can tell which requests belong to one reader. So one range could be a hit, and the next could come from a
 * later version at the upstream. A range is therefore cached only if its request has a *pin*: `If-Match` with one
 * strong ETag. The pin is part of the key, so other workers, evictions and stale responses need no rule of their own.
 */
#ifndef PEERAGE_HTTP_RANGES_H
#define PEERAGE_HTTP_RANGES_H

#include "core/http/rules.h"

#define HTTP_SMALL_RANGE_BYTES (INT64_C(1) << 20)

/* The offsets of the first and the last byte, and the size of the whole file. Each may be HTTP_NO_NUMBER. */
struct http_range {
    int64_t first, last, file_bytes;
};

struct http_range http_asked_range(const struct http_head *request);    /* several ranges give no numbers */
struct http_range http_sent_range(const struct http_head *response);

/* Return whether a request may name its last byte, and so stop short of a longer file's end. */
bool http_asks_fixed_bytes(const struct http_head *request);

/* Return the ETag that a range request has pinned, without its quotes, or nothing. */
struct span http_pin_of(const struct http_head *request);

/* Return whether the cache may answer a GET that has a `Range`. */
bool http_caches_range(const struct http_head *request, const struct http_terms *, const struct http_ignored *);

/* Return why the response to a pinned range is not stored, or HTTP_DETAIL_NONE. A large range counts with the size of its
 * whole file, whose download would otherwise fill the cache. */
enum http_detail http_why_range_unstored(const struct http_response *, struct span pin, int64_t max_body);

/* Return whether a 206 has as many bytes as its `Content-Range` says. */
bool http_fills_range(const struct http_head *response, size_t body_bytes);

/* Return a response's ETag without its quotes, or nothing. The second function also takes a weak one. */
struct span http_strong_etag(const struct http_head *response);
struct span http_any_etag(const struct http_head *response);

/* What a response says about the whole file. */
struct http_version {
    int64_t bytes;              /* or HTTP_NO_NUMBER */
    uint64_t etag, modified;    /* hashes of the validators. 0: it has none */
};

enum http_likeness { HTTP_INCOMPARABLE, HTTP_SAME_VERSION, HTTP_OTHER_VERSION };

/* Return the version of the file that a response shows. Only the statuses 200, 206 and 416 show one. */
struct http_version http_version_of(const struct http_response *);
enum http_likeness http_compare_versions(struct http_version, struct http_version);

#endif
