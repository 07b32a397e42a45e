/* Functions on lists of HTTP headers (see http.h). Each request passes over its headers many times. In Python, that
 * would take half of the request's time. */
#include "http.h"

struct codec {
    const char *name, *errors;
};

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

/* Return `bytes` for a name or a value. A subclass of str counts by its content, whatever its __str__ hides. */
static PyObject *encode_text(PyObject *text, struct codec codec)
{
    if (PyBytes_Check(text))
        return Py_NewRef(text);
    PyObject *str = PyUnicode_Check(text) ? Py_NewRef(text) : PyObject_Str(text);
    PyObject *out = str ? PyUnicode_AsEncodedString(str, codec.name, codec.errors) : NULL;
    Py_XDECREF(str);
    return out;
}

PyObject *http_lowered(struct span name)
{
    PyObject *out = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)name.bytes);

    for (size_t i = 0; out && i < name.bytes; i++)
        PyBytes_AS_STRING(out)[i] = (char)text_lower(name.at[i]);
    return out;
}

/* Return a header's name in lower case. This steals the reference to `name`, which may be NULL. */
static PyObject *lower_name(PyObject *name)
{
    PyObject *out = name ? http_lowered(span_of_bytes(name)) : NULL;

    Py_XDECREF(name);
    return out;
}

static PyObject *encode_header(PyObject *given, bool lowers, struct codec codec)
{
    PyObject *pair = read_pair(given);

    if (!pair)
        return NULL;
    PyObject *name = encode_text(PyTuple_GET_ITEM(pair, 0), codec);
    if (lowers)
        name = lower_name(name);
    PyObject *value = name ? encode_text(PyTuple_GET_ITEM(pair, 1), codec) : NULL;
    PyObject *header = value ? PyTuple_Pack(2, name, value) : NULL;
    Py_XDECREF(name);
    Py_XDECREF(value);
    Py_DECREF(pair);
    return header;
}

/* encode_headers(pairs, lowers=True, codec="latin-1", errors="backslashreplace") -> [header] */
static PyObject *encode_headers(PyObject *module, PyObject *args)
{
    struct codec codec = {"latin-1", "backslashreplace"};
    PyObject *pairs;
    int lowers = true;

    (void)module;
    if (!PyArg_ParseTuple(args, "O|pss", &pairs, &lowers, &codec.name, &codec.errors))
        return NULL;
    PyObject *iterator = PyObject_GetIter(pairs);       /* a view's length would take calls of Python */
    PyObject *out = iterator ? PySequence_List(iterator) : NULL;
    Py_XDECREF(iterator);
    for (Py_ssize_t i = 0; out && i < PyList_GET_SIZE(out); i++) {
        PyObject *header = encode_header(PyList_GET_ITEM(out, i), lowers, codec);
        if (!header || PyList_SetItem(out, i, header) < 0)
            Py_CLEAR(out);
    }
    return out;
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
