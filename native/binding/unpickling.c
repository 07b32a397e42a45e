/* Unpickling. A large pickle is read in place, as a file, so that the buffer of an array is copied only once.
 *
 * The unpickler then hands each large buffer to `readinto`, which maps its pages in one system call. A fault for each
 * page takes 61 ms for a DataFrame of 40 MB, and this takes 43 (scripts/bench.py --only large_hit).
 */
#include "binding.h"

#include <sys/mman.h>
#include <unistd.h>

#define LARGE_BYTES_MIN (1u << 20)

struct pickle_file {
    PyObject_HEAD
    struct span rest;           /* borrowed while the unpickler runs, and empty afterwards */
};

static PyTypeObject *file_type;
static PyObject *load_from_file;

static struct span take_part(struct pickle_file *f, size_t bytes)
{
    struct span part = span_of(f->rest.at, Py_MIN(bytes, f->rest.bytes));

    f->rest = span_of(part.at + part.bytes, f->rest.bytes - part.bytes);
    return part;
}

static PyObject *bytes_of_part(struct span part)
{
    return PyBytes_FromStringAndSize((const char *)part.at, (Py_ssize_t)part.bytes);
}

static PyObject *read_bytes(struct pickle_file *f, PyObject *count)
{
    size_t bytes = PyLong_AsSize_t(count);

    return PyErr_Occurred() ? NULL : bytes_of_part(take_part(f, bytes));
}

static PyObject *read_line(struct pickle_file *f, PyObject *unused)
{
    const uint8_t *end = f->rest.bytes ? memchr(f->rest.at, '\n', f->rest.bytes) : NULL;

    (void)unused;
    return bytes_of_part(take_part(f, end ? (size_t)(end - f->rest.at) + 1 : f->rest.bytes));
}

/* Map the pages of a buffer in one system call. Linux before 5.14 refuses that, and maps each page at its first fault. */
static void map_pages(char *at, size_t bytes)
{
#ifdef MADV_POPULATE_WRITE
    size_t page = (size_t)sysconf(_SC_PAGESIZE), before = page - (uintptr_t)at % page;

    madvise(at + before, (bytes - before) / page * page, MADV_POPULATE_WRITE);
#else
    (void)at, (void)bytes;
#endif
}

static PyObject *read_into(struct pickle_file *f, PyObject *buffer)
{
    Py_buffer view;

    if (PyObject_GetBuffer(buffer, &view, PyBUF_WRITABLE) < 0)
        return NULL;
    struct span part = take_part(f, (size_t)view.len);
    if (part.bytes >= LARGE_BYTES_MIN)
        map_pages(view.buf, part.bytes);
    if (part.bytes)
        memcpy(view.buf, part.at, part.bytes);
    PyBuffer_Release(&view);
    return PyLong_FromSize_t(part.bytes);
}

int unpickling_start(PyObject *module)
{
    static PyMethodDef methods[] = {{"read", METHOD_CAST(read_bytes), METH_O, NULL},
                                    {"readline", METHOD_CAST(read_line), METH_NOARGS, NULL},
                                    {"readinto", METHOD_CAST(read_into), METH_O, NULL},
                                    {NULL, NULL, 0, NULL}};
    static PyType_Slot slots[] = {{Py_tp_methods, methods}, {0, NULL}};
    static PyType_Spec spec = {"peerage._native.PickleFile", sizeof(struct pickle_file), 0,
                               Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION, slots};

    load_from_file = module_attribute("pickle", "load");
    file_type = load_from_file ? type_add(module, &spec, NULL) : NULL;
    return file_type ? 0 : -1;
}

static PyObject *load_in_place(struct span packed)
{
    struct pickle_file *f = PyObject_New(struct pickle_file, file_type);

    if (!f)
        return NULL;
    f->rest = packed;
    PyObject *value = PyObject_CallOneArg(load_from_file, (PyObject *)f);
    f->rest.bytes = 0;
    Py_DECREF(f);
    return value;
}

/* Return whether the pickle is a result with rows in format 1, where a row may have loaded more after its query. */
static bool may_show_unselected_columns(struct span packed)
{
    static const char start[] = "\200\4X\10\0\0\0builtinsX\7\0\0\0getattr";
    static const char flag[] = "\214\7expired";

    return packed.bytes >= sizeof start && memcmp(packed.at, start, sizeof start - 1) == 0 &&
           memmem(packed.at, packed.bytes, flag, sizeof flag - 1) != NULL;
}

/* Unpickle with the named function of old_pickles, which reads the pickles of earlier releases. */
static PyObject *load_by(const char *function, struct span packed)
{
    PyObject *load = module_attribute("peerage._values.old_pickles", function);
    PyObject *raw = load ? bytes_of_part(packed) : NULL;
    PyObject *value = raw ? PyObject_CallOneArg(load, raw) : NULL;

    Py_XDECREF(raw);
    Py_XDECREF(load);
    return value;
}

static PyObject *load_as_usual(struct span packed)
{
    if (packed.bytes >= LARGE_BYTES_MIN)
        return load_in_place(packed);
    PyObject *raw = bytes_of_part(packed), *value = raw ? PyObject_CallOneArg(state.pickle_loads, raw) : NULL;
    Py_XDECREF(raw);
    return value;
}

/* Return whether the load that has just failed may have looked for a module of ours that has moved. */
static bool may_name_moved_module(struct span packed)
{
    static const char prefix[] = "peerage.";

    return PyErr_ExceptionMatches(PyExc_ImportError) && memmem(packed.at, packed.bytes, prefix, sizeof prefix - 1);
}

PyObject *unpickling_load(struct span packed)
{
    if (may_show_unselected_columns(packed))
        return load_by("load_rows", packed);
    PyObject *value = load_as_usual(packed);
    if (value || !may_name_moved_module(packed))
        return value;
    PyErr_Clear();
    return load_by("load", packed);
}
