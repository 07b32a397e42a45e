/* Fetches the response of a read, and makes an entry of it if it may be stored. */
#include "core/http/exchange_state.h"

#define KEYS_HEAD_BYTES 2048u   /* a set of signing keys names "keys" or "kty" within this many bytes */

/* Return whether an earlier response could hide a failure. */
bool storing_has_stale(const struct http_exchange *x) { return x->old && http_entry_hides_failure(x->old); }

static enum http_detail why_unstored_head(const struct http_exchange *x, const struct http_response *response)
{
    const struct http_request *request = x->request;
    enum http_detail why = http_why_unstored(response, &x->fetch.terms, x->has_authorization);

    if (!why && (response->status == 206 || exchange_asks_range(request)))
        why = http_why_range_unstored(response, http_pin_of(&request->head), request->options.max_body);
    if (!why && exchange_has_conditions(x) && !http_has_validator(&response->head))
        return HTTP_DETAIL_CONDITIONAL;
    return why ? why : http_why_personal(&response->head, &request->options.ignored, x->arena);
}

/* Decide from the head whether the response is worth reading for the store. */
void storing_judge_head(struct http_exchange *x)
{
    struct fetch *f = &x->fetch;

    f->unstored = why_unstored_head(x, &f->reply.response);
    if (f->unstored)
        return;
    struct http_lifetime lifetime = http_lifetime_of(&f->reply.response, &f->terms, f->trip);
    f->is_wanted = http_has_validator(&f->reply.response.head) || lifetime.age_s > 0 || lifetime.loading_s > 0 || lifetime.failing_s > 0;
}

static enum http_detail why_unstored_body(const struct http_exchange *x, const struct http_reply *reply)
{
    const struct fetch *f = &x->fetch;
    int64_t bytes = (int64_t)reply->body.bytes, bytes_max = x->request->options.max_body;
    int64_t length = f->is_confirmed ? http_stated_length(&reply->response.head) : f->length;

    if (!http_has_body(x->request->method == HTTP_HEAD, reply->response.status))
        length = HTTP_NO_NUMBER;
    if (bytes > bytes_max || f->bytes_ahead > bytes_max || length > bytes_max)
        return HTTP_DETAIL_TOO_LARGE;
    if (!f->is_whole)
        return HTTP_DETAIL_STREAM;
    if (reply->response.status == 206 && !http_fills_range(&reply->response.head, reply->body.bytes))
        return HTTP_DETAIL_INCOMPLETE;
    return length != HTTP_NO_NUMBER && length != bytes ? HTTP_DETAIL_INCOMPLETE : HTTP_DETAIL_NONE;
}

static bool may_have_signing_keys(const struct http_reply *reply)
{
    return reply->response.head.value[HTTP_CONTENT_ENCODING].bytes ||
           text_find(text_until(reply->body, KEYS_HEAD_BYTES), TEXT("\"k")) != TEXT_NOWHERE;
}

/* Make the entry of a response whose head has been judged already. If it is not stored, that entry is empty. */
static bool judge(struct http_exchange *x, const struct http_reply *reply)
{
    struct fetch *f = &x->fetch;

    BEGIN(IN_JUDGE);
    f->has_entry = true;
    if (!f->unstored && (f->is_wanted || f->is_whole)) {        /* otherwise it has no lifetime, and its body is unread */
        f->unstored = why_unstored_body(x, reply);
        if (f->unstored)
            RETURN;
        STEP(HTTP_STEP_CHECK, .reply = may_have_signing_keys(reply) ? reply : NULL);
        if (!x->result->yes) {
            f->unstored = HTTP_DETAIL_CHANGED_REQUEST;
            RETURN;
        }
        f->trip.arrived_at = x->result->trip.arrived_at;
        struct http_arrival arrival = {f->trip, reply->response.head.value[HTTP_AGE], x->has_authorization, x->result->has_signing_keys};
        http_entry_make(&f->entry, reply, &f->terms, &arrival, x->arena);
        f->entry.kept_s = x->old ? x->old->kept_s : 0;          /* keep it as long as the old entry's clients need */
        if (arrival.has_signing_keys)
            f->unstored = HTTP_DETAIL_SIGNING_KEYS;
    }
    if (!f->unstored && !http_entry_is_shareable(&f->entry))
        f->unstored = http_lifetime_of(&reply->response, &f->terms, f->trip).fresh_s > 0 ? HTTP_DETAIL_EXPIRED : HTTP_DETAIL_NO_LIFETIME;
    END;
}

static void confirm(struct http_exchange *x)
{
    struct fetch *f = &x->fetch;
    const struct http_head *stored = &x->old->reply.response.head, *news = &f->reply.response.head;

    f->is_confirmed = http_confirms(news, stored);
    f->is_unconfirmed = !f->is_confirmed;
    if (f->is_confirmed) {
        f->confirmed = x->old->reply;
        http_head_init(&f->confirmed.response.head, http_revalidated(stored->headers, news->headers, x->arena), x->arena);
        f->unstored = why_unstored_head(x, &f->confirmed.response);
    }
}

/* Run the fetch, and judge its response. After a failure it has no entry, so the old one stays. */
static bool make_entry(struct http_exchange *x)
{
    struct fetch *f = &x->fetch;

    BEGIN(IN_MAKE_ENTRY);
    CALL(fetch_run(x));
    if (x->request->options.has_failed_function && !f->has_failed && f->is_whole && f->reply.response.status != 304) {
        STEP(HTTP_STEP_ASK_FAILED);
        f->has_failed = f->is_declared = x->result->yes;
        if (!f->is_declared && x->result->has_raised) {
            f->unstored = HTTP_DETAIL_FAILED;
            f->has_entry = f->reply.response.status >= 400;     /* a 403 still replaces the stale response */
            RETURN;
        }
    }
    if (f->has_failed) {
        f->unstored = f->is_declared ? HTTP_DETAIL_FAILED : f->error.fault ? HTTP_DETAIL_INCOMPLETE : HTTP_DETAIL_STATUS;
        RETURN;
    }
    if (f->conditions.count && f->reply.response.status == 304)
        confirm(x);
    if (!f->is_unconfirmed)
        CALL(judge(x, f->is_confirmed ? &f->confirmed : &f->reply));
    END;
}

static void prepare(struct http_exchange *x, bool is_awaited, bool is_conditional)
{
    struct fetch *f = &x->fetch;
    const struct http_entry *old = x->old;

    fetch_init(f);
    f->is_for_cache = true;
    f->is_awaited = is_awaited;
    f->terms = x->request->terms;
    if (!old)
        return;
    /* If the new entry will replace the old one, it must also serve the old entry's clients, so it gets their terms. */
    if (old->has_other_terms && (is_awaited || http_entry_has_reply(old)))
        f->terms = old->other_terms;
    if (is_conditional && !exchange_has_conditions(x) && x->request->method != HTTP_POST)       /* a POST would get a 412 */
        f->conditions = http_headers_of_conditions(http_conditions_for(&old->reply.response), x->arena);
}

static struct http_fetched report(const struct http_exchange *x)
{
    const struct fetch *f = &x->fetch;
    bool is_judged = !x->trouble && !f->has_failed && !f->is_unconfirmed;

    return (struct http_fetched){
        .is_abandoned = x->trouble,
        .has_failed = f->has_failed,
        .is_stored = is_judged && !f->unstored,
        .is_new = !x->old && !exchange_asks_range(x->request),      /* else the log would advise ignoring `Range` */
        .unstored = is_judged ? f->unstored : HTTP_DETAIL_NONE,
    };
}

/* Fetch with the validators of the old entry, and once more without them after a useless 304. Other callers wait for a
 * fetch that `is_awaited`. */
bool storing_fetch_entry(struct http_exchange *x, bool is_awaited)
{
    BEGIN(IN_FETCH_ENTRY);
    prepare(x, is_awaited, true);
    for (;;) {
        TRY(make_entry(x));
        STEP(HTTP_STEP_COUNT_FETCH, .fetched = report(x));
        if (!x->fetch.is_unconfirmed)
            break;
        STEP(HTTP_STEP_CLOSE);
        prepare(x, is_awaited, false);
    }
    x->has_fetched = true;
    END;
}
