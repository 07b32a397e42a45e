/* Loads: which functions this process runs for others, and what came of each load. */
#include "binding.h"
#include "shell/client/owner_runs.h"

#define ITEMS_MAX 256
#define SOCKET_BYTES (32u << 10)      /* less than any socket buffers */

/* register(loader, is_async, early_ms) */
PyObject *loading_register(struct node_object *self, PyObject *args)
{
    const char *loader;
    Py_ssize_t bytes;
    int is_async;
    unsigned early_ms;

    if (!PyArg_ParseTuple(args, "y#pI", &loader, &bytes, &is_async, &early_ms))
        return NULL;
    struct native_node *native = node_native(self);
    if (!native)
        return NULL;
    int rc = peerage_register(native->p, loader, (size_t)bytes, is_async, early_ms);
    return rc < 0 ? errors_raise(rc, NULL) : Py_NewRef(Py_None);
}

/* define(prefix, digest, is_strict) */
PyObject *loading_define(struct node_object *self, PyObject *args)
{
    const char *prefix;
    Py_ssize_t bytes;
    unsigned long long digest;
    int is_strict;

    if (!PyArg_ParseTuple(args, "y#Kp", &prefix, &bytes, &digest, &is_strict))
        return NULL;
    struct native_node *native = node_native(self);
    if (!native)
        return NULL;
    int rc = peerage_define(native->p, prefix, (size_t)bytes, digest, is_strict);
    return rc < 0 ? errors_raise(rc, NULL) : Py_NewRef(Py_None);
}

/* met_other_definition(prefix) -> bool */
PyObject *loading_met_other_definition(struct node_object *self, PyObject *args)
{
    const char *prefix;
    Py_ssize_t bytes;

    if (!PyArg_ParseTuple(args, "y#", &prefix, &bytes))
        return NULL;
    struct native_node *native = node_native(self);
    return native ? PyBool_FromLong(peerage_met_other_definition(native->p, prefix, (size_t)bytes) == 1) : NULL;
}

/* take(timeout_ms) -> Load, or None when there was none; ClosedError: the thread may end */
PyObject *loading_take(struct node_object *self, PyObject *args)
{
    struct peerage_load load;
    unsigned timeout_ms;
    int rc, waits;

    if (!PyArg_ParseTuple(args, "I", &timeout_ms))
        return NULL;
    struct native_node *native = node_enter(self);
    if (!native)
        return NULL;
    do {
        Py_BEGIN_ALLOW_THREADS
        waits = peerage_wait_for_load(native->p, timeout_ms);
        Py_END_ALLOW_THREADS
        /* With the GIL: a process in which no Python runs must not accept a load. */
        rc = waits == 1 ? peerage_take(native->p, &load) : waits;
    } while (waits == 1 && rc == 0);
    PyObject *out = NULL;
    if (rc == 1) {
        out = answer_load(&load);
        if (!out)
            peerage_lose(native->p, load.load_id);
        peerage_load_free(&load);
    }
    node_leave(native);
    if (rc < 0)
        return errors_raise(rc, NULL);
    return rc == 1 ? out : Py_NewRef(Py_None);
}

/* If another node gave the permit, the value is written to it here. That takes a moment if the
 * value is large, and longer if that node stands still. So the GIL is let go, unless the socket
 * holds all. */
static int finish(peerage *p, uint64_t load_id, const struct peerage_item *items, unsigned count)
{
    size_t bytes = 0;
    int rc;

    for (unsigned i = 0; i < count; i++)
        bytes += items[i].bytes;
    if (bytes < SOCKET_BYTES)
        return peerage_finish(p, load_id, items, count);
    Py_BEGIN_ALLOW_THREADS
    rc = peerage_finish(p, load_id, items, count);
    Py_END_ALLOW_THREADS
    return rc;
}

/* finish(load_id, [(key, type, bytes, ttl_ms, stale_ms, tags)]) -> was it small enough to share */
PyObject *loading_finish(struct node_object *self, PyObject *args)
{
    struct peerage_item items[ITEMS_MAX];
    unsigned long long load_id;
    unsigned made = 0;
    PyObject *list;

    if (!PyArg_ParseTuple(args, "KO!", &load_id, &PyList_Type, &list))
        return NULL;
    if (PyList_GET_SIZE(list) > ITEMS_MAX)
        return PyErr_Format(PyExc_ValueError, "the load has made too many entries; return at most %d", ITEMS_MAX);
    struct native_node *native = node_enter(self);
    if (!native)
        return NULL;
    while (made < PyList_GET_SIZE(list) && arguments_item(PyList_GET_ITEM(list, made), &items[made]) == 0)
        made++;
    if (PyErr_Occurred()) {
        while (made > 0)
            Py_XDECREF((PyObject *)items[--made].object);
        node_leave(native);
        return NULL;
    }
    int rc = finish(native->p, load_id, items, made);
    node_leave(native);
    if (rc < 0 && rc != PEERAGE_E_TOO_BIG)
        return errors_raise(rc, NULL);
    return PyBool_FromLong(rc != PEERAGE_E_TOO_BIG);
}

/* fail(load_id, encoded, exception, negative_ttl_ms, tags): those who wait in this process get the
 * exception itself, others what was encoded */
PyObject *loading_fail(struct node_object *self, PyObject *args)
{
    unsigned long long load_id;
    PyObject *encoded, *exception;
    unsigned negative_ttl_ms;
    const char *tags = NULL;
    Py_ssize_t tags_bytes = 0;

    if (!PyArg_ParseTuple(args, "KSOI|y#", &load_id, &encoded, &exception, &negative_ttl_ms, &tags, &tags_bytes))
        return NULL;
    PyObject *both = PyTuple_Pack(2, encoded, exception);
    struct native_node *native = both ? node_enter(self) : NULL;
    if (!native) {
        Py_XDECREF(both);
        return NULL;
    }
    if (tags_bytes)
        peerage_tag_error(native->p, load_id, tags, (size_t)tags_bytes);
    int rc = peerage_fail(native->p, load_id, PyBytes_AS_STRING(encoded),
                          (size_t)PyBytes_GET_SIZE(encoded), both, negative_ttl_ms);
    node_leave(native);
    return rc < 0 ? errors_raise(rc, NULL) : Py_NewRef(Py_None);
}

/* lose(load_id): it was cancelled, or this process can't run it. The next one who waits loads. */
PyObject *loading_lose(struct node_object *self, PyObject *args)
{
    unsigned long long load_id;

    if (!PyArg_ParseTuple(args, "K", &load_id))
        return NULL;
    struct native_node *native = node_enter(self);
    if (!native)
        return NULL;
    peerage_lose(native->p, load_id);
    node_leave(native);
    Py_RETURN_NONE;
}

/* expect_error(load_id) */
PyObject *loading_expect_error(struct node_object *self, PyObject *load_id)
{
    uint64_t id = PyLong_AsUnsignedLongLong(load_id);
    struct native_node *native = PyErr_Occurred() ? NULL : node_native(self);

    if (!native)
        return NULL;
    peerage_expect_error(native->p, id);
    Py_RETURN_NONE;
}

/* has_older(load_id) -> may a value from before this load still be served? */
PyObject *loading_has_older(struct node_object *self, PyObject *load_id)
{
    uint64_t id = PyLong_AsUnsignedLongLong(load_id);
    struct native_node *native = PyErr_Occurred() ? NULL : node_native(self);

    return native ? PyBool_FromLong(peerage_has_older(native->p, id)) : NULL;
}

/* hides_failure(load_id) -> would a stored value hide a failure of this load from all callers? */
PyObject *loading_hides_failure(struct node_object *self, PyObject *load_id)
{
    uint64_t id = PyLong_AsUnsignedLongLong(load_id);
    struct native_node *native = PyErr_Occurred() ? NULL : node_native(self);

    return native ? PyBool_FromLong(owner_runs_hides_failure(native->p, id)) : NULL;
}

/* decline(load_id), before lose: its caller was not cancelled */
PyObject *loading_decline(struct node_object *self, PyObject *load_id)
{
    uint64_t id = PyLong_AsUnsignedLongLong(load_id);
    struct native_node *native = PyErr_Occurred() ? NULL : node_native(self);

    if (!native)
        return NULL;
    owner_runs_decline(native->p, id);
    Py_RETURN_NONE;
}

/* size_pool(threads) -> how many threads should take loads now */
PyObject *loading_size_pool(struct node_object *self, PyObject *threads)
{
    unsigned long count = PyLong_AsUnsignedLong(threads);
    struct native_node *native = PyErr_Occurred() ? NULL : node_native(self);

    return native ? PyLong_FromUnsignedLong(owner_runs_size_pool(native->p, (unsigned)count)) : NULL;
}

/* basis(load_id) -> bytes, which are empty if it is unknown */
PyObject *loading_basis(struct node_object *self, PyObject *load_id)
{
    uint64_t id = PyLong_AsUnsignedLongLong(load_id);
    struct native_node *native = PyErr_Occurred() ? NULL : node_native(self);
    struct peerage_basis basis;

    if (!native)
        return NULL;
    bool is_known = peerage_basis_of(native->p, id, &basis);
    return PyBytes_FromStringAndSize((const char *)&basis, is_known ? (Py_ssize_t)sizeof basis : 0);
}

/* basis_holds(load_id, basis, tags) -> bool */
PyObject *loading_basis_holds(struct node_object *self, PyObject *args)
{
    struct peerage_basis basis;
    unsigned long long load_id;
    const char *given, *tags;
    Py_ssize_t bytes, tags_bytes;

    if (!PyArg_ParseTuple(args, "Ky#y#", &load_id, &given, &bytes, &tags, &tags_bytes))
        return NULL;
    if (bytes != sizeof basis)
        Py_RETURN_FALSE;
    memcpy(&basis, given, sizeof basis);
    struct native_node *native = node_native(self);
    return native ? PyBool_FromLong(peerage_basis_holds(native->p, load_id, &basis, tags, (size_t)tags_bytes)) : NULL;
}

/* moment() -> int */
PyObject *loading_moment(struct node_object *self, PyObject *unused)
{
    struct native_node *native = node_native(self);

    (void)unused;
    return native ? PyLong_FromUnsignedLongLong(peerage_moment(native->p)) : NULL;
}

/* invalidated_since(key, channel, tags, moment, load_id or 0) -> bool */
PyObject *loading_invalidated_since(struct node_object *self, PyObject *args)
{
    struct peerage_ask name = {0};
    unsigned long long moment, load_id;
    const char *tags;
    Py_ssize_t tags_bytes;

    if (!PyArg_ParseTuple(args, "y#y#y#KK", &name.key, &name.key_bytes, &name.channel, &name.channel_bytes, &tags,
                          &tags_bytes, &moment, &load_id))
        return NULL;
    struct native_node *native = node_native(self);
    if (!native)
        return NULL;
    return PyBool_FromLong(peerage_invalidated_since(native->p, moment, &name, load_id, tags, (size_t)tags_bytes));
}

/* False with an exception. The name borrows from the place. */
static bool read_name(PyObject *place, struct peerage_ask *name)
{
    if (!PyTuple_Check(place) || PyTuple_GET_SIZE(place) != 2 || !PyBytes_Check(PyTuple_GET_ITEM(place, 0)) ||
        !PyBytes_Check(PyTuple_GET_ITEM(place, 1))) {
        PyErr_SetString(PyExc_TypeError, "a place has the wrong shape; pass a key and a channel, as bytes");
        return false;
    }
    PyObject *key = PyTuple_GET_ITEM(place, 0), *channel = PyTuple_GET_ITEM(place, 1);
    *name = (struct peerage_ask){.key = PyBytes_AS_STRING(key), .key_bytes = (size_t)PyBytes_GET_SIZE(key),
                                 .channel = PyBytes_AS_STRING(channel), .channel_bytes = (size_t)PyBytes_GET_SIZE(channel)};
    return true;
}

static PyObject *tuple_of_numbers(const uint64_t *numbers, Py_ssize_t count)
{
    PyObject *out = PyTuple_New(count);

    for (Py_ssize_t i = 0; out && i < count; i++) {
        PyObject *number = PyLong_FromUnsignedLongLong(numbers[i]);
        if (number)
            PyTuple_SET_ITEM(out, i, number);
        else
            Py_CLEAR(out);
    }
    return out;
}

/* last_invalidations([(key, channel)]) -> (the version of each, ..., the writes that the node has applied) */
PyObject *loading_last_invalidations(struct node_object *self, PyObject *places)
{
    if (!PyList_Check(places))
        return PyErr_Format(PyExc_TypeError, "the places have the wrong type; pass a list");
    struct native_node *native = node_native(self);
    if (!native)
        return NULL;
    Py_ssize_t count = PyList_GET_SIZE(places), read = 0;
    struct peerage_ask *names = PyMem_New(struct peerage_ask, (size_t)count + 1);
    uint64_t *numbers = PyMem_New(uint64_t, (size_t)count + 1);
    PyObject *out = NULL;

    if (!names || !numbers) {
        PyErr_NoMemory();
    } else {
        while (read < count && read_name(PyList_GET_ITEM(places, read), &names[read]))
            read++;
        if (read == count) {
            numbers[count] = peerage_last_invalidations(native->p, names, (size_t)count, numbers);
            out = tuple_of_numbers(numbers, count + 1);
        }
    }
    PyMem_Free(names);
    PyMem_Free(numbers);
    return out;
}
