/* Coalesces the fetches of one response: each caller offers its request, and only one in the fleet is sent.
 *
 * `load` handles both a miss and a revalidation. A revalidation is a conditional load: it refuses the old token. */
#include "core/http/exchange_state.h"

#define ROUNDS_MAX 4u           /* a miss may find an expired entry, and a revalidation a later one that has expired too */
#define NOTHING ((struct http_found){NULL, HTTP_TIER_OTHER})

static struct span old_token(const struct http_exchange *x) { return x->old ? x->old->token : SPAN_NONE; }

/* Return what a lookup has found, unless that is the old entry which this caller has seen already. */
static struct http_found successor_in(const struct http_exchange *x, struct http_found found)
{
    return found.entry && x->old && span_equal(found.entry->token, x->old->token) ? NOTHING : found;
}

/* Return the ETag to note under the URL, if the entry may be served without asking the upstream. */
static struct span etag_to_note(const struct http_exchange *x, const struct http_entry *entry)
{
    bool is_noted = entry->reply.response.status == 200 && x->request->method != HTTP_POST && entry->lifetime.failing_s > 0;

    return is_noted ? http_strong_etag(&entry->reply.response.head) : SPAN_NONE;
}

#define STORE(stored) STEP(HTTP_STEP_FINISH, .entry = (stored), .seconds = http_entry_stored_s(stored), .etag = etag_to_note(x, stored))

/* Return whether the waiters of a failed fetch may get its outcome. A broken or unread body concerns only the caller
 * who has fetched. */
static bool is_shareable_failure(const struct http_exchange *x)
{
    const struct fetch *f = &x->fetch;

    if (!f->has_failed || (f->has_reply && http_varies_beyond_key(&f->reply.response.head, &x->request->options.ignored, x->arena)))
        return false;
    return f->error.fault ? f->error.fault == HTTP_FAULT_UPSTREAM : f->is_whole;
}

static const struct http_reply *failure_for_others(struct http_exchange *x)
{
    struct http_reply *reply = x->fetch.has_reply ? arena_take(x->arena, 1, sizeof *reply) : NULL;

    if (reply) {
        *reply = x->fetch.reply;
        reply->response.head.headers = http_for_others(&reply->response.head, x->arena);
    }
    return reply;
}

#define SHARE_FAILURE() STEP(HTTP_STEP_FAIL, .reply = failure_for_others(x), .is_shareable = is_shareable_failure(x))

/* Get the entry that another caller has fetched, into `later`, or else fetch it for all. */
static bool load(struct http_exchange *x, enum http_plan plan, struct span refused_token)
{
    struct fetch *f = &x->fetch;

    BEGIN(IN_LOAD);
    STEP(HTTP_STEP_ASK, .plan = plan, .token = refused_token, .purpose = HTTP_FOR_FETCH);
    x->later = x->result->found;
    x->is_ours = x->result->yes;
    x->is_repeat = x->is_ours && x->result->is_repeat;
    x->is_news = false;

    /* Even with the load, we may not have to fetch: an earlier format may have the entry, or a late fetch may bring it. */
    if (x->is_ours && plan == HTTP_PLAN_FETCH && x->result->may_adopt) {
        STEP(HTTP_STEP_ADOPT);
        x->later = x->result->found;
        if (x->later.entry && !(http_entry_has_reply(x->later.entry) && http_entry_stored_s(x->later.entry) > 0))
            x->later = NOTHING;
    }
    if (x->is_repeat && !x->later.entry) {
        STEP(HTTP_STEP_AWAIT_LATE, .token = old_token(x));
        x->later = (struct http_found){successor_in(x, x->result->found).entry, HTTP_TIER_LOAD};
    }

    if (x->is_ours && !x->later.entry) {
        if (refused_token.bytes)
            x->cause = HTTP_CAUSE_EXPIRED;
        if (!x->has_fetched)
            CALL(storing_fetch_entry(x, true));
        if (!f->has_entry && x->is_repeat && f->has_failed && f->error.fault != HTTP_FAULT_OTHER) {
            STEP(HTTP_STEP_FIND, .token = old_token(x));        /* the late fetch may have succeeded meanwhile */
            x->later = (struct http_found){successor_in(x, x->result->found).entry, HTTP_TIER_LOAD};
            if (x->later.entry && !http_entry_is_fresh(x->later.entry))
                x->later = NOTHING;
        }
        if (x->later.entry) {
            STEP(HTTP_STEP_CLOSE);
            x->has_fetched = false;
        } else if (!f->has_entry) {     /* the key keeps its entry */
            SHARE_FAILURE();
            RETURN;
        }
        /* The copies of a confirmed response have expired, so their workers ask the owner when they need it. */
        x->is_news = x->has_fetched && refused_token.bytes && !(f->is_confirmed && !f->unstored);
    }
    if (x->is_ours)
        STORE(x->later.entry ? x->later.entry : &f->entry);
    if (x->is_news || plan == HTTP_PLAN_REFRESH)
        STEP(HTTP_STEP_DROP_COPIES);
    END;
}

/* Revalidate an entry under a key of its own, in the cases in which the engine has no conditional load. Those are
 * processes that share only Redis, and a value in pieces. */
static bool load_successor(struct http_exchange *x, enum http_plan plan)
{
    BEGIN(IN_LOAD_SUCCESSOR);
    STEP(HTTP_STEP_ASK, .plan = plan, .token = old_token(x), .purpose = HTTP_FOR_SUCCESSOR);
    x->later = x->result->found;
    if (!x->result->yes)
        RETURN;
    STEP(HTTP_STEP_PREFER_REDIS);
    STEP(HTTP_STEP_FIND);
    x->later = successor_in(x, x->result->found);
    if (!x->later.entry) {
        x->cause = HTTP_CAUSE_EXPIRED;
        CALL(load(x, HTTP_PLAN_REFRESH, SPAN_NONE));
    }
    if (x->later.entry || (x->has_fetched && x->fetch.has_entry))
        STEP(HTTP_STEP_FINISH, .entry = x->later.entry ? x->later.entry : &x->fetch.entry);     /* only its waiters get it */
    else if (x->has_fetched)
        SHARE_FAILURE();
    else
        STEP(HTTP_STEP_RELEASE);
    END;
}

/* Carry out a plan. `later` stays empty if this caller has made the fetch itself, or has not waited to the end. */
bool loads_take(struct http_exchange *x, enum http_plan plan)
{
    BEGIN(IN_TAKE);
    if (plan == HTTP_PLAN_FETCH || plan == HTTP_PLAN_REFRESH) {
        CALL(load(x, plan, SPAN_NONE));
        RETURN;
    }
    if (!x->has_only_redis) {
        CALL(load(x, plan, old_token(x)));
        if (!x->later.entry || successor_in(x, x->later).entry)
            RETURN;
    }
    CALL(load_successor(x, plan));
    END;
}

/* After trouble, release the open loads. Clear the trouble if only the cache has failed. */
bool loads_recover(struct http_exchange *x)
{
    BEGIN(IN_RECOVER);
    if (x->trouble)
        TRY_STEP(HTTP_STEP_RELEASE);
    if (x->trouble == HTTP_TROUBLE_OF_CACHE)
        x->trouble = HTTP_NO_TROUBLE;
    END;
}

/* Store an entry that `goes_early` again, without a fetch, for as long as the present options can use it. */
static bool keep_longer(struct http_exchange *x)
{
    BEGIN(IN_KEEP_LONGER);
    STEP(HTTP_STEP_ASK, .plan = HTTP_PLAN_REFRESH, .purpose = HTTP_FOR_KEEPING);
    if (x->result->yes) {
        STEP(HTTP_STEP_FIND);
        STORE(x->result->found.entry ? x->result->found.entry : x->found.entry);
    }
    STEP(HTTP_STEP_DROP_COPIES);
    END;
}

/* Follow plans until they yield an entry or nothing, and put that in `found`. The caller may fetch on the way. */
bool loads_follow_plans(struct http_exchange *x)
{
    static const struct http_directives no_directives;

    BEGIN(IN_FOLLOW_PLANS);
    x->accepts_any = false;
    for (x->rounds = 0; x->rounds < ROUNDS_MAX; x->rounds++) {
        if (x->found.entry && x->found.entry->goes_early) {
            TRY(keep_longer(x));
            CALL(loads_recover(x));
        }
        x->plan = http_plan_for(x->found.entry ? &x->found.entry->lifetime : NULL, x->accepts_any ? &no_directives : &x->asked);
        if (x->plan == HTTP_PLAN_HIT)
            RETURN;
        x->old = x->found.entry;
        if (x->plan == HTTP_PLAN_FETCH_ALONE)
            break;
        if (x->plan == HTTP_PLAN_SERVE_STALE && x->request->options.background) {
            STEP(HTTP_STEP_DETACH, .entry = x->old);
            if (x->result->yes)
                RETURN;
        }
        CALL(loads_take(x, x->plan));
        if (!x->later.entry && x->plan == HTTP_PLAN_SERVE_STALE)
            RETURN;
        if (!x->later.entry)
            break;
        x->found = x->later;
        if (x->plan == HTTP_PLAN_REFRESH) {
            x->found.tier = HTTP_TIER_LOAD;
            RETURN;
        }
        if (x->plan == HTTP_PLAN_FETCH) {
            x->accepts_any = true;
        } else if (x->found.tier == HTTP_TIER_LOAD) {
            x->old = x->found.entry;
            RETURN;
        }
    }
    x->found = NOTHING;
    END;
}

/* Fetch without coalescing. Store the response if it changes the entry, and nobody has stored a newer one meanwhile. */
bool loads_fetch_alone(struct http_exchange *x)
{
    BEGIN(IN_FETCH_ALONE);
    x->cause = HTTP_CAUSE_NOT_SHARED;
    CALL(storing_fetch_entry(x, false));
    if (!x->fetch.has_entry || !http_entry_replaces(&x->fetch.entry, x->old))
        RETURN;
    if (x->prefers_upstream && x->fetch.is_confirmed && !x->fetch.unstored && http_entry_is_fresh(x->old))
        RETURN;
    STEP(HTTP_STEP_FIND);
    if (successor_in(x, x->result->found).entry)
        RETURN;
    TRY(load(x, HTTP_PLAN_REFRESH, SPAN_NONE));
    CALL(loads_recover(x));
    END;
}
