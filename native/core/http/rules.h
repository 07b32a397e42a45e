/* The rules of HTTP caching: which response may be stored, for how long, and which request it answers.
 *
 * The cited sections are those of RFC 9111, and the two stale windows are those of RFC 5861. Shielded clients deviate in
 * these ways, and `ResponseCache` in the last one:
 *
 *   - The key has all request headers. So credentials don't prevent storing, and `Vary` selects nothing.
 *   - No lifetime is guessed. The upstream states one, or the option `ttl` gives it.
 *   - `s-maxage` does not forbid a stale response, since many servers send it beside a stale window.
 *
 * A stored response passes these ages. Both windows begin when it expires:
 *
 *     0               fresh_s            loading_s           failing_s
 *     |---- a hit ------|--- served while --->|                   |
 *                       |    it is revalidated                    |
 *                       |--- served after a failure ------------->|--- kept only for its validator --->
 */
#ifndef PEERAGE_HTTP_RULES_H
#define PEERAGE_HTTP_RULES_H

#include "core/http/cache_status.h"
#include "core/http/directives.h"
#include "core/http/keys.h"

#define HTTP_MISSING_S_MAX 10.0 /* the longest lifetime that `ttl` gives a 404, because the resource may appear soon */

/* The *terms* of a path: the caching options that apply to it. */
struct http_terms {
    double ttl_s, stale_s;
    bool has_ttl, force;
    bool is_named;              /* a pattern of `ttl` other than "*" fits the path */
};

/* The age of a response, and the ages in the diagram above. All are 0 if the response has no lifetime. */
struct http_lifetime {
    double age_s, fresh_s, loading_s, failing_s;
};

/* A response without its body. */
struct http_response {
    int status;
    struct http_head head;
};

/* When a request was sent and when its response arrived, in seconds since 1970. */
struct http_trip {
    double sent_at, arrived_at;
};

/* The rules that `ResponseCache` shares. */

/* Return whether a status is a failure: it is never stored, and a stale response may be served in its place. */
static inline bool http_is_failure(int status) { return status >= 500 || status == 429; }

/* Return whether a response with this status may be stored, if it has a lifetime (3). A *refusal*, such as 401 or 412,
 * depends on the request's credentials or conditions. Only one's own application is trusted to give it a lifetime. */
bool http_is_storable(int status, bool stores_refusals);

/* Return for how long the directives let a shared cache call a response fresh (4.2.1), or HTTP_NO_NUMBER. */
int64_t http_stated_lifetime_s(const struct http_directives *);

/* Return whether a response forbids any use after its expiry (5.2.2.2). */
bool http_must_revalidate(const struct http_directives *);

int64_t http_stated_age_s(const struct http_head *);

/* Return the age of a response on its arrival (4.2.3). `date` is the latest time that its `Date` can mean, or HTTP_NO_DATE. */
double http_initial_age_s(const struct http_head *, int64_t date, struct http_trip);

/* Return whether a request's conditions show that its client has this response already (4.3.2). */
bool http_is_unmodified(const struct http_head *request, const struct http_head *response);

/* Bodies. */

static inline bool http_has_body(bool is_head, int status) { return !is_head && status != 204 && status != 304; }
int64_t http_stated_length(const struct http_head *);           /* or HTTP_NO_NUMBER */
bool http_is_event_stream(const struct http_head *);

/* Storing. The first two return HTTP_DETAIL_NONE if they have no objection. */

/* Return why the status or the `Cache-Control` of a response forbids storing it (3). A 206 must also pass ranges.h. */
enum http_detail http_why_unstored(const struct http_response *, const struct http_terms *, bool has_authorization);

/* Return why a response may not fit another request with the same key. */
enum http_detail http_why_personal(const struct http_head *, const struct http_ignored *, struct arena *);
bool http_varies_beyond_key(const struct http_head *, const struct http_ignored *, struct arena *);

/* Return the lifetime of a response that may be stored (4.2). */
struct http_lifetime http_lifetime_of(const struct http_response *, const struct http_terms *, struct http_trip);

/* Return a response's headers without those that concern only its caller (3.1). */
struct http_headers http_for_others(const struct http_head *, struct arena *);

/* Revalidation. */

/* Return whether a response has a validator. Without one, the upstream may treat a condition as a filter. */
static inline bool http_has_validator(const struct http_head *h) { return http_has(h, HTTP_ETAG) || http_has(h, HTTP_LAST_MODIFIED); }

/* The values of `If-None-Match` and `If-Modified-Since` that revalidate a stored response (4.3.1). Each may be empty. */
struct http_conditions {
    struct span etag, modified;
};

struct http_conditions http_conditions_for(const struct http_response *);
struct http_headers http_headers_of_conditions(struct http_conditions, struct arena *);
static inline bool http_is_conditional(struct http_conditions c) { return c.etag.bytes || c.modified.bytes; }

/* Return whether a 304 has no other validators than a stored response (4.3.4). The ETag of S3 does not cover an
 * object's metadata, so only `Last-Modified` shows a change of those. */
bool http_confirms(const struct http_head *not_modified, const struct http_head *stored);

/* Return the headers of a stored response, updated by the 304 that has confirmed it (4.3.4). */
struct http_headers http_revalidated(struct http_headers stored, struct http_headers not_modified, struct arena *);

/* Requests. */

/* Return whether the directives of a request accept a stored response without a revalidation (5.2.1). */
bool http_accepts(const struct http_directives *asked, const struct http_lifetime *);

/* What the caller of a read does next. */
enum http_plan {
    HTTP_PLAN_HIT,              /* it gets the stored response */
    HTTP_PLAN_FETCH,            /* it fetches, or waits for the one caller in the fleet who does */
    HTTP_PLAN_SERVE_STALE,      /* it gets the stale response if somebody else revalidates it */
    HTTP_PLAN_REVALIDATE,       /* it revalidates, or waits for the one caller who does */
    HTTP_PLAN_FETCH_ALONE,      /* it fetches without waiting for anybody */
    HTTP_PLAN_REFRESH,          /* it accepts no fetch that has begun before it, and replaces the entry */
};

/* `stored` is NULL if the key has no entry. */
enum http_plan http_plan_for(const struct http_lifetime *stored, const struct http_directives *asked);

/* Return whether a write with this answer invalidates (4.4). After a 5xx, nobody knows whether it was applied, and a 409
 * or a 412 shows that the stored response is outdated. */
static inline bool http_may_have_written(int status) { return status == 409 || status == 412 || status < 400 || status >= 500; }

#endif
