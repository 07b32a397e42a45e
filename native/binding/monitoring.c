/* See monitoring.h. */
#include "monitoring.h"

#include "shell/runtime/stats.h"
#include "shell/system/clients.h"

/* own_stats(what, argument) -> what the engine would answer to this STATS request, or None */
PyObject *monitoring_own_stats(struct node_object *self, PyObject *args)
{
    const char *what, *argument;
    Py_ssize_t argument_bytes;

    if (!PyArg_ParseTuple(args, "sy#", &what, &argument, &argument_bytes))
        return NULL;
    struct native_node *native = node_native(self);
    if (!native)
        return NULL;
    struct blob *reply = stats_reply(native->p, span_text(what), span_of(argument, (size_t)argument_bytes));
    if (!reply)
        Py_RETURN_NONE;
    PyObject *out = PyBytes_FromStringAndSize((const char *)blob_span(reply).at, (Py_ssize_t)blob_span(reply).bytes);
    blob_unref(reply);
    return out;
}

/* is_awaited(load_id) -> whether a caller waits for this load */
PyObject *monitoring_is_awaited(struct node_object *self, PyObject *args)
{
    unsigned long long load_id;

    if (!PyArg_ParseTuple(args, "K", &load_id))
        return NULL;
    struct native_node *native = node_native(self);
    return native ? PyBool_FromLong(stats_is_awaited(native->p, load_id)) : NULL;
}

/* has_client() -> whether the application has a client's connection open, or None if it does not listen */
PyObject *monitoring_has_client(PyObject *type, PyObject *unused)
{
    enum clients_state found;

    (void)type;
    (void)unused;
    Py_BEGIN_ALLOW_THREADS
    found = clients_look();
    Py_END_ALLOW_THREADS
    return found == CLIENTS_NO_LISTENER ? Py_NewRef(Py_None) : PyBool_FromLong(found == CLIENTS_CONNECTED);
}
