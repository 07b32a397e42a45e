/* Single rules of core/http, for `ResponseCache`, for the checks of options, and for what a shield does in Python. */
#include "http.h"

#include "core/http/inference.h"
#include "core/http/dates.h"
#include "core/http/patterns.h"

/* Headers. */

/* header_names(value) -> the sorted words of a list such as `Vary`, in lower case */
static PyObject *list_names(PyObject *module, PyObject *args)
{
    struct http_loan loan = {0};
    struct span value;

    (void)module;
    if (!PyArg_ParseTuple(args, "y#", &value.at, &value.bytes))
        return NULL;
    struct http_names names = http_names_in(value, &loan.arena);
    PyObject *list = PyList_New((Py_ssize_t)names.count);
    for (size_t i = 0; list && i < names.count; i++) {
        PyObject *name = http_lowered(names.at[i]);
        if (name)
            PyList_SET_ITEM(list, (Py_ssize_t)i, name);
        else
            Py_CLEAR(list);
    }
    return http_loan_end(&loan, list);
}

/* Read a head, and return what a function makes of it. */
static PyObject *apply(PyObject *headers, PyObject *(*function)(const struct http_head *, struct arena *))
{
    struct http_loan loan = {0};
    struct http_head head;

    return http_loan_end(&loan, http_lend_head(&loan, headers, &head) ? function(&head, &loan.arena) : NULL);
}

/* Define a function of the module that takes headers. The block behind the macro has `head` and `arena`. */
#define OF_HEAD(name)                                                                       \
    static PyObject *name##_of_head(const struct http_head *, struct arena *);              \
    static PyObject *name(PyObject *module, PyObject *headers)                              \
    {                                                                                       \
        (void)module;                                                                       \
        return apply(headers, name##_of_head);                                              \
    }                                                                                       \
    static PyObject *name##_of_head(const struct http_head *head, __attribute__((unused)) struct arena *arena)

OF_HEAD(end_to_end) { return http_list_of(http_end_to_end(head, arena)); }
OF_HEAD(content_length) { return http_number_or_none(http_number(head->value[HTTP_CONTENT_LENGTH])); }
OF_HEAD(stated_age) { return PyLong_FromLongLong(http_stated_age_s(head)); }
OF_HEAD(is_event_stream) { return PyBool_FromLong(http_is_event_stream(head)); }

/* directives(headers) -> {the name of each known directive of `Cache-Control`: its number or None} */
OF_HEAD(directives)
{
    struct http_directives said = http_directives_in(head->value[HTTP_CACHE_CONTROL]);
    PyObject *found = PyDict_New();

    for (enum http_directive which = 0; found && which < HTTP_DIRECTIVE_COUNT; which++) {
        if (!http_says(&said, which))
            continue;
        PyObject *name = http_bytes_of(http_directive_name(which)), *number = name ? http_number_or_none(http_seconds(&said, which)) : NULL;
        if (!number || PyDict_SetItem(found, name, number) < 0)
            Py_CLEAR(found);
        Py_XDECREF(name);
        Py_XDECREF(number);
    }
    return found;
}

/* stated_lifetime(headers) -> (the seconds for which `Cache-Control` calls a response fresh, and for how many more it
 * may be served during its revalidation) */
OF_HEAD(stated_lifetime)
{
    struct http_directives said = http_directives_in(head->value[HTTP_CACHE_CONTROL]);
    long long fresh_s = http_stated_lifetime_s(&said);
    long long stale_s = http_must_revalidate(&said) ? 0 : http_seconds(&said, HTTP_STALE_WHILE_REVALIDATE);

    return Py_BuildValue("LL", Py_MAX(fresh_s, 0), Py_MAX(stale_s, 0));
}

/* initial_age(headers, now) -> the age in seconds of a response that has crossed no network */
static PyObject *initial_age(PyObject *module, PyObject *args)
{
    struct http_loan loan = {0};
    struct http_head head;
    PyObject *headers;
    double now;

    (void)module;
    if (!PyArg_ParseTuple(args, "Od", &headers, &now) || !http_lend_head(&loan, headers, &head))
        return http_loan_end(&loan, NULL);
    double age_s = http_initial_age_s(&head, http_date(head.value[HTTP_DATE]), (struct http_trip){now, now});
    return http_loan_end(&loan, PyLong_FromDouble(age_s));
}

/* is_unmodified(the request's headers, the response's headers) */
static PyObject *is_unmodified(PyObject *module, PyObject *args)
{
    struct http_loan loan = {0};
    struct http_head request, response;
    PyObject *asked, *said;

    (void)module;
    if (!PyArg_ParseTuple(args, "OO", &asked, &said) || !http_lend_head(&loan, asked, &request) || !http_lend_head(&loan, said, &response))
        return http_loan_end(&loan, NULL);
    return http_loan_end(&loan, PyBool_FromLong(http_is_unmodified(&request, &response)));
}

/* Statuses. */

/* is_storable(status), for the responses of one's own application */
static PyObject *is_storable(PyObject *module, PyObject *args)
{
    int status;

    (void)module;
    return PyArg_ParseTuple(args, "i", &status) ? PyBool_FromLong(http_is_storable(status, true)) : NULL;
}

/* has_body(method, status) */
static PyObject *has_body(PyObject *module, PyObject *args)
{
    PyObject *method;
    int status;

    (void)module;
    if (!PyArg_ParseTuple(args, "Ui", &method, &status))
        return NULL;
    return PyBool_FromLong(http_has_body(PyUnicode_CompareWithASCIIString(method, "HEAD") == 0, status));
}

/* Keys. */

/* keyed_headers(ignored, headers) -> [header] */
static PyObject *keyed_headers(PyObject *module, PyObject *args)
{
    struct http_loan loan = {0};
    struct http_ignored ignored;
    struct http_headers headers;
    PyObject *given;

    (void)module;
    if (!PyArg_ParseTuple(args, "O&O", http_read_ignored, &ignored, &given) || !http_lend_headers(&loan, given, &headers))
        return http_loan_end(&loan, NULL);
    return http_loan_end(&loan, http_list_of(http_keyed_headers(&ignored, headers, &loan.arena)));
}

/* ignores_cookie(ignored, name) */
static PyObject *ignores_cookie(PyObject *module, PyObject *args)
{
    struct http_ignored ignored;
    struct span name;

    (void)module;
    if (!PyArg_ParseTuple(args, "O&y#", http_read_ignored, &ignored, &name.at, &name.bytes))
        return NULL;
    return PyBool_FromLong(http_ignores_cookie(&ignored, name));
}

/* HEADs. Python forks only while no other thread runs in here, also without the GIL. */

static struct http_served_heads served_heads;

bool http_lend_address(struct http_loan *loan, PyObject *origin, PyObject *url, struct http_request *out)
{
    out->served_heads = &served_heads;
    out->address.request = &out->head;
    return http_lend_text(loan, origin, &out->address.origin) && http_lend_text(loan, url, &out->address.url);
}

/* forget_served_heads(), between tests */
static PyObject *forget_served_heads(PyObject *module, PyObject *unused)
{
    (void)module;
    (void)unused;
    http_served_heads_clear(&served_heads);
    Py_RETURN_NONE;
}

/* Paths. */

/* path_fits(pattern, path) */
static PyObject *path_fits(PyObject *module, PyObject *args)
{
    struct http_loan loan = {0};
    struct span pattern, path;
    PyObject *first, *second;

    (void)module;
    if (!PyArg_ParseTuple(args, "UU", &first, &second) || !http_lend_text(&loan, first, &pattern) || !http_lend_text(&loan, second, &path))
        return http_loan_end(&loan, NULL);
    return http_loan_end(&loan, PyBool_FromLong(http_path_fits(pattern, path)));
}

/* goes_to_model(path) */
static PyObject *goes_to_model(PyObject *module, PyObject *args)
{
    struct http_loan loan = {0};
    struct span path;
    PyObject *text;

    (void)module;
    if (!PyArg_ParseTuple(args, "U", &text) || !http_lend_text(&loan, text, &path))
        return http_loan_end(&loan, NULL);
    return http_loan_end(&loan, PyBool_FromLong(http_model_in_path(path, false).bytes || http_is_inference(path)));
}

static PyMethodDef functions[] = {
    {"header_names", list_names, METH_VARARGS, NULL},
    {"end_to_end", end_to_end, METH_O, NULL},
    {"content_length", content_length, METH_O, NULL},
    {"stated_age", stated_age, METH_O, NULL},
    {"is_event_stream", is_event_stream, METH_O, NULL},
    {"directives", directives, METH_O, NULL},
    {"stated_lifetime", stated_lifetime, METH_O, NULL},
    {"initial_age", initial_age, METH_VARARGS, NULL},
    {"is_unmodified", is_unmodified, METH_VARARGS, NULL},
    {"is_storable", is_storable, METH_VARARGS, NULL},
    {"has_body", has_body, METH_VARARGS, NULL},
    {"keyed_headers", keyed_headers, METH_VARARGS, NULL},
    {"ignores_cookie", ignores_cookie, METH_VARARGS, NULL},
    {"forget_served_heads", forget_served_heads, METH_NOARGS, NULL},
    {"path_fits", path_fits, METH_VARARGS, NULL},
    {"goes_to_model", goes_to_model, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

/* These functions need no lock of the binding. The served HEADs have their own. */
int http_rules_add(PyObject *module) { return PyModule_AddFunctions(module, functions); }
