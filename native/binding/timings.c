/* See timings.h. */
#include "timings.h"

#include <time.h>

#define NS_PER_S 1000000000u

uint64_t timings_now_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec;
}

uint64_t timings_add(struct timing_ring *ring, uint64_t began_ns)
{
    uint64_t now_ns = timings_now_ns();

    ring->seconds[ring->count++ % TIMINGS_KEPT] = (float)(now_ns - began_ns) / (float)NS_PER_S;
    return now_ns;
}

static PyObject *list_of_ring(const struct timing_ring *ring)
{
    Py_ssize_t count = (Py_ssize_t)(ring->count < TIMINGS_KEPT ? ring->count : TIMINGS_KEPT);
    PyObject *list = PyList_New(count);

    for (Py_ssize_t i = 0; list && i < count; i++) {
        PyObject *seconds = PyFloat_FromDouble((double)ring->seconds[i]);
        if (seconds)
            PyList_SET_ITEM(list, i, seconds);
        else
            Py_CLEAR(list);
    }
    return list;
}

PyObject *timings_describe(const struct timings *timings)
{
    PyObject *keys = list_of_ring(&timings->keys);

    return keys ? Py_BuildValue("NN", keys, list_of_ring(&timings->copies)) : NULL;
}
