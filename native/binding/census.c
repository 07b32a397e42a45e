/* One walk through a value that is to be kept. It adds up the memory, lists the classes, and hides the containers from
 * the garbage collector.
 *
 * The memory must be measured: a value takes from 1 to over 80 times its packed size. What a class in C allocates by
 * itself can't be seen, as may happen in a pickle. So the packed size is the least that a value is charged.
 *
 * The collector can free nothing of a kept value, but would visit all of it in each full collection: 50 ms in place of 7
 * with a full room. A hidden container merely looks like an outside reference to its items. The census holds each one,
 * and tracks it again at the end. So a cycle is still collected, also one that a readonly caller has made meanwhile.
 *
 * Without the GIL, other threads may be using a container. So none is hidden there, because tracking it again would race
 * with them, and the walk leaves out those that have several references.
 */
#include "frozendict.h"
#include "kept.h"

#define DEPTH_MAX 1000
#define GROWTH_MAX 128u         /* times the packed size; beyond that, the walk has reached the application's own objects */
#define GC_HEAD_BYTES (WITHOUT_GIL ? 0u : 16u)
#define MANAGED_HEAD_BYTES 32u  /* the space before an instance, for its attributes and weak references */

struct walk {
    struct census *census;
    size_t bytes_max;
    PyObject *seen;             /* set: the addresses of classes, and of containers with several references */
    PyTypeObject *last_class;
    unsigned depth;
    unsigned shared_depth;      /* how many of the enclosing containers have several references */
};

static PyObject *dict_sizeof, *frozendict_sizeof;

int census_start(void)
{
    dict_sizeof = PyObject_GetAttrString((PyObject *)&PyDict_Type, "__sizeof__");
    frozendict_sizeof = dict_sizeof ? PyObject_GetAttrString((PyObject *)FROZENDICT_TYPE, "__sizeof__") : NULL;
    return frozendict_sizeof ? 0 : -1;
}

static bool is_defined_in_python(PyTypeObject *type)
{
    return (type->tp_flags & (Py_TPFLAGS_HEAPTYPE | Py_TPFLAGS_IMMUTABLETYPE)) == Py_TPFLAGS_HEAPTYPE;
}

/* Convert a Python int and release it. Returns -1 with an exception, also if `size` is NULL. */
static Py_ssize_t number_of(PyObject *size)
{
    Py_ssize_t bytes = size ? PyLong_AsSsize_t(size) : -1;

    Py_XDECREF(size);
    return bytes;
}

/* Return the size of an object without its items, or -1 with an exception. It runs no Python code. */
static Py_ssize_t own_bytes(PyObject *o)
{
    PyTypeObject *type = Py_TYPE(o);

    if (PyUnicode_Check(o)) {   /* it keeps its UTF-8 too, once any C library has asked for it */
        Py_ssize_t length = PyUnicode_GET_LENGTH(o) + 1;
        return PyUnicode_IS_COMPACT_ASCII(o) ? (Py_ssize_t)sizeof(PyASCIIObject) + length
                                             : type->tp_basicsize + length * (PyUnicode_KIND(o) + 1);
    }
    if (frozendict_is_any_dict(o))
        return number_of(PyObject_CallOneArg(PyDict_Check(o) ? dict_sizeof : frozendict_sizeof, o));
    if (PyList_Check(o))
        return type->tp_basicsize + ((PyListObject *)o)->allocated * (Py_ssize_t)sizeof(PyObject *);
    if (PyTuple_Check(o) || PyBytes_Check(o))
        return type->tp_basicsize + Py_SIZE(o) * type->tp_itemsize;
    if (PyAnySet_Check(o) && ((PySetObject *)o)->mask >= PySet_MINSIZE)
        return type->tp_basicsize + (((PySetObject *)o)->mask + 1) * (Py_ssize_t)sizeof(setentry);
    if (PyType_IS_GC(type) && type->tp_iter && !PyAnySet_Check(o) && !is_defined_in_python(type))     /* such as a deque */
        return number_of(PyObject_CallMethod(o, "__sizeof__", NULL));
    return type->tp_basicsize + type->tp_itemsize;
}

/* Add the object's size, divided among `parts` owners, to the census. These functions return -1 with an exception. */
static int charge(struct walk *w, PyObject *o, Py_ssize_t parts)
{
    Py_ssize_t own = own_bytes(o);

    if (own < 0)
        return -1;
    size_t bytes = (size_t)own + (PyType_IS_GC(Py_TYPE(o)) ? GC_HEAD_BYTES : 0) +
                   (is_defined_in_python(Py_TYPE(o)) ? MANAGED_HEAD_BYTES : 0);
    bytes = (bytes + 15) / 16 * 16;
    w->census->bytes += parts == 1 ? bytes : bytes / (size_t)parts;
    return 0;
}

/* Remember an object's address. Returns 1 if the walk has not seen it before, and otherwise 0. */
static int meet(struct walk *w, PyObject *o)
{
    Py_ssize_t before = PySet_GET_SIZE(w->seen);
    PyObject *address = PyLong_FromVoidPtr(o);
    int rc = address ? PySet_Add(w->seen, address) : -1;

    Py_XDECREF(address);
    return rc < 0 ? -1 : PySet_GET_SIZE(w->seen) > before;
}

static int note_class(struct walk *w, PyTypeObject *type)
{
    if (!is_defined_in_python(type) || type == w->last_class || (PyObject *)type == state.uuid)
        return 0;
    w->last_class = type;
    int rc = meet(w, (PyObject *)type);
    return rc > 0 ? PyList_Append(w->census->classes, (PyObject *)type) : rc;
}

static int hide(struct walk *w, PyObject *container)
{
    if (WITHOUT_GIL || w->shared_depth || !PyObject_GC_IsTracked(container))
        return 0;
    if (PyList_Append(w->census->hidden, container) < 0)
        return -1;
    PyObject_GC_UnTrack(container);
    w->census->bytes += sizeof(PyObject *);
    return 0;
}

/* Add the text keys of a dict to the census, because a dict's traversal leaves them out. */
static int charge_names(struct walk *w, PyObject *dict)
{
    PyObject *key;

    for (Py_ssize_t at = 0; PyDict_Next(dict, &at, &key, NULL);) {
        if (PyUnicode_CheckExact(key) && charge(w, key, Py_REFCNT(key)) < 0)
            return -1;
    }
    return 0;
}

static int visit(PyObject *o, void *walk)
{
    struct walk *w = walk;

    if (PyType_Check(o))        /* an instance's traversal visits its class too */
        return note_class(w, (PyTypeObject *)o);
    if (!PyType_IS_GC(Py_TYPE(o)))
        return charge(w, o, Py_REFCNT(o));
    if (PyModule_Check(o) || PyFunction_Check(o) || w->depth == DEPTH_MAX || w->census->bytes > w->bytes_max)
        return 0;
    bool is_shared = Py_REFCNT(o) > 1;
    if (is_shared && WITHOUT_GIL)
        return note_class(w, Py_TYPE(o));
    int is_new = is_shared ? meet(w, o) : 1;
    if (is_new <= 0)
        return is_new;
    w->depth++;
    w->shared_depth += is_shared;
    bool failed = charge(w, o, 1) < 0 || (frozendict_is_any_dict(o) && charge_names(w, o) < 0) ||
                  Py_TYPE(o)->tp_traverse(o, visit, w) < 0 || hide(w, o) < 0;
    w->shared_depth -= is_shared;
    w->depth--;
    return failed ? -1 : 0;
}

bool census_init(struct census *c, PyObject *value, size_t packed_bytes)
{
    struct walk w = {.census = c, .bytes_max = GROWTH_MAX * packed_bytes};

    if (!(c->classes = PyList_New(0)) || !(c->hidden = PyList_New(0)) || !(w.seen = PySet_New(NULL)))
        return false;
    PyObject_GC_UnTrack(c->classes);
    PyObject_GC_UnTrack(c->hidden);
    bool is_done = visit(value, &w) == 0 && charge(&w, c->classes, 1) == 0;
    Py_DECREF(w.seen);
    c->bytes = Py_MAX(c->bytes, packed_bytes) + sizeof(PyListObject) + GC_HEAD_BYTES;
    return is_done;
}

void census_deinit(struct census *c)
{
    for (Py_ssize_t i = 0; c->hidden && i < PyList_GET_SIZE(c->hidden); i++) {
        PyObject *container = PyList_GET_ITEM(c->hidden, i);
        if (!PyObject_GC_IsTracked(container))      /* a dict may have tracked itself */
            PyObject_GC_Track(container);
    }
    Py_XDECREF(c->hidden);
    Py_XDECREF(c->classes);
}
