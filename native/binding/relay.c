/* Relay: a connection to another worker, for an event loop that watches its descriptor. Messages are plain
 * values. */
#include "binding.h"

static PyTypeObject *relay_type;

struct relay {
    PyObject_HEAD
    struct native_node *node;
    peerage_relay *native;      /* NULL: closed */
};

static PyObject *own(struct native_node *node, peerage_relay *native)
{
    struct relay *r = (struct relay *)relay_type->tp_alloc(relay_type, 0);

    if (!r) {
        peerage_relay_close(native);
        return NULL;
    }
    node->users++;
    r->node = node;
    r->native = native;
    return (PyObject *)r;
}

/* accept_relay() -> Relay or None */
PyObject *relay_accept(struct node_object *self, PyObject *unused)
{
    struct native_node *node = node_native(self);
    peerage_relay *native;

    (void)unused;
    int rc = node ? peerage_relay_accept(node->p, &native) : 0;
    if (rc == 1)
        return own(node, native);
    return !node ? NULL : rc < 0 ? errors_raise(rc, NULL) : Py_NewRef(Py_None);
}

/* open_relay(address, node_id) -> Relay */
PyObject *relay_open(struct node_object *self, PyObject *args)
{
    const char *address;
    unsigned long long node_id;
    peerage_relay *native;

    if (!PyArg_ParseTuple(args, "sK", &address, &node_id))
        return NULL;
    struct native_node *node = node_native(self);
    if (!node)
        return NULL;
    int rc = peerage_relay_open(node->p, address, node_id, &native);
    return rc < 0 ? errors_raise(rc, NULL) : own(node, native);
}

static PyObject *ended(void)
{
    return errors_raise(PEERAGE_E_UNREACHABLE, "the connection to the other worker has ended");
}

static PyObject *waiting(long rc)
{
    return rc == PEERAGE_E_UNREACHABLE ? ended() : rc < 0 ? errors_raise((int)rc, NULL) : PyLong_FromLong(rc);
}

/* send(value) -> how many bytes wait for flush(). Encoding may run Python code, which may close this. */
static PyObject *send_value(struct relay *r, PyObject *value)
{
    static const struct value_rules rules = {.what = "a relayed message", .bytes_max = 31 << 20};
    PyObject *bytes = NULL;
    int type = value_encode(value, &rules, &bytes);

    if (type < 0)
        return NULL;
    long rc = !r->native ? PEERAGE_E_UNREACHABLE
                         : peerage_relay_send(r->native, type, PyBytes_AS_STRING(bytes),
                                              (size_t)PyBytes_GET_SIZE(bytes));
    Py_DECREF(bytes);
    return waiting(rc);
}

/* flush() -> how many bytes still wait */
static PyObject *flush(struct relay *r, PyObject *unused)
{
    (void)unused;
    return r->native ? waiting(peerage_relay_flush(r->native)) : ended();
}

/* read() -> ([value, ...], is it still open?). Decoding may run Python code, which may close this. */
static PyObject *read_values(struct relay *r, PyObject *unused)
{
    PyObject *out = r->native ? PyList_New(0) : ended();
    int type, rc = 1;
    size_t bytes;
    const void *at;
    peerage_blob *blob;

    (void)unused;
    while (out && r->native && (rc = peerage_relay_next(r->native, &type, &at, &bytes, &blob)) == 1) {
        PyObject *value = value_decode(type, at, bytes, false);
        peerage_blob_free(blob);
        if (!value) {               /* another release wrote it */
            PyErr_Clear();
            rc = PEERAGE_E_UNSUPPORTED;
            break;
        }
        if (PyList_Append(out, value) < 0)
            Py_CLEAR(out);
        Py_DECREF(value);
    }
    return out ? Py_BuildValue("NN", out, PyBool_FromLong(rc == 0)) : NULL;
}

static PyObject *is_open(struct relay *r, void *unused)
{
    struct lock_hold hold;

    (void)unused;
    lock_enter(&hold);
    bool is = r->native && peerage_relay_is_open(r->native);
    lock_leave(&hold);
    return PyBool_FromLong(is);
}

static PyObject *node_id(struct relay *r, void *unused)
{
    struct lock_hold hold;

    (void)unused;
    lock_enter(&hold);
    uint64_t id = r->native ? peerage_relay_node_id(r->native) : 0;
    lock_leave(&hold);
    return PyLong_FromUnsignedLongLong(id);
}

static PyObject *fileno_of(struct relay *r, PyObject *unused)
{
    (void)unused;
    return r->native ? PyLong_FromLong(peerage_relay_fd(r->native)) : ended();
}

static PyObject *close_now(struct relay *r, PyObject *unused)
{
    peerage_relay *native = r->native;

    (void)unused;
    r->native = NULL;
    peerage_relay_close(native);
    Py_RETURN_NONE;
}

static void dealloc(struct relay *r)
{
    PyTypeObject *type = Py_TYPE(r);

    peerage_relay_close(r->native);
    node_leave(r->node);
    type->tp_free(r);
    Py_DECREF(type);
}

static PyMethodDef methods[] = {
    {"send", METHOD_CAST(send_value), METH_O, NULL},
    {"flush", METHOD_CAST(flush), METH_NOARGS, NULL},
    {"read", METHOD_CAST(read_values), METH_NOARGS, NULL},
    {"fileno", METHOD_CAST(fileno_of), METH_NOARGS, NULL},
    {"close", METHOD_CAST(close_now), METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static PyGetSetDef properties[] = {
    {"is_open", (getter)is_open, NULL, NULL, NULL},
    {"node_id", (getter)node_id, NULL, NULL, NULL},
    {NULL, NULL, NULL, NULL, NULL},
};

static PyType_Slot slots[] = {
    {Py_tp_dealloc, dealloc},
    {Py_tp_methods, methods},
    {Py_tp_getset, properties},
    {0, NULL},
};

static PyType_Spec spec = {
    .name = "peerage._native.Relay",
    .basicsize = sizeof(struct relay),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = slots,
};

int relay_type_add(PyObject *module)
{
    relay_type = type_add(module, &spec, "Relay");
    return relay_type ? 0 : -1;
}
