/* The lock files of the host arbiter (see lock_files.h). */
#include "lock_files.h"

#include <errno.h>

#include "shell/system/lock_file.h"

PyObject *lock_files_open(PyObject *module, PyObject *args)
{
    PyObject *path, *encoded;
    int flags, fd;

    (void)module;
    if (!PyArg_ParseTuple(args, "Oi", &path, &flags) || !PyUnicode_FSConverter(path, (void *)&encoded))
        return NULL;
    Py_BEGIN_ALLOW_THREADS
    do
        fd = lock_file_open(PyBytes_AS_STRING(encoded), flags);
    while (fd < 0 && errno == EINTR);
    Py_END_ALLOW_THREADS
    PyObject *result = fd < 0 ? PyErr_SetFromErrnoWithFilenameObject(PyExc_OSError, path) : PyLong_FromLong(fd);
    Py_DECREF(encoded);
    return result;
}

PyObject *lock_files_set(PyObject *module, PyObject *args)
{
    long long offset, bytes;
    int fd, type, waits, rc;

    (void)module;
    if (!PyArg_ParseTuple(args, "iiLLp", &fd, &type, &offset, &bytes, &waits))
        return NULL;
    Py_BEGIN_ALLOW_THREADS
    do
        rc = lock_file_set(fd, (struct lock_range){.type = type, .offset = offset, .bytes = bytes}, waits);
    while (rc < 0 && errno == EINTR);
    Py_END_ALLOW_THREADS
    return rc < 0 ? PyErr_SetFromErrno(PyExc_OSError) : Py_NewRef(Py_None);
}

PyObject *lock_files_close(PyObject *module, PyObject *args)
{
    int fd;

    (void)module;
    if (!PyArg_ParseTuple(args, "i", &fd))
        return NULL;
    Py_BEGIN_ALLOW_THREADS
    lock_file_close(fd);
    Py_END_ALLOW_THREADS
    Py_RETURN_NONE;
}
