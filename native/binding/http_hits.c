/* Looks up an HTTP request in this process's store (see http.h). It computes the request's digest, reads the
 * generations of its paths, finds its entry, and checks that entry's age.
 *
 * docs/dev/HTTP.md has the formats. If this process lacks a generation or the entry, Python asks the fleet for it. */
#include "http.h"

#include "core/base/bytes.h"

#define ENTRY_FORMAT 2

/* The indexes of an entry's fields, as python/peerage/http/_model/entries.py packs them. */
enum entry_item { ITEM_FORMAT = 0, ITEM_AGE = 6, ITEM_FRESH = 7, ITEM_STORED = 10, ITEM_BASIS = 11, ITEM_COUNT = 13 };
enum hit_item { HIT_VALUE = 0, HIT_AGE_MS = 2, HIT_TTL_MS = 4 };

struct place {
    struct span start;          /* the prefix of each entry's key */
    struct span generation_end; /* the suffix that a generation must have; Python handles any other */
    PyObject *generation_keys, *terms;
    unsigned reading;
};

/* The key. */

/* Append the generation that this process has stored under `key`. Returns false if it has no usable one, or if an
 * exception is set. */
static bool put_generation(struct writer *w, struct native_node *native, const struct place *place, PyObject *key)
{
    struct peerage_answer answer;
    char *at;
    Py_ssize_t bytes;

    if (PyBytes_AsStringAndSize(key, &at, &bytes) < 0)
        return false;
    PyObject *value = answer_here(native, at, (size_t)bytes, place->reading, &answer);
    bool is_found = value && PyBytes_Check(value) && text_ends(span_of_bytes(value), place->generation_end);
    if (is_found)
        put_span(w, span_of_bytes(value));
    Py_XDECREF(value);
    return is_found;
}

/* Return the key of a request's entry. NULL without an exception: a generation is missing. */
static PyObject *make_key(struct native_node *native, const struct place *place, PyObject *digest)
{
    char room[KEY_MAX];
    struct writer w = writer_of(room, sizeof room);

    put_span(&w, place->start);
    put_span(&w, span_of_bytes(digest));
    for (Py_ssize_t i = 0; i < PyTuple_GET_SIZE(place->generation_keys); i++) {
        if (!put_generation(&w, native, place, PyTuple_GET_ITEM(place->generation_keys, i)))
            return NULL;
    }
    return w.failed ? NULL : PyBytes_FromStringAndSize(room, (Py_ssize_t)writer_bytes(&w));
}

/* The age. */

/* Return whether a value is an entry whose lifetime comes from these terms, or -1. */
static int is_entry_of(PyObject *value, PyObject *terms)
{
    if (!PyTuple_Check(value) || PyTuple_GET_SIZE(value) != ITEM_COUNT)
        return false;
    PyObject *format = PyTuple_GET_ITEM(value, ITEM_FORMAT), *basis = PyTuple_GET_ITEM(value, ITEM_BASIS);
    if (!PyLong_Check(format) || PyLong_AsUnsignedLongMask(format) != ENTRY_FORMAT || !PyTuple_Check(basis) || !PyTuple_GET_SIZE(basis))
        return false;
    return PyObject_RichCompareBool(PyTuple_GET_ITEM(basis, 0), terms, Py_EQ);
}

/* Return the present age of a hit's entry, in seconds. The last step of a refresh resets the engine's age, but keeps
 * the time of expiry. So the age is also derived from the remaining lifetime, and the greater one counts. */
static double age_s_of(PyObject *hit)
{
    PyObject *entry = PyStructSequence_GetItem(hit, HIT_VALUE), *left_ms = PyStructSequence_GetItem(hit, HIT_TTL_MS);
    double counted_s = PyFloat_AsDouble(PyStructSequence_GetItem(hit, HIT_AGE_MS)) / 1000;
    double spent_s = PyFloat_AsDouble(PyTuple_GET_ITEM(entry, ITEM_STORED)) - (left_ms == Py_None ? 0 : PyFloat_AsDouble(left_ms) / 1000);

    return PyFloat_AsDouble(PyTuple_GET_ITEM(entry, ITEM_AGE)) + (counted_s > spent_s ? counted_s : spent_s);
}

/* Return the age of an entry that is fresh under these terms, or else None. */
static PyObject *judge_age(PyObject *hit, PyObject *terms)
{
    PyObject *entry = PyStructSequence_GetItem(hit, HIT_VALUE);
    int fits = is_entry_of(entry, terms);

    if (fits <= 0)
        return fits < 0 ? NULL : Py_NewRef(Py_None);
    double age_s = age_s_of(hit), fresh_s = PyFloat_AsDouble(PyTuple_GET_ITEM(entry, ITEM_FRESH));
    if (PyErr_Occurred())
        return NULL;
    return age_s < fresh_s ? PyFloat_FromDouble(age_s) : Py_NewRef(Py_None);
}

/* entry_age(hit) -> the present age of its entry, in seconds */
static PyObject *read_age(PyObject *module, PyObject *args)
{
    PyObject *hit;

    (void)module;
    if (!PyArg_ParseTuple(args, "O!", state.hit, &hit))
        return NULL;
    PyObject *entry = PyStructSequence_GetItem(hit, HIT_VALUE);
    if (!PyTuple_Check(entry) || PyTuple_GET_SIZE(entry) != ITEM_COUNT)
        return PyErr_Format(PyExc_TypeError, "the value is no entry; pass a tuple of %d", ITEM_COUNT);
    double age_s = age_s_of(hit);
    return PyErr_Occurred() ? NULL : PyFloat_FromDouble(age_s);
}

/* The whole lookup. */

static PyObject *look_here(struct node_object *node, const struct place *place, PyObject *digest, PyObject *keyed)
{
    struct native_node *native = node ? node_enter(node) : NULL;
    PyObject *key = native ? make_key(native, place, digest) : NULL;
    PyObject *hit = key ? answer_peek(native, span_of_bytes(key), place->reading) : NULL;
    bool is_found = hit && hit != state.miss;
    PyObject *age_s = is_found ? judge_age(hit, place->terms) : NULL;

    if (native)
        node_leave(native);
    PyObject *out = PyErr_Occurred() ? NULL
                                     : PyTuple_Pack(5, digest, keyed, key ? key : Py_None, is_found ? hit : Py_None, age_s ? age_s : Py_None);
    Py_XDECREF(key);
    Py_XDECREF(hit);
    Py_XDECREF(age_s);
    return out;
}

/* find_response(node or None, (start, generation_end, reading), generation_keys, terms,
 *               (secret, context, ignored, method, url, headers, body_digest, tenant))
 * -> (digest, keyed headers, key or None, Hit or None, the age if that is fresh or None) */
static PyObject *find_response(PyObject *module, PyObject *args)
{
    struct http_loan loan = {0};
    struct http_key_parts parts;
    struct http_ignored ignored;
    struct place place;
    struct span secret;
    uint8_t hex[HTTP_DIGEST_BYTES];
    PyObject *node, *method, *url, *headers;

    (void)module;
    if (!PyArg_ParseTuple(args, "O(y#y#I)O!O(y#y#O&UUOy#y#)", &node, &place.start.at, &place.start.bytes, &place.generation_end.at,
                          &place.generation_end.bytes, &place.reading, &PyTuple_Type, &place.generation_keys, &place.terms,
                          &secret.at, &secret.bytes, &parts.context.at, &parts.context.bytes, http_read_ignored, &ignored, &method, &url,
                          &headers, &parts.body_digest.at, &parts.body_digest.bytes, &parts.tenant.at, &parts.tenant.bytes))
        return NULL;
    if ((node != Py_None && !PyObject_TypeCheck(node, state.node)) || secret.bytes != HTTP_SECRET_BYTES)
        return PyErr_Format(PyExc_TypeError, "an argument has the wrong type; pass a Node and a secret of %u bytes", HTTP_SECRET_BYTES);
    if (!http_lend_text(&loan, method, &parts.method) || !http_lend_text(&loan, url, &parts.url) ||
        !http_lend_headers(&loan, headers, &parts.keyed))
        return http_loan_end(&loan, NULL);
    parts.secret = secret.at;
    parts.keyed = http_keyed_headers(&ignored, parts.keyed, &loan.arena);
    http_digest(&parts, hex);
    PyObject *keyed = http_loan_keep(&loan, http_list_of(parts.keyed));
    PyObject *digest = keyed ? http_loan_keep(&loan, http_bytes_of(span_of(hex, sizeof hex))) : NULL;
    return http_loan_end(&loan, digest ? look_here(node == Py_None ? NULL : (struct node_object *)node, &place, digest, keyed) : NULL);
}

static PyMethodDef functions[] = {
    {"find_response", find_response, METH_VARARGS, NULL},
    {"entry_age", read_age, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int http_hits_add(PyObject *module)
{
    if (PyModule_AddFunctions(module, functions) < 0)
        return -1;
    return lock_wrap(module, functions);
}
