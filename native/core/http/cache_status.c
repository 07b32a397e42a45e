/* See cache_status.h. */
#include "core/http/cache_status.h"

static const char *const details[HTTP_DETAIL_COUNT] = {
    [HTTP_DETAIL_NONE] = "",
    [HTTP_DETAIL_STATUS] = "status",
    [HTTP_DETAIL_FAILED] = "failed",
    [HTTP_DETAIL_NO_STORE] = "no-store",
    [HTTP_DETAIL_PRIVATE] = "private",
    [HTTP_DETAIL_SET_COOKIE] = "set-cookie",
    [HTTP_DETAIL_VARY] = "vary",
    [HTTP_DETAIL_NO_LIFETIME] = "no-lifetime",
    [HTTP_DETAIL_EXPIRED] = "expired",
    [HTTP_DETAIL_SIGNING_KEYS] = "signing-keys",
    [HTTP_DETAIL_TOO_LARGE] = "too-large",
    [HTTP_DETAIL_STREAM] = "stream",
    [HTTP_DETAIL_INCOMPLETE] = "incomplete",
    [HTTP_DETAIL_CHANGED_REQUEST] = "changed-request",
    [HTTP_DETAIL_CONDITIONAL] = "conditional",
};

const char *http_detail_name(enum http_detail detail) { return details[detail]; }
