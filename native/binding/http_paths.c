/* Lists the paths that a write invalidates: its own and those above it, each with and without a final slash. */
#include "http.h"

#include "core/http/paths.h"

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

/* target_key(start, (origin, path)) -> `start` and the digest of that target */
static PyObject *make_key(PyObject *module, PyObject *args)
{
    struct span start;
    Py_ssize_t bytes;
    PyObject *origin, *path;

    (void)module;
    if (!PyArg_ParseTuple(args, "y#(UU)", &start.at, &start.bytes, &origin, &path))
        return NULL;
    PyObject *text = PyUnicode_FromFormat("(%R, %R)", origin, path);
    const char *spelled = text ? PyUnicode_AsUTF8AndSize(text, &bytes) : NULL;
    PyObject *key = spelled ? PyBytes_FromStringAndSize(NULL, (Py_ssize_t)(start.bytes + HTTP_DIGEST_BYTES)) : NULL;
    if (key) {
        uint8_t *at = (uint8_t *)PyBytes_AS_STRING(key);
        span_copy(start, &at);
        http_target_digest(span_of(spelled, (size_t)bytes), at);
    }
    Py_XDECREF(text);
    return key;
}

/* folder_tags(the tag of an origin, a path in UTF-8) -> [the tag of each folder, from the root down] */
static PyObject *list_tags(PyObject *module, PyObject *args)
{
    unsigned numbers[HTTP_FOLDERS_MAX];
    const char *of_origin;
    struct span path;

    (void)module;
    if (!PyArg_ParseTuple(args, "yy#", &of_origin, &path.at, &path.bytes))
        return NULL;
    size_t count = http_folder_numbers(path, numbers);
    PyObject *tags = PyList_New((Py_ssize_t)count);
    for (size_t depth = 0; tags && depth < count; depth++) {
        PyObject *tag = PyBytes_FromFormat("%s.%zu.%u", of_origin, depth, numbers[depth]);
        if (tag)
            PyList_SET_ITEM(tags, (Py_ssize_t)depth, tag);
        else
            Py_CLEAR(tags);
    }
    return tags;
}

static PyMethodDef functions[] = {
    {"path_spellings", list_spellings, METH_VARARGS, NULL},
    {"target_key", make_key, METH_VARARGS, NULL},
    {"folder_tags", list_tags, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

/* It touches no state of the binding, so it needs no lock. */
int http_paths_add(PyObject *module)
{
    slash = PyUnicode_InternFromString("/");
    return slash ? PyModule_AddFunctions(module, functions) : -1;
}
