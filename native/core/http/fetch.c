/* Sends one request within its throttles, and tells the circuit breaker how that has ended.
 *
 * The body is read ahead only if somebody besides its caller needs its content or its end. */
#include "core/http/exchange_state.h"

#define PART_BYTES 65536        /* what the libraries read from a socket at once */

void fetch_init(struct fetch *f) { *f = (struct fetch){.has_failed = true, .length = HTTP_NO_NUMBER}; }

/* Return whether the upstream may still be sending the body. */
bool fetch_is_flowing(const struct fetch *f) { return f->has_reply && !f->error.fault && !f->has_ended; }

bool fetch_may_have_written(const struct fetch *f)
{
    if (f->has_reply)
        return http_may_have_written(f->reply.response.status);
    return f->error.fault ? !f->error.is_unsent : f->was_sent;
}

/* Return whether the body stays unread because the caller may need the socket, for an upgrade or authentication. */
static bool stays_unread(int status) { return status == 101 || status == 401 || status == 407; }

/* Return whether the body may end soon and within this size, so that it is worth reading ahead. */
static bool is_short(const struct fetch *f, int64_t bytes_max)
{
    return f->length <= bytes_max && !http_is_event_stream(&f->reply.response.head);
}

/* Return whether anybody besides the caller needs the content of the response. */
static bool needs_content(const struct http_exchange *x)
{
    const struct fetch *f = &x->fetch;
    bool is_judged = f->reply.response.status == 304 || storing_has_stale(x) || x->request->options.has_failed_function;

    return f->sending.settles || f->may_state_limit || (f->is_for_cache && (f->is_wanted || is_judged || f->has_failed));
}

/* Return how much of the body is read ahead for a caller who may be streaming. */
static int64_t read_ahead_max(const struct http_exchange *x)
{
    const struct fetch *f = &x->fetch;
    const struct http_options *options = &x->request->options;
    bool is_judged = f->has_failed || (storing_has_stale(x) && options->has_failed_function);

    if (f->is_for_cache && (is_judged || f->is_wanted) && is_short(f, options->max_body))
        return options->max_body;
    return (f->may_state_limit || f->length != HTTP_NO_NUMBER) && is_short(f, PART_BYTES) ? PART_BYTES : HTTP_NO_NUMBER;
}

static bool take_body(struct http_exchange *x)
{
    struct fetch *f = &x->fetch;
    int status = f->reply.response.status;

    BEGIN(IN_TAKE_BODY);
    if (f->is_for_cache)
        storing_judge_head(x);
    f->needs_content = needs_content(x);
    if (!(f->needs_content || x->request->invalidates || f->sending.has_limits) || stays_unread(status) || !f->sending.can_read_ahead)
        RETURN;
    f->length = http_stated_length(&f->reply.response.head);
    STEP(HTTP_STEP_READ, .reading = {
        .length = http_has_body(x->request->method == HTTP_HEAD, status) ? f->length : 0,
        .bytes_max = read_ahead_max(x),
        .needs_content = f->needs_content,
        .is_short = is_short(f, PART_BYTES),
    });
    f->bytes_ahead = x->result->bytes_ahead;
    f->error = x->result->error;
    f->has_failed |= f->error.fault != HTTP_NO_FAULT;
    f->has_ended = !f->error.fault && x->result->yes;
    f->is_whole = f->has_ended && f->needs_content && x->result->reply;
    if (f->is_whole) {
        f->reply.body = x->result->reply->body;
        f->reply.body_source = x->result->reply->body_source;
    }
    if (f->conditions.count && status == 304)   /* its caller gets the stored response */
        STEP(HTTP_STEP_HANG_UP);
    END;
}

static void note_sending(struct fetch *f, const struct http_result *result)
{
    f->refusal = result->refusal;
    f->was_sent = !f->refusal.bytes;
    f->error = result->error;
    f->trip = result->trip;
    f->sending = result->sending;
    f->has_reply = f->was_sent && !f->error.fault;
    assert(result->reply || f->error.fault);
    if (result->reply)
        f->reply = *result->reply;
    if (f->has_reply)
        f->has_failed = http_is_failure(f->reply.response.status);
}

/* Send the request, receive its response, and start any pause that the response asks for. */
static bool receive(struct http_exchange *x)
{
    struct fetch *f = &x->fetch;

    BEGIN(IN_RECEIVE);
    TRY_STEP(HTTP_STEP_SEND, .conditions = f->conditions, .cause = x->cause, .is_for_cache = f->is_for_cache, .is_awaited = f->is_awaited);
    x->cause = HTTP_CAUSE_NONE;
    if (x->trouble) {
        f->was_sent = x->result->was_sent;
        RETURN;
    }
    note_sending(f, x->result);
    if (!f->has_reply)
        RETURN;
    if (f->reply.response.status < 400 && !f->sending.has_predicate && !f->sending.is_graphql) {
        CALL(take_body(x));
        RETURN;
    }
    STEP(HTTP_STEP_HEED_HEAD);
    f->is_limited = x->result->yes;
    f->has_failed |= f->is_limited;
    f->may_state_limit = x->result->may_state_limit;
    CALL(take_body(x));
    STEP(HTTP_STEP_HEED_BODY, .may_be_declared = f->is_whole && f->reply.response.status != 304 && !f->has_failed);
    f->is_limited |= x->result->yes;
    f->has_failed |= f->is_limited;
    END;
}

/* Return whether the request keeps its throttle slots until the body has ended. */
static bool holds_slots(const struct fetch *f)
{
    int status = f->reply.response.status;

    return f->sending.has_limits && fetch_is_flowing(f) && status >= 200 && status < 400 && f->sending.can_flow;
}

static struct http_leaving leaving_of(const struct fetch *f)
{
    struct http_leaving leaving = {
        .refunds = !f->has_reply && (f->refusal.bytes || f->error.is_unsent),
        .settles = f->is_whole && f->sending.settles,
        .is_aborted = f->error.fault != HTTP_NO_FAULT,
    };

    if (f->error.fault)
        leaving.verdict = f->error.fault == HTTP_FAULT_UPSTREAM && !f->error.is_cut_short ? HTTP_FAILED : HTTP_NEITHER;
    else if (f->has_reply)
        leaving.verdict = f->reply.response.status >= 500 && !f->is_limited ? HTTP_FAILED : HTTP_SUCCEEDED;
    return leaving;
}

/* Run a fetch that `fetch_init` has prepared. Its caller counts it, also after trouble. */
bool fetch_run(struct http_exchange *x)
{
    BEGIN(IN_FETCH);
    TRY(receive(x));
    if (!x->trouble && holds_slots(&x->fetch))
        TRY_STEP(HTTP_STEP_FOLLOW);
    else if (!x->trouble)
        TRY_STEP(HTTP_STEP_LEAVE, .leaving = leaving_of(&x->fetch));
    if (x->trouble) {
        TRY_STEP(HTTP_STEP_CLOSE);
        TRY_STEP(HTTP_STEP_LEAVE, .leaving = {.verdict = HTTP_NEITHER, .is_aborted = true});
    }
    END;
}
