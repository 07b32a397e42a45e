/* Translates between Python and core/http, which has the rules of HTTP.
 *
 * A *header* is a tuple of two `bytes`, its name and its value. A library may also give texts, and a name with several values.
 */
#ifndef PEERAGE_BINDING_HTTP_H
#define PEERAGE_BINDING_HTTP_H

#include "binding.h"
#include "core/http/exchange.h"

static inline struct span span_of_bytes(PyObject *bytes) { return span_of(PyBytes_AS_STRING(bytes), (size_t)PyBytes_GET_SIZE(bytes)); }

static inline PyObject *http_flag(bool is_set) { return is_set ? Py_True : Py_False; }      /* borrowed */
static inline PyObject *http_number_or_none(int64_t n) { return n == HTTP_NO_NUMBER ? Py_NewRef(Py_None) : PyLong_FromLongLong(n); }

/* http_loans.c: a *loan* owns the objects and memory that the core's spans point into. A zeroed loan is empty. */
struct http_loan {
    struct arena arena;
    PyObject *owners;
};

PyObject *http_loan_keep(struct http_loan *, PyObject *);
/* Free a loan, and return a result, or MemoryError if the arena has failed. The result may be NULL. */
PyObject *http_loan_end(struct http_loan *, PyObject *result);
/* On failure, these return false and set an exception. A `str` is lent as UTF-8, and the caller must keep it alive. */
bool http_lend_text(struct http_loan *, PyObject *text, struct span *out);
bool http_lend_headers(struct http_loan *, PyObject *headers, struct http_headers *out);
enum { HTTP_LOWERED = 1, HTTP_IN_UTF_8 = 2 };   /* lower the names; encode a `str` as UTF-8 instead of Latin-1 */
bool http_lend_headers_as(struct http_loan *, PyObject *headers, unsigned how, struct http_headers *out);
struct http_headers http_lowered_headers(struct http_headers, struct arena *);
/* Return a text of `http_lend_text` with a question mark for each lone surrogate. An exception may be set afterwards. */
struct span http_without_surrogates(struct http_loan *, struct span text);
bool http_lend_head(struct http_loan *, PyObject *headers, struct http_head *out);
PyObject *http_text_of(struct span);
PyObject *http_bytes_of(struct span);
PyObject *http_joined(const struct span *parts, size_t count);          /* as `bytes` */
PyObject *http_list_of(struct http_headers);
/* Converters for `O&`, to a struct http_ignored and to a struct http_terms. */
int http_read_ignored(PyObject *, void *out);
int http_read_terms(PyObject *, void *out);

/* http_headers.c */
int http_headers_add(PyObject *module);
PyObject *http_lowered(struct span name);

/* http_rules.c. The first function sets a read's address and served HEADs. The caller must keep both `str` alive. */
bool http_lend_address(struct http_loan *, PyObject *origin, PyObject *url, struct http_request *out);
int http_rules_add(PyObject *module);

/* http_entries.c. A reply is (status, reason, version, headers, body), a head lacks the body, and an entry comes in a Hit. */
bool http_lend_body(struct http_loan *, PyObject *body, struct http_reply *out);
bool http_lend_reply(struct http_loan *, PyObject *reply, struct http_reply *out);
bool http_lend_own_head(struct http_loan *, PyObject *head, struct http_reply *out);
bool http_lend_found(struct http_loan *, PyObject *hit_or_none, const struct http_terms *, struct http_found *out);
PyObject *http_tuple_of_reply(const struct http_reply *);
PyObject *http_tuple_of_entry(const struct http_entry *, double stored_s, struct span token);

/* http_exchange.c; http_driver.h explains it */
int http_exchange_add(PyObject *module);

/* http_paths.c. The first function returns the `repr` of a tuple of one or two texts, as `bytes`. */
PyObject *http_spelled_tuple(const struct span *texts, size_t count);
PyObject *http_target_key(struct span start, struct span origin, struct span path);
int http_paths_add(PyObject *module);

#endif
