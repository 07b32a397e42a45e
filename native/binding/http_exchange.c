/* The type `Exchange`: what Python sees of a driver (see http_driver.h). python/peerage/_native.pyi explains each attribute. */
#include "http_driver.h"

#include <structmember.h>

#include "core/http/inference.h"

struct driver_state http_state;

static bool is_described(const struct driver *x) { return x->phase != DRIVER_NEW || PyErr_Format(PyExc_AttributeError, "the call is not described yet"); }
static bool is_covered(const struct driver *x) { return x->held.front || PyErr_Format(PyExc_AttributeError, "the call has not run yet"); }
static bool is_looked_up(const struct driver *x) { return x->held.digest || PyErr_Format(PyExc_AttributeError, "the call has no key"); }
static PyObject *seconds_or_none(double seconds) { return seconds != 0 ? PyFloat_FromDouble(seconds) : Py_NewRef(Py_None); }

/* Attributes that are made on demand. The block behind the macro has `x`. */

#define GETTER(name) static PyObject *get_##name(struct driver *x, __attribute__((unused)) void *closure)

GETTER(headers)
{
    if (!x->held.headers && is_described(x))
        x->held.headers = http_list_of(x->request.head.headers);
    return Py_XNewRef(x->held.headers);
}

GETTER(slots)
{
    if (!x->held.slots)
        x->held.slots = PyList_New(0);
    return Py_XNewRef(x->held.slots);
}

GETTER(targets)
{
    PyObject *targets = PyList_New(0);

    for (size_t i = 0; targets && i < x->path_count; i++) {
        PyObject *target = Py_BuildValue("ON", x->held.origin, http_text_of(x->paths[i]));
        if (!target || PyList_Append(targets, target) < 0)
            Py_CLEAR(targets);
        Py_XDECREF(target);
    }
    return targets;
}

GETTER(response_headers)
{
    struct http_headers headers = http_lowered_headers(x->response.response.head.headers, &x->loan.arena);

    return driver_has_memory(x) ? http_list_of(headers) : NULL;
}

GETTER(route) { return Py_XNewRef(driver_route(x)); }
GETTER(model) { return is_described(x) ? Py_XNewRef(driver_model(x)) : NULL; }
GETTER(path) { return is_described(x) ? http_text_of(x->path) : NULL; }
GETTER(turns) { return is_covered(x) && driver_know_turns(x) ? Py_NewRef(x->held.turns) : NULL; }
GETTER(keyed_headers) { return http_list_of(x->keyed); }
GETTER(ttl_s) { return x->request.terms.has_ttl ? PyFloat_FromDouble(x->request.terms.ttl_s) : Py_NewRef(Py_None); }
GETTER(has_other_timeouts) { return PyBool_FromLong(x->patience.waited_s != 0 || x->patience.cap_s != 0); }
GETTER(read_timeout_s) { return driver_know_timeouts(x) ? seconds_or_none(x->patience.read_s) : NULL; }
GETTER(fleet_s) { return driver_know_timeouts(x) ? seconds_or_none(http_fleet_s(&x->patience)) : NULL; }
GETTER(silence_s) { return driver_know_timeouts(x) ? PyFloat_FromDouble(http_silence_s(&x->patience)) : NULL; }
GETTER(fetch_s) { return is_looked_up(x) && driver_know_lateness(x) ? PyFloat_FromDouble(http_fetch_s(&x->patience, &x->lateness)) : NULL; }
GETTER(hang_s) { return is_looked_up(x) && driver_know_lateness(x) ? PyFloat_FromDouble(http_hang_s(&x->patience, &x->lateness)) : NULL; }

GETTER(unnoted_wait_s)
{
    double total_s;

    return is_covered(x) && driver_unnoted_wait_s(x, &total_s) ? PyFloat_FromDouble(total_s) : NULL;
}

#define ATTRIBUTE(name) {#name, (getter)get_##name, NULL, NULL, NULL}
static PyGetSetDef attributes[] = {
    ATTRIBUTE(headers), ATTRIBUTE(slots), ATTRIBUTE(targets), ATTRIBUTE(response_headers), ATTRIBUTE(route), ATTRIBUTE(model),
    ATTRIBUTE(path), ATTRIBUTE(turns), ATTRIBUTE(keyed_headers), ATTRIBUTE(ttl_s), ATTRIBUTE(has_other_timeouts),
    ATTRIBUTE(read_timeout_s), ATTRIBUTE(fleet_s), ATTRIBUTE(silence_s), ATTRIBUTE(fetch_s), ATTRIBUTE(hang_s),
    ATTRIBUTE(unnoted_wait_s), {NULL, NULL, NULL, NULL, NULL},
};

#define OBJECT(name, flags) {#name, T_OBJECT, offsetof(struct driver, held.name), flags, NULL}
#define FIELD(name, type, field, flags) {#name, type, offsetof(struct driver, field), flags, NULL}
#define FLAG(name, flags) FIELD(name, T_BOOL, name, flags)
static PyMemberDef members[] = {
    OBJECT(method, READONLY), OBJECT(url, READONLY), OBJECT(body, READONLY), OBJECT(origin, READONLY), OBJECT(cover, READONLY),
    OBJECT(front, READONLY), OBJECT(site, READONLY), OBJECT(tenant, READONLY), OBJECT(digest, READONLY), OBJECT(key, READONLY),
    OBJECT(sending, READONLY), OBJECT(content, READONLY), OBJECT(cache_status, READONLY), OBJECT(shared_error, READONLY),
    OBJECT(opened_body, 0),
    FLAG(can_read_ahead, 0), FLAG(can_flow, 0), FLAG(has_reached_hook, 0), FLAG(may_be_stored, READONLY), FLAG(is_repeat, READONLY),
    FLAG(is_awaited, READONLY), FLAG(body_has_ended, READONLY),
    FIELD(status, T_INT, response.response.status, READONLY), FIELD(sent_at, T_DOUBLE, sent_at, READONLY),
    FIELD(progress_at, T_DOUBLE, progress_at, 0), FIELD(cap_s, T_DOUBLE, patience.cap_s, READONLY),
    FIELD(waited_s, T_DOUBLE, patience.waited_s, 0), FIELD(has_awaited_fetch, T_BOOL, patience.has_awaited_fetch, 0),
    {NULL, 0, 0, 0, NULL},
};

/* Methods. */

static PyObject *abandon(struct driver *x, PyObject *unused)
{
    (void)unused;
    if (x->phase == DRIVER_WAITING)
        driver_abandon(x);
    Py_RETURN_NONE;
}

static PyObject *count_wait(struct driver *x, PyObject *began)
{
    double took_s = driver_now() - PyFloat_AsDouble(began);

    if (PyErr_Occurred() || (!http_is_brief(took_s) && !driver_know_timeouts(x)))
        return NULL;
    http_count_wait(&x->patience, took_s);
    Py_RETURN_NONE;
}

static PyObject *cap_timeout(struct driver *x, PyObject *timeout)
{
    if (x->patience.cap_s == 0)
        return Py_NewRef(timeout);
    double timeout_s = timeout == Py_None ? 0 : PyFloat_AsDouble(timeout);
    return PyErr_Occurred() ? NULL : PyFloat_FromDouble(http_capped_s(&x->patience, timeout_s));
}

static PyObject *time_for_pause(struct driver *x, PyObject *until)
{
    double left_s = PyFloat_AsDouble(until) - driver_now();

    return !PyErr_Occurred() && driver_know_timeouts(x) ? PyFloat_FromDouble(http_queue_s(&x->patience, left_s, 1)) : NULL;
}

static PyObject *digest_in(struct driver *x, PyObject *context) { return is_looked_up(x) ? driver_digest(x, context) : NULL; }

static PyObject *list_unmatched(struct driver *x, PyObject *given)
{
    PyObject *lines = http_loan_keep(&x->loan, PySequence_Tuple(given));
    size_t count = lines ? (size_t)PyTuple_GET_SIZE(lines) : 0;
    struct span *spans = lines ? arena_take(&x->loan.arena, count, sizeof *spans) : NULL;

    for (size_t i = 0; spans && i < count; i++) {
        if (!PyBytes_Check(PyTuple_GET_ITEM(lines, i)))
            return PyErr_Format(PyExc_TypeError, "a line has the wrong type; pass bytes");
        spans[i] = span_of_bytes(PyTuple_GET_ITEM(lines, i));
    }
    struct http_headers unmatched = http_unmatched_lines(x->request.head.headers, spans, spans ? count : 0, &x->loan.arena);
    unmatched = http_lowered_headers(unmatched, &x->loan.arena);
    return lines && driver_has_memory(x) ? http_list_of(unmatched) : NULL;
}

/* Copy what the lookup of another call has found. Its spans point into that call, which must not be kept. */
static bool copy_lookup(struct driver *x, const struct driver *from)
{
    struct driver_objects *held = &x->held;
    PyObject *keyed = http_list_of(from->keyed);
    bool is_copied = keyed && http_lend_headers(&x->loan, keyed, &x->keyed);

    Py_XDECREF(keyed);
    held->front = Py_NewRef(from->held.front);
    held->site = Py_NewRef(from->held.site);
    held->context = Py_NewRef(from->held.context);
    held->digest = Py_NewRef(from->held.digest);
    held->key = Py_NewRef(from->held.key);
    held->tenant = Py_XNewRef(from->held.tenant);
    held->former_generation = Py_XNewRef(from->held.former_generation);
    held->turns = Py_XNewRef(from->held.turns);
    x->limits = from->limits;
    x->lateness = from->lateness;
    x->patience.cap_s = from->patience.cap_s;
    x->request.options = from->request.options;
    x->request.terms = from->request.terms;
    x->paths[0] = x->path;
    x->paths[1] = http_searched_path(x->path);
    x->path_count = from->path_count;
    return is_copied;
}

static PyObject *revalidate_for(struct driver *x, PyObject *args)
{
    struct driver *from;
    PyObject *hit;

    if (!PyArg_ParseTuple(args, "O!O", http_state.driver_type, &from, &hit))
        return NULL;
    if (x->phase != DRIVER_DESCRIBED || x->held.front || !from->held.key || x->request.is_streamed)
        return PyErr_Format(PyExc_RuntimeError, "the call can't revalidate; pass one that has a key to one that has not run");
    x->phase = DRIVER_ENDED;
    x->request.role = HTTP_ROLE_UNSEEN;
    if (!copy_lookup(x, from) || !driver_route(x) || !driver_note_look(x, hit))
        return NULL;
    x->phase = DRIVER_DESCRIBED;
    Py_RETURN_NONE;
}

static PyMethodDef methods[] = {
    {"describe", METHOD_CAST(driver_describe), METH_FASTCALL, LOCKS_ITSELF},
    {"run", METHOD_CAST(driver_run), METH_O, LOCKS_ITSELF},
    {"resume", METHOD_CAST(driver_resume), METH_O, LOCKS_ITSELF},
    {"fail", METHOD_CAST(driver_fail), METH_O, LOCKS_ITSELF},
    {"abandon", METHOD_CAST(abandon), METH_NOARGS, LOCKS_ITSELF},
    {"revalidate_for", METHOD_CAST(revalidate_for), METH_VARARGS, LOCKS_ITSELF},
    {"count_wait", METHOD_CAST(count_wait), METH_O, LOCKS_ITSELF},
    {"capped_s", METHOD_CAST(cap_timeout), METH_O, LOCKS_ITSELF},
    {"pause_s_max", METHOD_CAST(time_for_pause), METH_O, LOCKS_ITSELF},
    {"digest_in", METHOD_CAST(digest_in), METH_O, LOCKS_ITSELF},
    {"unmatched_lines", METHOD_CAST(list_unmatched), METH_O, LOCKS_ITSELF},
    {NULL, NULL, 0, NULL},
};

/* Garbage collection. `struct driver_objects` holds only references, so it can be walked as an array. */

#define HELD_COUNT (sizeof(struct driver_objects) / sizeof(PyObject *))

static PyObject **held_by(struct driver *x) { return (PyObject **)&x->held; }

static int traverse(struct driver *x, visitproc visit, void *arg)
{
    Py_VISIT(Py_TYPE(x));
    Py_VISIT(x->loan.owners);
    for (size_t i = 0; i < HELD_COUNT; i++)
        Py_VISIT(held_by(x)[i]);
    return 0;
}

/* Each cycle through a driver also leads through a list, a dict or a frame, which the collector clears. */
static void dealloc(struct driver *x)
{
    PyTypeObject *type = Py_TYPE(x);

    PyObject_GC_UnTrack(x);
    for (size_t i = 0; i < HELD_COUNT; i++)
        Py_XDECREF(held_by(x)[i]);
    http_loan_end(&x->loan, NULL);
    type->tp_free(x);
    Py_DECREF(type);
}

static PyType_Slot slots[] = {
    {Py_tp_new, PyType_GenericNew}, {Py_tp_dealloc, dealloc},   {Py_tp_traverse, traverse}, {Py_tp_methods, methods},
    {Py_tp_members, members},       {Py_tp_getset, attributes}, {0, NULL},
};
static PyType_Spec spec = {"peerage._native.Exchange", sizeof(struct driver), 0, Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE | Py_TPFLAGS_HAVE_GC, slots};

/* The module. */

int http_is_collected(void)
{
    PyObject *collector;

    if (PyContextVar_Get(http_state.collecting, NULL, &collector) < 0)
        return -1;
    bool is_collected = collector && collector != Py_None;
    Py_XDECREF(collector);
    return is_collected;
}

static int add_details(PyObject *module)
{
    PyObject *names = PyTuple_New(HTTP_DETAIL_COUNT);

    for (enum http_detail i = 0; names && i < HTTP_DETAIL_COUNT; i++) {
        PyObject *name = PyUnicode_InternFromString(http_detail_name(i));
        if (name)
            PyTuple_SET_ITEM(names, i, name);
        else
            Py_CLEAR(names);
    }
    int rc = PyModule_AddObjectRef(module, "HTTP_DETAILS", names);
    Py_XDECREF(names);
    return rc;
}

#define INTERN(name) (http_state.name = PyUnicode_InternFromString(#name)) &&

int http_exchange_add(PyObject *module)
{
    bool is_whole = ATTRIBUTE_NAMES(INTERN)(http_state.time_module = PyImport_ImportModule("time")) &&
                    (http_state.collecting = PyObject_GetAttrString(module, "collecting")) &&
                    (http_state.manifest = (PyTypeObject *)PyObject_GetAttrString(module, "Manifest")) &&
                    (http_state.driver_type = type_add(module, &spec, "Exchange"));

    return is_whole && add_details(module) == 0 ? http_front_add(module) : -1;
}
