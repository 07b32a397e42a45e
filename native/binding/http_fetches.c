/* The steps that send a request, read its body, and count it (see http_driver.h). */
#include "http_driver.h"

#include "http_counts.h"

/* The step SEND. */

static bool begin_sending(struct driver *x)
{
    PyObject *model = driver_model(x);
    struct span method, name = SPAN_NONE;

    if (!model || !http_lend_text(&x->loan, x->held.method, &method) || (model != Py_None && !http_lend_text(&x->loan, model, &name)))
        return false;
    name = http_without_surrogates(&x->loan, name);
    Py_XSETREF(x->held.sending, PyErr_Occurred() ? NULL : http_sending_begin(driver_site(x, SITE_COUNTS), method, name, x->step));
    return x->held.sending;
}

static bool forget_fetch(struct driver *x)
{
    x->was_sent = x->is_followed = x->body_has_ended = false;
    x->sent_at = 0;
    x->response = (struct http_reply){0};
    Py_CLEAR(x->held.opened_body);
    Py_CLEAR(x->held.content);
    return !x->held.steps || driver_truth(driver_call_steps(x, "forget_fetch", "()")) >= 0;
}

/* Turn a throttle's refusal into the step's result. Python re-raises any other exception. */
static void take_refusal(struct driver *x)
{
    PyObject *reply, *reason;
    PyObject *refusal = driver_call_steps(x, "refuse", "(Nn)", driver_caught(), x->turn_at);

    if (refusal && PyArg_ParseTuple(refusal, "OU", &reply, &reason))
        driver_take_failure(x, reply, reason);
    Py_XDECREF(refusal);
}

static void take_error(struct driver *x)
{
    PyObject *error = driver_call_steps(x, "note_error", "(N)", driver_caught());

    if (error)
        driver_read_error(error, &x->result.error);
    Py_XDECREF(error);
}

static void take_head(struct driver *x)
{
    struct http_result *result = &x->result;
    const struct http_response *response = &x->response.response;

    if (!http_lend_own_head(&x->loan, x->held.value, &x->response))
        return;
    if (x->held.sending)
        http_sending_head(x->held.sending, response->status, http_is_event_stream(&response->head));
    result->reply = &x->response;
    result->trip = (struct http_trip){x->sent_at, driver_clock(http_state.time)};
    result->sending = x->limits;
    result->sending.can_read_ahead = x->can_read_ahead;
    result->sending.can_flow = x->limits.has_limits && x->can_flow;
    result->sending.is_graphql = x->request.method == HTTP_POST && response->status == 200 && text_ends(x->path, TEXT("/graphql"));
}

static PyObject *call_send(struct driver *x)
{
    PyObject *conditions = http_list_of(x->step->conditions), *head = conditions ? CALL_METHOD(x, send, conditions) : NULL;

    Py_XDECREF(conditions);
    return head;
}

static bool send_admitted(struct driver *x)
{
    BEGIN(IN_SENDING);
    x->was_sent = true;
    x->sent_at = driver_clock(http_state.time);
    if (x->held.sending)
        http_sending_sent(x->held.sending);
    if (x->request.method != HTTP_GET && x->request.method != HTTP_HEAD && !x->may_be_stored)
        x->patience.waited_s = 0;       /* a write gets its full timeout, since timing out leaves its outcome unknown */
    TRY_AWAIT(call_send(x));
    Py_CLEAR(x->held.asker);    /* the node may have changed meanwhile */
    if (!PyErr_Occurred())
        take_head(x);
    else if (PyErr_ExceptionMatches(PyExc_Exception))
        take_error(x);
    END;
}

bool driver_send(struct driver *x)
{
    BEGIN(IN_SEND);
    if (x->was_sent)
        UNWINDING(forget_fetch(x));
    else if (x->step->is_for_cache)
        CALL(driver_note_wait(x));
    x->may_be_stored = x->step->is_for_cache;
    x->is_awaited = x->step->is_awaited;
    if (x->is_awaited)
        x->progress_at = driver_now();
    if ((x->held.site && !begin_sending(x)) || !driver_know_turns(x))
        RETURN;
    TRY(driver_enter(x));
    if (!PyErr_Occurred())
        TRY(send_admitted(x));
    else if (PyErr_ExceptionMatches(PyExc_Exception))
        take_refusal(x);
    END;
}

/* The step READ. */

static void take_body(struct driver *x, PyObject *content)
{
    if (!x->step->reading.needs_content || !x->result.yes || !http_lend_body(&x->loan, content, &x->lent))
        return;
    Py_XSETREF(x->held.content, Py_NewRef((PyObject *)x->lent.body_source));
    x->result.reply = &x->lent;
}

static void take_arrived(struct driver *x, PyObject *content)
{
    x->body_has_ended = x->result.yes = true;
    take_body(x, content);
    x->result.bytes_ahead = x->result.reply ? (int64_t)x->lent.body.bytes : 0;
}

/* `held.value` is (whether the body has ended, its content, how much was read, an error or None). */
static void take_read(struct driver *x)
{
    PyObject *content;
    long long bytes_ahead;

    if (!PyArg_Parse(x->held.value, "(O&OLO&)", driver_read_flag, &x->result.yes, &content, &bytes_ahead, driver_read_error, &x->result.error))
        return;
    x->body_has_ended = x->result.yes;
    x->result.bytes_ahead = bytes_ahead;
    take_body(x, content);
}

static PyObject *ask_for_arrived(struct driver *x)
{
    PyObject *length = http_number_or_none(x->step->reading.length);
    PyObject *content = length ? CALL_METHOD(x, arrived_body, length, http_flag(x->step->reading.needs_content)) : NULL;

    Py_XDECREF(length);
    return content;
}

bool driver_read(struct driver *x)
{
    const struct http_reading *reading = &x->step->reading;

    BEGIN(IN_READING);
    if (!reading->needs_content && reading->length == 0) {
        take_arrived(x, NULL);
        RETURN;
    }
    if (!reading->needs_content || reading->length == 0 || reading->bytes_max != HTTP_NO_NUMBER) {
        AWAIT(ask_for_arrived(x));
        if (x->held.value != Py_None) {
            take_arrived(x, x->held.value);
            RETURN;
        }
    }
    AWAIT(driver_call_steps(x, "read", "(NNOO)", http_number_or_none(reading->length), http_number_or_none(reading->bytes_max),
                            http_flag(reading->needs_content), http_flag(reading->is_short)));
    take_read(x);
    END;
}

/* The step CHECK. */

static int has_added_keyed_header(struct driver *x)
{
    PyObject *added = CALL_PLAIN(x, added_headers);
    struct http_headers headers;
    int has_added = added ? PyObject_IsTrue(added) : -1;

    if (has_added > 0 && !http_lend_headers_as(&x->loan, added, HTTP_LOWERED, &headers))
        has_added = -1;
    Py_XDECREF(added);
    if (has_added <= 0)
        return has_added;
    bool is_keyed = http_keyed_headers(&x->request.options.ignored, headers, &x->loan.arena).count > 0;
    return driver_has_memory(x) ? is_keyed : -1;
}

/* Return whether the upstream has got the request that the key describes. */
int driver_is_as_keyed(struct driver *x)
{
    enum http_detail at_first = x->request.unshared;
    int has_added = has_added_keyed_header(x);

    if (has_added < 0 || (has_added && driver_truth(driver_call_steps(x, "note_added_headers", "()")) < 0))
        return -1;
    int is_as_keyed = driver_truth(CALL_PLAIN(x, is_as_keyed));
    if (is_as_keyed < 0 || !driver_know_unshared(x))
        return -1;
    is_as_keyed = is_as_keyed && !x->request.unshared;
    x->request.unshared = at_first;
    return is_as_keyed;
}

void driver_check(struct driver *x)
{
    const struct http_reply *reply = x->step->reply;
    int has_signing_keys = reply ? driver_truth(driver_call_steps(x, "has_signing_keys", "(N)", http_tuple_of_reply(reply))) : 0;

    x->result.has_signing_keys = has_signing_keys > 0;
    x->result.yes = has_signing_keys >= 0 && driver_is_as_keyed(x) > 0;
    x->result.trip.arrived_at = driver_clock(http_state.time);
}

/* The step COUNT_FETCH. */

/* Ask `Steps` for any error, refusal or rate limit, which only it can have seen. The result keeps the error alive. */
static PyObject *ask_for_failure(struct driver *x, struct http_sending_end *end)
{
    PyObject *failure = x->held.steps ? driver_call_steps(x, "failure", "()") : Py_NewRef(Py_None);

    if (failure && failure != Py_None &&
        !PyArg_ParseTuple(failure, "OO&O&O&", &end->error, driver_read_flag, &end->is_refused, driver_read_flag, &end->is_limited, driver_read_flag,
                          &end->is_declared))
        Py_CLEAR(failure);
    if (end->error == Py_None)
        end->error = NULL;
    end->is_flowing = x->response.response.status && !end->error && !x->body_has_ended;
    if (end->fetched.is_abandoned && !end->is_refused)
        end->error = x->held.trouble;
    return failure;
}

/* Record the origin's slowest successful fetch. A waiter considers a fetch late only after twice that time. */
static int note_duration(struct driver *x)
{
    double took_s = driver_clock(http_state.time) - x->sent_at;
    PyObject *slowest_s = lock_dict_item(driver_front(x)->slowest_s, x->held.origin);
    bool is_slowest = !PyErr_Occurred() && (!slowest_s || took_s > PyFloat_AsDouble(slowest_s));

    Py_XSETREF(slowest_s, is_slowest ? PyFloat_FromDouble(took_s) : NULL);
    if (slowest_s)
        PyObject_SetItem(driver_front(x)->slowest_s, x->held.origin, slowest_s);
    Py_XDECREF(slowest_s);
    return PyErr_Occurred() ? -1 : 0;
}

static void follow_up(struct driver *x, PyObject *sending, struct http_fetched fetched, int sequel)
{
    if (sequel & HTTP_SEQUEL_FOLLOW && driver_truth(PyObject_CallMethod(driver_site(x, SITE_COUNTS), "follow", "OO", sending, x)) < 0)
        return;
    if (x->may_be_stored && x->was_sent && !fetched.is_abandoned && !fetched.has_failed && note_duration(x) < 0)
        return;
    if (sequel & HTTP_SEQUEL_HINT)
        Py_XDECREF(driver_call_steps(x, "hint", "(s)", http_detail_name(fetched.unstored)));
}

void driver_count_fetch(struct driver *x, struct http_fetched fetched)
{
    PyObject *sending = x->held.sending;
    struct http_sending_end end = {
        .fetched = fetched,
        .is_followed = x->is_followed,
        .is_counted_elsewhere = x->has_reached_hook,
        .url = x->request.address.url,
    };

    if (!sending)
        return;
    x->held.sending = NULL;
    PyObject *failure = ask_for_failure(x, &end);
    int sequel = failure ? http_sending_end(sending, &end) : -1;
    if (sequel >= 0)
        follow_up(x, sending, fetched, sequel);
    Py_XDECREF(failure);
    Py_DECREF(sending);
}
