/* Looks up an HTTP request in this process's store (see http.h). It computes the request's digest, reads the
 * generations of its paths, and finds its entry.
 *
 * docs/dev/HTTP.md has the keys. If this process lacks a generation or the entry, Python asks the fleet for it. */
#include "http.h"

#include "core/base/bytes.h"

struct place {
    struct span start;          /* the prefix of each entry's key */
    struct span generation_end; /* the suffix that a generation must have; Python handles any other */
    PyObject *generation_keys;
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

/* The whole lookup. */

static PyObject *look_here(struct node_object *node, const struct place *place, PyObject *digest, PyObject *keyed)
{
    struct native_node *native = node ? node_enter(node) : NULL;
    PyObject *key = native ? make_key(native, place, digest) : NULL;
    PyObject *hit = key ? answer_peek(native, span_of_bytes(key), place->reading) : NULL;
    bool is_found = hit && hit != state.miss;

    if (native)
        node_leave(native);
    PyObject *out = PyErr_Occurred() ? NULL : PyTuple_Pack(4, digest, keyed, key ? key : Py_None, is_found ? hit : Py_None);
    Py_XDECREF(key);
    Py_XDECREF(hit);
    return out;
}

/* find_response(node or None, (start, generation_end, reading), generation_keys,
 *               (secret, context, ignored, method, url, headers, body_digest, tenant))
 * -> (digest, keyed headers, key or None, Hit or None) */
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
    if (!PyArg_ParseTuple(args, "O(y#y#I)O!(y#y#O&UUOy#y#)", &node, &place.start.at, &place.start.bytes, &place.generation_end.at,
                          &place.generation_end.bytes, &place.reading, &PyTuple_Type, &place.generation_keys,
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
    {NULL, NULL, 0, NULL},
};

int http_hits_add(PyObject *module)
{
    if (PyModule_AddFunctions(module, functions) < 0)
        return -1;
    return lock_wrap(module, functions);
}
