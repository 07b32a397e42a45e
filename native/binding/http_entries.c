/* Reads and writes replies and stored entries as tuples (see http.h). docs/dev/HTTP.md has the format of an entry. */
#include "http.h"

#define ENTRY_FORMAT 2

enum reply_item { REPLY_STATUS, REPLY_REASON, REPLY_VERSION, REPLY_HEADERS, REPLY_BODY, REPLY_ITEMS };
enum entry_item {
    ENTRY_FORMAT_AT,
    ENTRY_REPLY,
    ENTRY_LIFETIME = ENTRY_REPLY + REPLY_ITEMS,
    ENTRY_STORED = ENTRY_LIFETIME + 4,
    ENTRY_BASIS,
    ENTRY_TOKEN,
    ENTRY_ITEMS
};
enum hit_item { HIT_VALUE, HIT_TIER, HIT_AGE_MS, HIT_STALE, HIT_TTL_MS };

/* Replies. */

bool http_lend_body(struct http_loan *loan, PyObject *body, struct http_reply *out)
{
    out->body_source = http_loan_keep(loan, PyBytes_FromObject(body));
    if (out->body_source)
        out->body = span_of_bytes(out->body_source);
    return out->body_source;
}

/* Read the head that begins at an index of a tuple. The loan must keep that tuple alive. */
static bool lend_head_items(struct http_loan *loan, PyObject *tuple, Py_ssize_t first, struct http_reply *out)
{
    long status = PyLong_AsLong(PyTuple_GET_ITEM(tuple, first + REPLY_STATUS));

    if (status == -1 && PyErr_Occurred())
        return false;
    out->response.status = (int)Py_MIN(Py_MAX(status, 0), INT_MAX);
    out->reason_source = PyTuple_GET_ITEM(tuple, first + REPLY_REASON);
    out->version_source = PyTuple_GET_ITEM(tuple, first + REPLY_VERSION);
    return http_lend_head(loan, PyTuple_GET_ITEM(tuple, first + REPLY_HEADERS), &out->response.head);
}

static bool lend_items(struct http_loan *loan, PyObject *tuple, Py_ssize_t first, struct http_reply *out)
{
    return lend_head_items(loan, tuple, first, out) && http_lend_body(loan, PyTuple_GET_ITEM(tuple, first + REPLY_BODY), out);
}

bool http_lend_reply(struct http_loan *loan, PyObject *reply, struct http_reply *out)
{
    if (!PyTuple_Check(reply) || PyTuple_GET_SIZE(reply) != REPLY_ITEMS)
        return PyErr_Format(PyExc_TypeError, "the response has the wrong type; pass a Reply");
    return http_loan_keep(loan, Py_NewRef(reply)) && lend_items(loan, reply, 0, out);
}

/* A library may give the reason phrase as a `str`, which `http.client` has decoded as Latin-1. */
bool http_lend_own_head(struct http_loan *loan, PyObject *head, struct http_reply *out)
{
    if (!PyTuple_Check(head) || PyTuple_GET_SIZE(head) != REPLY_BODY)
        return PyErr_Format(PyExc_TypeError, "send has returned the wrong type; return a Head");
    if (!http_loan_keep(loan, Py_NewRef(head)) || !lend_head_items(loan, head, 0, out))
        return false;
    if (PyBytes_Check((PyObject *)out->reason_source))
        return true;
    PyObject *text = PyObject_Str(out->reason_source);
    out->reason_source = text ? http_loan_keep(loan, PyUnicode_AsEncodedString(text, "latin-1", "backslashreplace")) : NULL;
    Py_XDECREF(text);
    return out->reason_source;
}

static PyObject *source_or(void *source, const char *otherwise)
{
    return source ? Py_NewRef((PyObject *)source) : PyBytes_FromString(otherwise);
}

/* Put new references into a new tuple, from an index on. Each may be NULL. Returns the tuple, or NULL. */
static PyObject *fill(PyObject *tuple, Py_ssize_t first, PyObject *const *items, size_t count)
{
    bool is_whole = tuple;

    for (size_t i = 0; i < count; i++) {
        is_whole = is_whole && items[i];
        if (tuple)
            PyTuple_SET_ITEM(tuple, first + (Py_ssize_t)i, items[i]);
        else
            Py_XDECREF(items[i]);
    }
    if (!is_whole)
        Py_CLEAR(tuple);
    return tuple;
}

/* This steals the references to the tuple and the headers. */
static PyObject *fill_reply(PyObject *tuple, Py_ssize_t first, const struct http_reply *reply, PyObject *headers)
{
    int status = reply->response.status;
    PyObject *items[REPLY_ITEMS] = {
        [REPLY_STATUS] = PyLong_FromLong(status),
        [REPLY_REASON] = source_or(reply->reason_source, http_made_reason(status)),
        [REPLY_VERSION] = source_or(reply->version_source, status ? "HTTP/1.1" : ""),
        [REPLY_HEADERS] = headers,
        [REPLY_BODY] = source_or(reply->body_source, ""),
    };

    return fill(tuple, first, items, REPLY_ITEMS);
}

PyObject *http_tuple_of_reply(const struct http_reply *reply)
{
    return fill_reply(PyTuple_New(REPLY_ITEMS), 0, reply, http_list_of(reply->response.head.headers));
}

/* Entries. */

static double number_at(PyObject *tuple, Py_ssize_t index) { return PyFloat_AsDouble(PyTuple_GET_ITEM(tuple, index)); }
static bool is_tuple_of(PyObject *object, Py_ssize_t items) { return PyTuple_Check(object) && PyTuple_GET_SIZE(object) == items; }

static bool is_entry(PyObject *value)
{
    if (!is_tuple_of(value, ENTRY_ITEMS))
        return false;
    PyObject *format = PyTuple_GET_ITEM(value, ENTRY_FORMAT_AT);
    return PyLong_Check(format) && PyLong_AsUnsignedLongMask(format) == ENTRY_FORMAT && PyBytes_Check(PyTuple_GET_ITEM(value, ENTRY_TOKEN));
}

/* A basis is (terms or (), the age on arrival, (sent_at, arrived_at, Age, has_authorization, has_signing_keys)). */
static bool read_basis(PyObject *basis, struct http_entry *entry, struct http_residence *residence)
{
    PyObject *arrival = is_tuple_of(basis, 3) ? PyTuple_GET_ITEM(basis, 2) : NULL;

    if (!arrival || !is_tuple_of(arrival, 5) || !PyBytes_Check(PyTuple_GET_ITEM(arrival, 2)))
        return PyErr_Format(PyExc_TypeError, "an entry with a response has no basis");
    entry->first_age_s = number_at(basis, 1);
    entry->arrival = (struct http_arrival){
        .trip = {number_at(arrival, 0), number_at(arrival, 1)},
        .stated_age = span_of_bytes(PyTuple_GET_ITEM(arrival, 2)),
        .has_authorization = PyTuple_GET_ITEM(arrival, 3) == Py_True,
        .has_signing_keys = PyTuple_GET_ITEM(arrival, 4) == Py_True,
    };
    residence->has_terms = !is_tuple_of(PyTuple_GET_ITEM(basis, 0), 0);
    return !residence->has_terms || http_read_terms(PyTuple_GET_ITEM(basis, 0), &entry->terms);
}

static bool read_entry(struct http_loan *loan, PyObject *hit, const struct http_terms *terms, struct http_entry *entry)
{
    PyObject *value = PyStructSequence_GetItem(hit, HIT_VALUE), *left_ms = PyStructSequence_GetItem(hit, HIT_TTL_MS);
    struct http_residence residence = {
        .stored_s = number_at(value, ENTRY_STORED),
        .counted_s = PyFloat_AsDouble(PyStructSequence_GetItem(hit, HIT_AGE_MS)) / 1000,
        .left_s = left_ms == Py_None ? 0 : PyFloat_AsDouble(left_ms) / 1000,
    };

    entry->token = span_of_bytes(PyTuple_GET_ITEM(value, ENTRY_TOKEN));
    entry->lifetime = (struct http_lifetime){number_at(value, ENTRY_LIFETIME), number_at(value, ENTRY_LIFETIME + 1),
                                             number_at(value, ENTRY_LIFETIME + 2), number_at(value, ENTRY_LIFETIME + 3)};
    if (PyErr_Occurred() || !lend_items(loan, value, ENTRY_REPLY, &entry->reply) ||
        (http_entry_has_reply(entry) && !read_basis(PyTuple_GET_ITEM(value, ENTRY_BASIS), entry, &residence)) || PyErr_Occurred())
        return false;
    http_entry_update(entry, &residence, terms, &loan->arena);
    return true;
}

static bool is_tier(PyObject *tier, int which) { return PyUnicode_Check(tier) && PyUnicode_Compare(tier, state.tiers[which]) == 0; }

bool http_lend_found(struct http_loan *loan, PyObject *hit, const struct http_terms *terms, struct http_found *out)
{
    *out = (struct http_found){0};
    if (hit == Py_None)
        return true;
    if (!PyObject_TypeCheck(hit, state.hit))
        return PyErr_Format(PyExc_TypeError, "the entry has the wrong type; pass a Hit or None");
    struct http_entry *entry = arena_take(&loan->arena, 1, sizeof *entry);
    if (!entry)
        return PyErr_NoMemory();
    *entry = (struct http_entry){.source = http_loan_keep(loan, Py_NewRef(hit))};
    PyObject *tier = PyStructSequence_GetItem(hit, HIT_TIER);
    out->entry = entry;
    out->tier = is_tier(tier, PEERAGE_TIER_LOCAL) ? HTTP_TIER_LOCAL : is_tier(tier, PEERAGE_TIER_LOAD) ? HTTP_TIER_LOAD : HTTP_TIER_OTHER;
    /* A value of an unknown format stays an entry without a response, so it is a miss. */
    return entry->source && (!is_entry(PyStructSequence_GetItem(hit, HIT_VALUE)) || read_entry(loan, hit, terms, entry));
}

static PyObject *pack_basis(const struct http_entry *entry)
{
    const struct http_terms *terms = &entry->terms;
    const struct http_arrival *arrival = &entry->arrival;

    if (!http_entry_has_reply(entry))
        return PyTuple_New(0);
    return Py_BuildValue("(NdOO)d(ddNOO)", terms->has_ttl ? PyFloat_FromDouble(terms->ttl_s) : Py_NewRef(Py_None), terms->stale_s,
                         http_flag(terms->force), http_flag(terms->is_named), entry->first_age_s, arrival->trip.sent_at,
                         arrival->trip.arrived_at, http_bytes_of(arrival->stated_age), http_flag(arrival->has_authorization),
                         http_flag(arrival->has_signing_keys));
}

PyObject *http_tuple_of_entry(const struct http_entry *entry, double stored_s, struct span token)
{
    PyObject *list = http_list_of(entry->reply.response.head.headers), *format = PyLong_FromLong(ENTRY_FORMAT);
    PyObject *tuple = fill(PyTuple_New(ENTRY_ITEMS), ENTRY_FORMAT_AT, &format, 1);
    const struct http_lifetime *lifetime = &entry->lifetime;

    tuple = fill_reply(tuple, ENTRY_REPLY, &entry->reply, list ? PyList_AsTuple(list) : NULL);
    Py_XDECREF(list);
    PyObject *rest[] = {
        PyFloat_FromDouble(lifetime->age_s),     PyFloat_FromDouble(lifetime->fresh_s), PyFloat_FromDouble(lifetime->loading_s),
        PyFloat_FromDouble(lifetime->failing_s), PyFloat_FromDouble(stored_s),          pack_basis(entry),
        http_bytes_of(token),
    };
    return fill(tuple, ENTRY_LIFETIME, rest, ARRAY_COUNT(rest));
}
