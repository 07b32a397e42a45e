/* The binding's lock, which takes the place of the GIL on a free-threaded Python. With a GIL, it compiles to nothing.
 *
 * The binding relies on one thread at a time: for the objects that it borrows from the store, the users of a node,
 * its tables of names and plans, and the message that an inbox is delivering. So each way into it takes this lock.
 * Hits do not scale with threads then. They would not without it either, because they take the node's lock.
 *
 * It is a critical section of Python's (PEP 703), which behaves like the GIL. A thread gives it up whenever it blocks,
 * also within Python code that the binding has called, and has it again before it goes on. So it can't deadlock, and
 * Py_BEGIN_ALLOW_THREADS releases it. Where the other files say "the GIL", read "the GIL or this lock".
 *
 * It differs from the GIL in three ways:
 *
 *   1. Nobody takes it from a thread that computes. So functions and callbacks of the application run outside it.
 *   2. Python code runs meanwhile, and may change the application's lists and dicts. So borrow no item of these,
 *      but use the functions below.
 *   3. An object's last reference goes without it. So an object that native code knows by its address may be waiting
 *      for the lock in its deallocator, and lock_revive must be asked for a reference.
 */
#ifndef PEERAGE_BINDING_LOCK_H
#define PEERAGE_BINDING_LOCK_H

#define PY_SSIZE_T_CLEAN
#include <Python.h>
#include <stdbool.h>

/* Python 3.13 lacks PyUnstable_TryIncRef. It turns its GIL on for this module. */
#if defined(Py_GIL_DISABLED) && PY_VERSION_HEX >= 0x030E0000
#define WITHOUT_GIL 1
#else
#define WITHOUT_GIL 0
#endif

/* The docstring of a method that lock_wrap must leave as it is. */
#define LOCKS_ITSELF "It takes the binding's lock itself."

#if WITHOUT_GIL

struct lock_hold {              /* one acquisition of the lock; it lives on the caller's stack */
    PyCriticalSection section;
    bool is_held;
};

int lock_start(void);
/* Take and release the lock. Calls may nest. */
void lock_enter(struct lock_hold *);
void lock_leave(struct lock_hold *);
/* Let these methods of a type, or functions of the module, run under the lock. `methods` may be NULL. */
int lock_wrap(PyObject *type_or_module, const PyMethodDef *methods);

/* Prepare a new object for later calls of lock_revive. */
static inline void lock_allow_reviving(PyObject *o) { PyUnstable_EnableTryIncRef(o); }
/* Take a new reference to an object that is known by its address. Returns false if the object is being freed. */
static inline bool lock_revive(PyObject *o) { return PyUnstable_TryIncRef(o); }
/* The finalizer slot of a type whose objects can be revived. It must be the last but one slot. The collector calls `end`,
 * which makes native code forget the object, before it last looks whether anybody has revived it. */
#define LOCK_FINALIZER_SLOT(end) {Py_tp_finalize, end}

/* Return a new reference to an item of a dict, or NULL without an exception if there is none. */
static inline PyObject *lock_dict_item(PyObject *dict, PyObject *key)
{
    PyObject *item;

    PyDict_GetItemRef(dict, key, &item);
    return item;
}

/* Return a list, tuple or dict with the same items, which no other thread changes, or NULL with an exception. */
static inline PyObject *lock_steady(PyObject *container)
{
    return PyList_Check(container)        ? PyList_AsTuple(container)
           : PyDict_CheckExact(container) ? PyDict_Copy(container)
                                          : Py_NewRef(container);
}

#else

struct lock_hold {
    char nothing;
};

static inline int lock_start(void) { return 0; }
static inline void lock_enter(struct lock_hold *hold) { (void)hold; }
static inline void lock_leave(struct lock_hold *hold) { (void)hold; }

static inline int lock_wrap(PyObject *type_or_module, const PyMethodDef *methods)
{
    (void)type_or_module, (void)methods;
    return 0;
}

static inline void lock_allow_reviving(PyObject *o) { (void)o; }
static inline bool lock_revive(PyObject *o) { return Py_NewRef(o); }
#define LOCK_FINALIZER_SLOT(end) {0, NULL}

static inline PyObject *lock_dict_item(PyObject *dict, PyObject *key)
{
    return Py_XNewRef(PyDict_GetItemWithError(dict, key));
}

static inline PyObject *lock_steady(PyObject *container) { return Py_NewRef(container); }

#endif

#endif
