/* Tests for and creates a `frozendict`, which Python has from 3.15 on. Before that, a dict stands in for it. */
#ifndef PEERAGE_BINDING_FROZENDICT_H
#define PEERAGE_BINDING_FROZENDICT_H

#include "binding.h"

#if PY_VERSION_HEX >= 0x030F0000
#define FROZENDICT_TYPE (&PyFrozenDict_Type)
#else
#define FROZENDICT_TYPE (&PyDict_Type)
#endif

static inline bool frozendict_is_exactly(PyObject *o)
{
    return Py_IS_TYPE(o, FROZENDICT_TYPE) && !PyDict_CheckExact(o);
}

/* Return whether the object is a dict, a frozendict or a subclass. PyDict_Next, PyDict_Items and PyDict_GET_SIZE take
 * them all. */
static inline bool frozendict_is_any_dict(PyObject *o)
{
#if PY_VERSION_HEX >= 0x030F0000
    return PyAnyDict_Check(o);
#else
    return PyDict_Check(o);
#endif
}

/* Turn a dict into a frozendict, and release the dict. NULL, as argument or result, means that an exception is set. */
static inline PyObject *frozendict_of(PyObject *dict)
{
#if PY_VERSION_HEX >= 0x030F0000
    if (dict)
        Py_SETREF(dict, PyFrozenDict_New(dict));
#endif
    return dict;
}

#endif
