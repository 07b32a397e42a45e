/* Answers a read whose key is known. loads.c finds its entry, or fetches.
 *
 * A caller who has fetched gets the upstream's own response. After a failure, a stale response may take its place. */
#include "core/http/exchange_state.h"

static enum http_plan plan_of(const struct http_exchange *x)
{
    return http_plan_for(x->found.entry ? &x->found.entry->lifetime : NULL, &x->asked);
}

/* Answer with the refusal or the response that another caller has got. A transport error has neither. */
static void take_failure(struct http_exchange *x)
{
    const struct http_result *failure = x->result;

    x->status = (struct http_cache_status){.forward = answers_why_forwarded(x), .is_collapsed = true, .detail = HTTP_DETAIL_STATUS};
    if (failure->refusal.bytes)
        x->status = (struct http_cache_status){.refusal = failure->refusal};
    if (failure->reply)
        answers_made(x, failure->reply, failure->refusal.bytes ? HTTP_FROM_CACHE : HTTP_FROM_FAILURE);
}

/* Return the best answer that one fetch for all callers can give.
 *
 * The waiters who outlast a timeout share one further fetch. After that, each fetches for itself. */
static bool coalesce(struct http_exchange *x)
{
    BEGIN(IN_COALESCE);
    x->first = x->found;
    for (;;) {
        TRY(loads_follow_plans(x));
        if (!x->trouble)
            break;
        CALL(loads_recover(x));
        x->found = (struct http_found){0};
        if (x->has_fetched)
            break;
        STEP(HTTP_STEP_JUDGE_FAILURE);
        if (x->result->yes) {
            take_failure(x);
            CALL(answers_stale(x));
            if (!x->is_answered)
                STEP(HTTP_STEP_RAISE, .is_shared = true);
            RETURN;
        }
        if (!x->result->may_repeat || x->has_outlasted_failure)
            break;
        x->has_outlasted_failure = true;
        STEP(HTTP_STEP_GIVE_WAY);
        x->found = x->first;
    }
    if (!x->has_fetched && x->found.entry && http_entry_is_servable(x->found.entry)) {
        x->status = (struct http_cache_status){.is_hit = true};
        if (x->found.tier == HTTP_TIER_LOAD)
            x->status = (struct http_cache_status){.forward = answers_why_forwarded(x), .is_collapsed = true};
        CALL(answers_stored(x, x->found.entry, x->found.tier == HTTP_TIER_LOCAL && http_entry_is_fresh(x->found.entry)));
        RETURN;
    }
    if (!x->has_fetched)
        CALL(loads_fetch_alone(x));
    CALL(answers_own(x));
    END;
}

/* Apply the request's conditions to a fresh entry. Returns the entry, a 304, or NULL if they can't be evaluated. */
static const struct http_entry *as_conditions_ask(struct http_exchange *x, const struct http_entry *entry)
{
    const struct http_response *stored = &entry->reply.response;

    if (!exchange_has_conditions(x) || stored->status != 200)
        return entry;
    if (!http_is_unmodified(&x->request->head, &stored->head))
        return http_has_validator(&stored->head) ? entry : NULL;
    struct http_entry *unmodified = arena_take(x->arena, 1, sizeof *unmodified);
    if (unmodified) {
        *unmodified = (struct http_entry){.lifetime = entry->lifetime, .reply.version_source = entry->reply.version_source};
        unmodified->reply.response.status = 304;
        unmodified->reply.response.head.headers = http_headers_without(stored->head.headers, &TEXT("content-length"), 1, x->arena);
    }
    return unmodified;
}

/* Answer a request with directives or conditions of its own. */
static bool answer_as_asked(struct http_exchange *x)
{
    BEGIN(IN_AS_ASKED);
    if (!x->found.entry) {
        STEP(HTTP_STEP_FIND);
        x->found = x->result->found;
    }
    if (x->found.entry && x->found.tier == HTTP_TIER_LOCAL && (plan_of(x) == HTTP_PLAN_REVALIDATE || plan_of(x) == HTTP_PLAN_SERVE_STALE)) {
        STEP(HTTP_STEP_FIND, .token = x->found.entry->token);
        if (x->result->found.entry)
            x->found = x->result->found;
    }
    x->later.entry = x->found.entry && plan_of(x) == HTTP_PLAN_HIT ? as_conditions_ask(x, x->found.entry) : NULL;
    if (x->later.entry) {
        x->status = (struct http_cache_status){.is_hit = true};
        CALL(answers_stored(x, x->later.entry, false));
    } else if (http_says(&x->asked, HTTP_ONLY_IF_CACHED)) {
        answers_not_cached(x);
    } else if (exchange_has_conditions(x) && !exchange_refuses(x, x->found.entry)) {
        /* The caller keeps a copy of its own, so its 304 is for it alone. */
        CALL(exchange_pass(x, HTTP_FORWARD_BYPASS, HTTP_DETAIL_CONDITIONAL));
    } else {
        CALL(coalesce(x));
    }
    END;
}

/* Ask the upstream even if the stored response is fresh. The stored response is served only after a failure. */
static bool prefer_upstream(struct http_exchange *x)
{
    BEGIN(IN_PREFER_UPSTREAM);
    if (exchange_has_conditions(x)) {
        CALL(exchange_pass(x, HTTP_FORWARD_BYPASS, HTTP_DETAIL_CONDITIONAL));
        RETURN;
    }
    if (!x->found.entry) {
        STEP(HTTP_STEP_FIND);
        x->found = x->result->found;
    }
    x->old = x->found.entry;
    CALL(loads_fetch_alone(x));
    CALL(answers_own(x));
    END;
}

bool reads_answer(struct http_exchange *x)
{
    BEGIN(IN_ANSWER_READ);
    if (x->prefers_upstream && !http_says(&x->asked, HTTP_ONLY_IF_CACHED))
        TRY(prefer_upstream(x));
    else
        TRY(x->asked.present || exchange_has_conditions(x) ? answer_as_asked(x) : coalesce(x));
    if (x->trouble) {
        TRY_STEP(HTTP_STEP_RELEASE);
        TRY_STEP(HTTP_STEP_CLOSE);
    }
    END;
}

/* Revalidate an entry for a caller who has already got the stale response. */
bool reads_revalidate_unseen(struct http_exchange *x)
{
    BEGIN(IN_UNSEEN);
    if (!x->found.entry)
        RETURN;
    x->old = x->found.entry;
    TRY(loads_take(x, HTTP_PLAN_SERVE_STALE));
    if (!x->trouble && x->later.entry && http_entry_is_shareable(x->later.entry) && !http_entry_is_fresh(x->later.entry)) {
        x->old = x->later.entry;        /* our copy was older */
        TRY(loads_take(x, HTTP_PLAN_SERVE_STALE));
    }
    TRY(loads_recover(x));
    if (!x->trouble && x->has_fetched)
        TRY_STEP(HTTP_STEP_KEEP_COOKIES);
    if (!x->trouble && x->has_fetched && x->fetch.has_failed)
        TRY_STEP(HTTP_STEP_NOTE_STALE, .seconds = x->found.entry->lifetime.age_s);
    TRY_STEP(HTTP_STEP_CLOSE);
    END;
}
