/* Writes the keys, reads the local hits and finishes the loads of a cached_many call, without a step in Python
 * for each id. */
#include "binding.h"

#include <limits.h>

static PyObject *write_keys(const struct call_key *k, PyObject **call, Py_ssize_t positional,
                            PyObject *keywords, PyObject **id_slot, PyObject *ids)
{
    PyObject *keys = PyList_New(0);
    unsigned char text[KEY_MAX];

    for (Py_ssize_t i = 0; keys && i < PyTuple_GET_SIZE(ids); i++) {
        *id_slot = PyTuple_GET_ITEM(ids, i);
        Py_ssize_t bytes = call_key_write(k, call, positional, keywords, text);
        PyObject *key = bytes < 0 ? NULL : PyBytes_FromStringAndSize((char *)text, bytes);
        if (!key || PyList_Append(keys, key) < 0)
            Py_CLEAR(keys);
        Py_XDECREF(key);
    }
    return keys;
}

/* batch_keys(plan, arguments, the keywords of the last ones, at, ids) -> [the key of the call with each
 * id in place of arguments[at]] */
PyObject *batches_keys(PyObject *module, PyObject *args)
{
    PyObject *plan, *arguments, *keywords, *ids;
    struct call_key k;
    Py_ssize_t at;

    (void)module;
    if (!PyArg_ParseTuple(args, "O!O!O!nO!", &PyTuple_Type, &plan, &PyTuple_Type, &arguments, &PyTuple_Type,
                          &keywords, &at, &PyTuple_Type, &ids) || call_key_read(plan, &k) < 0)
        return NULL;
    Py_ssize_t count = PyTuple_GET_SIZE(arguments), named = PyTuple_GET_SIZE(keywords);
    if (at < 0 || at >= count || named > count)
        return PyErr_Format(PyExc_ValueError, "too few arguments; pass one for the ids, and one for each keyword");
    PyObject **call = (PyObject **)PyMem_Calloc((size_t)count, sizeof(PyObject *));
    if (!call)
        return PyErr_NoMemory();
    for (Py_ssize_t i = 0; i < count; i++)
        call[i] = PyTuple_GET_ITEM(arguments, i);
    PyObject *keys = write_keys(&k, call, count - named, named ? keywords : NULL, &call[at], ids);
    PyMem_Free((void *)call);
    return keys;
}

/* peek_batch([key], reading) -> [its value in the local store, or MISS] */
PyObject *batches_peek(struct node_object *self, PyObject *args)
{
    struct peerage_answer answer;
    PyObject *keys;
    unsigned reading;

    if (!PyArg_ParseTuple(args, "O!I", &PyList_Type, &keys, &reading))
        return NULL;
    struct native_node *native = node_enter(self);
    if (!native)
        return NULL;
    release_check();
    PyObject *values = PyList_New(0);
    for (Py_ssize_t i = 0; values && i < PyList_GET_SIZE(keys); i++) {
        PyObject *value = NULL;
        Py_ssize_t bytes;
        char *key;
        if (PyBytes_AsStringAndSize(PyList_GET_ITEM(keys, i), &key, &bytes) == 0)
            value = answer_here(native, key, (size_t)bytes, reading, &answer);
        if ((!value && PyErr_Occurred()) || PyList_Append(values, value ? value : state.miss) < 0)
            Py_CLEAR(values);
        Py_XDECREF(value);
    }
    node_leave(native);
    return values;
}

/* Convert the ids of loads and their items. On failure, return false with an exception, and hold no reference. */
static bool read_results(PyObject *load_ids, PyObject *items, uint64_t *ids, struct peerage_item *out)
{
    for (Py_ssize_t i = 0; i < PyList_GET_SIZE(items); i++) {
        ids[i] = PyLong_AsUnsignedLongLong(PyList_GET_ITEM(load_ids, i));
        if (PyErr_Occurred() || arguments_item(PyList_GET_ITEM(items, i), &out[i]) < 0) {
            while (i > 0)
                Py_XDECREF((PyObject *)out[--i].object);
            return false;
        }
    }
    return true;
}

/* finish_batch([load_id], [its item]) */
PyObject *batches_finish(struct node_object *self, PyObject *args)
{
    PyObject *load_ids, *items;

    if (!PyArg_ParseTuple(args, "O!O!", &PyList_Type, &load_ids, &PyList_Type, &items))
        return NULL;
    size_t count = (size_t)PyList_GET_SIZE(items);
    if (count != (size_t)PyList_GET_SIZE(load_ids) || count > UINT_MAX)
        return PyErr_Format(PyExc_ValueError, "the numbers of loads and items differ; pass one item for each load");
    struct native_node *native = node_enter(self);
    if (!native)
        return NULL;
    uint64_t *ids = PyMem_New(uint64_t, count);
    struct peerage_item *read = PyMem_New(struct peerage_item, count);
    int rc = ids && read ? 0 : PEERAGE_E_NOMEM;
    if (rc == 0 && read_results(load_ids, items, ids, read)) {
        PyThreadState *saved = PyEval_SaveThread();
        rc = peerage_finish_batch(native->p, ids, read, (unsigned)count);
        PyEval_RestoreThread(saved);
    }
    PyMem_Free(ids);
    PyMem_Free(read);
    node_leave(native);
    if (rc < 0 && rc != PEERAGE_E_TOO_BIG)
        return errors_raise(rc, NULL);
    return PyErr_Occurred() ? NULL : Py_NewRef(Py_None);
}
