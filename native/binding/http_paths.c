/* Lists the paths that a write invalidates: its own and those above it, each with and without a final slash. */
#include "http.h"

#define ABOVE_MAX 32u           /* a visitor may have chosen a path of thousands of segments */

/* The first characters of a path. */
struct prefix {
    Py_ssize_t length;
    size_t slashes;
};

struct listing {
    PyObject *path, *found;
};

static PyObject *slash;

static bool is_slash(PyObject *path, Py_ssize_t at) { return at >= 0 && PyUnicode_READ_CHAR(path, at) == '/'; }

static struct prefix whole_of(PyObject *path)
{
    struct prefix whole = {PyUnicode_GET_LENGTH(path), 0};

    for (Py_ssize_t at = 0; at < whole.length; at++)
        whole.slashes += is_slash(path, at);
    return whole;
}

/* Append a prefix, perhaps with a further slash. */
static int add(const struct listing *l, struct prefix p, bool adds_slash)
{
    PyObject *text = PyUnicode_Substring(l->path, 0, p.length);
    if (text && adds_slash)
        PyUnicode_Append(&text, slash);
    int rc = text ? PyList_Append(l->found, text) : -1;
    Py_XDECREF(text);
    return rc;
}

/* Append a prefix with and without a final slash. The root has only one spelling. */
static int add_spellings(const struct listing *l, struct prefix p)
{
    bool ends_in_slash = is_slash(l->path, p.length - 1);

    if (p.length && add(l, p, false) < 0)
        return -1;
    if (!ends_in_slash)
        return add(l, p, true);
    return p.length > 1 ? add(l, (struct prefix){p.length - 1, p.slashes - 1}, false) : 0;
}

/* Append the paths above a path, up to the root. Of a very deep one, those are the highest and the nearest. */
static int add_above(const struct listing *l, struct prefix whole)
{
    bool ends_in_slash = is_slash(l->path, whole.length - 1);
    size_t count = whole.slashes - ends_in_slash;

    for (struct prefix p = {0, 0}; p.slashes < count; p.length++) {
        if (!is_slash(l->path, p.length))
            continue;
        if ((p.slashes < ABOVE_MAX || p.slashes == count - 1) && add_spellings(l, p) < 0)
            return -1;
        p.slashes++;
    }
    return 0;
}

/* path_spellings(path, with_above) -> [path]; one may be listed twice */
static PyObject *list_spellings(PyObject *module, PyObject *args)
{
    struct listing l;
    int with_above;

    (void)module;
    if (!PyArg_ParseTuple(args, "Up", &l.path, &with_above))
        return NULL;
    struct prefix whole = whole_of(l.path);
    l.found = PyList_New(0);
    if (l.found && (add_spellings(&l, whole) < 0 || (with_above && add_above(&l, whole) < 0)))
        Py_CLEAR(l.found);
    return l.found;
}

static PyMethodDef functions[] = {
    {"path_spellings", list_spellings, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

/* It touches no state of the binding, so it needs no lock. */
int http_paths_add(PyObject *module)
{
    slash = PyUnicode_InternFromString("/");
    return slash ? PyModule_AddFunctions(module, functions) : -1;
}
