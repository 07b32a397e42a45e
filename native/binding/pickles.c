/* Pickling that stops at a limit. The pickler writes frames of 64 KiB to a file, and larger buffers
 * without a copy. This file refuses what is too much, so a huge value costs neither time nor memory.
 */
#include "binding.h"

struct sink {
    PyObject_HEAD
    const struct value_rules *rules;        /* NULL once the pickler is done */
    PyObject *written;                      /* `bytes`, or NULL. After several parts it has room to spare */
    Py_ssize_t bytes;
};

static PyTypeObject *sink_type;
static PyObject *dump;

static bool append(struct sink *s, const Py_buffer *part)
{
    Py_ssize_t needed = s->bytes + part->len;

    if (!s->written || needed > PyBytes_GET_SIZE(s->written)) {
        PyObject *grown = PyBytes_FromStringAndSize(NULL, needed + Py_MIN(needed, s->rules->bytes_max - needed));
        if (grown && s->written)
            memcpy(PyBytes_AS_STRING(grown), PyBytes_AS_STRING(s->written), (size_t)s->bytes);
        Py_XSETREF(s->written, grown);
    }
    if (s->written)
        memcpy(PyBytes_AS_STRING(s->written) + s->bytes, part->buf, (size_t)part->len);
    s->bytes = s->written ? needed : 0;
    return s->written;
}

static PyObject *write_part(struct sink *s, PyObject *part)
{
    Py_buffer view;

    if (!s->rules)
        return PyErr_Format(PyExc_ValueError, "the value has been pickled");
    if (PyObject_GetBuffer(part, &view, PyBUF_ANY_CONTIGUOUS) < 0)
        return NULL;
    bool is_written = value_fits(s->rules, s->bytes + view.len);
    if (is_written && !s->written && PyBytes_CheckExact(part)) {    /* mostly there is no other */
        s->written = Py_NewRef(part);
        s->bytes = view.len;
    } else if (is_written && view.len) {
        is_written = append(s, &view);
    }
    PyBuffer_Release(&view);
    return is_written ? Py_NewRef(Py_None) : NULL;
}

static void free_sink(struct sink *s)
{
    Py_XDECREF(s->written);
    PyObject_Free(s);
    Py_DECREF(sink_type);
}

int pickles_start(PyObject *module)
{
    static PyMethodDef methods[] = {{"write", METHOD_CAST(write_part), METH_O, NULL}, {NULL, NULL, 0, NULL}};
    static PyType_Slot slots[] = {{Py_tp_methods, methods}, {Py_tp_dealloc, free_sink}, {0, NULL}};
    static PyType_Spec spec = {"peerage._native.Sink", sizeof(struct sink), 0,
                               Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION, slots};

    dump = module_attribute("pickle", "dump");
    sink_type = dump ? type_add(module, &spec, NULL) : NULL;
    return sink_type ? 0 : -1;
}

PyObject *pickles_dump(PyObject *value, const struct value_rules *rules)
{
    struct sink *s = PyObject_New(struct sink, sink_type);
    PyObject *out = NULL;

    if (!s)
        return NULL;
    s->rules = rules;
    s->written = NULL;
    s->bytes = 0;
    PyObject *done = PyObject_Vectorcall(dump, (PyObject *[]){value, (PyObject *)s}, 2, NULL);
    if (done && s->written && (s->bytes == PyBytes_GET_SIZE(s->written) || _PyBytes_Resize(&s->written, s->bytes) == 0))
        out = Py_NewRef(s->written);
    s->rules = NULL;
    Py_XDECREF(done);
    Py_DECREF(s);
    return out;
}
