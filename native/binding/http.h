/* Translates between Python and core/http, which has the rules of HTTP.
 *
 * A *header* is a tuple of two `bytes`, its name and its value. Headers come in a list or a tuple.
 */
#ifndef PEERAGE_BINDING_HTTP_H
#define PEERAGE_BINDING_HTTP_H

#include "binding.h"
#include "core/http/exchange.h"

static inline struct span span_of_bytes(PyObject *bytes) { return span_of(PyBytes_AS_STRING(bytes), (size_t)PyBytes_GET_SIZE(bytes)); }

static inline PyObject *http_flag(bool is_set) { return is_set ? Py_True : Py_False; }      /* borrowed */
static inline PyObject *http_number_or_none(int64_t n) { return n == HTTP_NO_NUMBER ? Py_NewRef(Py_None) : PyLong_FromLongLong(n); }

/* http_loans.c: the objects and the memory that the core's spans point into. A zeroed loan is empty. */
struct http_loan {
    struct arena arena;
    PyObject *owners;
};

PyObject *http_loan_keep(struct http_loan *, PyObject *);
/* Free a loan, and return a result, or MemoryError if the arena has failed. The result may be NULL. */
PyObject *http_loan_end(struct http_loan *, PyObject *result);
/* These return false with an exception. The text of a `str` is in UTF-8, and its caller keeps the `str`. */
bool http_lend_text(struct http_loan *, PyObject *text, struct span *out);
bool http_lend_headers(struct http_loan *, PyObject *headers, struct http_headers *out);
bool http_lend_head(struct http_loan *, PyObject *headers, struct http_head *out);
PyObject *http_text_of(struct span);
PyObject *http_bytes_of(struct span);
PyObject *http_list_of(struct http_headers);
/* Converters for `O&`, to a struct http_ignored and to a struct http_terms. */
int http_read_ignored(PyObject *, void *out);
int http_read_terms(PyObject *, void *out);

/* http_headers.c */
int http_headers_add(PyObject *module);
PyObject *http_lowered(struct span name);

/* http_rules.c. The first function gives a read its address and the served HEADs of this process. Its caller keeps both `str`. */
bool http_lend_address(struct http_loan *, PyObject *origin, PyObject *url, struct http_request *out);
int http_rules_add(PyObject *module);

/* http_entries.c. A reply is a tuple with the fields of a Reply, and an entry comes in a Hit. */
bool http_lend_body(struct http_loan *, PyObject *body, struct http_reply *out);
bool http_lend_reply(struct http_loan *, PyObject *reply, struct http_reply *out);
bool http_lend_found(struct http_loan *, PyObject *hit_or_none, const struct http_terms *, struct http_found *out);
PyObject *http_tuple_of_reply(const struct http_reply *);
PyObject *http_tuple_of_entry(const struct http_entry *, double stored_s, struct span token);

/* http_exchange.c */
int http_exchange_add(PyObject *module);

/* http_hits.c */
int http_hits_add(PyObject *module);

/* http_paths.c */
int http_paths_add(PyObject *module);

#endif
