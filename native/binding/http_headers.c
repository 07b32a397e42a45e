/* Functions on lists of HTTP headers (see http.h). Each request passes over its headers many times. In Python, that
 * would take half of the request's time. */
#include "http.h"

static PyObject *comma, *text_join;

/* Return `given` as a tuple of a name and a value, or raise ValueError if it has another length. */
static PyObject *read_pair(PyObject *given)
{
    PyObject *pair = PySequence_Tuple(given);

    if (!pair || PyTuple_GET_SIZE(pair) == 2)
        return pair;
    Py_DECREF(pair);
    return PyErr_Format(PyExc_ValueError, "a header is no pair; pass a name and a value");
}

PyObject *http_lowered(struct span name)
{
    PyObject *out = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)name.bytes);

    for (size_t i = 0; out && i < name.bytes; i++)
        PyBytes_AS_STRING(out)[i] = (char)text_lower(name.at[i]);
    return out;
}

/* encode_headers(pairs, lowers=True) -> [header] */
static PyObject *encode_headers(PyObject *module, PyObject *args)
{
    struct http_loan loan = {0};
    struct http_headers headers;
    PyObject *pairs;
    int lowers = true;

    (void)module;
    bool is_read = PyArg_ParseTuple(args, "O|p", &pairs, &lowers) && http_lend_headers_as(&loan, pairs, lowers ? HTTP_LOWERED : 0, &headers);
    return http_loan_end(&loan, is_read ? http_list_of(headers) : NULL);
}

static PyObject *decode_field(struct span field, bool is_utf_8)
{
    const char *at = (const char *)field.at;

    return is_utf_8 ? PyUnicode_DecodeUTF8(at, (Py_ssize_t)field.bytes, "surrogateescape") : PyUnicode_DecodeLatin1(at, (Py_ssize_t)field.bytes, NULL);
}

/* decode_headers(headers, is_utf_8=False) -> [(str, str)] */
static PyObject *decode_headers(PyObject *module, PyObject *args)
{
    struct http_loan loan = {0};
    struct http_headers headers;
    PyObject *given;
    int is_utf_8 = false;

    (void)module;
    if (!PyArg_ParseTuple(args, "O|p", &given, &is_utf_8) || !http_lend_headers(&loan, given, &headers))
        return http_loan_end(&loan, NULL);
    PyObject *list = PyList_New((Py_ssize_t)headers.count);
    for (size_t i = 0; list && i < headers.count; i++) {
        PyObject *name = decode_field(headers.at[i].name, is_utf_8), *value = name ? decode_field(headers.at[i].value, is_utf_8) : NULL;
        PyObject *pair = value ? PyTuple_Pack(2, name, value) : NULL;
        Py_XDECREF(name);
        Py_XDECREF(value);
        if (pair)
            PyList_SET_ITEM(list, (Py_ssize_t)i, pair);
        else
            Py_CLEAR(list);
    }
    return http_loan_end(&loan, list);
}

/* header_value(pairs, name, separator=b", ") -> all values of that name, joined. ASGI also allows a list for a pair. */
static PyObject *join_values(PyObject *module, PyObject *args)
{
    PyObject *given, *name, *separator = comma;

    (void)module;
    PyObject *pairs = PyArg_ParseTuple(args, "OO|O", &given, &name, &separator) ? PySequence_Tuple(given) : NULL;
    PyObject *values = pairs ? PyList_New(0) : NULL;
    for (Py_ssize_t i = 0; values && i < PyTuple_GET_SIZE(pairs); i++) {
        PyObject *pair = read_pair(PyTuple_GET_ITEM(pairs, i));
        int fits = pair ? PyObject_RichCompareBool(PyTuple_GET_ITEM(pair, 0), name, Py_EQ) : -1;
        if (fits < 0 || (fits && PyList_Append(values, PyTuple_GET_ITEM(pair, 1)) < 0))
            Py_CLEAR(values);
        Py_XDECREF(pair);
    }
    PyObject *out = values ? PyObject_CallMethodOneArg(separator, text_join, values) : NULL;
    Py_XDECREF(values);
    Py_XDECREF(pairs);
    return out;
}

static PyMethodDef functions[] = {
    {"encode_headers", encode_headers, METH_VARARGS, NULL},
    {"decode_headers", decode_headers, METH_VARARGS, NULL},
    {"header_value", join_values, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

/* These functions touch no state of the binding, so they need no lock. */
int http_headers_add(PyObject *module)
{
    comma = PyBytes_FromString(", ");
    text_join = PyUnicode_InternFromString("join");
    return comma && text_join ? PyModule_AddFunctions(module, functions) : -1;
}
