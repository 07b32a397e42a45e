/* See detours.h. */
#include "detours.h"

static PyObject *bypassers, *holders, *entered, *present_request, *transactions_name;

/* detour_while(set): while it has members, Python sees each hit of a dependent result */
PyObject *detours_while(PyObject *module, PyObject *set)
{
    (void)module;
    if (!PySet_Check(set))
        return PyErr_Format(PyExc_TypeError, "the argument has the wrong type; pass a set");
    Py_XSETREF(bypassers, Py_NewRef(set));
    Py_RETURN_NONE;
}

/* detour_within(holders, entered, present_request): Python also sees the hits of a caller who has a key of the dict
 * `holders` in the context variable `entered`, or among the `transactions` of its request. */
PyObject *detours_within(PyObject *module, PyObject *args)
{
    PyObject *dict, *of_context, *of_request;

    (void)module;
    if (!PyArg_ParseTuple(args, "O!O!O!", &PyDict_Type, &dict, &PyContextVar_Type, &of_context, &PyContextVar_Type, &of_request))
        return NULL;
    if (!transactions_name && !(transactions_name = PyUnicode_InternFromString("transactions")))
        return NULL;
    Py_XSETREF(entered, Py_NewRef(of_context));
    Py_XSETREF(present_request, Py_NewRef(of_request));
    Py_XSETREF(holders, Py_NewRef(dict));
    Py_RETURN_NONE;
}

/* Return whether a holder is in this sequence, whose reference is taken. After an error, or for NULL, Python decides. */
static bool has_holder(PyObject *transactions)
{
    PyObject *all = transactions ? PySequence_Tuple(transactions) : NULL;
    int found = all ? 0 : -1;

    for (Py_ssize_t i = 0; !found && i < PyTuple_GET_SIZE(all); i++)
        found = PyDict_Contains(holders, PyTuple_GET_ITEM(all, i));
    if (found < 0)
        PyErr_Clear();
    Py_XDECREF(all);
    Py_XDECREF(transactions);
    return found != 0;
}

static bool caller_has_holder(void)
{
    PyObject *transactions = NULL, *request = NULL;

    PyContextVar_Get(entered, NULL, &transactions);
    if (has_holder(transactions))
        return true;
    PyContextVar_Get(present_request, NULL, &request);
    bool found = request != Py_None && has_holder(request ? PyObject_GetAttr(request, transactions_name) : NULL);
    Py_XDECREF(request);
    return found;
}

bool detours_apply(void)
{
    return (bypassers && PySet_GET_SIZE(bypassers)) || (holders && PyDict_GET_SIZE(holders) && caller_has_holder());
}
