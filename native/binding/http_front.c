/* The type `Front`, which has the options of one shield as the driver reads them (see http_driver.h). */
#include "http_driver.h"

/* The patterns are those of _options/ttl_patterns.py: (method, path, seconds or None). */
static bool read_patterns(struct front *self, PyObject *given)
{
    size_t count = (size_t)PyTuple_GET_SIZE(given);
    struct http_pattern *patterns = arena_take(&self->loan.arena, count, sizeof *patterns);

    if (!patterns)
        return PyErr_NoMemory();
    for (size_t i = 0; i < count; i++) {
        PyObject *method, *path, *ttl_s;
        if (!PyArg_Parse(PyTuple_GET_ITEM(given, i), "(UUO)", &method, &path, &ttl_s) || !http_lend_text(&self->loan, path, &patterns[i].path))
            return false;
        patterns[i].is_for_posts = PyUnicode_CompareWithASCIIString(method, "POST") == 0;
        patterns[i].has_ttl = ttl_s != Py_None;
        patterns[i].ttl_s = patterns[i].has_ttl ? PyFloat_AsDouble(ttl_s) : 0;
    }
    self->lifetimes.patterns = patterns;
    self->lifetimes.count = count;
    return !PyErr_Occurred();
}

/* The layout is a `Layout` of _caching/store.py. */
static bool read_cache(struct front *self, PyObject *stores, PyObject *layout)
{
    if (!PyArg_Parse(stores, "(OO)", &self->stores[0], &self->stores[1]) ||
        !PyArg_Parse(layout, "(OO!OO!y#y#SIIn)", &self->node, state.node, &self->native, &self->names, &PyDict_Type, &self->lists,
                     &self->start.at, &self->start.bytes, &self->start_of_generations.at, &self->start_of_generations.bytes,
                     &self->start_of_own, &self->reading, &self->asked_ttl_ms, &self->small_bytes_max))
        return false;
    if (span_equal(span_of_bytes(self->start_of_own), self->start_of_generations))
        self->start_of_own = NULL;
    return true;
}

static int init_front(struct front *self, PyObject *args, PyObject *keywords)
{
    static char *names[] = {"patterns", "stale_s", "force", "cap_s", "ignored", "max_body", "obeys_callers", "background",
                            "has_failed_function", "has_ttl_function", "has_identity", "steps_type", "fetch_error", "unshared",
                            "signatures", "slowest_s", "stores", "layout", NULL};
    struct http_options *options = &self->options;
    PyObject *patterns, *stores, *layout, *steps_type;
    long long max_body;

    if (self->loan.owners || !keywords || PyTuple_GET_SIZE(args))
        return PyErr_Format(PyExc_TypeError, "a Front takes its options once, and by their names"), -1;
    if (!http_loan_keep(&self->loan, PyDict_Values(keywords)) ||
        !PyArg_ParseTupleAndKeywords(args, keywords, "O!dO&dO&LO&O&O&O&O&OOO!O!O!O!O!", names, &PyTuple_Type, &patterns,
                                     &self->lifetimes.stale_s, driver_read_flag, &self->lifetimes.force, &self->cap_s, http_read_ignored,
                                     &options->ignored, &max_body, driver_read_flag, &options->obeys_callers, driver_read_flag,
                                     &options->background, driver_read_flag, &options->has_failed_function, driver_read_flag,
                                     &self->has_ttl_function, driver_read_flag, &self->has_identity, &steps_type, &self->fetch_error,
                                     &PyDict_Type, &self->unshared, &PyDict_Type, &self->signatures, &PyDict_Type, &self->slowest_s,
                                     &PyTuple_Type, &stores, &PyTuple_Type, &layout) ||
        !read_patterns(self, patterns) || (PyTuple_GET_SIZE(stores) && !read_cache(self, stores, layout)))
        return -1;
    options->max_body = max_body;
    self->steps_type = steps_type;      /* set last: it marks the front as fully initialized */
    return 0;
}

static int traverse_front(struct front *self, visitproc visit, void *arg)
{
    Py_VISIT(Py_TYPE(self));
    Py_VISIT(self->loan.owners);
    return 0;
}

static void dealloc_front(struct front *self)
{
    PyTypeObject *type = Py_TYPE(self);

    PyObject_GC_UnTrack(self);
    http_loan_end(&self->loan, NULL);
    type->tp_free(self);
    Py_DECREF(type);
}

static PyType_Slot slots[] = {
    {Py_tp_new, PyType_GenericNew}, {Py_tp_init, init_front}, {Py_tp_dealloc, dealloc_front}, {Py_tp_traverse, traverse_front}, {0, NULL},
};
static PyType_Spec spec = {"peerage._native.Front", sizeof(struct front), 0, Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE | Py_TPFLAGS_HAVE_GC, slots};

int http_front_add(PyObject *module)
{
    http_state.front_type = type_add(module, &spec, "Front");
    return http_state.front_type ? 0 : -1;
}
