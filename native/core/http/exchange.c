/* Sorts requests into reads, writes and those that bypass the cache (see exchange.h). */
#include "core/http/exchange_state.h"

/* Send a request that the cache does not answer. A write invalidates before its caller learns the outcome. */
bool exchange_pass(struct http_exchange *x, enum http_forward forward, enum http_detail detail)
{
    struct fetch *f = &x->fetch;

    BEGIN(IN_PASS);
    fetch_init(f);
    TRY(fetch_run(x));
    if (x->request->invalidates && fetch_may_have_written(f)) {
        http_served_heads_note_write(x->request->served_heads, x->request->address);
        TRY_STEP(HTTP_STEP_INVALIDATE, .has_succeeded = f->has_reply && f->reply.response.status < 400,
                 .is_flowing = !x->trouble && fetch_is_flowing(f) && f->sending.can_read_ahead);
        if (x->trouble)
            TRY_STEP(HTTP_STEP_CLOSE);
    }
    STEP(HTTP_STEP_COUNT_FETCH, .fetched = {.is_abandoned = x->trouble, .has_failed = f->has_failed});
    x->status = (struct http_cache_status){.forward = forward, .detail = detail};
    CALL(answers_fetched(x));
    END;
}

/* Return why a read bypasses the cache, if it does. */
static enum http_detail why_passed(const struct http_exchange *x)
{
    static const struct {
        enum http_field field;
        enum http_detail detail;
    } passing[] = {
        {HTTP_RANGE, HTTP_DETAIL_RANGE},
        {HTTP_IF_MATCH, HTTP_DETAIL_IF_MATCH},
        {HTTP_IF_RANGE, HTTP_DETAIL_IF_RANGE},
        {HTTP_IF_UNMODIFIED_SINCE, HTTP_DETAIL_IF_UNMODIFIED_SINCE},
        {HTTP_UPGRADE, HTTP_DETAIL_UPGRADE},
    };
    const struct http_request *request = x->request;

    if (request->is_bypassing)
        return HTTP_DETAIL_BYPASS;
    if (http_says(&x->asked, HTTP_NO_STORE))
        return HTTP_DETAIL_NO_STORE;
    if (request->terms.has_ttl && request->terms.ttl_s == 0)
        return HTTP_DETAIL_TTL;
    if (request->is_streamed)
        return HTTP_DETAIL_STREAM;
    if (request->is_hidden)
        return HTTP_DETAIL_TRANSPORT;
    if (exchange_asks_range(request) && http_caches_range(&request->head, &request->terms, &request->options.ignored))
        return request->unshared;
    for (size_t i = 0; i < ARRAY_COUNT(passing); i++) {
        if (http_has(&request->head, passing[i].field))
            return passing[i].detail;
    }
    if (request->method == HTTP_POST && exchange_has_conditions(x))
        return HTTP_DETAIL_CONDITIONAL;
    return request->unshared;
}

static void note_lookup(struct http_exchange *x)
{
    x->found = x->result->found;
    x->has_authorization = x->result->has_authorization;
    x->has_only_redis = x->result->has_only_redis;
}

static bool decide_read(struct http_exchange *x)
{
    BEGIN(IN_READ);
    if (x->request->options.obeys_callers)
        x->asked = http_directives_in(x->request->head.value[HTTP_CACHE_CONTROL]);
    x->passed = why_passed(x);
    versions_note_request(x);
    if (x->passed == HTTP_DETAIL_TRANSPORT)
        STEP(HTTP_STEP_NOTE_HIDDEN);
    if (!x->passed) {
        STEP(HTTP_STEP_LOOK);
        note_lookup(x);
        if (!x->result->yes)
            TRY_STEP(HTTP_STEP_NAME);
        if (x->trouble == HTTP_TROUBLE_OF_CACHE) {
            x->trouble = HTTP_NO_TROUBLE;
            x->passed = HTTP_DETAIL_UNAVAILABLE;
        }
        if (x->trouble)
            RETURN;
    }
    x->is_counted = true;
    if (!x->passed)
        TRY(reads_answer(x));
    else if (http_says(&x->asked, HTTP_ONLY_IF_CACHED))
        answers_not_cached(x);
    else
        TRY(exchange_pass(x, HTTP_FORWARD_BYPASS, x->passed));
    versions_note_answer(x);
    if (!x->trouble)
        CALL(versions_heed_answer(x));
    END;
}

static bool decide(struct http_exchange *x)
{
    enum http_role role = x->request->role;

    BEGIN(IN_DECIDE);
    if (role == HTTP_ROLE_READ) {
        CALL(decide_read(x));
    } else if (role == HTTP_ROLE_UNSEEN) {
        note_lookup(x);
        CALL(reads_revalidate_unseen(x));
    } else if (role == HTTP_ROLE_OTHER) {
        x->is_counted = true;
        x->passed = HTTP_DETAIL_METHOD;
        CALL(exchange_pass(x, HTTP_FORWARD_METHOD, HTTP_DETAIL_METHOD));
    } else {
        CALL(exchange_pass(x, HTTP_FORWARD_BYPASS, HTTP_DETAIL_UNCACHED));
    }
    END;
}

struct http_exchange *http_exchange_new(const struct http_request *request, struct arena *arena)
{
    struct http_exchange *x = arena_take(arena, 1, sizeof *x);

    if (x)
        *x = (struct http_exchange){.request = request, .arena = arena};
    return x;
}

const struct http_step *http_exchange_next(struct http_exchange *x, const struct http_result *result)
{
    x->result = result;
    if (result->trouble)        /* a cache failure during cleanup must not make an earlier error recoverable */
        x->trouble = result->trouble == HTTP_TROUBLE_OF_CACHE && x->trouble > HTTP_TROUBLE_OF_CACHE ? HTTP_TROUBLE_ERROR : result->trouble;
    if (x->has_ended || decide(x)) {
        x->has_ended = true;
        x->step = (struct http_step){
            .kind = HTTP_STEP_END,
            .reply = x->is_answered && !x->trouble ? &x->answer : NULL,
            .ending = answers_ending(x),
        };
    }
    x->result = NULL;
    return &x->step;
}
