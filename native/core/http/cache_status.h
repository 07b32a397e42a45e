/* What the cache has done with a request, and how the header `Cache-Status` says that (RFC 9211). */
#ifndef PEERAGE_HTTP_CACHE_STATUS_H
#define PEERAGE_HTTP_CACHE_STATUS_H

#include "core/base/base.h"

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

    HTTP_DETAIL_COUNT
};

const char *http_detail_name(enum http_detail);

#endif
