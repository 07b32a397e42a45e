/* Enters and leaves the throttles of a request (see http_driver.h).
 *
 * python/peerage/http/_sending/turns.py plans one *turn* for each declared throttle, with a *gate* for each throttle
 * that the turn enters. throttling.py there waits out pauses, charges costs, and leaves after a failure or a stream. */
#include "http_driver.h"

#include <math.h>

#include "shell/client/throttling.h"

enum { TURN_GATES, TURN_NATIVE, TURN_IS_PREPARED, TURN_WAIT_S, TURN_HAS_LIMITS, TURN_IS_SCARCE, TURN_IS_PRICED, TURN_SETTLES, TURN_HAS_PREDICATE };
enum { GATE_THROTTLE, GATE_HAS_BREAKER, GATE_IS_SPARED, GATE_IS_LIMITED, GATE_SUCCEEDED_AT };
enum { SLOT_GATE, SLOT_TICKET };

static bool has(PyObject *tuple, int flag) { return PyTuple_GET_ITEM(tuple, flag) == Py_True; }
static PyObject *turn_of(const struct driver *x) { return PyTuple_GET_ITEM(x->held.turns, x->turn_at); }
static PyObject *gates_of(const struct driver *x) { return PyTuple_GET_ITEM(turn_of(x), TURN_GATES); }
static PyObject *gate_of(const struct driver *x) { return PyTuple_GET_ITEM(gates_of(x), x->gate_at); }
static PyObject *throttle_of(const struct driver *x) { return PyTuple_GET_ITEM(gate_of(x), GATE_THROTTLE); }

/* Find the request's turns. A cover caches them by model, unless they depend on anything else. */
bool driver_know_turns(struct driver *x)
{
    PyObject *model = x->held.turns ? NULL : driver_model(x);

    if (!model)
        return x->held.turns;
    x->held.turns = lock_dict_item(PyTuple_GET_ITEM(x->held.cover, COVER_TURNS), model);
    if (!x->held.turns && (PyErr_Occurred() || !(x->held.turns = CALL_METHOD(x->held.cover, turns_of, (PyObject *)x))))
        return false;
    for (Py_ssize_t i = 0; i < PyTuple_GET_SIZE(x->held.turns); i++) {
        PyObject *turn = PyTuple_GET_ITEM(x->held.turns, i);
        x->limits.has_limits |= has(turn, TURN_HAS_LIMITS);
        x->limits.settles |= has(turn, TURN_SETTLES);
        x->limits.has_predicate |= has(turn, TURN_HAS_PREDICATE);
        x->lateness.is_scarce |= has(turn, TURN_IS_SCARCE);
        x->lateness.queues_s += PyFloat_AS_DOUBLE(PyTuple_GET_ITEM(turn, TURN_WAIT_S));
    }
    return true;
}

/* Entering. */

/* Make `held.ticket` a slot of the present gate. */
static void keep_slot(struct driver *x)
{
    if (!x->held.slots)
        x->held.slots = PyList_New(0);
    PyObject *slot = x->held.slots ? PyTuple_Pack(2, gate_of(x), x->held.ticket) : NULL;
    if (slot)
        PyList_Append(x->held.slots, slot);
    Py_XDECREF(slot);
    Py_CLEAR(x->held.ticket);
}

static void abandon_ticket(struct driver *x)
{
    struct aside pending = driver_put_aside();

    Py_XDECREF(PyObject_CallMethod(throttle_of(x), "_abandon", "(O)", x->held.ticket));
    Py_CLEAR(x->held.ticket);
    driver_take_back(pending);
}

static PyObject *join_queue(struct driver *x)
{
    double wait_s = http_queue_s(&x->patience, x->queue_until - x->wait_began, HTTP_QUEUE_SHARE);
    PyObject *wait_ms = PyLong_FromLongLong(wait_s * 1000 > (double)THROTTLE_TIME_MS_MAX ? -1 : (long long)ceil(wait_s * 1000));
    PyObject *cost = x->held.costs ? Py_NewRef(PyTuple_GET_ITEM(x->held.costs, x->gate_at)) : PyLong_FromLong(1);
    PyObject *ticket = wait_ms && cost ? CALL_METHOD(throttle_of(x), _enqueue_slot, wait_ms, cost, PyTuple_GET_ITEM(gate_of(x), GATE_HAS_BREAKER)) : NULL;

    Py_XDECREF(wait_ms);
    Py_XDECREF(cost);
    return ticket;
}

static bool pass_gate(struct driver *x)
{
    BEGIN(IN_GATE);
    x->wait_began = driver_now();
    UNWINDING(x->held.ticket = join_queue(x));
    TRY_AWAIT(CALL_METHOD(throttle_of(x), _claim, x->held.ticket));
    if (x->held.value && x->held.value != Py_True) {
        TRY_AWAIT(PyObject_CallMethodOneArg(throttle_of(x), x->is_async ? http_state._await_turn : http_state._wait_for_turn, x->held.ticket));
        http_count_wait(&x->patience, driver_now() - x->wait_began);
    }
    if (PyErr_Occurred())
        abandon_ticket(x);
    else
        keep_slot(x);
    END;
}

static bool has_pauses(const struct driver *x)
{
    struct lock_hold hold;

    lock_enter(&hold);
    struct native_node *native = node_native((struct node_object *)PyTuple_GET_ITEM(turn_of(x), TURN_NATIVE));
    bool has_any = native && throttling_has_pauses(native->p);
    lock_leave(&hold);
    return has_any;
}

/* Try the fast path into a throttle without limits. Returns false if the request must take the normal path, because
 * something is paused or the decider (the member that keeps the queues) must be asked. */
static bool pass_freely(struct driver *x)
{
    x->gate_at = 0;
    x->held.ticket = CALL_PLAIN(throttle_of(x), _pass_slot);
    if (x->held.ticket == Py_None) {
        Py_CLEAR(x->held.ticket);
        return false;
    }
    if (x->held.ticket)
        keep_slot(x);
    return true;
}

/* Enter one turn's gates. A grant updates this worker's copy of the pauses, so the request checks for pauses again once
 * it has its slots. */
static bool take_turn(struct driver *x)
{
    BEGIN(IN_TURN);
    AWAIT(PyObject_CallNoArgs(PyTuple_GET_ITEM(turn_of(x), TURN_IS_PREPARED)));
    if (x->held.value == Py_False)
        AWAIT(driver_call_steps(x, "prepare", "(O)", turn_of(x)));
    else if (!has(turn_of(x), TURN_HAS_LIMITS) && pass_freely(x))
        RETURN;
    if (!driver_know_timeouts(x))
        RETURN;
    UNWINDING(Py_XSETREF(x->held.costs, has(turn_of(x), TURN_IS_PRICED) ? driver_call_steps(x, "costs_of", "(O)", turn_of(x)) : NULL));
    x->queue_until = driver_now() + PyFloat_AS_DOUBLE(PyTuple_GET_ITEM(turn_of(x), TURN_WAIT_S));
    do {
        if (has_pauses(x))      /* a paused request must not use up another request's turn */
            AWAIT(driver_call_steps(x, "await_pauses", "(Od)", turn_of(x), x->queue_until));
        for (x->gate_at = 0; !PyErr_Occurred() && x->gate_at < PyTuple_GET_SIZE(gates_of(x)); x->gate_at++)
            TRY(pass_gate(x));
        if (PyErr_Occurred() || !has_pauses(x))
            RETURN;
        AWAIT(driver_call_steps(x, "keeps_slots", "(Od)", turn_of(x), x->queue_until));
    } while (x->held.value == Py_False);
    END;
}

bool driver_enter(struct driver *x)
{
    BEGIN(IN_TURNS);
    for (x->turn_at = 0; x->turn_at < PyTuple_GET_SIZE(x->held.turns); x->turn_at++)
        CALL(take_turn(x));
    END;
}

/* The step LEAVE. */

static bool is_plain_leaving(const struct http_leaving *leaving)
{
    return leaving->verdict == HTTP_SUCCEEDED && !leaving->is_aborted && !leaving->refunds && !leaving->settles;
}

static bool note_success(PyObject *gate)
{
    PyObject *succeeded_at = PyTuple_GET_ITEM(gate, GATE_SUCCEEDED_AT), *now = succeeded_at == Py_None ? NULL : PyFloat_FromDouble(driver_now());

    return now ? PyList_SetItem(succeeded_at, 0, now) == 0 : succeeded_at == Py_None;
}

/* Release the last slot after a success. Return None, or the wait for the decider to learn of the release. */
static PyObject *give_back_last(struct driver *x)
{
    Py_ssize_t last = PyList_GET_SIZE(x->held.slots) - 1;
    PyObject *slot = Py_NewRef(PyList_GET_ITEM(x->held.slots, last)), *gate = PyTuple_GET_ITEM(slot, SLOT_GATE);
    PyObject *throttle = PyTuple_GET_ITEM(gate, GATE_THROTTLE), *out = NULL;
    PyObject *outcome = PyLong_FromLong(has(gate, GATE_IS_SPARED) ? THROTTLE_ABANDONED : THROTTLE_SUCCEEDED);

    if (outcome && PyList_SetSlice(x->held.slots, last, last + 1, NULL) == 0 && note_success(gate))
        out = CALL_METHOD(throttle, _give_back, PyTuple_GET_ITEM(slot, SLOT_TICKET), outcome, PyTuple_GET_ITEM(gate, GATE_IS_LIMITED));
    if (out == Py_True)
        Py_SETREF(out, x->is_async ? CALL_METHOD(throttle, _after_aexit, Py_True) : CALL_PLAIN(throttle, _after_exit));
    Py_XDECREF(outcome);
    Py_DECREF(slot);
    return out;
}

/* Leave the throttles. The narrowest is left last, because waiting for its release to arrive covers the others too. */
bool driver_leave(struct driver *x)
{
    const struct http_leaving *leaving = &x->step->leaving;

    BEGIN(IN_LEAVING);
    if (x->held.turns && !is_plain_leaving(leaving)) {
        AWAIT(driver_call_steps(x, "end_turns", "(iOOO)", leaving->verdict, http_flag(leaving->is_aborted), http_flag(leaving->refunds),
                                http_flag(leaving->settles)));
    }
    while (x->held.slots && PyList_GET_SIZE(x->held.slots))
        AWAIT(give_back_last(x));
    END;
}
