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

PyObject *http_joined(const struct span *parts, size_t count)
{
    size_t bytes = 0;

    for (size_t i = 0; i < count; i++)
        bytes += parts[i].bytes;
    PyObject *out = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)bytes);
    uint8_t *end = out ? (uint8_t *)PyBytes_AS_STRING(out) : NULL;
    for (size_t i = 0; end && i < count; i++)
        span_copy(parts[i], &end);
    return out;
}

struct span http_without_surrogates(struct http_loan *loan, struct span text)
{
    if (text_find(text, TEXT("\xed")) == TEXT_NOWHERE)
        return text;
    PyObject *decoded = http_text_of(text), *bytes = decoded ? http_loan_keep(loan, PyUnicode_AsEncodedString(decoded, "utf-8", "replace")) : NULL;
    Py_XDECREF(decoded);
    return bytes ? span_of_bytes(bytes) : SPAN_NONE;
}

static bool is_header(PyObject *pair)
{
    return PyTuple_CheckExact(pair) && PyTuple_GET_SIZE(pair) == 2 && PyBytes_Check(PyTuple_GET_ITEM(pair, 0)) &&
           PyBytes_Check(PyTuple_GET_ITEM(pair, 1));
}

/* Lend a header's name or value. A subclass of str is read by its content, whatever its __str__ returns. */
static bool lend_field(struct http_loan *loan, PyObject *field, unsigned how, struct span *out)
{
    if (!PyBytes_Check(field) && !PyUnicode_Check(field))
        field = http_loan_keep(loan, PyObject_CheckBuffer(field) ? PyBytes_FromObject(field) : PyObject_Str(field));
    if (field && PyUnicode_Check(field)) {
        if (PyUnicode_IS_ASCII(field) || (!(how & HTTP_IN_UTF_8) && PyUnicode_KIND(field) == PyUnicode_1BYTE_KIND)) {
            *out = span_of(PyUnicode_DATA(field), (size_t)PyUnicode_GET_LENGTH(field));
            return true;
        }
        field = http_loan_keep(loan, how & HTTP_IN_UTF_8 ? PyUnicode_AsEncodedString(field, "utf-8", "surrogateescape")
                                                         : PyUnicode_AsEncodedString(field, "latin-1", "backslashreplace"));
    }
    if (field)
        *out = span_of_bytes(field);
    return field;
}

/* Return the items as a new list of tuples, which no other thread can change, and count their values. */
static PyObject *steady_items(PyObject *given, size_t *values)
{
    /* Use an iterator, because asking a view for its length would call Python code. */
    PyObject *iterable = PyList_CheckExact(given) || PyTuple_CheckExact(given) ? Py_NewRef(given) : PyObject_GetIter(given);
    PyObject *items = iterable ? PySequence_List(iterable) : NULL;

    Py_XDECREF(iterable);
    for (Py_ssize_t i = 0; items && i < PyList_GET_SIZE(items); i++) {
        PyObject *item = PyList_GET_ITEM(items, i);
        if (!PyTuple_CheckExact(item) && (!(item = PySequence_Tuple(item)) || PyList_SetItem(items, i, item) < 0))
            Py_CLEAR(items);
        else if (PyTuple_GET_SIZE(item) < 2)
            Py_SETREF(items, PyErr_Format(PyExc_ValueError, "a header is no pair; pass a name and a value"));
        else
            *values += (size_t)PyTuple_GET_SIZE(item) - 1;
    }
    return items;
}

static struct http_header lowered(struct http_header header, struct arena *arena)
{
    size_t at = 0;

    while (at < header.name.bytes && header.name.at[at] == text_lower(header.name.at[at]))
        at++;
    uint8_t *name = at < header.name.bytes ? arena_take(arena, header.name.bytes, 1) : NULL;
    if (!name)
        return header;
    for (size_t i = 0; i < header.name.bytes; i++)
        name[i] = text_lower(header.name.at[i]);
    return (struct http_header){span_of(name, header.name.bytes), header.value, NULL};
}

struct http_headers http_lowered_headers(struct http_headers headers, struct arena *arena)
{
    struct http_headers out = http_headers_new(headers.count, arena);

    for (size_t i = 0; i < headers.count; i++)
        http_headers_append(&out, lowered(headers.at[i], arena));
    return out;
}

bool http_lend_headers_as(struct http_loan *loan, PyObject *given, unsigned how, struct http_headers *out)
{
    size_t count = 0;
    PyObject *items = http_loan_keep(loan, steady_items(given, &count));

    if (!items)
        return false;
    *out = http_headers_new(count, &loan->arena);
    for (Py_ssize_t i = 0; i < PyList_GET_SIZE(items); i++) {
        PyObject *item = PyList_GET_ITEM(items, i);
        struct http_header header = {.source = is_header(item) ? item : NULL};
        if (!lend_field(loan, PyTuple_GET_ITEM(item, 0), how, &header.name))
            return false;
        if (how & HTTP_LOWERED)
            header = lowered(header, &loan->arena);
        for (Py_ssize_t at = 1; at < PyTuple_GET_SIZE(item); at++) {
            if (!lend_field(loan, PyTuple_GET_ITEM(item, at), how, &header.value))
                return false;
            http_headers_append(out, header);
        }
    }
    return true;
}

bool http_lend_headers(struct http_loan *loan, PyObject *given, struct http_headers *out) { return http_lend_headers_as(loan, given, 0, out); }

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
