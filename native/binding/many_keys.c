/* get_many(): the questions for many keys, and their answers.
 *
 * Both are arrays that native code uses while the caller waits. A capsule owns them, so that they
 * also end if the caller is cancelled, or its event loop.
 */
#include "binding.h"

struct many_keys {
    PyObject *keys, *places;    /* lists: as the caller names them, and (key, channel) */
    uint64_t chain[8];
    unsigned reading;
    unsigned count;             /* of the keys, `asks` and `answers` */
    /* Keys and channels borrow from `places`. Loader and trace borrow from the call's arguments:
     * don't use them after it. */
    struct peerage_ask *asks;
    struct peerage_answer *answers;
};

#define PLAIN_KEY_MAX 512       /* a longer one may have to be hashed */

/* The full key of a usual one: `start` and the key. NULL without an exception: it is not usual. */
static PyObject *plain_key(struct span start, PyObject *key)
{
    if (!start.bytes || !PyUnicode_CheckExact(key) || !PyUnicode_IS_COMPACT_ASCII(key))
        return NULL;
    size_t bytes = (size_t)PyUnicode_GET_LENGTH(key);
    if (!bytes || bytes >= PLAIN_KEY_MAX)
        return NULL;
    PyObject *full = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)(start.bytes + bytes));
    if (full) {
        memcpy(PyBytes_AS_STRING(full), start.at, start.bytes);
        memcpy(PyBytes_AS_STRING(full) + start.bytes, PyUnicode_DATA(key), bytes);
    }
    return full;
}

PyObject *many_keys_places(PyObject *module, PyObject *args)
{
    PyObject *start, *keys, *other;

    (void)module;
    if (!PyArg_ParseTuple(args, "SO!O", &start, &PyList_Type, &keys, &other))
        return NULL;
    struct span prefix = span_of(PyBytes_AS_STRING(start), (size_t)PyBytes_GET_SIZE(start));
    PyObject *out = PyList_New(0), *no_channel = PyBytes_FromStringAndSize(NULL, 0);
    for (Py_ssize_t i = 0; out && no_channel && i < PyList_GET_SIZE(keys); i++) {
        PyObject *key = PyList_GET_ITEM(keys, i), *full = plain_key(prefix, key);
        PyObject *place = full              ? PyTuple_Pack(2, full, no_channel)
                          : PyErr_Occurred() ? NULL
                                             : PyObject_CallOneArg(other, key);
        Py_XDECREF(full);
        if (!place || PyList_Append(out, place) < 0)
            Py_CLEAR(out);
        Py_XDECREF(place);
    }
    if (!no_channel)
        Py_CLEAR(out);
    Py_XDECREF(no_channel);
    return out;
}

static struct many_keys *many_of(PyObject *capsule) { return PyCapsule_GetPointer(capsule, NULL); }

static void free_many(PyObject *capsule)
{
    struct many_keys *m = many_of(capsule);

    for (unsigned i = 0; i < m->count; i++)
        peerage_blob_free(m->answers[i].blob);
    Py_XDECREF(m->keys);
    Py_XDECREF(m->places);
    PyMem_Free(m->asks);
    PyMem_Free(m->answers);
    PyMem_Free(m);
}

static void make_questions(struct many_keys *m, const struct peerage_ask *common)
{
    for (; m->count < PyList_GET_SIZE(m->places); m->count++) {
        PyObject *place = PyList_GET_ITEM(m->places, m->count);
        PyObject *key = PyTuple_GET_ITEM(place, 0), *channel = PyTuple_GET_ITEM(place, 1);
        struct peerage_ask *ask = &m->asks[m->count];
        *ask = *common;
        ask->key = PyBytes_AS_STRING(key);
        ask->key_bytes = (size_t)PyBytes_GET_SIZE(key);
        ask->channel = PyBytes_AS_STRING(channel);
        ask->channel_bytes = (size_t)PyBytes_GET_SIZE(channel);
        m->answers[m->count].blob = NULL;
    }
}

PyObject *many_keys_new(PyObject *args)
{
    struct many_keys *m = PyMem_Calloc(1, sizeof *m);
    PyObject *capsule = m ? PyCapsule_New(m, NULL, free_many) : PyErr_NoMemory(), *arguments;
    struct peerage_ask common;

    if (!capsule) {
        PyMem_Free(m);
        return NULL;
    }
    if (!PyArg_ParseTuple(args, "O!O!O!", &PyList_Type, &m->keys, &PyList_Type, &m->places,
                          &PyTuple_Type, &arguments)) {
        m->keys = m->places = NULL;
    } else {
        size_t room = (size_t)PyList_GET_SIZE(m->places);
        Py_INCREF(m->keys);
        Py_INCREF(m->places);
        m->asks = PyMem_New(struct peerage_ask, room);
        m->answers = PyMem_New(struct peerage_answer, room);
        if (!m->asks || !m->answers) {
            PyErr_NoMemory();
        } else if (arguments_ask(arguments, &common, m->chain, &m->reading) == 0) {
            make_questions(m, &common);
            return capsule;
        }
    }
    Py_DECREF(capsule);
    return NULL;
}

int many_keys_fetch(PyObject *many, peerage_client *client, PyObject *future)
{
    struct many_keys *m = many_of(many);

    return peerage_client_fetch(client, m->asks, m->answers, m->count, future);
}

PyObject *many_keys_read(struct native_node *native, PyObject *many)
{
    struct many_keys *m = many_of(many);
    PyObject *found = PyDict_New();

    for (unsigned i = 0; found && i < m->count; i++) {
        PyObject *value = answer_value(native, &m->asks[i], &m->answers[i], m->reading);
        m->answers[i].blob = NULL;
        int rc = !value                ? -1
                 : value == state.miss ? 0
                                       : PyDict_SetItem(found, PyList_GET_ITEM(m->keys, i), value);
        Py_XDECREF(value);
        if (rc < 0)
            Py_CLEAR(found);
    }
    return found;
}

PyObject *many_keys_read_fetched(struct native_node *native, PyObject *many)
{
    struct many_keys *m = many_of(many);
    PyObject *open = PyList_New(0);

    for (unsigned i = 0; open && i < m->count; i++) {
        if (m->answers[i].kind != PEERAGE_PENDING)
            continue;
        PyObject *index = PyLong_FromUnsignedLong(i);
        if (!index || PyList_Append(open, index) < 0)
            Py_CLEAR(open);
        Py_XDECREF(index);
    }
    return open ? Py_BuildValue("NN", many_keys_read(native, many), open) : NULL;
}

/* ask_many([the caller's keys], [(key, channel)], the arguments of ask) -> {the caller's key: value};
 * the calling thread waits for all. */
PyObject *many_keys_ask(struct node_object *self, PyObject *args)
{
    struct native_node *native = node_enter(self);
    PyObject *many = native ? many_keys_new(args) : NULL, *out = NULL;

    if (many) {
        struct many_keys *m = many_of(many);
        PyThreadState *saved = PyEval_SaveThread();
        if (m->count)
            peerage_ask_many(native->p, m->asks, m->answers, m->count, asking_interrupted, &saved);
        PyEval_RestoreThread(saved);
        if (!PyErr_Occurred())      /* a signal's handler may have raised */
            out = many_keys_read(native, many);
        Py_DECREF(many);
    }
    if (native)
        node_leave(native);
    return out;
}

/* After an exception nobody would run the loads, so they go to the next callers. */
static PyObject *read_batch(struct native_node *native, struct many_keys *m)
{
    PyObject *out = PyErr_Occurred() ? NULL : PyList_New(0);    /* a signal's handler may have raised */

    for (unsigned i = 0; out && i < m->count; i++) {
        PyObject *answer = answer_read(native, m->asks[i].key, m->asks[i].key_bytes, &m->answers[i], m->reading);
        m->answers[i].blob = NULL;
        if (!answer || PyList_Append(out, answer) < 0)
            Py_CLEAR(out);
        Py_XDECREF(answer);
    }
    for (unsigned i = 0; !out && i < m->count; i++) {
        if (m->answers[i].kind == PEERAGE_LOAD)
            peerage_lose(native->p, m->answers[i].load_id);
    }
    return out;
}

/* ask_batch(the arguments of ask_many) -> [an answer of ask, or LOADING] */
PyObject *many_keys_ask_batch(struct node_object *self, PyObject *args)
{
    struct native_node *native = node_enter(self);
    PyObject *many = native ? many_keys_new(args) : NULL, *out = NULL;

    if (many) {
        struct many_keys *m = many_of(many);
        PyThreadState *saved = PyEval_SaveThread();
        peerage_ask_batch(native->p, m->asks, m->answers, m->count, asking_interrupted, &saved);
        PyEval_RestoreThread(saved);
        out = read_batch(native, m);
        Py_DECREF(many);
    }
    if (native)
        node_leave(native);
    return out;
}
