/* The step INVALIDATE (see http_driver.h).
 *
 * A write deletes the generations of its path and of those above it, in each cache that the fleet's list has. That takes
 * one request to the engine. python/peerage/http/_paths/generations.py takes over if anything must be read or changed
 * first: the list, further paths, a second fleet, or the run of a cached function. */
#include "http_driver.h"

#include "core/http/paths.h"

/* Append a key to `places`, the list of what to delete. This steals the reference to the key. */
static bool add_place(PyObject *places, PyObject *key)
{
    PyObject *place = key ? Py_BuildValue("Ny", key, "") : NULL;
    bool is_added = place && PyList_Append(places, place) == 0;

    Py_XDECREF(place);
    return is_added;
}

static bool add_path(struct driver *x, PyObject *places, PyObject *starts, struct span path)
{
    PyObject *digest = http_target_key(SPAN_NONE, x->request.address.origin, path);
    bool is_added = digest;

    for (Py_ssize_t i = 0; is_added && i < PyTuple_GET_SIZE(starts); i++)
        is_added = add_place(places, http_joined((struct span[]){span_of_bytes(PyTuple_GET_ITEM(starts, i)), span_of_bytes(digest)}, 2));
    Py_XDECREF(digest);
    return is_added;
}

/* List the keys to delete. `starts` has each listed cache's key prefix. The caller's own cache loses the path too. */
static PyObject *places_in(struct driver *x, PyObject *starts, bool with_above)
{
    PyObject *own = driver_front(x)->start_of_own, *places = PyList_New(0);
    struct span paths[HTTP_SPELLINGS_MAX];
    size_t count = http_spellings(x->path, with_above, paths, &x->loan.arena);
    int has_own = !places || !driver_has_memory(x) ? -1 : !own || PySequence_Contains(starts, own) > 0;
    bool is_whole = has_own > 0 || (has_own == 0 && add_place(places, http_target_key(span_of_bytes(own), x->request.address.origin, x->path)));

    for (size_t i = 0; is_whole && i < count; i++)
        is_whole = add_path(x, places, starts, paths[i]);
    if (!is_whole)
        Py_CLEAR(places);
    return places;
}

/* Return whether the list may lack the caller's cache although 0.14.0 uses it. A list from Redis may be outdated. */
static int doubts_list(const struct front *front)
{
    int has_peers = front->start_of_own ? driver_truth(PyObject_GetAttr(front->node, http_state.enabled)) : 1;

    return has_peers < 0 ? -1 : !has_peers ? 1 : front->start_of_own ? driver_is_mixed(front) : 0;
}

static bool is_simple(struct driver *x)
{
    return driver_front(x)->node && PyTuple_GET_SIZE(PyTuple_GET_ITEM(x->held.cover, COVER_SHIELDS)) == 1 && !x->step->is_flowing &&
           !http_write_may_reach_further(x->request.address.url, &x->request.head, &x->response.response.head) && http_is_collected() == 0 &&
           doubts_list(driver_front(x)) == 0;
}

/* Return the keys to delete, or None. A failed write does not invalidate the paths above it, because their stale
 * responses may be needed during an outage. Nor does a request to a model. */
static PyObject *places_of(struct driver *x)
{
    bool with_above = x->step->has_succeeded && driver_model(x) == Py_None;
    PyObject *seen = is_simple(x) ? driver_known_list(x) : PyErr_Occurred() ? NULL : Py_NewRef(Py_None);

    if (!seen || seen == Py_None)
        return seen;
    /* Before a write invalidates other paths, the adoption of 0.13.0's responses must have been stopped. */
    bool is_changed = PyLong_AsUnsignedLongLongMask(PyTuple_GET_ITEM(seen, SEEN_CHANGED)) & PyLong_AsUnsignedLongLongMask(driver_site(x, SITE_BIT));
    Py_SETREF(seen, with_above && !is_changed ? Py_NewRef(Py_None) : places_in(x, PyTuple_GET_ITEM(seen, SEEN_STARTS), with_above));
    return seen;
}

bool driver_invalidate(struct driver *x)
{
    BEGIN(IN_INVALIDATION);
    AWAIT(places_of(x));
    if (x->held.value != Py_None)
        AWAIT(CALL_METHOD(driver_store(x), delete, x->held.value, (PyObject *)x));
    if (x->held.value != Py_True) {
        AWAIT(driver_call_steps(x, "invalidate", "(OO)", http_flag(x->step->has_succeeded), http_flag(x->step->is_flowing)));
        x->is_followed |= x->step->is_flowing;
    }
    END;
}
