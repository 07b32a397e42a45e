/* Keeps a reader of ranges to one version of its file, and invalidates a path whose answer shows another.
 *
 * A client of S3 reads a large object by a HEAD and by pinned ranges (ranges.h). After another program's write, a range that
 * is no hit gets a 412. If the upstream ignores the pin, we make that 412, because the reader's other ranges may have been
 * hits. served_heads.h protects the readers without a pin. */
#include "core/http/exchange_state.h"

void versions_note_request(struct http_exchange *x)
{
    const struct http_request *request = x->request;

    if (request->method == HTTP_HEAD)
        x->prefers_upstream = http_served_heads_has_unpinned(request->served_heads, request->address);
    else if (exchange_asks_range(request) && !http_pin_of(&request->head).bytes)
        x->arena->failed |= !http_served_heads_note_unpinned(request->served_heads, request->address);
}

void versions_note_answer(struct http_exchange *x)
{
    const struct http_request *request = x->request;
    struct http_served_heads *heads = request->served_heads;
    int status = x->trouble ? 0 : x->answer.response.status;
    bool is_head = request->method == HTTP_HEAD;

    if (!is_head && (request->method != HTTP_GET || exchange_asks_range(request) || !http_served_heads_is_sizeless(heads, request->address)))
        return;
    struct http_version version = status == 200 ? http_version_of(&x->answer.response) : (struct http_version){.bytes = HTTP_NO_NUMBER};
    bool has_cached_size = x->source == HTTP_FROM_CACHE && !x->status.is_confirmed && version.bytes != HTTP_NO_NUMBER;
    if (status == 200)
        x->arena->failed |= !http_served_heads_note(heads, request->address, version, has_cached_size);
    if (is_head && version.bytes <= 0 && status / 100 != 3)     /* some servers give each HEAD the length 0 */
        x->arena->failed |= !http_served_heads_note_sizeless(heads, request->address);
}

/* Return whether the upstream's answer has another version than the one that its caller is reading. */
static bool has_other_version(const struct http_exchange *x)
{
    const struct http_request *request = x->request;
    const struct http_response *response = &x->answer.response;
    bool has_content = response->status == 206 || (response->status == 200 && !http_has(&request->head, HTTP_IF_RANGE));

    if (!exchange_asks_range(request) || !(has_content || response->status == 416))
        return false;
    struct span pin = http_pin_of(&request->head), etag = has_content ? http_any_etag(&response->head) : SPAN_NONE;
    if (pin.bytes && span_equal(etag, pin))
        return false;
    if (pin.bytes && etag.bytes && request->terms.has_ttl && request->terms.ttl_s > 0)
        return true;
    return !http_has(&request->head, HTTP_IF_RANGE) &&
           http_served_heads_refuse(request->served_heads, request->address, response, x->fetch.trip.arrived_at);
}

/* Return the ETag that may differ from those of the stored responses. */
static struct span etag_of_range(const struct http_exchange *x)
{
    return x->answer.response.status == 206 ? http_strong_etag(&x->answer.response.head) : SPAN_NONE;
}

bool versions_heed_answer(struct http_exchange *x)
{
    BEGIN(IN_HEED_VERSION);
    if (x->source != HTTP_FROM_UPSTREAM)
        RETURN;
    if (has_other_version(x)) {
        STEP(HTTP_STEP_CLOSE);
        x->status = (struct http_cache_status){.forward = x->status.forward, .detail = HTTP_DETAIL_OTHER_VERSION};
        answers_empty(x, 412);
    }
    if (x->answer.response.status == 412 || etag_of_range(x).bytes) {
        TRY_STEP(HTTP_STEP_CONTRADICT, .etag = etag_of_range(x));
        if (x->trouble)
            TRY_STEP(HTTP_STEP_CLOSE);
    }
    END;
}
