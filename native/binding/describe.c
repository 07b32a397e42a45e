/* A node's members, owners, address and statistics, as Python objects. */
#include "binding.h"

#include "shell/runtime/stats.h"

#include <stdlib.h>

#define RANKS 3
#define STATS_ROOM 256

static PyStructSequence_Field member_fields[] = {
    {"address", NULL}, {"node_id", NULL}, {"started_ms", NULL}, {"self", NULL}, {"suspect", NULL},
    {"joining", NULL}, {"draining", NULL}, {"observer", NULL}, {"owns", "may own channels"},
    {"guest", NULL}, {"zone", NULL}, {"coordinates", NULL}, {NULL, NULL},
};
static PyStructSequence_Desc member_desc = {
    "peerage.Member", "What this node knows of one member.", member_fields, 12};

int describe_types_add(PyObject *module)
{
    state.member = PyStructSequence_NewType(&member_desc);
    return state.member ? PyModule_AddObjectRef(module, "Member", (PyObject *)state.member) : -1;
}

static PyObject *member(const struct peerage_member *m)
{
    PyObject *out = PyStructSequence_New(state.member);
    if (!out)
        return NULL;
    const int flags[] = {m->self, m->suspect, m->joining, m->draining, m->observer, m->owns,
                         m->guest};
    PyStructSequence_SetItem(out, 0, PyUnicode_FromString(m->address));
    PyStructSequence_SetItem(out, 1, PyLong_FromUnsignedLongLong(m->node_id));
    PyStructSequence_SetItem(out, 2, PyLong_FromUnsignedLongLong(m->started_ms));
    for (Py_ssize_t i = 0; i < 7; i++)
        PyStructSequence_SetItem(out, 3 + i, PyBool_FromLong(flags[i]));
    PyStructSequence_SetItem(out, 10, PyLong_FromUnsignedLong(m->zone));
    PyStructSequence_SetItem(out, 11, PyBool_FromLong(m->coordinates));
    if (PyErr_Occurred())
        Py_CLEAR(out);
    return out;
}

PyObject *describe_members(struct node_object *self, PyObject *unused)
{
    (void)unused;
    struct native_node *native = node_native(self);
    if (!native)
        return NULL;

    int room = peerage_members(native->p, NULL, 0) + 16;        /* some may join meanwhile */
    struct peerage_member *found = malloc((size_t)room * sizeof *found);
    if (!found)
        return PyErr_NoMemory();
    int count = peerage_members(native->p, found, room);
    PyObject *out = PyList_New(0);
    for (int i = 0; out && i < count && i < room; i++) {
        PyObject *one = member(&found[i]);
        if (!one || PyList_Append(out, one) < 0)
            Py_CLEAR(out);
        Py_XDECREF(one);
    }
    free(found);
    return out;
}

/* The ranks of a channel: [(member, score)], best first. */
PyObject *describe_owner(struct node_object *self, PyObject *channel)
{
    struct peerage_member ranks[RANKS];
    uint64_t scores[RANKS];

    if (!PyBytes_Check(channel))
        return PyErr_Format(PyExc_TypeError, "the channel has the wrong type; pass bytes");
    struct native_node *native = node_native(self);
    if (!native)
        return NULL;
    int count = peerage_owner(native->p, PyBytes_AS_STRING(channel), (size_t)PyBytes_GET_SIZE(channel),
                              ranks, scores, RANKS);
    if (count < 0)
        return errors_raise(count, NULL);
    PyObject *out = PyList_New(0);
    for (int i = 0; out && i < count && i < RANKS; i++) {
        PyObject *one = member(&ranks[i]);
        PyObject *pair = one ? Py_BuildValue("NK", one, (unsigned long long)scores[i]) : NULL;
        if (!pair || PyList_Append(out, pair) < 0)
            Py_CLEAR(out);
        Py_XDECREF(pair);
    }
    return out;
}

/* The hashes of the addresses, to free; NULL with an exception. */
static uint64_t *hash_members(peerage *p, PyObject *addresses)
{
    Py_ssize_t count = PyList_GET_SIZE(addresses);
    uint64_t *out = PyMem_New(uint64_t, (size_t)count + 1);

    if (!out)
        PyErr_NoMemory();
    for (Py_ssize_t i = 0; out && i < count; i++) {
        const char *address = PyUnicode_AsUTF8(PyList_GET_ITEM(addresses, i));
        int rc = address ? peerage_member_hash(p, address, &out[i]) : 0;
        if (address && rc == 0)
            continue;
        if (rc < 0)
            errors_raise(rc, address);
        PyMem_Free(out);
        out = NULL;
    }
    return out;
}

/* ranks([name: bytes], [address]) -> [for each name, how many of the members come before the first] */
PyObject *describe_ranks(struct node_object *self, PyObject *args)
{
    PyObject *names, *addresses;

    if (!PyArg_ParseTuple(args, "O!O!", &PyList_Type, &names, &PyList_Type, &addresses))
        return NULL;
    struct native_node *native = node_native(self);
    uint64_t *members = native ? hash_members(native->p, addresses) : NULL;
    PyObject *out = members ? PyList_New(0) : NULL;
    for (Py_ssize_t i = 0; out && i < PyList_GET_SIZE(names); i++) {
        char *at;
        Py_ssize_t bytes;
        PyObject *rank = NULL;
        if (PyBytes_AsStringAndSize(PyList_GET_ITEM(names, i), &at, &bytes) == 0)
            rank = PyLong_FromUnsignedLong(peerage_rank(native->p, at, (size_t)bytes, members,
                                                        (unsigned)PyList_GET_SIZE(addresses)));
        if (!rank || PyList_Append(out, rank) < 0)
            Py_CLEAR(out);
        Py_XDECREF(rank);
    }
    PyMem_Free(members);
    return out;
}

PyObject *describe_coordinator(struct node_object *self, PyObject *unused)
{
    (void)unused;
    struct peerage_member found;
    struct native_node *native = node_native(self);
    if (!native)
        return NULL;
    if (peerage_coordinator(native->p, &found) != 1)
        Py_RETURN_NONE;
    return member(&found);
}

PyObject *describe_address(struct node_object *self, PyObject *unused)
{
    (void)unused;
    char out[56] = "";
    struct native_node *native = node_native(self);
    if (!native)
        return NULL;
    peerage_address(native->p, out);
    return PyUnicode_FromString(out);
}

PyObject *describe_stats(struct node_object *self, PyObject *unused)
{
    (void)unused;
    struct peerage_stat stats[STATS_ROOM];
    struct native_node *native = node_native(self);
    if (!native)
        return NULL;
    int count = peerage_stats(native->p, stats, STATS_ROOM);
    PyObject *out = PyDict_New();
    for (int i = 0; out && i < count && i < STATS_ROOM; i++) {
        double value = stats[i].value;
        /* Counters are whole numbers, and read better so. */
        PyObject *number = value == (double)(long long)value && value < 9e15 && value > -9e15
                               ? PyLong_FromLongLong((long long)value)
                               : PyFloat_FromDouble(value);
        if (!number || PyDict_SetItemString(out, stats[i].name, number) < 0)
            Py_CLEAR(out);
        Py_XDECREF(number);
    }
    return out;
}

/* inquire(what, argument, everywhere, one_is_enough=False) -> [(address, its answer or None)], this worker first */
PyObject *describe_inquire(struct node_object *self, PyObject *args)
{
    struct peerage_worker found[PEERAGE_WORKERS_MAX];
    struct peerage_inquiry asked;
    Py_ssize_t bytes;
    int count, one_is_enough = 0;

    if (!PyArg_ParseTuple(args, "sy#p|p", &asked.what, &asked.argument, &bytes, &asked.everywhere, &one_is_enough))
        return NULL;
    asked.argument_bytes = (size_t)bytes;
    struct native_node *native = node_enter(self);
    if (!native)
        return NULL;
    Py_BEGIN_ALLOW_THREADS
    count = stats_inquire(native->p, &asked, one_is_enough, found);
    Py_END_ALLOW_THREADS
    node_leave(native);
    if (count < 0)
        return errors_raise(count, NULL);
    PyObject *out = PyList_New(0);
    for (int i = 0; i < count; i++) {
        PyObject *one = out ? Py_BuildValue("sy#", found[i].address, (const char *)found[i].at,
                                            (Py_ssize_t)found[i].bytes) : NULL;
        if (out && (!one || PyList_Append(out, one) < 0))
            Py_CLEAR(out);
        Py_XDECREF(one);
        peerage_blob_free(found[i].blob);
    }
    return out;
}

typedef int page_lister(peerage *, const char *source, const void *request, size_t request_bytes,
                        struct peerage_worker *out);

static PyObject *list_page(struct node_object *self, PyObject *args, page_lister *list)
{
    struct peerage_worker page;
    const char *source, *request;
    Py_ssize_t bytes;
    int rc;

    if (!PyArg_ParseTuple(args, "sy#", &source, &request, &bytes))
        return NULL;
    struct native_node *native = node_enter(self);
    if (!native)
        return NULL;
    Py_BEGIN_ALLOW_THREADS
    rc = list(native->p, source, request, (size_t)bytes, &page);
    Py_END_ALLOW_THREADS
    node_leave(native);
    if (rc < 0)
        return errors_raise(rc, NULL);
    PyObject *out = Py_BuildValue("y#", (const char *)page.at, (Py_ssize_t)page.bytes);
    peerage_blob_free(page.blob);
    return out;
}

/* list_keys(source, request) -> a page, or None */
PyObject *describe_keys(struct node_object *self, PyObject *args)
{
    return list_page(self, args, peerage_list_keys);
}

/* list_counts(source, request) -> a page, or None */
PyObject *describe_counts(struct node_object *self, PyObject *args)
{
    return list_page(self, args, peerage_list_counts);
}
