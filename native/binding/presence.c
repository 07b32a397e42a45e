/* Presence as Python asks for it. An id is any plain value, and travels as its type and its bytes. */
#include "binding.h"

#include "core/base/bytes.h"

static const struct value_rules id_rules = {.what = "an id", .bytes_max = 1 << 10};
static const struct value_rules about_rules = {.what = "`about`", .bytes_max = 4 << 10};

/* New bytes that stand for an id. */
static PyObject *encode_id(PyObject *id)
{
    PyObject *bytes = NULL;
    int type = value_encode(id, &id_rules, &bytes);

    if (type < 0)
        return NULL;
    PyObject *out = PyBytes_FromStringAndSize(NULL, PyBytes_GET_SIZE(bytes) + 1);
    if (out) {
        PyBytes_AS_STRING(out)[0] = (char)type;
        memcpy(PyBytes_AS_STRING(out) + 1, PyBytes_AS_STRING(bytes), (size_t)PyBytes_GET_SIZE(bytes));
    }
    Py_DECREF(bytes);
    return out;
}

static PyObject *decode_id(struct span id)
{
    return id.bytes ? value_decode(id.at[0], id.at + 1, id.bytes - 1, false)
                    : PyErr_Format(PyExc_ValueError, "an id in the presence is damaged: it has no type");
}

/* here(number, place: bytes, id, about, subscription or None) -> number */
PyObject *presence_here(struct node_object *self, PyObject *args)
{
    PyObject *place, *id, *about, *receiver, *out = NULL, *id_bytes = NULL, *about_bytes = NULL;
    unsigned long long number;

    if (!PyArg_ParseTuple(args, "KSOOO", &number, &place, &id, &about, &receiver))
        return NULL;
    int type = (id_bytes = encode_id(id)) ? value_encode(about, &about_rules, &about_bytes) : -1;
    struct native_node *native = type < 0 ? NULL : node_native(self);     /* encoding may run Python code */
    peerage_subscription *mail = native ? inbox_subscription(native, receiver) : NULL;
    if (native && !PyErr_Occurred()) {
        struct peerage_presence here = {
            .place = PyBytes_AS_STRING(place), .place_bytes = (size_t)PyBytes_GET_SIZE(place),
            .id = PyBytes_AS_STRING(id_bytes), .id_bytes = (size_t)PyBytes_GET_SIZE(id_bytes),
            .value_type = type, .at = PyBytes_AS_STRING(about_bytes),
            .bytes = (size_t)PyBytes_GET_SIZE(about_bytes), .receiver = mail,
        };
        uint64_t is = number;
        int rc = peerage_here(native->p, &here, &is);
        out = rc == 0 ? PyLong_FromUnsignedLongLong(is)
              : rc == PEERAGE_E_TOO_BIG
                  ? errors_raise(rc, "too big: a key with the name of its presence has at most 1,024 bytes, an "
                                     "id 1,023, and `about` 4 KiB; pass smaller ones")
              : rc == PEERAGE_E_FULL
                  ? errors_raise(rc, "there are more than 257 nodes, or more than 16 MiB of presence here; "
                                     "use fewer workers, or a smaller `about`")
                  : errors_raise(rc, NULL);
    }
    Py_XDECREF(id_bytes);
    Py_XDECREF(about_bytes);
    return out;
}

/* gone(number) */
PyObject *presence_gone(struct node_object *self, PyObject *number)
{
    unsigned long long is = PyLong_AsUnsignedLongLong(number);

    if (PyErr_Occurred())
        return NULL;
    if (self->native && self->native->fork_count == peerage_fork_count)
        peerage_gone(self->native->p, is);
    Py_RETURN_NONE;
}

/* linger(prefix: bytes, ms) */
PyObject *presence_linger_ms(struct node_object *self, PyObject *args)
{
    PyObject *prefix;
    unsigned ms;

    if (!PyArg_ParseTuple(args, "SI", &prefix, &ms))
        return NULL;
    struct native_node *native = node_native(self);
    if (!native)
        return NULL;
    int rc = peerage_linger(native->p, PyBytes_AS_STRING(prefix), (size_t)PyBytes_GET_SIZE(prefix), ms);
    return rc < 0 ? errors_raise(rc, NULL) : Py_NewRef(Py_None);
}

/* One connection: (node_id, number, about) */
static PyObject *read_holder(struct reader *r)
{
    unsigned long long node_id = take_u64(r), number = take_u64(r);
    int type = take_u8(r);
    struct span about = take_span(r, take_u32(r));
    PyObject *value = value_decode(type, about.at, about.bytes, false);

    return value ? Py_BuildValue("KKN", node_id, number, value) : NULL;
}

/* (id, [connection, ...]) */
static PyObject *read_person(struct reader *r)
{
    PyObject *id = decode_id(take_span(r, take_u16(r)));
    uint32_t count = take_u32(r);
    PyObject *holders = id ? PyList_New(0) : NULL;

    for (; holders && count; count--) {
        PyObject *holder = read_holder(r);
        if (!holder || PyList_Append(holders, holder) < 0)
            Py_CLEAR(holders);
        Py_XDECREF(holder);
    }
    if (holders)
        return Py_BuildValue("NN", id, holders);
    Py_XDECREF(id);
    return NULL;
}

/* present(place: bytes) or present(place, id) -> [(id, [(node_id, number, about), ...]), ...]. Somebody who
 * has just left has an empty list. */
PyObject *presence_present(struct node_object *self, PyObject *args)
{
    PyObject *place, *id = NULL, *id_bytes = NULL;
    peerage_blob *blob;
    struct span found;

    if (!PyArg_ParseTuple(args, "S|O", &place, &id))
        return NULL;
    if (id && !(id_bytes = encode_id(id))) {
        if (!PyErr_ExceptionMatches(state.errors[-PEERAGE_E_TOO_BIG]))
            return NULL;
        PyErr_Clear();          /* nobody has such an id */
        return PyList_New(0);
    }
    struct native_node *native = node_native(self);
    int rc = !native ? 0
                     : peerage_present(native->p, PyBytes_AS_STRING(place), (size_t)PyBytes_GET_SIZE(place),
                                       id ? PyBytes_AS_STRING(id_bytes) : NULL,
                                       id ? (size_t)PyBytes_GET_SIZE(id_bytes) : 0,
                                       (const void **)&found.at, &found.bytes, &blob);
    Py_XDECREF(id_bytes);
    if (!native || rc < 0)
        return native ? errors_raise(rc, NULL) : NULL;
    struct reader r = reader_of(found);
    PyObject *out = PyList_New(0);
    while (out && reader_left(&r)) {
        PyObject *person = read_person(&r);
        if (!person || PyList_Append(out, person) < 0)
            Py_CLEAR(out);
        Py_XDECREF(person);
    }
    peerage_blob_free(blob);
    return out;
}

/* send(node_id, number, message) */
PyObject *presence_send_to(struct node_object *self, PyObject *args)
{
    unsigned long long node_id, number;
    PyObject *message, *bytes = NULL;

    if (!PyArg_ParseTuple(args, "KKO", &node_id, &number, &message))
        return NULL;
    int type = value_encode(message, &value_message_rules, &bytes);
    struct native_node *native = type < 0 ? NULL : node_native(self);
    if (!native) {
        Py_XDECREF(bytes);
        return NULL;
    }
    int rc = peerage_send(native->p, node_id, number, type, PyBytes_AS_STRING(bytes),
                          (size_t)PyBytes_GET_SIZE(bytes));
    Py_DECREF(bytes);
    if (rc == PEERAGE_E_UNREACHABLE)
        return errors_raise(rc, "that connection is gone, or takes no messages; pick another, or give it receive=");
    return rc < 0 ? errors_raise(rc, NULL) : Py_NewRef(Py_None);
}

/* presence_news(bytes) -> (has it come, place: bytes, id) */
PyObject *presence_news(PyObject *module, PyObject *news)
{
    (void)module;
    if (!PyBytes_CheckExact(news))
        return PyErr_Format(PyExc_TypeError, "the news have the wrong type; pass bytes");
    struct reader r = reader_of(span_of(PyBytes_AS_STRING(news), (size_t)PyBytes_GET_SIZE(news)));
    int here = take_u8(&r);
    struct span place = take_span(&r, take_u16(&r));
    PyObject *id = decode_id(take_span(&r, reader_left(&r)));

    return id ? Py_BuildValue("Ny#N", PyBool_FromLong(here), place.at, (Py_ssize_t)place.bytes, id) : NULL;
}
