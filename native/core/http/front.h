/* Decides what a request is before its exchange begins: which pattern of `ttl` fits it, and which rare rule may apply.
 *
 * A *trigger* is a cheap pre-check for a rule in python/peerage/http. It has false positives, but no false negatives.
 */
#ifndef PEERAGE_HTTP_FRONT_H
#define PEERAGE_HTTP_FRONT_H

#include "core/http/rules.h"

/* One entry of the option `ttl`. A GET pattern also matches HEADs. Without `has_ttl`, the response's headers decide. */
struct http_pattern {
    struct span path;
    bool is_for_posts, has_ttl;
    double ttl_s;
};

/* The options that give a path its terms. */
struct http_lifetimes {
    const struct http_pattern *patterns;
    size_t count;
    double stale_s;
    bool force;
};

/* Return the first pattern that fits a request, or NULL. */
const struct http_pattern *http_first_fitting(const struct http_lifetimes *, bool is_post, struct span path);

/* Return the terms that a pattern gives a path. The pattern may be NULL. */
struct http_terms http_terms_of(const struct http_lifetimes *, const struct http_pattern *);

static inline bool http_forbids_caching(const struct http_terms *terms) { return terms->has_ttl && terms->ttl_s == 0; }

/* Return whether a pattern may cache the GETs of a path. */
bool http_may_cache_get(const struct http_lifetimes *, struct span path);

/* Return whether a request authenticates its connection, whose later requests then show no credentials. */
bool http_is_login(const struct http_head *request);

/* The trigger for a GET whose query states a write, such as a mutation of GraphQL. */
bool http_url_may_write(struct span url);

/* The trigger for a write that changes other paths than its own and those above it: a location, or an object in S3. */
bool http_write_may_reach_further(struct span url, const struct http_head *request, const struct http_head *response);

/* The trigger for headers that were added below a hook. Return the header lines on the wire that don't match the given
 * headers in order, except those that a library adds by itself. Their names may have any case. */
struct http_headers http_unmatched_lines(struct http_headers given, const struct span *lines, size_t count, struct arena *);

#endif
