/* shell/system/lock_file.h for the host arbiter. Errors are OSError. */
#ifndef PEERAGE_BINDING_LOCK_FILES_H
#define PEERAGE_BINDING_LOCK_FILES_H

#include "binding.h"

PyObject *lock_files_open(PyObject *module, PyObject *args);    /* (path, flags) -> fd */
PyObject *lock_files_set(PyObject *module, PyObject *args);     /* (fd, type, offset, bytes, waits) */
PyObject *lock_files_close(PyObject *module, PyObject *args);   /* (fd) */

#endif
