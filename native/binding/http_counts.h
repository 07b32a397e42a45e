/* The counts of one origin, and its open fetches, for the monitors (core/http/counts.h has the rules).
 *
 * `Counts` and `Sending` are Python types, so that Python can keep them, but these functions run no Python code for an
 * ordinary request. Each takes the binding's lock itself. Python's methods have the same names.
 *
 *     SEND: http_sending_begin --> the throttles admit it: http_sending_sent --> a head comes: http_sending_head
 *                   \_______________________________\___________________________________________/
 *                                                   v
 *     COUNT_FETCH: http_sending_end --> END: http_counts_request
 *
 * A `Sending` tracks one fetch, and is not counted if it is freed before its end. If a call has reached another hook,
 * that hook counts it: skip `http_counts_request`, and call `http_sending_end` with `is_counted_elsewhere`.
 */
#ifndef PEERAGE_BINDING_HTTP_COUNTS_H
#define PEERAGE_BINDING_HTTP_COUNTS_H

#include "http.h"

int http_counts_add(PyObject *module);
int http_health_add(PyObject *module);  /* http_health.c, which http_counts_add calls */

/* Return whether an object is a `Counts`. The class `Origin` in http/_caching/origin_counts.py derives from that. */
bool http_counts_check(PyObject *);

/* Count a request whose exchange has ended. Returns -1 with an exception, which only a signal or log handler causes. */
int http_counts_request(PyObject *counts, const struct http_ending *);

/* Return a new `Sending` for a SEND step, or NULL with an exception. `model` is empty unless the request goes to one.
 * If the application traces, a fetch for the cache begins its span here, so the same task must end it. */
PyObject *http_sending_begin(PyObject *counts, struct span method, struct span model, const struct http_step *send);

/* Note that the request has left the throttles' queues, and is being sent. */
void http_sending_sent(PyObject *sending);

/* Note that the response's head has arrived. `is_stream` is the result of `http_is_event_stream` for that head. Before
 * Python reads ahead, it sets `Body.watcher` to the `Sending`, which then sees each wait for a part of the body. */
void http_sending_head(PyObject *sending, int status, bool is_stream);

struct http_sending_end {
    struct http_fetched fetched;        /* of the COUNT_FETCH step */
    PyObject *error;            /* borrowed, or NULL: the library's exception, the throttle's, or the trouble of an abandoned fetch */
    bool is_refused;            /* a throttle has raised `error` */
    bool is_limited;            /* the response is a rate limit */
    bool is_declared;           /* the option `failed` has returned true */
    bool is_flowing;            /* the caller gets a body that has not ended, and `Call.can_flow` is true or unknown */
    bool is_followed;           /* a FOLLOW, or an INVALIDATE with `is_flowing`, has come */
    bool is_counted_elsewhere;  /* `Call.has_reached_hook` */
    struct span url;            /* only for `fetched.is_new` */
};

/* What is left for Python to do after a fetch. An ordinary one leaves nothing. */
enum {
    HTTP_SEQUEL_FOLLOW = 1,     /* call `origin.follow(sending, call)`, before the hook hands the body over */
    HTTP_SEQUEL_HINT = 2,       /* call `origin.hints.note_unstored(why, patterns)`, or without a why `.note_new_key(url, keyed)` */
};

/* Count the fetch. Returns the bits of HTTP_SEQUEL_*, or -1 with an exception. A second call does nothing. */
int http_sending_end(PyObject *sending, const struct http_sending_end *);

#endif
