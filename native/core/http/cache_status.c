/* See cache_status.h. */
#include "core/http/cache_status.h"

#include <math.h>

#include "core/base/bytes.h"

#define SECONDS_MAX 1e18
#define SECONDS_BYTES_MAX 20u
#define STATUS_BYTES_MAX 128u   /* without a throttle's reason */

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
    [HTTP_DETAIL_UNCACHED] = "uncached",
    [HTTP_DETAIL_METHOD] = "method",
    [HTTP_DETAIL_BYPASS] = "bypass",
    [HTTP_DETAIL_TTL] = "ttl",
    [HTTP_DETAIL_TRANSPORT] = "transport",
    [HTTP_DETAIL_IF_MATCH] = "if-match",
    [HTTP_DETAIL_IF_RANGE] = "if-range",
    [HTTP_DETAIL_IF_UNMODIFIED_SINCE] = "if-unmodified-since",
    [HTTP_DETAIL_RANGE] = "range",
    [HTTP_DETAIL_UPGRADE] = "upgrade",
    [HTTP_DETAIL_LOGIN] = "login",
    [HTTP_DETAIL_UNAVAILABLE] = "unavailable",
    [HTTP_DETAIL_ONLY_IF_CACHED] = "only-if-cached",
    [HTTP_DETAIL_STALE_IF_ERROR] = "stale-if-error",
    [HTTP_DETAIL_OTHER_VERSION] = "other-version",
};

static const char *const forwards[HTTP_FORWARD_COUNT] = {
    [HTTP_FORWARD_NONE] = "",           [HTTP_FORWARD_BYPASS] = "bypass", [HTTP_FORWARD_METHOD] = "method",
    [HTTP_FORWARD_REQUEST] = "request", [HTTP_FORWARD_STALE] = "stale",   [HTTP_FORWARD_URI_MISS] = "uri-miss",
};

const char *http_detail_name(enum http_detail detail) { return details[detail]; }
const char *http_forward_name(enum http_forward forward) { return forwards[forward]; }

struct span http_seconds_text(double seconds, struct arena *arena)
{
    uint8_t *room = arena_take(arena, SECONDS_BYTES_MAX, 1);
    double whole = fmin(fmax(floor(seconds), -SECONDS_MAX), SECONDS_MAX);
    uint64_t left = (uint64_t)(whole < 0 ? -whole : whole);
    size_t start = SECONDS_BYTES_MAX;

    if (!room)
        return SPAN_NONE;
    do {
        room[--start] = (uint8_t)('0' + left % 10);
        left /= 10;
    } while (left);
    if (whole < 0)
        room[--start] = '-';
    return span_of(room + start, SECONDS_BYTES_MAX - start);
}

static void put_parameter(struct writer *w, bool is_present, const char *name, struct span value)
{
    if (is_present) {
        put_span(w, span_text(name));
        put_span(w, value);
    }
}

struct span http_cache_status_text(const struct http_cache_status *status, struct arena *arena)
{
    struct span detail = status->refusal.bytes ? status->refusal : span_text(details[status->detail]);
    uint8_t *room = arena_take(arena, STATUS_BYTES_MAX + detail.bytes, 1);

    if (!room)
        return SPAN_NONE;
    struct writer w = writer_of(room, STATUS_BYTES_MAX + detail.bytes);
    put_span(&w, span_text("peerage"));
    put_parameter(&w, status->is_hit, "; hit", SPAN_NONE);
    put_parameter(&w, status->forward, "; fwd=", span_text(forwards[status->forward]));
    put_parameter(&w, status->is_confirmed, "; fwd-status=304", SPAN_NONE);
    put_parameter(&w, status->is_stored, "; stored", SPAN_NONE);
    put_parameter(&w, status->is_collapsed, "; collapsed", SPAN_NONE);
    put_parameter(&w, detail.bytes, "; detail=", detail);
    put_parameter(&w, status->has_ttl, "; ttl=", status->has_ttl ? http_seconds_text(status->ttl_s, arena) : SPAN_NONE);
    assert(!w.failed);
    return span_of(room, writer_bytes(&w));
}
