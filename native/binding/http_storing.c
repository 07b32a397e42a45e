/* The rules of core/http/rules.h by which a shielded client stores and revalidates a response. */
#include "http.h"

struct judged {
    struct http_loan loan;
    struct http_response response;
    PyObject *headers;
};

static bool lend(struct judged *j) { return http_lend_head(&j->loan, j->headers, &j->response.head); }
static PyObject *end(struct judged *j, PyObject *result) { return http_loan_end(&j->loan, result); }
static PyObject *name_of(enum http_detail detail) { return PyUnicode_FromString(http_detail_name(detail)); }

/* why_unstored(status, headers, terms, has_authorization) -> a detail, or "" */
static PyObject *why_unstored(PyObject *module, PyObject *args)
{
    struct judged j = {0};
    struct http_terms terms;
    int has_authorization;

    (void)module;
    bool is_read = PyArg_ParseTuple(args, "iOO&p", &j.response.status, &j.headers, http_read_terms, &terms, &has_authorization) && lend(&j);
    return end(&j, is_read ? name_of(http_why_unstored(&j.response, &terms, has_authorization)) : NULL);
}

/* why_personal(headers, ignored) -> a detail, or "" */
static PyObject *why_personal(PyObject *module, PyObject *args)
{
    struct judged j = {0};
    struct http_ignored ignored;

    (void)module;
    bool is_read = PyArg_ParseTuple(args, "OO&", &j.headers, http_read_ignored, &ignored) && lend(&j);
    return end(&j, is_read ? name_of(http_why_personal(&j.response.head, &ignored, &j.loan.arena)) : NULL);
}

/* varies_beyond_key(headers, ignored) */
static PyObject *varies_beyond_key(PyObject *module, PyObject *args)
{
    struct judged j = {0};
    struct http_ignored ignored;

    (void)module;
    bool is_read = PyArg_ParseTuple(args, "OO&", &j.headers, http_read_ignored, &ignored) && lend(&j);
    return end(&j, is_read ? PyBool_FromLong(http_varies_beyond_key(&j.response.head, &ignored, &j.loan.arena)) : NULL);
}

/* lifetime_of(status, headers, terms, sent_at, arrived_at) -> (age_s, fresh_s, loading_s, failing_s) */
static PyObject *lifetime_of(PyObject *module, PyObject *args)
{
    struct judged j = {0};
    struct http_terms terms;
    struct http_trip trip;

    (void)module;
    if (!PyArg_ParseTuple(args, "iOO&dd", &j.response.status, &j.headers, http_read_terms, &terms, &trip.sent_at, &trip.arrived_at) || !lend(&j))
        return end(&j, NULL);
    struct http_lifetime l = http_lifetime_of(&j.response, &terms, trip);
    return end(&j, Py_BuildValue("dddd", l.age_s, l.fresh_s, l.loading_s, l.failing_s));
}

/* headers_for_others(headers) -> [header] */
static PyObject *for_others(PyObject *module, PyObject *headers)
{
    struct judged j = {.headers = headers};

    (void)module;
    return end(&j, lend(&j) ? http_list_of(http_for_others(&j.response.head, &j.loan.arena)) : NULL);
}

/* stated_length(headers) -> the length that a body must have, or None */
static PyObject *stated_length(PyObject *module, PyObject *headers)
{
    struct judged j = {.headers = headers};

    (void)module;
    if (!lend(&j))
        return end(&j, NULL);
    int64_t length = http_stated_length(&j.response.head);
    return end(&j, length == HTTP_NO_NUMBER ? Py_NewRef(Py_None) : PyLong_FromLongLong(length));
}

/* has_validator(headers) */
static PyObject *has_validator(PyObject *module, PyObject *headers)
{
    struct judged j = {.headers = headers};

    (void)module;
    return end(&j, lend(&j) ? PyBool_FromLong(http_has_validator(&j.response.head)) : NULL);
}

/* conditions_for(status, headers) -> [header] */
static PyObject *conditions_for(PyObject *module, PyObject *args)
{
    struct judged j = {0};

    (void)module;
    bool is_read = PyArg_ParseTuple(args, "iO", &j.response.status, &j.headers) && lend(&j);
    return end(&j, is_read ? http_list_of(http_headers_of_conditions(http_conditions_for(&j.response), &j.loan.arena)) : NULL);
}

/* revalidated(the stored headers, those of a 304) -> [header], or None if the 304 has other validators */
static PyObject *revalidated(PyObject *module, PyObject *args)
{
    struct judged j = {0};
    struct http_head news;
    PyObject *given;

    (void)module;
    if (!PyArg_ParseTuple(args, "OO", &j.headers, &given) || !lend(&j) || !http_lend_head(&j.loan, given, &news))
        return end(&j, NULL);
    if (!http_confirms(&news, &j.response.head))
        return end(&j, Py_NewRef(Py_None));
    return end(&j, http_list_of(http_revalidated(j.response.head.headers, news.headers, &j.loan.arena)));
}

/* plan_for(lifetime or None, the request's Cache-Control) -> (enum http_plan, whether it accepts that lifetime) */
static PyObject *plan_for(PyObject *module, PyObject *args)
{
    struct http_lifetime l = {0};
    struct span header;
    PyObject *stored;

    (void)module;
    if (!PyArg_ParseTuple(args, "Oy#", &stored, &header.at, &header.bytes) ||
        (stored != Py_None && !PyArg_ParseTuple(stored, "dddd", &l.age_s, &l.fresh_s, &l.loading_s, &l.failing_s)))
        return NULL;
    struct http_directives asked = http_directives_in(header);
    return Py_BuildValue("iN", (int)http_plan_for(stored == Py_None ? NULL : &l, &asked), PyBool_FromLong(http_accepts(&asked, &l)));
}

/* status_kind(status) -> (it is a failure, a write with it may have been applied) */
static PyObject *status_kind(PyObject *module, PyObject *args)
{
    int status;

    (void)module;
    if (!PyArg_ParseTuple(args, "i", &status))
        return NULL;
    return Py_BuildValue("NN", PyBool_FromLong(http_is_failure(status)), PyBool_FromLong(http_may_have_written(status)));
}

static PyMethodDef functions[] = {
    {"why_unstored", why_unstored, METH_VARARGS, NULL},
    {"why_personal", why_personal, METH_VARARGS, NULL},
    {"varies_beyond_key", varies_beyond_key, METH_VARARGS, NULL},
    {"lifetime_of", lifetime_of, METH_VARARGS, NULL},
    {"headers_for_others", for_others, METH_O, NULL},
    {"stated_length", stated_length, METH_O, NULL},
    {"has_validator", has_validator, METH_O, NULL},
    {"conditions_for", conditions_for, METH_VARARGS, NULL},
    {"revalidated", revalidated, METH_VARARGS, NULL},
    {"plan_for", plan_for, METH_VARARGS, NULL},
    {"status_kind", status_kind, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

/* These functions touch no state of the binding, so they need no lock. */
int http_storing_add(PyObject *module) { return PyModule_AddFunctions(module, functions); }
