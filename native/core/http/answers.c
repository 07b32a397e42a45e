/* Builds the answer with its `Age` and `Cache-Status`, which a hook turns into its library's response. It also says how
 * the monitors count the request. Callers set the exchange's `status` first, since `Cache-Status` comes from it. */
#include "core/http/exchange_state.h"

#define PACKED_BYTES_MIN 2048u  /* a smaller body inflates in a few microseconds */

/* Return a copy of a list, with room for further headers. */
static struct http_headers copy_headers(struct http_headers given, size_t more, struct arena *arena)
{
    struct http_headers copy = http_headers_new(given.count + more, arena);

    for (size_t i = 0; i < given.count; i++)
        http_headers_append(&copy, given.at[i]);
    return copy;
}

/* Add `Age` and `Cache-Status` to `answer`, and mark it final. `lifetime` is NULL unless the response was stored. */
static void complete(struct http_exchange *x, enum http_source source, const struct http_lifetime *lifetime)
{
    struct http_headers headers = copy_headers(x->answer.response.head.headers, 2, x->arena);

    if (lifetime) {
        x->status.has_ttl = true;
        x->status.ttl_s = lifetime->fresh_s - lifetime->age_s;
        http_headers_append(&headers, (struct http_header){TEXT("Age"), http_seconds_text(lifetime->age_s, x->arena), NULL});
    }
    http_headers_append(&headers, (struct http_header){TEXT("Cache-Status"), http_cache_status_text(&x->status, x->arena), NULL});
    x->answer.response.head.headers = headers;
    if (source != HTTP_FROM_UPSTREAM && x->request->method == HTTP_HEAD) {
        x->answer.body = SPAN_NONE;
        x->answer.body_source = NULL;
    }
    x->source = source;
    x->is_failure = source == HTTP_FROM_FAILURE || (source == HTTP_FROM_UPSTREAM && x->fetch.has_failed);
    x->is_answered = true;
}

void answers_made(struct http_exchange *x, const struct http_reply *reply, enum http_source source)
{
    x->answer = *reply;
    complete(x, source, NULL);
}

void answers_empty(struct http_exchange *x, int status)
{
    struct http_header length = {TEXT("Content-Length"), TEXT("0"), NULL};

    answers_made(x, &(struct http_reply){.response = {.status = status, .head.headers = {&length, 1}}}, HTTP_FROM_CACHE);
}

/* Answer `only-if-cached` without a stored response (RFC 9111, 5.2.1.7). */
void answers_not_cached(struct http_exchange *x)
{
    x->status = (struct http_cache_status){.detail = HTTP_DETAIL_ONLY_IF_CACHED};
    answers_empty(x, 504);
}

/* Return whether to decompress a hit once and keep the result. Decompressing takes most of a gzipped hit's time. */
static bool is_worth_inflating(const struct http_reply *reply)
{
    return reply->body.bytes >= PACKED_BYTES_MIN && reply->response.status != 206 && text_starts(reply->body, TEXT("\x1f\x8b")) &&
           span_equal(reply->response.head.value[HTTP_CONTENT_ENCODING], TEXT("gzip"));
}

/* Add the cookies of a 304 to the answer of the caller who revalidated. The stored entry has no cookies. */
static void add_cookies(struct http_exchange *x)
{
    struct http_headers given = x->fetch.confirmed.response.head.headers;
    struct http_headers headers = copy_headers(x->answer.response.head.headers, given.count, x->arena);

    for (size_t i = 0; i < given.count; i++) {
        if (text_is(given.at[i].name, TEXT("set-cookie")))
            http_headers_append(&headers, given.at[i]);
    }
    x->answer.response.head.headers = headers;
}

bool answers_stored(struct http_exchange *x, const struct http_entry *entry, bool may_inflate)
{
    BEGIN(IN_ANSWER_STORED);
    x->answer = entry->reply;
    if (x->status.is_confirmed && !http_entry_has_reply(entry)) {       /* the 304 has made it uncacheable */
        x->answer = x->fetch.confirmed;
        x->answer.response.head.headers = http_for_others(&x->answer.response.head, x->arena);
    }
    if (may_inflate && is_worth_inflating(&x->answer)) {
        STEP(HTTP_STEP_INFLATE, .reply = &x->answer);
        if (x->result->reply)
            x->answer = *x->result->reply;
    }
    if (x->status.is_confirmed && x->fetch.reply.response.head.value[HTTP_SET_COOKIE].bytes)
        add_cookies(x);
    complete(x, HTTP_FROM_CACHE, &entry->lifetime);
    END;
}

/* Answer with what the library would have returned, or raise what it would have raised. */
bool answers_fetched(struct http_exchange *x)
{
    const struct fetch *f = &x->fetch;

    BEGIN(IN_ANSWER_FETCHED);
    if (f->refusal.bytes) {
        x->status = (struct http_cache_status){.refusal = f->refusal};
        answers_made(x, &f->reply, HTTP_FROM_CACHE);
    } else if (f->has_reply) {
        answers_made(x, &f->reply, HTTP_FROM_UPSTREAM);
    } else {
        STEP(HTTP_STEP_RAISE);
    }
    END;
}

/* Serve the stale response after a failure, if allowed. Look it up again, because a write may have invalidated it. */
bool answers_stale(struct http_exchange *x)
{
    BEGIN(IN_ANSWER_STALE);
    if (!x->old || exchange_refuses(x, x->old) || !http_entry_hides_failure(x->old))
        RETURN;
    STEP(HTTP_STEP_FIND_ANEW);
    x->found = x->result->found;
    if (!x->found.entry || !http_entry_hides_failure(x->found.entry))
        RETURN;
    STEP(HTTP_STEP_CLOSE);
    STEP(HTTP_STEP_NOTE_STALE, .seconds = x->found.entry->lifetime.age_s, .is_shared = !x->has_fetched);
    x->status = (struct http_cache_status){.forward = HTTP_FORWARD_STALE, .detail = HTTP_DETAIL_STALE_IF_ERROR};
    CALL(answers_stored(x, x->found.entry, false));
    END;
}

enum http_forward answers_why_forwarded(const struct http_exchange *x)
{
    if (exchange_refuses(x, x->old))
        return HTTP_FORWARD_REQUEST;
    return x->old && http_entry_has_reply(x->old) ? HTTP_FORWARD_STALE : HTTP_FORWARD_URI_MISS;
}

/* Answer the caller who has fetched for the cache. */
bool answers_own(struct http_exchange *x)
{
    const struct fetch *f = &x->fetch;

    BEGIN(IN_ANSWER_OWN);
    if (f->has_failed && f->error.fault != HTTP_FAULT_OTHER)
        CALL(answers_stale(x));
    if (x->is_answered)
        RETURN;
    x->status = (struct http_cache_status){
        .forward = answers_why_forwarded(x),
        .detail = !f->unstored && x->prefers_upstream ? HTTP_DETAIL_RANGE : f->unstored,
        .is_stored = !f->unstored,
        .is_confirmed = f->is_confirmed,
    };
    CALL(f->is_confirmed ? answers_stored(x, &f->entry, true) : answers_fetched(x));
    END;
}

static enum http_outcome outcome_of(const struct http_exchange *x)
{
    if (!x->is_counted)
        return HTTP_UNCOUNTED;
    if (x->trouble)
        return x->trouble == HTTP_TROUBLE_CANCELLED ? HTTP_OUTCOME_CANCELLED : HTTP_OUTCOME_FAILED;
    if (x->status.is_hit)
        return HTTP_OUTCOME_HIT;
    if (!x->status.forward)
        return HTTP_OUTCOME_REFUSED;
    if (x->status.detail == HTTP_DETAIL_STALE_IF_ERROR)
        return HTTP_OUTCOME_HIDDEN;
    return x->is_failure ? HTTP_OUTCOME_FAILED : x->status.is_collapsed ? HTTP_OUTCOME_WAITED : HTTP_OUTCOME_ANSWERED;
}

struct http_ending answers_ending(const struct http_exchange *x)
{
    struct http_ending ending = {.source = x->trouble ? HTTP_FROM_TROUBLE : x->source, .outcome = outcome_of(x)};
    bool is_passed = x->status.forward == HTTP_FORWARD_BYPASS || x->status.forward == HTTP_FORWARD_METHOD;

    if (x->trouble && x->passed) {
        ending.forward = x->passed == HTTP_DETAIL_METHOD ? HTTP_FORWARD_METHOD : HTTP_FORWARD_BYPASS;
        ending.detail = x->passed;
    } else if (!x->trouble && (is_passed || ending.outcome == HTTP_OUTCOME_ANSWERED || ending.outcome == HTTP_OUTCOME_REFUSED)) {
        ending.forward = x->status.forward;
        ending.detail = x->status.detail;
        ending.refusal = x->status.refusal;
    }
    return ending;
}
