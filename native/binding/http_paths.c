/* The names of paths and their generations (core/http/paths.h), for the driver and for Python. */
#include "http.h"

#include "core/http/paths.h"

/* Formatting tuples as Python's `repr` does. */

static bool needs_no_escape(struct span text)
{
    for (size_t i = 0; i < text.bytes; i++) {
        if (text.at[i] < ' ' || text.at[i] > '~' || text.at[i] == '\'' || text.at[i] == '\\')
            return false;
    }
    return true;
}

static PyObject *spell_by_python(const struct span *texts, size_t count)
{
    PyObject *tuple = count == 1 ? Py_BuildValue("(N)", http_text_of(texts[0])) : Py_BuildValue("NN", http_text_of(texts[0]), http_text_of(texts[1]));
    PyObject *text = tuple ? PyObject_Repr(tuple) : NULL, *out = text ? PyUnicode_AsUTF8String(text) : NULL;

    Py_XDECREF(text);
    Py_XDECREF(tuple);
    return out;
}

PyObject *http_spelled_tuple(const struct span *texts, size_t count)
{
    if (!needs_no_escape(texts[0]) || (count > 1 && !needs_no_escape(texts[1])))
        return spell_by_python(texts, count);
    if (count == 1)
        return http_joined((struct span[]){TEXT("('"), texts[0], TEXT("',)")}, 3);
    return http_joined((struct span[]){TEXT("('"), texts[0], TEXT("', '"), texts[1], TEXT("')")}, 5);
}

PyObject *http_target_key(struct span start, struct span origin, struct span path)
{
    PyObject *spelled = http_spelled_tuple((struct span[]){origin, path}, 2);
    uint8_t digest[HTTP_DIGEST_BYTES];

    if (!spelled)
        return NULL;
    http_target_digest(span_of_bytes(spelled), digest);
    Py_DECREF(spelled);
    return http_joined((struct span[]){start, span_of(digest, sizeof digest)}, 2);
}

/* For Python. */

/* plain_target(url) -> (origin, path), or None if the URL has anything to decode or to remove */
static PyObject *split_plain(PyObject *module, PyObject *url)
{
    struct http_loan loan = {0};
    struct http_target target;
    struct span text;

    (void)module;
    if (!http_lend_text(&loan, url, &text))
        return http_loan_end(&loan, NULL);
    bool is_plain = http_split_plain_url(text, &target);
    return http_loan_end(&loan, is_plain ? Py_BuildValue("NN", http_text_of(target.origin), http_text_of(target.path)) : Py_NewRef(Py_None));
}

/* path_spellings(path, with_above) -> [path] */
static PyObject *list_spellings(PyObject *module, PyObject *args)
{
    struct span path, spellings[HTTP_SPELLINGS_MAX];
    struct http_loan loan = {0};
    PyObject *text;
    int with_above;

    (void)module;
    if (!PyArg_ParseTuple(args, "Up", &text, &with_above) || !http_lend_text(&loan, text, &path))
        return http_loan_end(&loan, NULL);
    size_t count = http_spellings(path, with_above, spellings, &loan.arena);
    PyObject *list = PyList_New((Py_ssize_t)count);
    for (size_t i = 0; list && i < count; i++) {
        PyObject *spelling = http_text_of(spellings[i]);
        if (spelling)
            PyList_SET_ITEM(list, (Py_ssize_t)i, spelling);
        else
            Py_CLEAR(list);
    }
    return http_loan_end(&loan, list);
}

/* target_key(start, (origin, path)) -> `start` and the digest of that target */
static PyObject *make_key(PyObject *module, PyObject *args)
{
    struct span start, origin, path;
    struct http_loan loan = {0};
    PyObject *first, *second;

    (void)module;
    bool is_read = PyArg_ParseTuple(args, "y#(UU)", &start.at, &start.bytes, &first, &second) && http_lend_text(&loan, first, &origin) &&
                   http_lend_text(&loan, second, &path);
    return http_loan_end(&loan, is_read ? http_target_key(start, origin, path) : NULL);
}

/* generation_tags(the tag of an origin, path, with_origin) -> the tags, with commas between them */
static PyObject *join_tags(PyObject *module, PyObject *args)
{
    struct http_loan loan = {0};
    struct span of_origin, path;
    PyObject *text;
    int with_origin;

    (void)module;
    if (!PyArg_ParseTuple(args, "y#Up", &of_origin.at, &of_origin.bytes, &text, &with_origin) || !http_lend_text(&loan, text, &path))
        return http_loan_end(&loan, NULL);
    struct span tags = http_generation_tags(of_origin, http_without_surrogates(&loan, path), with_origin, &loan.arena);
    return http_loan_end(&loan, PyErr_Occurred() ? NULL : http_bytes_of(tags));
}

static PyMethodDef functions[] = {
    {"plain_target", split_plain, METH_O, NULL},
    {"path_spellings", list_spellings, METH_VARARGS, NULL},
    {"target_key", make_key, METH_VARARGS, NULL},
    {"generation_tags", join_tags, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

/* These functions touch no state of the binding, so they need no lock. */
int http_paths_add(PyObject *module) { return PyModule_AddFunctions(module, functions); }
