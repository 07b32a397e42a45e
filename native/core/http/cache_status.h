/* What the cache has done with a request, and how the header `Cache-Status` says that (RFC 9211). */
#ifndef PEERAGE_HTTP_CACHE_STATUS_H
#define PEERAGE_HTTP_CACHE_STATUS_H

#include "core/http/arena.h"

/* The parameter `detail`. The monitors count requests by it, so _monitoring/diagnosis/origins.py explains each. */
enum http_detail {
    HTTP_DETAIL_NONE,

    /* Why a response is not stored. */
    HTTP_DETAIL_STATUS,
    HTTP_DETAIL_FAILED,
    HTTP_DETAIL_NO_STORE,
    HTTP_DETAIL_PRIVATE,
    HTTP_DETAIL_SET_COOKIE,
    HTTP_DETAIL_VARY,
    HTTP_DETAIL_NO_LIFETIME,
    HTTP_DETAIL_EXPIRED,
    HTTP_DETAIL_SIGNING_KEYS,
    HTTP_DETAIL_TOO_LARGE,
    HTTP_DETAIL_STREAM,
    HTTP_DETAIL_INCOMPLETE,
    HTTP_DETAIL_CHANGED_REQUEST,
    HTTP_DETAIL_CONDITIONAL,

    /* Why a request bypasses the cache. That may also be NO_STORE, STREAM, CHANGED_REQUEST or CONDITIONAL. */
    HTTP_DETAIL_UNCACHED,
    HTTP_DETAIL_METHOD,
    HTTP_DETAIL_BYPASS,
    HTTP_DETAIL_TTL,
    HTTP_DETAIL_TRANSPORT,
    HTTP_DETAIL_IF_MATCH,
    HTTP_DETAIL_IF_RANGE,
    HTTP_DETAIL_IF_UNMODIFIED_SINCE,
    HTTP_DETAIL_RANGE,
    HTTP_DETAIL_UPGRADE,
    HTTP_DETAIL_LOGIN,
    HTTP_DETAIL_UNAVAILABLE,

    /* Why a caller gets nothing from the upstream. */
    HTTP_DETAIL_ONLY_IF_CACHED,
    HTTP_DETAIL_STALE_IF_ERROR,
    HTTP_DETAIL_OTHER_VERSION,

    HTTP_DETAIL_COUNT
};

/* The parameter `fwd`: why the upstream was asked. */
enum http_forward {
    HTTP_FORWARD_NONE,
    HTTP_FORWARD_BYPASS,
    HTTP_FORWARD_METHOD,
    HTTP_FORWARD_REQUEST,
    HTTP_FORWARD_STALE,
    HTTP_FORWARD_URI_MISS,
    HTTP_FORWARD_COUNT
};

struct http_cache_status {
    enum http_forward forward;
    enum http_detail detail;
    struct span refusal;        /* a throttle's reason, which takes the place of the detail */
    bool is_hit, is_stored;
    bool is_confirmed;          /* the upstream has sent a 304, and the caller gets the stored response */
    bool is_collapsed;          /* another caller has fetched the response */
    bool has_ttl;
    double ttl_s;               /* what is left of a stored response's lifetime */
};

const char *http_detail_name(enum http_detail);
const char *http_forward_name(enum http_forward);

/* Return peerage's member of the `Cache-Status` list. */
struct span http_cache_status_text(const struct http_cache_status *, struct arena *);

/* Return a time in whole seconds, rounded down, as a header has it. */
struct span http_seconds_text(double seconds, struct arena *);

#endif
