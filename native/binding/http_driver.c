/* The loop of the driver (see http_driver.h), and what its steps share. */
#include "http_driver.h"

#include "http_counts.h"

/* Calls of Python. */

static PyObject *run_to_end(PyObject *coroutine)
{
    PyObject *result;

    if (PyIter_Send(coroutine, Py_None, &result) == PYGEN_NEXT) {
        Py_CLEAR(result);
        PyErr_SetString(PyExc_RuntimeError, "a step of a sync client has suspended");
    }
    Py_DECREF(coroutine);
    return result;
}

bool driver_take(struct driver *x, PyObject *returned)
{
    if (returned && PyCoro_CheckExact(returned)) {
        if (x->is_async) {
            x->held.pending = returned;
            return false;
        }
        returned = run_to_end(returned);
    }
    Py_XSETREF(x->held.value, returned);
    return true;
}

int driver_truth(PyObject *returned)
{
    int truth = returned ? PyObject_IsTrue(returned) : -1;

    Py_XDECREF(returned);
    return truth;
}

bool driver_catches(PyObject *type)
{
    if (!PyErr_Occurred() || !PyErr_ExceptionMatches(type) || !errors_may_ignore())
        return false;
    PyErr_Clear();
    return true;
}

PyObject *driver_caught(void)
{
    struct aside a = driver_put_aside();

    PyErr_NormalizeException(&a.type, &a.error, &a.traceback);
    if (a.traceback)
        PyException_SetTraceback(a.error, a.traceback);
    Py_XDECREF(a.type);
    Py_XDECREF(a.traceback);
    return a.error;
}

static void raise_again(PyObject *error) { PyErr_Restore(Py_NewRef(Py_TYPE(error)), Py_NewRef(error), PyException_GetTraceback(error)); }

bool driver_has_memory(struct driver *x)
{
    bool has_failed = x->loan.arena.failed;

    x->loan.arena.failed = false;
    return !has_failed || PyErr_NoMemory();
}

double driver_clock(PyObject *name)
{
    struct aside pending = driver_put_aside();
    PyObject *now = PyObject_CallMethodNoArgs(http_state.time_module, name);
    double now_s = now ? PyFloat_AsDouble(now) : 0;

    Py_XDECREF(now);
    if (!pending.type && PyErr_Occurred())
        PyErr_WriteUnraisable(name);
    driver_take_back(pending);
    return now_s;
}

/* Steps. */

static void release(struct driver *x)
{
    while (x->load_count)
        driver_close_load(x);
}

/* Return false if the step waits. */
static bool carry_out(struct driver *x)
{
    switch (x->step->kind) {
    case HTTP_STEP_LOOK:
        return driver_look(x);
    case HTTP_STEP_NAME:
        return driver_name(x);
    case HTTP_STEP_FIND_ANEW:
        return driver_find_anew(x);
    case HTTP_STEP_ASK:
        return driver_ask(x);
    case HTTP_STEP_ADOPT:
        return driver_adopt(x);
    case HTTP_STEP_FINISH:
        return driver_finish(x);
    case HTTP_STEP_FAIL:
        return driver_share_failure(x), true;
    case HTTP_STEP_RELEASE:
        return release(x), true;
    case HTTP_STEP_SEND:
        return driver_send(x);
    case HTTP_STEP_READ:
        return driver_read(x);
    case HTTP_STEP_LEAVE:
        return driver_leave(x);
    case HTTP_STEP_CHECK:
        return driver_check(x), true;
    case HTTP_STEP_INVALIDATE:
        return driver_invalidate(x);
    case HTTP_STEP_COUNT_FETCH:
        return driver_count_fetch(x, x->step->fetched), true;
    default:
        return driver_step_in_python(x);
    }
}

/* Make the pending exception the result of the step. */
static void take_trouble(struct driver *x)
{
    enum http_trouble trouble = HTTP_TROUBLE_CANCELLED;

    if (errors_may_ignore()) {
        bool is_of_cache = PyErr_ExceptionMatches(state.error) || PyErr_ExceptionMatches(driver_front(x)->fetch_error);
        trouble = is_of_cache ? HTTP_TROUBLE_OF_CACHE : HTTP_TROUBLE_ERROR;
    }
    x->is_dropped |= x->is_async && PyErr_ExceptionMatches(PyExc_GeneratorExit);
    Py_XSETREF(x->held.trouble, driver_caught());
    x->result = (struct http_result){.trouble = trouble, .was_sent = x->was_sent};
}

/* Get the next step, and return whether it may run. A dropped coroutine's slots are released when it is freed. */
static bool advance(struct driver *x)
{
    x->step = http_exchange_next(x->machine, &x->result);
    x->result = (struct http_result){0};
    enum http_step_kind kind = x->step->kind;
    if (x->is_dropped && kind != HTTP_STEP_RELEASE && kind != HTTP_STEP_COUNT_FETCH && kind != HTTP_STEP_END)
        return raise_again(x->held.trouble), false;
    return driver_has_memory(x);
}

/* The end. */

void driver_abandon(struct driver *x)
{
    release(x);
    if (x->held.sending) {
        struct aside pending = driver_put_aside();
        driver_count_fetch(x, (struct http_fetched){.is_abandoned = true});
        if (!pending.type)
            PyErr_Clear();
        driver_take_back(pending);
    }
    x->phase = DRIVER_ENDED;
    Py_CLEAR(x->held.ticket);
    Py_CLEAR(x->held.value);
    /* These two objects refer back to the driver, so they would form a cycle. */
    Py_CLEAR(x->held.steps);
    Py_CLEAR(x->held.trouble);
}

/* Count the request, and return its reply, or None for the library's own response. */
static PyObject *conclude(struct driver *x)
{
    const struct http_ending *ending = &x->step->ending;
    const struct http_reply *reply = x->step->reply;

    if (x->held.site && !x->has_reached_hook && http_counts_request(driver_site(x, SITE_COUNTS), ending) < 0)
        return NULL;
    if (ending->source == HTTP_FROM_TROUBLE)
        return raise_again(x->held.trouble), NULL;
    if (!reply)
        Py_RETURN_NONE;
    if (ending->source == HTTP_FROM_FAILURE && !(x->held.shared_error = driver_call_steps(x, "shared_error", "()")))
        return NULL;
    if (ending->source != HTTP_FROM_UPSTREAM)
        return http_tuple_of_reply(reply);
    struct http_headers headers = reply->response.head.headers;
    x->held.cache_status = http_bytes_of(headers.at[headers.count - 1].value);
    return x->held.cache_status ? Py_NewRef(Py_None) : NULL;
}

/* Run steps, but skip the current one unless `may_go_on`. Return the result of `conclude`, or a coroutine to await. */
static PyObject *drive(struct driver *x, bool may_go_on)
{
    x->phase = DRIVER_RUNNING;
    for (; x->step->kind != HTTP_STEP_END; may_go_on = advance(x)) {
        if (may_go_on && !carry_out(x)) {
            PyObject *pending = x->held.pending;
            x->held.pending = NULL;
            x->phase = DRIVER_WAITING;
            return pending;
        }
        if (PyErr_Occurred())
            take_trouble(x);
    }
    PyObject *out = may_go_on ? conclude(x) : NULL;
    driver_abandon(x);
    return out;
}

/* The methods. */

static bool is_in(const struct driver *x, enum driver_phase phase)
{
    return x->phase == phase || PyErr_Format(PyExc_RuntimeError, "the call is used out of order; describe it, run it once, and resume only a wait");
}

PyObject *driver_run(struct driver *x, PyObject *cover)
{
    int is_async = is_in(x, DRIVER_DESCRIBED) ? driver_truth(PyObject_GetAttr((PyObject *)x, http_state.is_async)) : -1;

    if (is_async < 0)
        return NULL;
    x->is_async = is_async;
    x->phase = DRIVER_ENDED;
    Py_XSETREF(x->held.cover, Py_NewRef(cover));
    if (x->request.role != HTTP_ROLE_UNSEEN && !driver_sort(x))
        return NULL;
    x->machine = http_exchange_new(&x->request, &x->loan.arena);
    return driver_has_memory(x) ? drive(x, advance(x)) : NULL;
}

PyObject *driver_resume(struct driver *x, PyObject *result)
{
    if (!is_in(x, DRIVER_WAITING))
        return NULL;
    Py_XSETREF(x->held.value, Py_NewRef(result));
    return drive(x, true);
}

PyObject *driver_fail(struct driver *x, PyObject *error)
{
    if (!PyExceptionInstance_Check(error))
        return PyErr_Format(PyExc_TypeError, "the error has the wrong type; pass an exception");
    if (!is_in(x, DRIVER_WAITING))
        return NULL;
    Py_CLEAR(x->held.value);
    raise_again(error);
    return drive(x, true);
}
