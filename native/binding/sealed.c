/* Values that Python keeps at an arbiter, sealed (see peerage_seal). */
#include "binding.h"

/* seal(secret, name, value) -> bytes */
PyObject *seal(PyObject *module, PyObject *args)
{
    struct peerage_place place;
    const char *value;
    Py_ssize_t name_bytes, bytes;

    (void)module;
    if (!PyArg_ParseTuple(args, "sy#y#", &place.secret, &place.name, &name_bytes, &value, &bytes))
        return NULL;
    place.name_bytes = (size_t)name_bytes;
    PyObject *out = PyBytes_FromStringAndSize(NULL, bytes + PEERAGE_SEAL_BYTES);
    int rc = out ? peerage_seal(&place, value, (size_t)bytes, PyBytes_AS_STRING(out)) : 0;
    if (rc < 0) {
        Py_CLEAR(out);
        errors_raise(rc, "PEER_SECRET: got something else, takes 64 hex characters (openssl rand -hex 32)");
    }
    return out;
}

/* unseal(secret, name, sealed) -> bytes, or None: it does not verify */
PyObject *unseal(PyObject *module, PyObject *args)
{
    struct peerage_place place;
    const char *sealed;
    Py_ssize_t name_bytes, bytes;

    (void)module;
    if (!PyArg_ParseTuple(args, "sy#y#", &place.secret, &place.name, &name_bytes, &sealed, &bytes))
        return NULL;
    place.name_bytes = (size_t)name_bytes;
    if (bytes < PEERAGE_SEAL_BYTES)
        Py_RETURN_NONE;
    PyObject *out = PyBytes_FromStringAndSize(NULL, bytes - PEERAGE_SEAL_BYTES);
    if (out && peerage_unseal(&place, sealed, (size_t)bytes, PyBytes_AS_STRING(out)) < 0) {
        Py_DECREF(out);
        Py_RETURN_NONE;
    }
    return out;
}
