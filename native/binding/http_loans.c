/* Lends the bytes of Python's objects to core/http, and turns its results into objects again (see http.h). */
#include "http.h"

/* Keep an object until the loan ends, and return it. This steals the reference, which may be NULL. */
PyObject *http_loan_keep(struct http_loan *loan, PyObject *object)
{
    if (object && !loan->owners)
        loan->owners = PyList_New(0);
    int rc = object && loan->owners ? PyList_Append(loan->owners, object) : -1;
    Py_XDECREF(object);
    return rc < 0 ? NULL : object;
}

PyObject *http_loan_end(struct http_loan *loan, PyObject *result)
{
    if (result && loan->arena.failed)
        Py_SETREF(result, PyErr_NoMemory());
    arena_deinit(&loan->arena);
    Py_CLEAR(loan->owners);
    return result;
}

bool http_lend_text(struct http_loan *loan, PyObject *text, struct span *out)
{
    if (PyUnicode_Check(text) && PyUnicode_IS_ASCII(text)) {
        *out = span_of(PyUnicode_DATA(text), (size_t)PyUnicode_GET_LENGTH(text));
        return true;
    }
    PyObject *bytes = http_loan_keep(loan, PyUnicode_AsEncodedString(text, "utf-8", "surrogatepass"));
    if (bytes)
        *out = span_of_bytes(bytes);
    return bytes;
}

PyObject *http_text_of(struct span text) { return PyUnicode_DecodeUTF8((const char *)text.at, (Py_ssize_t)text.bytes, "surrogatepass"); }
PyObject *http_bytes_of(struct span text) { return PyBytes_FromStringAndSize((const char *)text.at, (Py_ssize_t)text.bytes); }

static bool is_header(PyObject *pair)
{
    return PyTuple_CheckExact(pair) && PyTuple_GET_SIZE(pair) == 2 && PyBytes_Check(PyTuple_GET_ITEM(pair, 0)) &&
           PyBytes_Check(PyTuple_GET_ITEM(pair, 1));
}

/* ASGI also allows a list for a pair, and a mock may give any text. */
static PyObject *convert_pair(PyObject *given)
{
    PyObject *pair = PySequence_Tuple(given), *name, *value;
    PyObject *header = pair && PyArg_UnpackTuple(pair, "header", 2, 2, &name, &value) ? PyTuple_New(2) : NULL;

    for (Py_ssize_t i = 0; header && i < 2; i++) {
        PyObject *text = i ? value : name;
        PyObject *bytes = PyUnicode_Check(text) ? PyUnicode_AsEncodedString(text, "latin-1", "backslashreplace") : PyBytes_FromObject(text);
        if (bytes)
            PyTuple_SET_ITEM(header, i, bytes);
        else
            Py_CLEAR(header);
    }
    Py_XDECREF(pair);
    return header;
}

bool http_lend_headers(struct http_loan *loan, PyObject *given, struct http_headers *out)
{
    PyObject *pairs = http_loan_keep(loan, PySequence_Tuple(given));    /* no other thread can change a tuple */

    if (!pairs)
        return false;
    *out = http_headers_new((size_t)PyTuple_GET_SIZE(pairs), &loan->arena);
    for (Py_ssize_t i = 0; i < PyTuple_GET_SIZE(pairs); i++) {
        PyObject *pair = PyTuple_GET_ITEM(pairs, i);
        if (!is_header(pair) && !(pair = http_loan_keep(loan, convert_pair(pair))))
            return false;
        struct span name = span_of_bytes(PyTuple_GET_ITEM(pair, 0)), value = span_of_bytes(PyTuple_GET_ITEM(pair, 1));
        http_headers_append(out, (struct http_header){name, value, pair});
    }
    return true;
}

bool http_lend_head(struct http_loan *loan, PyObject *given, struct http_head *out)
{
    struct http_headers headers;

    if (!http_lend_headers(loan, given, &headers))
        return false;
    http_head_init(out, headers, &loan->arena);
    return true;
}

static PyObject *make_pair(struct http_header header)
{
    PyObject *name = http_bytes_of(header.name), *value = name ? http_bytes_of(header.value) : NULL;
    PyObject *pair = value ? PyTuple_Pack(2, name, value) : NULL;

    Py_XDECREF(name);
    Py_XDECREF(value);
    return pair;
}

PyObject *http_list_of(struct http_headers headers)
{
    PyObject *list = PyList_New((Py_ssize_t)headers.count);

    for (size_t i = 0; list && i < headers.count; i++) {
        PyObject *pair = headers.at[i].source ? Py_NewRef((PyObject *)headers.at[i].source) : make_pair(headers.at[i]);
        if (pair)
            PyList_SET_ITEM(list, (Py_ssize_t)i, pair);
        else
            Py_CLEAR(list);
    }
    return list;
}

int http_read_ignored(PyObject *given, void *out)
{
    if (!is_header(given)) {
        PyErr_SetString(PyExc_TypeError, "the ignored names have the wrong type; pass a tuple of two bytes");
        return false;
    }
    *(struct http_ignored *)out = (struct http_ignored){span_of_bytes(PyTuple_GET_ITEM(given, 0)), span_of_bytes(PyTuple_GET_ITEM(given, 1))};
    return true;
}

int http_read_terms(PyObject *given, void *out)
{
    struct http_terms *terms = out;

    if (!PyTuple_Check(given) || PyTuple_GET_SIZE(given) != 4) {
        PyErr_SetString(PyExc_TypeError, "the terms have the wrong type; pass a PathTerms");
        return false;
    }
    terms->has_ttl = PyTuple_GET_ITEM(given, 0) != Py_None;
    terms->ttl_s = terms->has_ttl ? PyFloat_AsDouble(PyTuple_GET_ITEM(given, 0)) : 0;
    terms->stale_s = PyFloat_AsDouble(PyTuple_GET_ITEM(given, 1));
    terms->force = PyTuple_GET_ITEM(given, 2) == Py_True;
    terms->is_named = PyTuple_GET_ITEM(given, 3) == Py_True;
    return !PyErr_Occurred();
}
