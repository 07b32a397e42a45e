/* set_many() and delete_many(): Python's lists as the arrays of peerage_change_many. */
#include "binding.h"

void many_changes_free(struct peerage_changes *m)
{
    PyMem_Free((void *)m->names);
    PyMem_Free((void *)m->items);
}

static bool read_name(PyObject *place, struct peerage_ask *name)
{
    return PyArg_ParseTuple(place, "y#y#", &name->key, &name->key_bytes, &name->channel,
                            &name->channel_bytes);
}

int many_changes_read(PyObject *args, struct peerage_changes *out)
{
    PyObject *places, *values;

    if (!PyArg_ParseTuple(args, "O!O!", &PyList_Type, &places, &PyList_Type, &values))
        return -1;
    size_t count = (size_t)PyList_GET_SIZE(places), sets = (size_t)PyList_GET_SIZE(values);
    if (!count || count > UINT_MAX || (sets && sets != count)) {
        PyErr_SetString(PyExc_ValueError, "a batch has some keys, and a value for each or for none");
        return -1;
    }
    struct peerage_ask *names = PyMem_Calloc(count, sizeof *names);
    struct peerage_item *items = sets ? PyMem_Calloc(count, sizeof *items) : NULL;
    bool read = names && (items || !sets);
    *out = (struct peerage_changes){names, items, (unsigned)count};
    if (!read)
        PyErr_NoMemory();
    for (Py_ssize_t i = 0; read && i < (Py_ssize_t)count; i++)
        read = read_name(PyList_GET_ITEM(places, i), &names[i]) &&
               (!items || arguments_item(PyList_GET_ITEM(values, i), &items[i]) == 0);
    if (read)
        return 0;
    for (size_t i = 0; items && i < count; i++)
        Py_XDECREF((PyObject *)items[i].object);
    many_changes_free(out);
    return -1;
}

/* change_many([(key, channel)], [item], which is empty for deletes) -> as change */
PyObject *many_changes_run(struct node_object *self, PyObject *args)
{
    struct native_node *native = node_enter(self);
    struct peerage_changes changes;
    struct peerage_report report;
    PyObject *out = NULL;

    if (native && many_changes_read(args, &changes) == 0) {
        PyThreadState *saved = PyEval_SaveThread();
        int rc = peerage_change_many(native->p, &changes, &report, asking_interrupted, &saved);
        PyEval_RestoreThread(saved);
        many_changes_free(&changes);
        out = answer_report(rc, &report);
    }
    if (native)
        node_leave(native);
    return out;
}
