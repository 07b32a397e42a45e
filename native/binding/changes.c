/* Converts Python's tuples and lists into the arguments of peerage_change and peerage_change_many, and
 * their reports into tuples. */
#include "binding.h"

/* Items. A batch has many, so these functions do without PyArg_ParseTuple and Py_BuildValue. */

static bool read_bytes(PyObject *from, const void **at, size_t *bytes)
{
    if (!PyBytes_Check(from)) {
        PyErr_Format(PyExc_TypeError, "a part of an item is a %.100s; pass bytes", Py_TYPE(from)->tp_name);
        return false;
    }
    *at = PyBytes_AS_STRING(from);
    *bytes = (size_t)PyBytes_GET_SIZE(from);
    return true;
}

static bool is_tuple_of(PyObject *tuple, Py_ssize_t count)
{
    if (PyTuple_Check(tuple) && PyTuple_GET_SIZE(tuple) == count)
        return true;
    PyErr_Format(PyExc_TypeError, "an item has the wrong shape; pass a tuple of %zd", count);
    return false;
}

int arguments_item(PyObject *tuple, struct peerage_item *item)
{
    *item = (struct peerage_item){0};
    if (!is_tuple_of(tuple, 6) || !read_bytes(PyTuple_GET_ITEM(tuple, 0), &item->key, &item->key_bytes) ||
        !read_bytes(PyTuple_GET_ITEM(tuple, 2), &item->at, &item->bytes) ||
        !read_bytes(PyTuple_GET_ITEM(tuple, 5), &item->tags, &item->tags_bytes))
        return -1;
    item->value_type = (int)PyLong_AsUnsignedLongMask(PyTuple_GET_ITEM(tuple, 1));
    item->ttl_ms = PyLong_AsUnsignedLongLongMask(PyTuple_GET_ITEM(tuple, 3));
    item->stale_ms = (uint32_t)PyLong_AsUnsignedLongMask(PyTuple_GET_ITEM(tuple, 4));
    if (PyErr_Occurred())
        return -1;
    if (PyBytes_CheckExact(PyTuple_GET_ITEM(tuple, 2)) && item->bytes >= ALIAS_BYTES_MIN)
        item->object = Py_NewRef(PyTuple_GET_ITEM(tuple, 2));
    return 0;
}

static PyObject *item_like(PyObject *model, PyObject *value, const struct value_rules *rules)
{
    PyObject *bytes;
    int type = value_encode(value, rules, &bytes);
    PyObject *number = type < 0 ? NULL : PyLong_FromLong(type);
    PyObject *item = number ? Py_TYPE(model)->tp_alloc(Py_TYPE(model), 6) : NULL;

    for (Py_ssize_t i = 0; item && i < 6; i++)
        PyTuple_SET_ITEM(item, i, Py_NewRef(i == 1 ? number : i == 2 ? bytes : PyTuple_GET_ITEM(model, i)));
    Py_XDECREF(number);
    Py_XDECREF(bytes);
    return item;
}

PyObject *changes_items(PyObject *module, PyObject *args)
{
    struct value_rules rules = {.what = "a value"};
    PyObject *values, *model;
    int pickle;

    (void)module;
    if (!PyArg_ParseTuple(args, "O!Opn", &PyTuple_Type, &values, &model, &pickle, &rules.bytes_max) ||
        !is_tuple_of(model, 6))
        return NULL;
    rules.pickle = pickle;
    PyObject *items = PyList_New(0);
    for (Py_ssize_t i = 0; items && i < PyTuple_GET_SIZE(values); i++) {
        PyObject *item = item_like(model, PyTuple_GET_ITEM(values, i), &rules);
        if (!item || PyList_Append(items, item) < 0)
            Py_CLEAR(items);
        Py_XDECREF(item);
    }
    return items;
}

/* Reports. */

static PyObject *addresses(char (*texts)[PEERAGE_ADDRESS_MAX], unsigned count)
{
    PyObject *out = PyTuple_New((Py_ssize_t)count);
    for (unsigned i = 0; out && i < count; i++) {
        PyObject *text = PyUnicode_FromString(texts[i]);
        if (!text)
            Py_CLEAR(out);
        else
            PyTuple_SET_ITEM(out, (Py_ssize_t)i, text);
    }
    return out;
}

PyObject *answer_report(int error, struct peerage_report *report)
{
    PyObject *out = NULL;

    if (error < 0)
        errors_raise(error, NULL);
    else if (!report->acknowledged)
        out = answer_counted(report->changed, (uint64_t)report->sum);
    else
        out = Py_BuildValue("NNi", addresses(report->acknowledged, report->acknowledged_count),
                            addresses(report->unreached, report->unreached_count),
                            report->existed);
    peerage_report_free(report);
    return out;
}

/* One key. */

static unsigned flags_of(bool quiet, bool hasty)
{
    return (quiet ? PEERAGE_NO_ADDRESSES : 0u) | (hasty ? PEERAGE_HASTY : 0u);
}

int arguments_change(PyObject *tuple, struct peerage_ask *name, struct peerage_change *change,
                     struct peerage_item *item)
{
    PyObject *with;
    long long amount;
    int quiet = false, hasty = false;

    *name = (struct peerage_ask){0};
    if (!PyArg_ParseTuple(tuple, "y#y#iLO|ppI", &name->key, &name->key_bytes, &name->channel,
                          &name->channel_bytes, &change->verb, &amount, &with, &quiet, &hasty, &name->timeout_ms))
        return -1;
    name->flags = flags_of(quiet, hasty);
    change->amount = amount;
    change->item = with == Py_None ? NULL : item;
    return change->item ? arguments_item(with, item) : 0;
}

PyObject *changes_run_one(struct node_object *self, PyObject *args)
{
    struct peerage_ask name;
    struct peerage_change change;
    struct peerage_item item;
    struct peerage_report report = {0};

    struct native_node *native = node_enter(self);
    if (!native)
        return NULL;
    if (arguments_change(args, &name, &change, &item) < 0) {
        node_leave(native);
        return NULL;
    }
    PyThreadState *saved = PyEval_SaveThread();
    int rc = peerage_change(native->p, &name, &change, &report, asking_interrupted, &saved);
    PyEval_RestoreThread(saved);
    node_leave(native);
    return answer_report(rc, &report);
}

/* Many keys. */

void changes_free(struct peerage_changes *m)
{
    PyMem_Free((void *)m->names);
    PyMem_Free((void *)m->items);
}

static bool read_name(PyObject *place, struct peerage_ask *name)
{
    return is_tuple_of(place, 2) && read_bytes(PyTuple_GET_ITEM(place, 0), &name->key, &name->key_bytes) &&
           read_bytes(PyTuple_GET_ITEM(place, 1), &name->channel, &name->channel_bytes);
}

int changes_read(PyObject *args, struct peerage_changes *out)
{
    PyObject *places, *values;
    int quiet = false, hasty = false, of_results = false;
    unsigned timeout_ms = 0;

    if (!PyArg_ParseTuple(args, "O!O!|ppIp", &PyList_Type, &places, &PyList_Type, &values, &quiet, &hasty, &timeout_ms,
                          &of_results))
        return -1;
    size_t count = (size_t)PyList_GET_SIZE(places), sets = (size_t)PyList_GET_SIZE(values);
    if (!count || count > UINT_MAX || (sets && sets != count)) {
        PyErr_SetString(PyExc_ValueError, "the batch is empty, or its keys and values differ in number; "
                                          "pass at least one key, and a value for each or for none");
        return -1;
    }
    struct peerage_ask *names = PyMem_Calloc(count, sizeof *names);
    struct peerage_item *items = sets ? PyMem_Calloc(count, sizeof *items) : NULL;
    bool read = names && (items || !sets);
    *out = (struct peerage_changes){names, items, (unsigned)count};
    if (read)
        *names = (struct peerage_ask){.flags = flags_of(quiet, hasty) | (of_results ? PEERAGE_RESULT : 0u),
                                      .timeout_ms = timeout_ms};
    else
        PyErr_NoMemory();
    for (Py_ssize_t i = 0; read && i < (Py_ssize_t)count; i++)
        read = read_name(PyList_GET_ITEM(places, i), &names[i]) &&
               (!items || arguments_item(PyList_GET_ITEM(values, i), &items[i]) == 0);
    if (read)
        return 0;
    for (size_t i = 0; items && i < count; i++)
        Py_XDECREF((PyObject *)items[i].object);
    changes_free(out);
    return -1;
}

PyObject *changes_run_many(struct node_object *self, PyObject *args)
{
    struct native_node *native = node_enter(self);
    struct peerage_changes changes;
    struct peerage_report report;
    PyObject *out = NULL;

    if (native && changes_read(args, &changes) == 0) {
        PyThreadState *saved = PyEval_SaveThread();
        int rc = peerage_change_many(native->p, &changes, &report, asking_interrupted, &saved);
        PyEval_RestoreThread(saved);
        changes_free(&changes);
        out = answer_report(rc, &report);
    }
    if (native)
        node_leave(native);
    return out;
}
