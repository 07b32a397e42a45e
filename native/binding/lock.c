/* See lock.h. Each method of the binding is replaced by a wrapper that takes the lock, so that none can forget it. */
#include "binding.h"

#if WITHOUT_GIL

#include <pthread.h>
#include <stddef.h>
#include <string.h>

static PyMutex mutex;

/* Take the lock, unless Python is finalizing. All other threads are then stopped for good, and one of them may have been
 * handed the lock just before. */
void lock_enter(struct lock_hold *hold)
{
    hold->is_held = !Py_IsFinalizing();
    if (hold->is_held)
        PyCriticalSection_BeginMutex(&hold->section, &mutex);
}

void lock_leave(struct lock_hold *hold)
{
    if (hold->is_held)
        PyCriticalSection_End(&hold->section);
}

/* Free the lock in a fork's child. A fork makes the other threads give it up, but it may have been handed to a waiting
 * thread, which does not exist in the child. */
static void reset_in_child(void)
{
    const PyThreadState *thread = PyThreadState_GetUnchecked();

    if (!thread || !thread->critical_section)
        mutex = (PyMutex){0};
}

/* Wrappers. They live as long as the process. */

struct wrapper {
    PyObject_HEAD
    vectorcallfunc vectorcall;
    PyObject *wrapped;
    bool is_method;
};

static PyTypeObject *wrapper_type;

static PyObject *call_wrapped(PyObject *self, PyObject *const *args, size_t flagged, PyObject *kwnames)
{
    struct lock_hold hold;

    lock_enter(&hold);
    PyObject *out = PyObject_Vectorcall(((struct wrapper *)self)->wrapped, args, flagged, kwnames);
    lock_leave(&hold);
    return out;
}

static PyObject *bind_wrapper(PyObject *self, PyObject *instance, PyObject *owner)
{
    (void)owner;
    return instance && ((struct wrapper *)self)->is_method ? PyMethod_New(self, instance) : Py_NewRef(self);
}

/* Return an attribute of the wrapper, or else one of the wrapped function, such as __name__. */
static PyObject *attribute_of_either(PyObject *self, PyObject *name)
{
    PyObject *found = PyObject_GenericGetAttr(self, name);

    if (found || !PyErr_ExceptionMatches(PyExc_AttributeError))
        return found;
    PyErr_Clear();
    return PyObject_GetAttr(((struct wrapper *)self)->wrapped, name);
}

static int wrap(PyObject *owner, const char *name)
{
    PyObject *wrapped = PyObject_GetAttrString(owner, name);
    struct wrapper *w = wrapped ? PyObject_New(struct wrapper, wrapper_type) : NULL;

    if (!w) {
        Py_XDECREF(wrapped);
        return -1;
    }
    w->vectorcall = call_wrapped;
    w->wrapped = wrapped;
    w->is_method = PyType_Check(owner);
    return PyObject_SetAttrString(owner, name, (PyObject *)w);
}

int lock_wrap(PyObject *type_or_module, const PyMethodDef *methods)
{
    for (const PyMethodDef *m = methods; m && m->ml_name; m++) {
        bool is_left = m->ml_flags & METH_STATIC || (m->ml_doc && strcmp(m->ml_doc, LOCKS_ITSELF) == 0);
        if (!is_left && wrap(type_or_module, m->ml_name) < 0)
            return -1;
    }
    return 0;
}

int lock_start(void)
{
    static PyMemberDef members[] = {
        {"__vectorcalloffset__", Py_T_PYSSIZET, offsetof(struct wrapper, vectorcall), Py_READONLY, NULL},
        {NULL, 0, 0, 0, NULL}};
    static PyType_Slot slots[] = {
        {Py_tp_call, PyVectorcall_Call}, {Py_tp_descr_get, bind_wrapper}, {Py_tp_getattro, attribute_of_either},
        {Py_tp_members, members}, {0, NULL}};
    static PyType_Spec spec = {
        "peerage._native.Locked", sizeof(struct wrapper), 0,
        Py_TPFLAGS_DEFAULT | Py_TPFLAGS_HAVE_VECTORCALL | Py_TPFLAGS_DISALLOW_INSTANTIATION, slots};

    if (pthread_atfork(NULL, NULL, reset_in_child) != 0)
        return PyErr_NoMemory(), -1;
    wrapper_type = (PyTypeObject *)PyType_FromSpec(&spec);
    return wrapper_type ? 0 : -1;
}

#endif
