/* Gives Python the functions of shell/system/lock_file.h, with which the host arbiter locks files. They raise OSError. */
#ifndef PEERAGE_BINDING_LOCK_FILES_H
#define PEERAGE_BINDING_LOCK_FILES_H

#include "binding.h"

PyObject *lock_files_open(PyObject *module, PyObject *args);    /* (path, flags) -> fd */
PyObject *lock_files_set(PyObject *module, PyObject *args);     /* (fd, type, offset, bytes, waits) */
PyObject *lock_files_close(PyObject *module, PyObject *args);   /* (fd) */

#endif
