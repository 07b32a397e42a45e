/* The type Collector, which records the cached results that one run of a function uses (see collector.h).
 *
 * A local hit adds itself to the collector in the context variable `collecting`. An event loop reads its other answers
 * in another context, so each of those answers carries an *origin*, which Python adds to the collector.
 *
 * Each run has a collector, and most runs use no cached result. So a collector *begins* only before its first lookup,
 * and takes no lock until then. */
#include "collector.h"

#include <structmember.h>

#include "shell/client/collecting.h"

struct collector_object {
    PyObject_HEAD
    struct node_object *node;       /* NULL: it is closed */
    struct native_node *native;     /* NULL: it has not begun, or is closed */
    struct collector collector;
    PyObject *widening;             /* the tuple from which `collector.widening` borrows its spans, or NULL */
};

Py_ssize_t collectors_open;

static PyTypeObject *collector_type;
static PyObject *collecting;

/* Origins. An origin is a struct used_result without its spans, followed by the result's header. */

PyObject *collector_origin_new(const struct peerage_answer *a)
{
    struct used_result used = collecting_origin_of(a);
    struct span header = used.header;
    PyObject *origin = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)(sizeof used + header.bytes));

    if (!origin)
        return NULL;
    uint8_t *at = (uint8_t *)PyBytes_AS_STRING(origin);
    used.header = SPAN_NONE;
    span_copy(span_of(&used, sizeof used), &at);
    span_copy(header, &at);
    return origin;
}

static bool read_origin(PyObject *origin, struct used_result *out)
{
    if (!PyBytes_Check(origin) || (size_t)PyBytes_GET_SIZE(origin) < sizeof *out) {
        PyErr_SetString(PyExc_TypeError, "this is no origin; pass the one that came with an answer");
        return false;
    }
    memcpy(out, PyBytes_AS_STRING(origin), sizeof *out);
    out->header = span_of(PyBytes_AS_STRING(origin) + sizeof *out, (size_t)PyBytes_GET_SIZE(origin) - sizeof *out);
    out->tags.count = (uint8_t)min_size(out->tags.count, TAGS_MAX);
    return true;
}

/* header_of(origin) -> the header of its result, which is empty unless that is dependent */
PyObject *collector_header_of(PyObject *module, PyObject *origin)
{
    struct used_result used;

    (void)module;
    if (!read_origin(origin, &used))
        return NULL;
    return PyBytes_FromStringAndSize((const char *)used.header.at, (Py_ssize_t)used.header.bytes);
}

/* has_tag(node, origin, tag) -> whether its result has this tag */
PyObject *collector_has_tag(PyObject *module, PyObject *args)
{
    struct used_result used;
    struct span tag;
    PyObject *node, *origin;

    (void)module;
    if (!PyArg_ParseTuple(args, "O!Oy#", state.node, &node, &origin, &tag.at, &tag.bytes) || !read_origin(origin, &used))
        return NULL;
    struct native_node *native = node_native((struct node_object *)node);
    if (!native)
        return NULL;
    uint64_t hash = collecting_origin_of_run(native->p, tag, 0).tags.at[0];
    for (size_t i = 0; i < used.tags.count; i++)
        if (used.tags.at[i] == hash)
            Py_RETURN_TRUE;
    Py_RETURN_FALSE;
}

/* labels_of(header) -> the labels of its sources. An empty header has none. */
PyObject *collector_labels_of(PyObject *module, PyObject *header)
{
    struct use_source source;
    struct uses uses;
    char *at;
    Py_ssize_t bytes;
    PyObject *labels = PyBytes_AsStringAndSize(header, &at, &bytes) < 0 ? NULL : PyList_New(0);

    (void)module;
    if (!labels || !uses_decode(span_of(at, (size_t)bytes), &uses))
        return labels;
    for (struct reader in = reader_of(uses.sources); labels && uses_next_source(&in, &source);) {
        PyObject *label = PyBytes_FromStringAndSize((const char *)source.label.at, (Py_ssize_t)source.label.bytes);
        if (!label || PyList_Append(labels, label) < 0)
            Py_CLEAR(labels);
        Py_XDECREF(label);
    }
    return labels;
}

/* Hits. */

/* Begin to collect, unless the collector has begun already. Returns whether it can take names. If it can't begin, it
 * gets a flaw, so that its result is not stored. */
static bool begin(struct collector_object *c)
{
    if (c->native || !c->node)
        return c->native != NULL;
    struct collector before = c->collector;
    struct native_node *native = node_native(c->node);
    if (!native || collecting_begin(native->p, &c->collector) < 0) {
        PyErr_Clear();
        c->collector.flaws |= FLAW_OVERTAKEN;
        return false;
    }
    c->collector.flaws = before.flaws;
    c->collector.widening = before.widening;
    node_hold(c->native = native);
    return true;
}

/* Return whether the collector is open, and can take what this node has answered. */
static bool takes_from(struct collector_object *c, const struct native_node *native)
{
    if (begin(c) && c->native != native)
        c->collector.flaws |= FLAW_UNHEARD;
    return c->native && c->native == native;
}

PyObject *collector_of_caller(void)
{
    PyObject *found = NULL;

    PyContextVar_Get(collecting, NULL, &found);
    if (found && !(PyObject_TypeCheck(found, collector_type) && begin((struct collector_object *)found)))
        Py_CLEAR(found);
    return found;
}

void collector_add_hit(PyObject *collector, struct native_node *native, struct span key, uint64_t channel_hash,
                       const struct peerage_answer *a)
{
    struct collector_object *c = (struct collector_object *)collector;

    if (takes_from(c, native)) {
        struct used_result used = collecting_origin_of(a);
        used.key = key;
        used.channel_hash = channel_hash;
        collecting_add_result(native->p, &c->collector, used, SPAN_NONE);
    }
}

/* The type. A closed collector ignores what is added, because a task that the run has started may outlive the run. */

/* Collector(node) */
static PyObject *collector_new(PyTypeObject *type, PyObject *args, PyObject *kwargs)
{
    struct lock_hold hold;

    if (kwargs || PyTuple_GET_SIZE(args) != 1 || !PyObject_TypeCheck(PyTuple_GET_ITEM(args, 0), state.node))
        return PyErr_Format(PyExc_TypeError, "a collector takes one argument; pass the node alone");
    struct collector_object *c = (struct collector_object *)type->tp_alloc(type, 0);
    if (!c)
        return NULL;
    c->node = (struct node_object *)Py_NewRef(PyTuple_GET_ITEM(args, 0));
    lock_enter(&hold);
    collectors_open++;
    lock_leave(&hold);
    return (PyObject *)c;
}

static void close_collector(struct collector_object *c)
{
    struct node_object *node = c->node;
    struct native_node *native = c->native;

    if (!node)
        return;
    c->node = NULL;
    c->native = NULL;
    collectors_open--;
    if (native) {
        collector_deinit(&c->collector);
        node_leave(native);
    }
    Py_DECREF((PyObject *)node);
}

static void free_collector(struct collector_object *c)
{
    PyTypeObject *type = Py_TYPE(c);
    struct lock_hold hold;

    lock_enter(&hold);
    close_collector(c);
    lock_leave(&hold);
    Py_XDECREF(c->widening);
    type->tp_free(c);
    Py_DECREF(type);
}

static PyObject *begin_method(struct collector_object *c, PyObject *unused)
{
    (void)unused;
    begin(c);
    Py_RETURN_NONE;
}

static PyObject *close_method(struct collector_object *c, PyObject *unused)
{
    (void)unused;
    close_collector(c);
    Py_RETURN_NONE;
}

/* add_answer(node, key, channel, origin) */
static PyObject *add_answer(struct collector_object *c, PyObject *args)
{
    struct used_result used;
    struct span key, channel;
    PyObject *node, *origin;

    if (!PyArg_ParseTuple(args, "O!y#y#O", state.node, &node, &key.at, &key.bytes, &channel.at, &channel.bytes, &origin) ||
        !read_origin(origin, &used))
        return NULL;
    used.key = key;
    if (takes_from(c, ((struct node_object *)node)->native))
        collecting_add_result(c->native->p, &c->collector, used, channel);
    Py_RETURN_NONE;
}

/* add_call(node, key, channel, tags, ttl_ms or None, header): a call that has no entry, or has just made its own */
static PyObject *add_call(struct collector_object *c, PyObject *args)
{
    struct span key, channel, tags, header;
    PyObject *node, *ttl;

    if (!PyArg_ParseTuple(args, "O!y#y#y#Oy#", state.node, &node, &key.at, &key.bytes, &channel.at, &channel.bytes, &tags.at,
                          &tags.bytes, &ttl, &header.at, &header.bytes))
        return NULL;
    uint64_t ttl_ms = ttl == Py_None ? NEVER_MS : PyLong_AsUnsignedLongLong(ttl);
    if (PyErr_Occurred())
        return NULL;
    if (takes_from(c, ((struct node_object *)node)->native)) {
        struct used_result used = collecting_origin_of_run(c->native->p, tags, ttl_ms);
        used.key = key;
        used.header = header;
        collecting_add_result(c->native->p, &c->collector, used, channel);
    }
    Py_RETURN_NONE;
}

/* add_mark(name, label) */
static PyObject *add_mark(struct collector_object *c, PyObject *args)
{
    struct span name, label;

    if (!PyArg_ParseTuple(args, "y#y#", &name.at, &name.bytes, &label.at, &label.bytes))
        return NULL;
    if (begin(c))
        collecting_add_mark(c->native->p, &c->collector, name, label);
    Py_RETURN_NONE;
}

/* allow_widening(prefix, suffix) */
static PyObject *allow_widening(struct collector_object *c, PyObject *args)
{
    struct widening w;

    if (!PyArg_ParseTuple(args, "y#y#", &w.prefix.at, &w.prefix.bytes, &w.suffix.at, &w.suffix.bytes))
        return NULL;
    c->collector.widening = w;
    Py_XSETREF(c->widening, Py_NewRef(args));
    Py_RETURN_NONE;
}

/* fit(bytes): widen sources until the header takes at most so many bytes */
static PyObject *fit_method(struct collector_object *c, PyObject *number)
{
    size_t bytes = PyLong_AsSize_t(number), fixed = USES_FIXED_BYTES + c->collector.source_bytes;

    if (PyErr_Occurred())
        return NULL;
    if (c->native)
        collecting_fit(c->native->p, &c->collector, (bytes - min_size(fixed, bytes)) / USE_BYTES);
    Py_RETURN_NONE;
}

/* add_flaws(bits) */
static PyObject *add_flaws(struct collector_object *c, PyObject *bits)
{
    unsigned long flaws = PyLong_AsUnsignedLong(bits);

    if (PyErr_Occurred())
        return NULL;
    c->collector.flaws |= (unsigned)flaws;
    Py_RETURN_NONE;
}

/* invalidated_since(moment) -> bool */
static PyObject *invalidated_since(struct collector_object *c, PyObject *number)
{
    uint64_t moment = PyLong_AsUnsignedLongLong(number);

    if (PyErr_Occurred())
        return NULL;
    return PyBool_FromLong(!begin(c) || collecting_invalidated_since(c->native->p, &c->collector, moment));
}

/* seal() -> (header, ttl_ms or None). The header is empty if there are flaws. */
static PyObject *seal_method(struct collector_object *c, PyObject *unused)
{
    uint64_t ttl_ms = NEVER_MS;
    struct blob *header = begin(c) ? collecting_seal(c->native->p, &c->collector, &ttl_ms) : NULL;

    (void)unused;
    c->collector.flaws |= c->native ? 0u : FLAW_OVERTAKEN;
    PyObject *out = Py_BuildValue("y#N", header ? (const char *)header->at : "", (Py_ssize_t)blob_span(header).bytes,
                                  ttl_ms == NEVER_MS ? Py_NewRef(Py_None) : PyLong_FromUnsignedLongLong(ttl_ms));
    blob_unref(header);
    return out;
}

/* names() -> the set of names that it has collected */
static PyObject *names_method(struct collector_object *c, PyObject *unused)
{
    PyObject *names = PySet_New(NULL);
    struct list *all = &c->collector.names.all;

    (void)unused;
    for (struct list *at = all->next; names && c->native && at != all; at = at->next) {
        PyObject *name = PyLong_FromUnsignedLongLong(CONTAINER_OF(at, struct map_link, of)->hash);
        if (!name || PySet_Add(names, name) < 0)
            Py_CLEAR(names);
        Py_XDECREF(name);
    }
    return names;
}

static PyObject *is_open(struct collector_object *c, void *unused)
{
    (void)unused;
    return PyBool_FromLong(c->node != NULL);
}

/* Return whether the collector has a name or a flaw. */
static PyObject *is_used(struct collector_object *c, void *unused)
{
    (void)unused;
    return PyBool_FromLong(c->collector.flaws || (c->native && c->collector.names.count));
}

static PyMethodDef methods[] = {
    {"add_answer", METHOD_CAST(add_answer), METH_VARARGS, NULL},
    {"add_call", METHOD_CAST(add_call), METH_VARARGS, NULL},
    {"add_mark", METHOD_CAST(add_mark), METH_VARARGS, NULL},
    {"allow_widening", METHOD_CAST(allow_widening), METH_VARARGS, NULL},
    {"fit", METHOD_CAST(fit_method), METH_O, NULL},
    {"add_flaws", METHOD_CAST(add_flaws), METH_O, NULL},
    {"invalidated_since", METHOD_CAST(invalidated_since), METH_O, NULL},
    {"seal", METHOD_CAST(seal_method), METH_NOARGS, NULL},
    {"names", METHOD_CAST(names_method), METH_NOARGS, NULL},
    {"begin", METHOD_CAST(begin_method), METH_NOARGS, NULL},
    {"close", METHOD_CAST(close_method), METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static PyMemberDef members[] = {
    {"flaws", T_UINT, offsetof(struct collector_object, collector.flaws), READONLY, NULL},
    {"has_used_stale", T_BOOL, offsetof(struct collector_object, collector.has_used_stale), READONLY, NULL},
    {NULL, 0, 0, 0, NULL},
};

static PyGetSetDef getset[] = {
    {"is_open", (getter)(void (*)(void))is_open, NULL, NULL, NULL},
    {"is_used", (getter)(void (*)(void))is_used, NULL, NULL, NULL},
    {NULL, NULL, NULL, NULL, NULL},
};

int collector_type_add(PyObject *module)
{
    static PyType_Slot slots[] = {{Py_tp_new, collector_new}, {Py_tp_dealloc, free_collector}, {Py_tp_methods, methods},
                                  {Py_tp_members, members},   {Py_tp_getset, getset},          {0, NULL}};
    static PyType_Spec spec = {"peerage._native.Collector", sizeof(struct collector_object), 0,
                               Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE, slots};

    collector_type = type_add(module, &spec, "Collector");
    collecting = collector_type ? PyContextVar_New("peerage_collecting", Py_None) : NULL;
    return PyModule_AddObjectRef(module, "collecting", collecting) < 0 ||
           PyModule_AddIntConstant(module, "OVERTAKEN", FLAW_OVERTAKEN) < 0 ||
           PyModule_AddIntConstant(module, "UNHEARD", FLAW_UNHEARD) < 0 ||
           PyModule_AddIntConstant(module, "TOO_MANY", FLAW_TOO_MANY) < 0 ||
           PyModule_AddIntConstant(module, "STALE_LIFE_MS", STALE_LIFE_MS) < 0 ||
           PyModule_AddIntConstant(module, "USES_TYPE_AT", USES_TYPE_AT) < 0 ? -1 : 0;
}

/* Methods of Node. */

/* keep_ledger() */
PyObject *collector_keep_ledger(struct node_object *self, PyObject *unused)
{
    struct native_node *native = node_native(self);
    int rc = native ? collecting_keep_ledger(native->p) : 0;

    (void)unused;
    if (!native || rc < 0)
        return native ? errors_raise(rc, NULL) : NULL;
    native->has_dependents = true;
    Py_RETURN_NONE;
}

/* ledger_is_current() -> bool */
PyObject *collector_ledger_is_current(struct node_object *self, PyObject *unused)
{
    struct native_node *native = node_native(self);

    (void)unused;
    return native ? PyBool_FromLong(collecting_ledger_is_current(native->p)) : NULL;
}

/* note_refresh(key) */
PyObject *collector_note_refresh(struct node_object *self, PyObject *key)
{
    char *at;
    Py_ssize_t bytes;
    struct native_node *native = PyBytes_AsStringAndSize(key, &at, &bytes) < 0 ? NULL : node_native(self);

    if (!native)
        return NULL;
    collecting_note_refresh(native->p, span_of(at, (size_t)bytes));
    Py_RETURN_NONE;
}

/* blames() -> [(tally, source, count)] */
PyObject *collector_blames(struct node_object *self, PyObject *unused)
{
    struct native_node *native = node_native(self);
    struct blob *all = native ? collecting_blames(native->p) : NULL;
    PyObject *out = all ? PyList_New(0) : native ? PyErr_NoMemory() : NULL;

    (void)unused;
    for (struct reader in = reader_of(blob_span(all)); out && reader_left(&in);) {
        unsigned long long count = take_u64(&in);
        struct span tally = take_span(&in, take_u16(&in)), source = take_span(&in, take_u16(&in));
        PyObject *blame = Py_BuildValue("y#y#K", tally.at, (Py_ssize_t)tally.bytes, source.at, (Py_ssize_t)source.bytes, count);
        if (!blame || PyList_Append(out, blame) < 0)
            Py_CLEAR(out);
        Py_XDECREF(blame);
    }
    blob_unref(all);
    return out;
}
