/* The steps that Python carries out (see http_driver.h). An ordinary request has none, and so gets no `Steps`. */
#include "http_driver.h"

PyObject *driver_call_steps(struct driver *x, const char *name, const char *format, ...)
{
    va_list rest;

    va_start(rest, format);
    PyObject *arguments = Py_VaBuildValue(format, rest);
    va_end(rest);
    if (arguments && !x->held.steps)
        x->held.steps = PyObject_CallOneArg(driver_front(x)->steps_type, (PyObject *)x);
    PyObject *method = arguments && x->held.steps ? PyObject_GetAttrString(x->held.steps, name) : NULL;
    PyObject *out = method ? PyObject_Call(method, arguments, NULL) : NULL;
    Py_XDECREF(method);
    Py_XDECREF(arguments);
    return out;
}

int driver_read_flag(PyObject *object, void *out)
{
    int truth = PyObject_IsTrue(object);

    *(bool *)out = truth > 0;
    return truth >= 0;
}

#define FLAG(field) driver_read_flag, &(field)

/* Convert None, or the tuple (fault, is_unsent, is_cut_short), to a struct http_error. */
int driver_read_error(PyObject *object, void *out)
{
    struct http_error *error = out;
    int fault;

    if (object == Py_None)
        return true;
    if (!PyArg_Parse(object, "(iO&O&)", &fault, FLAG(error->is_unsent), FLAG(error->is_cut_short)))
        return false;
    error->fault = fault == HTTP_FAULT_UPSTREAM || fault == HTTP_FAULT_LOCAL ? (enum http_fault)fault : HTTP_FAULT_OTHER;
    return true;
}

static bool take_reply(struct driver *x, PyObject *reply)
{
    x->result.reply = reply == Py_None ? NULL : &x->lent;
    return reply == Py_None || http_lend_reply(&x->loan, reply, &x->lent);
}

/* Take a reply or None, and the reason of a refusal, which may be empty. */
bool driver_take_failure(struct driver *x, PyObject *reply, PyObject *refusal)
{
    if (!take_reply(x, reply))
        return false;
    return !PyUnicode_GET_LENGTH(refusal) ||
           (http_loan_keep(&x->loan, Py_NewRef(refusal)) && http_lend_text(&x->loan, refusal, &x->result.refusal));
}

static PyObject *call_for_step(struct driver *x)
{
    const struct http_step *s = x->step;

    switch (s->kind) {
    case HTTP_STEP_FIND:
        return driver_call_steps(x, "find", "(ON)", x->held.key, http_bytes_of(s->token));
    case HTTP_STEP_AWAIT_LATE:
        return driver_call_steps(x, "await_late_fetch", "(N)", http_bytes_of(s->token));
    case HTTP_STEP_DROP_COPIES:
        return driver_call_steps(x, "drop_copies", "(d)", x->asked_at);
    case HTTP_STEP_PREFER_REDIS:
        return driver_call_steps(x, "prefer_redis", "()");
    case HTTP_STEP_DETACH:
        return driver_call_steps(x, "detach", "(O)", (PyObject *)s->entry->source);
    case HTTP_STEP_JUDGE_FAILURE:
        return driver_call_steps(x, "judge_failure", "(O)", x->held.trouble ? x->held.trouble : Py_None);
    case HTTP_STEP_GIVE_WAY:
        return driver_call_steps(x, "give_way", "()");
    case HTTP_STEP_HEED_HEAD:
        return driver_call_steps(x, "heed_head", "()");
    case HTTP_STEP_HEED_BODY:
        return driver_call_steps(x, "heed_body", "(O)", http_flag(s->may_be_declared));
    case HTTP_STEP_FOLLOW:
        x->is_followed = true;
        return driver_call_steps(x, "follow", "()");
    case HTTP_STEP_HANG_UP:
        return CALL_PLAIN(x, close);
    case HTTP_STEP_CLOSE:
        return driver_call_steps(x, "close", "()");
    case HTTP_STEP_ASK_FAILED:
        return driver_call_steps(x, "ask_failed", "()");
    case HTTP_STEP_CONTRADICT:
        return driver_call_steps(x, "contradict", "(N)", http_bytes_of(s->etag));
    case HTTP_STEP_NOTE_HIDDEN:
        return PyObject_CallMethod((PyObject *)x, "note_hidden", NULL);
    case HTTP_STEP_NOTE_STALE:
        return driver_call_steps(x, "note_stale", "(dO)", s->seconds, http_flag(s->is_shared));
    case HTTP_STEP_KEEP_COOKIES:
        return driver_call_steps(x, "keep_cookies", "()");
    case HTTP_STEP_INFLATE:
        return driver_call_steps(x, "inflate", "(N)", http_tuple_of_reply(s->reply));
    case HTTP_STEP_RAISE:
        return driver_call_steps(x, "raise_error", "(O)", http_flag(s->is_shared));
    default:
        return PyErr_Format(PyExc_SystemError, "nobody carries out the step %d", s->kind);
    }
}

static bool take_result(struct driver *x, PyObject *value)
{
    struct http_result *result = &x->result;
    PyObject *reply, *refusal;

    switch (x->step->kind) {
    case HTTP_STEP_FIND:
    case HTTP_STEP_AWAIT_LATE:
        return http_lend_found(&x->loan, value, &x->request.terms, &result->found);
    case HTTP_STEP_JUDGE_FAILURE:
        return PyArg_Parse(value, "(O&O&OU)", FLAG(result->yes), FLAG(result->may_repeat), &reply, &refusal) && driver_take_failure(x, reply, refusal);
    case HTTP_STEP_HEED_HEAD:
        return PyArg_Parse(value, "(O&O&)", FLAG(result->yes), FLAG(result->may_state_limit));
    case HTTP_STEP_INFLATE:
        return take_reply(x, value);
    case HTTP_STEP_ASK_FAILED:
        result->has_raised = value == Py_None;
        return driver_read_flag(value, &result->yes);
    default:
        return driver_read_flag(value, &result->yes);
    }
}

bool driver_step_in_python(struct driver *x)
{
    BEGIN(IN_PYTHON);
    AWAIT(call_for_step(x));
    take_result(x, x->held.value);
    END;
}
