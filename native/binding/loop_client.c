/* The client of an event loop. The loop watches one descriptor and calls run(), which completes the
 * futures that its tasks wait for, many in one wakeup.
 *
 * References: the loop's reader handle holds the LoopClient. That holds the futures, and a future its
 * loop. Nothing else holds a LoopClient. So when the loop is closed, or its last reference is gone,
 * the client and its descriptors end. The type takes part in garbage collection for that. A native
 * client needs its node, so a LoopClient is one of the node's users.
 */
#include "binding.h"
#include "throttles.h"

#include <stddef.h>
#include <structmember.h>

struct loop_client {
    PyObject_HEAD
    struct native_node *node;
    struct list of_node;        /* in node->clients until it ends */
    peerage_client *native;
    PyObject *loop;             /* a weak reference */
    const void *loop_address;   /* only compared */
    PyObject *load_hook;        /* load_hook(Load): run a registered async loader */
    PyObject *tasks;            /* dict: its loads for others by id; they live as long as the loop */
    PyObject *waiting;          /* dict: each future that native code has as a token, and the
                                   arguments for which it waits */
};

/* Native code has given the future back. */
static void forget(struct loop_client *c, PyObject *future)
{
    PyObject *type, *error, *traceback;

    PyErr_Fetch(&type, &error, &traceback);
    if (PyDict_DelItem(c->waiting, future) < 0)
        PyErr_Clear();          /* the client has ended meanwhile */
    PyErr_Restore(type, error, traceback);
}

/* Completing. */

/* Give `value` (taken; NULL: the exception that is set) to the future, unless that was cancelled. */
static void complete(struct loop_client *c, PyObject *future, PyObject *value)
{
    PyObject *type, *error, *traceback, *told = NULL;

    PyErr_Fetch(&type, &error, &traceback);
    if (!value)
        PyErr_NormalizeException(&type, &error, &traceback);
    PyObject *done = PyObject_CallMethodNoArgs(future, state.text_done);
    if (done == Py_False)
        told = value ? PyObject_CallMethodOneArg(future, state.text_set_result, value)
                     : PyObject_CallMethodOneArg(future, state.text_set_exception, error);
    else if (value && Py_IS_TYPE(value, state.load))        /* its caller was cancelled */
        peerage_lose(c->node->p, PyLong_AsUnsignedLongLong(PyStructSequence_GET_ITEM(value, 0)));
    if (PyErr_Occurred())
        PyErr_WriteUnraisable(future);
    Py_XDECREF(told);
    Py_XDECREF(done);
    Py_XDECREF(value);
    Py_XDECREF(type);
    Py_XDECREF(error);
    Py_XDECREF(traceback);
}

/* The answer to a question with these arguments. */
static PyObject *answer_to(struct loop_client *c, PyObject *arguments, struct peerage_answer *a)
{
    PyObject *key = PyTuple_GET_ITEM(arguments, 0), *reading = PyTuple_GET_ITEM(arguments, 8);

    return answer_read(c->node, PyBytes_AS_STRING(key), (size_t)PyBytes_GET_SIZE(key), a,
                       (unsigned)PyLong_AsUnsignedLongMask(reading));
}

/* A load for another node. If anything goes wrong, it is lost, and the next one who waits loads. */
static void on_load(struct loop_client *c, struct peerage_load *load)
{
    PyObject *hook = Py_XNewRef(c->load_hook), *argument = answer_load(load);
    PyObject *done = argument && hook ? PyObject_CallOneArg(hook, argument) : NULL;

    if (!done) {
        if (PyErr_Occurred())
            PyErr_WriteUnraisable(hook);
        peerage_lose(c->node->p, load->load_id);
    }
    peerage_load_free(load);
    Py_XDECREF(argument);
    Py_XDECREF(done);
    Py_XDECREF(hook);
}

/* Nobody waits for this load of ours any more. */
static void on_cancel(struct loop_client *c, uint64_t load_id)
{
    PyObject *id = PyLong_FromUnsignedLongLong(load_id);
    PyObject *task = id ? lock_dict_item(c->tasks, id) : NULL;
    PyObject *done = task ? PyObject_CallMethod(task, "cancel", NULL) : NULL;

    if (PyErr_Occurred())
        PyErr_WriteUnraisable(c->tasks);
    Py_XDECREF(id);
    Py_XDECREF(task);
    Py_XDECREF(done);
}

static bool usable(const struct loop_client *c)
{
    return c->native && c->node->fork_count == peerage_fork_count;
}

/* run(): complete what is ready. The loop calls it when the descriptor is readable. */
static PyObject *run(struct loop_client *c, PyObject *unused)
{
    struct peerage_event event;

    (void)unused;
    release_check();
    if (!usable(c))
        Py_RETURN_NONE;
    Py_INCREF(c);       /* a hook may drop the last reference */
    peerage_client_run(c->native);
    while (usable(c) && peerage_client_next(c->native, &event) == 1) {
        /* Reading an answer may run any Python code. */
        PyObject *future = Py_XNewRef(event.token);
        PyObject *arguments = future ? Py_XNewRef(PyDict_GetItem(c->waiting, future)) : NULL;
        if (future)
            forget(c, future);
        switch (event.kind) {
        case PEERAGE_EVENT_ANSWER:
            complete(c, future, answer_to(c, arguments, event.answer));
            break;
        case PEERAGE_EVENT_REPORT:
            complete(c, future, answer_report(event.error, &event.report));
            break;
        case PEERAGE_EVENT_FETCHED:
            complete(c, future, many_keys_read_fetched(c->node, arguments));
            break;
        case PEERAGE_EVENT_LOAD:
            on_load(c, &event.load);
            break;
        case PEERAGE_EVENT_CANCEL:
            on_cancel(c, event.load_id);
            break;
        }
        Py_XDECREF(arguments);
        Py_XDECREF(future);
    }
    Py_DECREF(c);
    Py_RETURN_NONE;
}

/* Asking. Each of these functions gets the arguments of Node's function of that name, and a future.
 * It returns the answer, or None: the future is completed with it later. */

/* Read both, and let the client hold them. */
static bool begin(struct loop_client *c, PyObject *args, PyObject **arguments, PyObject **future)
{
    if (!PyArg_ParseTuple(args, "O!O", &PyTuple_Type, arguments, future))
        return false;
    release_check();
    if (!usable(c)) {
        errors_raise(PEERAGE_E_CLOSED, NULL);
        return false;
    }
    return PyDict_SetItem(c->waiting, *future, *arguments) == 0;
}

/* No completion follows. */
static PyObject *end_at_once(struct loop_client *c, PyObject *future, PyObject *answer)
{
    forget(c, future);
    return answer;
}

static PyObject *ask(struct loop_client *c, PyObject *args)
{
    struct peerage_ask question;
    struct peerage_answer answer;
    uint64_t chain[8];
    PyObject *arguments, *future;
    unsigned reading;

    if (!begin(c, args, &arguments, &future))
        return NULL;
    if (arguments_ask(arguments, &question, chain, &reading) < 0)
        return end_at_once(c, future, NULL);
    peerage_client_ask(c->native, &question, future, &answer);
    if (answer.kind == PEERAGE_PENDING)
        Py_RETURN_NONE;
    return end_at_once(c, future, answer_to(c, arguments, &answer));
}

/* Ask each owner once for all of its keys, and nobody else. */
static PyObject *ask_many(struct loop_client *c, PyObject *args)
{
    PyObject *arguments, *future;

    if (!begin(c, args, &arguments, &future))
        return NULL;
    PyObject *many = many_keys_new(arguments);
    if (!many || PyDict_SetItem(c->waiting, future, many) < 0) {
        Py_XDECREF(many);
        return end_at_once(c, future, NULL);
    }
    PyObject *out = many_keys_fetch(many, c->native, future)
                        ? Py_NewRef(Py_None)
                        : end_at_once(c, future, many_keys_read_fetched(c->node, many));
    Py_DECREF(many);
    return out;
}

static PyObject *change(struct loop_client *c, PyObject *args)
{
    struct peerage_ask name;
    struct peerage_change change;
    struct peerage_item item;
    PyObject *arguments, *future;

    if (!begin(c, args, &arguments, &future))
        return NULL;
    if (arguments_change(arguments, &name, &change, &item) < 0)
        return end_at_once(c, future, NULL);
    int rc = peerage_client_change(c->native, &name, &change, future);
    if (rc < 0)
        return end_at_once(c, future, errors_raise(rc, NULL));
    Py_RETURN_NONE;
}

static PyObject *change_many(struct loop_client *c, PyObject *args)
{
    struct peerage_changes changes;
    PyObject *arguments, *future;

    if (!begin(c, args, &arguments, &future))
        return NULL;
    if (changes_read(arguments, &changes) < 0)
        return end_at_once(c, future, NULL);
    int rc = peerage_client_change_many(c->native, &changes, future);
    changes_free(&changes);
    if (rc < 0)
        return end_at_once(c, future, errors_raise(rc, NULL));
    Py_RETURN_NONE;
}

static PyObject *counter_take(struct loop_client *c, PyObject *args)
{
    struct peerage_counter counter;
    uint64_t amount, limit, total;
    PyObject *arguments, *future;

    if (!begin(c, args, &arguments, &future))
        return NULL;
    if (arguments_count(arguments, &counter, &amount, &limit) < 0)
        return end_at_once(c, future, NULL);
    int rc = peerage_client_counter(c->native, &counter, amount, limit, future, &total);
    if (rc == PEERAGE_PENDING_COUNTER)
        Py_RETURN_NONE;
    return end_at_once(c, future, answer_counted(rc, total));
}

static PyObject *throttle_wait(struct loop_client *c, PyObject *args)
{
    struct throttling_wait wait;
    PyObject *arguments, *future;

    if (!begin(c, args, &arguments, &future))
        return NULL;
    if (throttles_read_wait(arguments, c->node, &wait) < 0)
        return end_at_once(c, future, NULL);
    int rc = throttling_begin_wait(c->native, &wait, future);
    if (rc < 0)
        return end_at_once(c, future, errors_raise(rc, NULL));
    Py_RETURN_NONE;
}

/* leave(future): it will not be completed any more */
static PyObject *leave(struct loop_client *c, PyObject *future)
{
    if (usable(c) && peerage_client_leave(c->native, future) == 1)
        forget(c, future);
    Py_RETURN_NONE;
}

static PyObject *fileno_of(struct loop_client *c, PyObject *unused)
{
    (void)unused;
    return usable(c) ? PyLong_FromLong(peerage_client_fd(c->native))
                     : errors_raise(PEERAGE_E_CLOSED, NULL);
}

/* Life. */

peerage_client *loop_client_native(PyObject *client)
{
    struct loop_client *c = (struct loop_client *)client;
    return usable(c) ? c->native : NULL;
}

/* It takes no reference to another loop, which might be the last one and end a client. */
static bool is_of(const struct loop_client *c, PyObject *loop)
{
    if (c->loop_address != loop)
        return false;
#if PY_VERSION_HEX >= 0x030D0000
    PyObject *found;
    if (PyWeakref_GetRef(c->loop, &found) < 1)
        return false;
    Py_DECREF(found);
    return found == loop;
#else
    return PyWeakref_GetObject(c->loop) == loop;
#endif
}

PyObject *loop_client_of(struct native_node *node, PyObject *loop)
{
    LIST_FOREACH(&node->clients, l) {
        struct loop_client *c = CONTAINER_OF(l, struct loop_client, of_node);
        if (is_of(c, loop) && lock_revive((PyObject *)c)) {
            list_remove(l);
            list_add_head(&node->clients, l);
            return (PyObject *)c;
        }
    }
    return NULL;
}

/* LoopClient(node, loop, load_hook): the loop's, from now on */
static PyObject *make(PyTypeObject *type, PyObject *args, PyObject *kwargs)
{
    PyObject *node, *loop, *load_hook;
    peerage_client *native;

    if (kwargs || !PyArg_ParseTuple(args, "O!OO", state.node, &node, &loop, &load_hook))
        return NULL;
    struct native_node *of = node_native((struct node_object *)node);
    if (!of)
        return NULL;
    int rc = peerage_client_new(of->p, &native);
    if (rc < 0)
        return errors_raise(rc, NULL);
    struct loop_client *c = (struct loop_client *)type->tp_alloc(type, 0);
    if (!c) {
        peerage_client_free(native);
        return NULL;
    }
    of->users++;
    c->node = of;
    list_init(&c->of_node);
    lock_allow_reviving((PyObject *)c);
    c->native = native;
    c->load_hook = Py_NewRef(load_hook);
    c->tasks = PyDict_New();
    c->waiting = PyDict_New();
    c->loop_address = loop;
    c->loop = PyWeakref_NewRef(loop, NULL);
    if (!c->tasks || !c->waiting || !c->loop)
        Py_CLEAR(c);
    if (c)
        list_add_head(&of->clients, &c->of_node);
    return (PyObject *)c;
}

static PyObject *new(PyTypeObject *type, PyObject *args, PyObject *kwargs)
{
    struct lock_hold hold;

    lock_enter(&hold);
    PyObject *made = make(type, args, kwargs);
    lock_leave(&hold);
    return made;
}

/* End the native client. In a fork's child its memory is given up, its descriptors are closed
 * already. */
static void end(struct loop_client *c)
{
    struct lock_hold hold;

    lock_enter(&hold);
    list_remove(&c->of_node);
    if (usable(c))
        peerage_client_free(c->native);
    c->native = NULL;
    lock_leave(&hold);
    if (c->waiting)
        PyDict_Clear(c->waiting);
}

/* gone(): the loop wants no more of it */
static PyObject *end_now(struct loop_client *c, PyObject *unused)
{
    (void)unused;
    end(c);
    Py_RETURN_NONE;
}

static int traverse(struct loop_client *c, visitproc visit, void *arg)
{
    Py_VISIT(Py_TYPE(c));
    Py_VISIT(c->loop);
    Py_VISIT(c->load_hook);
    Py_VISIT(c->tasks);
    Py_VISIT(c->waiting);
    return 0;
}

static int clear(struct loop_client *c)
{
    end(c);
    Py_CLEAR(c->load_hook);
    Py_CLEAR(c->tasks);
    Py_CLEAR(c->waiting);
    Py_CLEAR(c->loop);
    return 0;
}

static void dealloc(struct loop_client *c)
{
    PyTypeObject *type = Py_TYPE(c);
    PyObject_GC_UnTrack(c);
    clear(c);
    node_leave(c->node);
    type->tp_free(c);
    Py_DECREF(type);
}

static PyMethodDef methods[] = {
    {"fileno", METHOD_CAST(fileno_of), METH_NOARGS, NULL},
    {"run", METHOD_CAST(run), METH_NOARGS, NULL},
    {"ask", METHOD_CAST(ask), METH_VARARGS, NULL},
    {"ask_many", METHOD_CAST(ask_many), METH_VARARGS, NULL},
    {"change", METHOD_CAST(change), METH_VARARGS, NULL},
    {"change_many", METHOD_CAST(change_many), METH_VARARGS, NULL},
    {"counter_take", METHOD_CAST(counter_take), METH_VARARGS, NULL},
    {"throttle_wait", METHOD_CAST(throttle_wait), METH_VARARGS, NULL},
    {"leave", METHOD_CAST(leave), METH_O, NULL},
    {"gone", METHOD_CAST(end_now), METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static PyMemberDef members[] = {
    {"tasks", T_OBJECT, offsetof(struct loop_client, tasks), READONLY, NULL},
    {NULL, 0, 0, 0, NULL},
};

static PyType_Slot slots[] = {
    {Py_tp_new, new},
    {Py_tp_dealloc, dealloc},
    {Py_tp_traverse, traverse},
    {Py_tp_clear, clear},
    {Py_tp_methods, methods},
    {Py_tp_members, members},
    LOCK_FINALIZER_SLOT(end),
    {0, NULL},
};

static PyType_Spec spec = {
    .name = "peerage._native.LoopClient",
    .basicsize = sizeof(struct loop_client),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_HAVE_GC,
    .slots = slots,
};

int loop_client_type_add(PyObject *module)
{
    state.loop_client = type_add(module, &spec, "LoopClient");
    return state.loop_client ? 0 : -1;
}
