/* Timings: how long the latest timed calls of a decorated function took for their keys and copies.
 *
 * The diagnosis takes them from the time that a function saves (python/peerage/_monitoring/diagnosis/observer.py). A function
 * is timed only for a few calls at a time. For that time it has another entry point, so its other hits
 * read no clock and test no flag.
 */
#ifndef PEERAGE_BINDING_TIMINGS_H
#define PEERAGE_BINDING_TIMINGS_H

#include "binding.h"

#define TIMINGS_KEPT 32u
#define TIMINGS_MISSES_MAX 64u      /* the hits of some functions are Python's to find, so they all look like misses here */

struct timing_ring {
    uint64_t count;                 /* of all timings so far */
    float seconds[TIMINGS_KEPT];    /* the latest */
};

struct timings {
    unsigned hits_left, misses_left;        /* the timing ends when either is 0 */
    struct timing_ring keys;        /* of hits and misses */
    struct timing_ring copies;      /* of hits: the lookup, and the result's object */
};

uint64_t timings_now_ns(void);
/* Add the time since `began_ns` to the ring, and return the present time. */
uint64_t timings_add(struct timing_ring *, uint64_t began_ns);
/* Return a new tuple of two lists of seconds, those of keys and those of copies, or NULL with an exception. */
PyObject *timings_describe(const struct timings *);

#endif
