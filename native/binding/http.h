/* Makes the key of an HTTP request, finds its fresh response in one call, and lists the paths that a write invalidates.
 * python/peerage/http has the rules.
 *
 * A *header* is a tuple of two `bytes`, its name and its value. Headers come in a list or a tuple.
 */
#ifndef PEERAGE_BINDING_HTTP_H
#define PEERAGE_BINDING_HTTP_H

#include "binding.h"

/* http_headers.c */
int http_headers_add(PyObject *module);
/* Return a list of the headers that are part of a key, in the order of their names. `rules[name]` is True for those,
 * False for the others, or a function that returns the part of the value which counts. */
PyObject *http_headers_keyed(PyObject *headers, PyObject *rules);

static inline struct span span_of_bytes(PyObject *bytes) { return span_of(PyBytes_AS_STRING(bytes), (size_t)PyBytes_GET_SIZE(bytes)); }
static inline struct span header_name(PyObject *header) { return span_of_bytes(PyTuple_GET_ITEM(header, 0)); }
static inline struct span header_value(PyObject *header) { return span_of_bytes(PyTuple_GET_ITEM(header, 1)); }

/* http_hits.c */
int http_hits_add(PyObject *module);

/* http_paths.c */
int http_paths_add(PyObject *module);

#endif
