/* Busy polling: look for an answer, or the next question, for a few microseconds before sleeping.
 *
 * A node on the same host answers in less time than it takes to put a thread to sleep and to wake
 * it, above all if an idle processor halts. So the waiting thread polls first, as a hypervisor does
 * before it halts a processor (Linux, Documentation/virt/kvm/halt-polling.rst). If polling mostly
 * finds nothing, because the owner is busy, loads, or needs this very processor, the thread sleeps
 * at once for a while, then tries again. Each connection learns this for itself, and so does a loop
 * thread that waits for the next question.
 */
#ifndef PEERAGE_SHELL_CONNECTION_BUSY_POLL_H
#define PEERAGE_SHELL_CONNECTION_BUSY_POLL_H

#include <poll.h>
#include <stdbool.h>
#include <stdint.h>

struct busy_poll {
    uint32_t max_ns;            /* how long to poll; 0: never */
    unsigned score;             /* up by one if a poll found something, down by four if not */
    unsigned rest;              /* how many of the next waits sleep without polling */
};

enum busy_poll_result { BUSY_POLL_SKIPPED, BUSY_POLL_FOUND, BUSY_POLL_EMPTY };

/* For a caller that polls by itself: until when, by clock_now_ns; 0: sleep at once. Afterwards it
 * reports whether it found something. */
uint64_t busy_poll_begin(struct busy_poll *);
enum busy_poll_result busy_poll_end(struct busy_poll *, bool found);

/* Call this before a poll() of the same descriptors that may sleep. Returns the result of poll() if
 * something was found, or 0. A signal does not interrupt it, so the caller has to check for signals
 * after BUSY_POLL_EMPTY. It polls for max_ns for each hop. */
int busy_poll_run(struct busy_poll *, unsigned hops, struct pollfd *, nfds_t count, enum busy_poll_result *);

#endif
