/* Messages: Node.publish, and the Inbox of an event loop or thread with its Subscriptions.
 *
 * An event loop watches the inbox's descriptor and calls run(), which hands each message to the
 * callback of its subscription. A callback that still works on a message says hold(), and takes the
 * next ones by take() when it is ready. All subscriptions of a process get the same object, which is
 * decoded once.
 *
 * References: a Subscription holds its Inbox. Native code has the Subscription as a token, but holds no
 * reference. So a Subscription ends with its last reference in Python. Inbox.kept is a set for those that
 * must live on without one.
 */
#include "binding.h"

#include <stddef.h>
#include <structmember.h>

#include "core/base/limits.h"

#define RUN_MAX 1000            /* messages in one run: the loop has other work, too */
#define LOST_UNREADABLE (PEERAGE_LOST_CLOSED + 1)

struct inbox {
    PyObject_HEAD
    struct native_node *node;
    peerage_inbox *native;
    PyObject *kept;             /* set */
    PyObject *weakrefs;
};

struct message_subscription {
    PyObject_HEAD
    struct inbox *inbox;
    peerage_subscription *native;       /* NULL: closed */
    PyObject *on_message;       /* on_message(value) */
    PyObject *on_other;         /* on_other(kind, argument), see inbox.subscribe */
};

static PyTypeObject *subscription_type;

/* Publishing. */

static PyObject *raise_for(int rc)
{
    return errors_raise(rc, rc == PEERAGE_E_TOO_BIG
                                ? "too big: a message has at most 1 MiB, and a topic with the name of "
                                  "its bus 1,024 bytes; send less, or shorten the topic"
                            : rc == PEERAGE_E_FULL
                                ? "there are more than 257 nodes, the limit of messages and presence; "
                                  "use fewer workers"
                                : NULL);
}

/* The size of the message, or -1 with an exception. */
static Py_ssize_t publish(struct node_object *self, PyObject *args, const struct value_rules *rules,
                          int (*send)(peerage *, const void *, size_t, int, const void *, size_t))
{
    PyObject *topic, *message, *bytes = NULL;

    if (!PyArg_ParseTuple(args, "SO", &topic, &message))
        return -1;
    release_check();
    int type = value_encode(message, rules, &bytes);
    struct native_node *native = type < 0 ? NULL : node_native(self);     /* encoding may run Python code */
    if (!native) {
        Py_XDECREF(bytes);
        return -1;
    }
    Py_ssize_t size = PyBytes_GET_SIZE(bytes);
    int rc = send(native->p, PyBytes_AS_STRING(topic), (size_t)PyBytes_GET_SIZE(topic), type,
                  PyBytes_AS_STRING(bytes), (size_t)size);
    Py_DECREF(bytes);
    if (size > BUS_LARGE_BYTES_MAX)
        errors_raise(PEERAGE_E_TOO_BIG, "too big: a message must be smaller than 8 MiB, with 4 KiB for its headers; "
                                        "split it");
    else if (rc < 0)
        raise_for(rc);
    return rc < 0 ? -1 : size;
}

/* publish(topic: bytes, message) */
PyObject *inbox_publish(struct node_object *self, PyObject *args)
{
    return publish(self, args, &value_message_rules, peerage_publish) < 0 ? NULL : Py_NewRef(Py_None);
}

/* publish_large(topic: bytes, message) -> its bytes */
PyObject *inbox_publish_large(struct node_object *self, PyObject *args)
{
    static const struct value_rules rules = {.what = "a message", .bytes_max = FRAME_BYTES_MAX};
    Py_ssize_t bytes = publish(self, args, &rules, peerage_publish_large);

    return bytes < 0 ? NULL : PyLong_FromSsize_t(bytes);
}

/* message_backlog() -> bytes */
PyObject *inbox_message_backlog(struct node_object *self, PyObject *unused)
{
    struct native_node *native = node_native(self);

    (void)unused;
    return native ? PyLong_FromSize_t(peerage_message_backlog(native->p)) : NULL;
}

/* message_ticket() -> a number for messages_arrived, or 0 */
PyObject *inbox_message_ticket(struct node_object *self, PyObject *unused)
{
    struct native_node *native = node_native(self);

    (void)unused;
    return native ? PyLong_FromUnsignedLongLong(peerage_message_ticket(native->p)) : NULL;
}

/* messages_arrived() -> the greatest ticket whose messages have arrived */
PyObject *inbox_messages_arrived(struct node_object *self, PyObject *unused)
{
    struct native_node *native = node_native(self);

    (void)unused;
    return native ? PyLong_FromUnsignedLongLong(peerage_messages_arrived(native->p)) : NULL;
}

/* Messages as Python objects. */

/* Decoding may run Python code. Meanwhile another thread may close the subscription, or decode the same
 * message for its own. */
static PyObject *value_of(struct inbox *b, struct peerage_message *m)
{
    if (*m->object)
        return Py_NewRef((PyObject *)*m->object);
    peerage_message_keep(b->native, m);
    PyObject *value = value_decode(m->value_type, m->at, m->bytes, false);
    if (!*m->object)
        *m->object = Py_XNewRef(value);
    peerage_message_release(b->native, m);
    return value;
}

/* Returns what a callback gets: the value, or the reason of a loss. A value that can't be decoded here counts
 * as lost, so *kind is for the callback, too. */
static PyObject *read_message(struct inbox *b, struct peerage_message *m, int *kind)
{
    PyObject *value = m->kind == PEERAGE_MESSAGE ? value_of(b, m) : PyLong_FromLong(m->reason);

    *kind = m->kind;
    if (value)
        return value;
    PyErr_Clear();
    *kind = PEERAGE_LOST;
    return PyLong_FromLong(LOST_UNREADABLE);
}

/* Delivering. */

static void tell(struct message_subscription *s, const char *kind, PyObject *argument)
{
    PyObject *done = s->on_other && argument
                         ? PyObject_CallFunction(s->on_other, "sO", kind, argument) : NULL;

    if (!done && PyErr_Occurred())
        PyErr_WriteUnraisable(s->on_other);
    Py_XDECREF(done);
}

static void tell_error(struct message_subscription *s)
{
    PyObject *type, *error, *traceback;

    PyErr_Fetch(&type, &error, &traceback);
    PyErr_NormalizeException(&type, &error, &traceback);
    if (traceback)
        PyException_SetTraceback(error, traceback);
    tell(s, "failed", error);
    Py_XDECREF(type);
    Py_XDECREF(error);
    Py_XDECREF(traceback);
}

static const char *const kinds[] = {"message", "subscribed", "lost"};

struct delivery {
    struct message_subscription *to;    /* a reference. NULL: it has been closed */
    PyObject *value;                    /* a reference, or NULL with an exception */
    int kind;
};

/* False: no message waits. */
static bool take_next(struct inbox *b, struct delivery *out)
{
    struct peerage_message m;
    struct lock_hold hold;

    *out = (struct delivery){.to = NULL};
    lock_enter(&hold);
    release_check();
    bool has_one = peerage_inbox_next(b->native, &m) == 1;
    if (has_one && lock_revive(m.token)) {
        out->to = m.token;
        out->value = read_message(b, &m, &out->kind);
        if (!out->to->native)
            Py_CLEAR(out->to);
    }
    lock_leave(&hold);
    return has_one;
}

/* It leaves a KeyboardInterrupt and the like set, which end the loop. */
static void deliver(const struct delivery *d)
{
    PyObject *result;

    if (d->kind != PEERAGE_MESSAGE) {
        tell(d->to, kinds[d->kind], d->value);
    } else if (!(result = PyObject_CallOneArg(d->to->on_message, d->value))) {
        if (PyErr_ExceptionMatches(PyExc_Exception))
            tell_error(d->to);
    } else {
        if (result != Py_None)
            tell(d->to, "result", result);
        Py_DECREF(result);
    }
}

/* run(): deliver what waits, up to RUN_MAX messages. If more wait, the descriptor stays readable. */
static PyObject *run(struct inbox *b, PyObject *unused)
{
    struct delivery d;

    (void)unused;
    Py_INCREF(b);
    for (int i = 0; !PyErr_Occurred() && i < RUN_MAX && take_next(b, &d); i++) {
        if (d.to)
            deliver(&d);
        Py_XDECREF(d.value);
        Py_XDECREF(d.to);
    }
    Py_DECREF(b);
    return PyErr_Occurred() ? NULL : Py_NewRef(Py_None);
}

/* wait(timeout_ms) -> is there something to run? A signal's handler may raise. */
static PyObject *wait_for_message(struct inbox *b, PyObject *timeout_ms)
{
    unsigned long ms = PyLong_AsUnsignedLong(timeout_ms);
    int rc;

    if (PyErr_Occurred())
        return NULL;
    Py_BEGIN_ALLOW_THREADS
    rc = peerage_inbox_wait(b->native, (uint32_t)ms);
    Py_END_ALLOW_THREADS
    if (rc == PEERAGE_E_INTERRUPTED)
        return PyErr_CheckSignals() < 0 ? NULL : Py_NewRef(Py_False);
    return rc < 0 ? errors_raise(rc, NULL) : PyBool_FromLong(rc);
}

/* Subscriptions. */

/* subscribe(topic: bytes, on_message, on_other) -> Subscription. on_other(kind, argument) gets
 * ("subscribed", 0), ("lost", reason), ("failed", exception) or ("result", what on_message has
 * returned, unless that is None). */
static PyObject *subscribe(struct inbox *b, PyObject *args)
{
    PyObject *topic, *on_message, *on_other;

    if (!PyArg_ParseTuple(args, "SOO", &topic, &on_message, &on_other))
        return NULL;
    struct message_subscription *s =
        (struct message_subscription *)subscription_type->tp_alloc(subscription_type, 0);
    if (!s)
        return NULL;
    lock_allow_reviving((PyObject *)s);
    s->inbox = (struct inbox *)Py_NewRef((PyObject *)b);
    s->on_message = Py_NewRef(on_message);
    s->on_other = Py_NewRef(on_other);
    int rc = peerage_subscribe(b->native, PyBytes_AS_STRING(topic),
                               (size_t)PyBytes_GET_SIZE(topic), s, &s->native);
    if (rc == 0)
        return (PyObject *)s;
    Py_DECREF(s);
    return raise_for(rc);
}

/* hold(): call it from a callback. Nothing more is delivered until take() returns None. */
static PyObject *hold(struct message_subscription *s, PyObject *unused)
{
    (void)unused;
    if (s->native)
        peerage_inbox_hold(s->inbox->native);
    Py_RETURN_NONE;
}

/* take() -> ("message", value), ("subscribed", 0), ("lost", reason), or None: nothing waits */
static PyObject *take(struct message_subscription *s, PyObject *unused)
{
    struct peerage_message m;
    int kind;

    (void)unused;
    release_check();
    if (!s->native || peerage_inbox_take(s->inbox->native, s->native, &m) != 1)
        Py_RETURN_NONE;
    PyObject *value = read_message(s->inbox, &m, &kind);
    return value ? Py_BuildValue("sN", kinds[kind], value) : NULL;
}

static void end(struct message_subscription *s)
{
    struct lock_hold hold;

    lock_enter(&hold);
    if (s->native)
        peerage_unsubscribe(s->inbox->native, s->native);
    s->native = NULL;
    lock_leave(&hold);
}

peerage_subscription *inbox_subscription(const struct native_node *node, PyObject *of)
{
    const struct message_subscription *s = (struct message_subscription *)of;

    if (!Py_IS_TYPE(of, subscription_type))
        return NULL;
    if (s->native && s->inbox->node == node)
        return s->native;
    errors_raise(PEERAGE_E_CLOSED, "this connection belongs to an earlier peer layer: make a new one");
    return NULL;
}

static PyObject *close_now(struct message_subscription *s, PyObject *unused)
{
    (void)unused;
    end(s);
    Py_RETURN_NONE;
}

static int subscription_traverse(struct message_subscription *s, visitproc visit, void *arg)
{
    Py_VISIT(Py_TYPE(s));
    Py_VISIT(s->inbox);
    Py_VISIT(s->on_message);
    Py_VISIT(s->on_other);
    return 0;
}

/* The inbox must outlive the native subscription. */
static int subscription_clear(struct message_subscription *s)
{
    end(s);
    Py_CLEAR(s->on_message);
    Py_CLEAR(s->on_other);
    return 0;
}

static void subscription_dealloc(struct message_subscription *s)
{
    PyTypeObject *type = Py_TYPE(s);
    PyObject_GC_UnTrack(s);
    subscription_clear(s);
    Py_XDECREF(s->inbox);
    type->tp_free(s);
    Py_DECREF(type);
}

static PyMethodDef subscription_methods[] = {
    {"hold", METHOD_CAST(hold), METH_NOARGS, NULL},
    {"take", METHOD_CAST(take), METH_NOARGS, NULL},
    {"close", METHOD_CAST(close_now), METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static PyType_Slot subscription_slots[] = {
    {Py_tp_dealloc, subscription_dealloc},
    {Py_tp_traverse, subscription_traverse},
    {Py_tp_clear, subscription_clear},
    {Py_tp_methods, subscription_methods},
    LOCK_FINALIZER_SLOT(end),
    {0, NULL},
};

static PyType_Spec subscription_spec = {
    .name = "peerage._native.Subscription",
    .basicsize = sizeof(struct message_subscription),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_HAVE_GC | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = subscription_slots,
};

/* The Inbox type. */

/* Inbox(node) */
static PyObject *new(PyTypeObject *type, PyObject *args, PyObject *kwargs)
{
    PyObject *node;

    if (kwargs || !PyArg_ParseTuple(args, "O!", state.node, &node))
        return NULL;
    struct lock_hold hold;
    lock_enter(&hold);
    struct native_node *of = node_enter((struct node_object *)node);
    lock_leave(&hold);
    struct inbox *b = of ? (struct inbox *)type->tp_alloc(type, 0) : NULL;
    if (!b) {
        if (of)
            node_leave(of);
        return NULL;
    }
    b->node = of;
    b->kept = PySet_New(NULL);
    int rc = b->kept ? peerage_inbox_new(of->p, &b->native) : PEERAGE_E_NOMEM;
    if (rc == 0)
        return (PyObject *)b;
    Py_DECREF(b);
    return errors_raise(rc, NULL);
}

static PyObject *fileno_of(struct inbox *b, PyObject *unused)
{
    (void)unused;
    return PyLong_FromLong(peerage_inbox_fd(b->native));
}

/* keep_order(): messages come in the order of their arrival, also across topics. */
static PyObject *keep_order(struct inbox *b, PyObject *unused)
{
    (void)unused;
    peerage_inbox_keep_order(b->native);
    Py_RETURN_NONE;
}

static int traverse(struct inbox *b, visitproc visit, void *arg)
{
    Py_VISIT(Py_TYPE(b));
    Py_VISIT(b->kept);
    return 0;
}

static int clear(struct inbox *b)
{
    Py_CLEAR(b->kept);
    return 0;
}

static void dealloc(struct inbox *b)
{
    PyTypeObject *type = Py_TYPE(b);
    PyObject_GC_UnTrack(b);
    if (b->weakrefs)
        PyObject_ClearWeakRefs((PyObject *)b);
    clear(b);
    peerage_inbox_free(b->native);
    node_leave(b->node);
    type->tp_free(b);
    Py_DECREF(type);
}

static PyMethodDef methods[] = {
    {"fileno", METHOD_CAST(fileno_of), METH_NOARGS, NULL},
    {"keep_order", METHOD_CAST(keep_order), METH_NOARGS, NULL},
    {"run", METHOD_CAST(run), METH_NOARGS, LOCKS_ITSELF},
    {"wait", METHOD_CAST(wait_for_message), METH_O, NULL},
    {"subscribe", METHOD_CAST(subscribe), METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static PyMemberDef members[] = {
    {"kept", T_OBJECT, offsetof(struct inbox, kept), READONLY, NULL},
    {"__weaklistoffset__", T_PYSSIZET, offsetof(struct inbox, weakrefs), READONLY, NULL},
    {NULL, 0, 0, 0, NULL},
};

static PyType_Slot slots[] = {
    {Py_tp_new, new},
    {Py_tp_dealloc, dealloc},
    {Py_tp_traverse, traverse},
    {Py_tp_clear, clear},
    {Py_tp_methods, methods},
    {Py_tp_members, members},
    {0, NULL},
};

static PyType_Spec spec = {
    .name = "peerage._native.Inbox",
    .basicsize = sizeof(struct inbox),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_HAVE_GC,
    .slots = slots,
};

int inbox_types_add(PyObject *module)
{
    subscription_type = type_add(module, &subscription_spec, "Subscription");
    return subscription_type && type_add(module, &spec, "Inbox") ? 0 : -1;
}
