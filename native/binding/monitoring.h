/* Methods of Node with which Python finds out what the monitors show. None of them waits for another node. */
#ifndef PEERAGE_BINDING_MONITORING_H
#define PEERAGE_BINDING_MONITORING_H

#include "binding.h"

PyObject *monitoring_own_stats(struct node_object *self, PyObject *args);
PyObject *monitoring_is_awaited(struct node_object *self, PyObject *args);
PyObject *monitoring_has_client(PyObject *type, PyObject *unused);

#endif
