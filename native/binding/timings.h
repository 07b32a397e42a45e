/* Timings: how long the latest timed calls of a decorated function took to build their keys and copy their results.
 *
 * The diagnosis subtracts these from the time that caching saves (python/peerage/_monitoring/diagnosis/observer.py). A
 * function is timed only for a few calls at a time. It uses a separate entry point meanwhile, so its untimed hits read
 * no clock and test no flag.
 */
#ifndef PEERAGE_BINDING_TIMINGS_H
#define PEERAGE_BINDING_TIMINGS_H

#include "binding.h"

#define TIMINGS_KEPT 32u
#define TIMINGS_MISSES_MAX 64u      /* for some functions Python finds the hits, so all calls look like misses here */

struct timing_ring {
    uint64_t count;                 /* how many timings have been added so far */
    float seconds[TIMINGS_KEPT];    /* the latest timings */
};

struct timings {
    unsigned hits_left, misses_left;        /* the timing ends when either is 0 */
    struct timing_ring keys;        /* the time to build the key, for hits and misses */
    struct timing_ring copies;      /* the time of a hit's lookup, and of creating the result's object */
};

uint64_t timings_now_ns(void);
/* Add the time since `began_ns` to the ring, and return the current time. */
uint64_t timings_add(struct timing_ring *, uint64_t began_ns);
/* Return a new tuple of two lists of seconds, those of keys and those of copies, or NULL with an exception. */
PyObject *timings_describe(const struct timings *);

#endif
