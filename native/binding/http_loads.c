/* The steps that ask for a load and end it (see http_driver.h). A miss makes three loads: that of its path's generation,
 * that of its entry, and that of its ETag's note. */
#include "http_driver.h"

#include <math.h>
#include <sodium.h>
#include <sys/random.h>
#include <unistd.h>     /* getentropy, with musl */

#define UNCOUNTED ":"           /* the label which tells the owner not to count a miss (core/store/tallies.h) */
#define LOAD_TIMEOUT_S 10.0     /* the default of that setting */
#define WAITED_S_MIN 0.1        /* a load granted after this long was first held by another caller */

enum load_item { LOAD_ID, LOAD_CHAIN, LOAD_IS_RELIEF = 9 };

/* Requests to the engine. */

bool driver_pose(struct driver *x, struct question q)
{
    const struct front *front = driver_front(x);
    PyObject *label = q.label ? Py_NewRef(q.label) : PyBytes_FromString(q.flags & PEERAGE_LOADS ? UNCOUNTED : "");

    Py_XSETREF(x->held.question, Py_BuildValue("OyNIiIIIIyN", q.key, "", label, front->asked_ttl_ms, 0, http_wait_ms(q.late_s), http_wait_ms(q.wait_s),
                                               q.flags & PEERAGE_FRESH ? q.flags : q.flags | PEERAGE_RESULT, front->reading, "",
                                               http_bytes_of(q.refused_token)));
    return x->held.question;
}

static bool is_hit(PyObject *answer) { return Py_IS_TYPE(answer, state.hit); }
static bool is_load(PyObject *answer) { return Py_IS_TYPE(answer, state.load); }

/* Return whether an answer is usable as it is. Python interprets large values, errors and rare answers. */
static bool is_plain(PyObject *answer)
{
    return is_load(answer) || (is_hit(answer) && !Py_IS_TYPE(PyStructSequence_GetItem(answer, 0), http_state.manifest));
}

static bool offers_load(const struct driver *x) { return PyLong_AsUnsignedLongMask(PyTuple_GET_ITEM(x->held.question, 7)) & PEERAGE_LOADS; }

static PyObject *send_question(struct driver *x)
{
    if (!x->held.asker)
        x->held.asker = CALL_PLAIN(driver_store(x), asker);
    PyObject *answer = x->held.asker ? PyObject_Call(x->held.asker, x->held.question, NULL) : NULL;
    return !answer && driver_catches(state.errors[-PEERAGE_E_CLOSED]) ? Py_NewRef(state.pass) : answer;
}

bool driver_question(struct driver *x)
{
    BEGIN(IN_QUESTION);
    AWAIT(send_question(x));
    if (x->held.value == state.miss && !offers_load(x))
        Py_SETREF(x->held.value, Py_NewRef(Py_None));
    else if (!is_plain(x->held.value))
        AWAIT(PyObject_CallMethod(driver_store(x), "read", "OO", x->held.question, x->held.value));
    END;
}

/* Open loads. */

static struct open_load *innermost(struct driver *x)
{
    assert(x->load_count);
    return &x->held.loads[x->load_count - 1];
}

bool driver_open_load(struct driver *x)
{
    if (is_hit(x->held.value))
        return PyErr_Format(PyExc_TypeError, "a key of peerage.http has a value of the wrong type");
    assert(x->load_count < OPEN_LOADS_MAX);
    x->held.loads[x->load_count++] = (struct open_load){
        .load = is_load(x->held.value) ? Py_NewRef(x->held.value) : NULL,
        .key = Py_NewRef(PyTuple_GET_ITEM(x->held.question, 0)),
    };
    return true;
}

/* Make requests during a load carry the load's key, so that a nested request for the same key does not deadlock. */
static void enter_chain(struct open_load *open)
{
    open->links = PySequence_List(PyStructSequence_GetItem(open->load, LOAD_CHAIN));
    open->token = open->links ? PyContextVar_Set(state.chain, open->links) : NULL;
}

/* Undo `enter_chain`. Empty the links too, because a task that began during the load has a copy of the context. A
 * dropped coroutine may be closed in another context, where there is nothing to reset. */
static void leave_chain(struct open_load *open)
{
    if (PyList_SetSlice(open->links, 0, PY_SSIZE_T_MAX, NULL) < 0 || PyContextVar_Reset(state.chain, open->token) < 0)
        PyErr_Clear();
}

void driver_close_load(struct driver *x)
{
    struct open_load open = *innermost(x);
    struct aside pending = driver_put_aside();

    x->held.loads[--x->load_count] = (struct open_load){0};
    if (open.token)
        leave_chain(&open);
    if (open.load)
        Py_XDECREF(PyObject_CallMethod((PyObject *)driver_front(x)->native, "lose", "(O)", PyStructSequence_GetItem(open.load, LOAD_ID)));
    PyErr_Clear();
    Py_XDECREF(open.load);
    Py_XDECREF(open.key);
    Py_XDECREF(open.links);
    Py_XDECREF(open.token);
    driver_take_back(pending);
}

/* End the innermost load with a list of items, whose reference this steals. The list may be NULL. */
static bool finish_with(struct driver *x, PyObject *items)
{
    struct open_load *open = innermost(x);
    PyObject *done = items ? CALL_METHOD(driver_front(x)->native, finish, PyStructSequence_GetItem(open->load, LOAD_ID), items) : NULL;

    Py_XDECREF(items);
    if (!done)
        return false;
    Py_DECREF(done);
    Py_CLEAR(open->load);
    return true;
}

int driver_finish_small(struct driver *x, PyObject *value, double ttl_s, struct span tags)
{
    struct value_rules rules = {.what = "a value", .bytes_max = driver_front(x)->small_bytes_max};
    struct lock_hold hold;
    PyObject *content;

    if (!innermost(x)->load)
        return 1;
    lock_enter(&hold);
    int type = value_encode(value, &rules, &content);
    lock_leave(&hold);
    if (type < 0)
        return driver_catches(state.errors[-PEERAGE_E_TOO_BIG]) ? 0 : -1;
    unsigned long long ttl_ms = (unsigned long long)fmax(ceil(ttl_s * 1000), 0);
    return finish_with(x, Py_BuildValue("[(yiNKiN)]", "", type, content, ttl_ms, 0, http_bytes_of(tags))) ? 1 : -1;
}

/* One system call gives a request all its random bytes. The first are its entry's token. */
static bool draw_random(struct driver *x)
{
    size_t kept = x->random_used ? RANDOM_BYTES : 0;

    if (getentropy(x->random + kept, sizeof x->random - kept) < 0)
        return PyErr_SetFromErrno(PyExc_OSError);
    x->random_used = RANDOM_BYTES;
    return true;
}

const uint8_t *driver_random(struct driver *x)
{
    if ((!x->random_used || x->random_used == sizeof x->random) && !draw_random(x))
        return NULL;
    x->random_used += RANDOM_BYTES;
    return x->random + x->random_used - RANDOM_BYTES;
}

/* Waits for other callers' fetches. */

static double seconds_in(PyObject *dict, PyObject *key)
{
    PyObject *found = dict ? lock_dict_item(dict, key) : NULL;
    double seconds = found && found != Py_None ? PyFloat_AsDouble(found) : 0;

    Py_XDECREF(found);
    return seconds;
}

bool driver_know_lateness(struct driver *x)
{
    const struct front *front = driver_front(x);
    PyObject *settings = driver_know_timeouts(x) && driver_know_turns(x) ? PyObject_GetAttr(front->node, http_state.settings) : NULL;
    double load_timeout_s = seconds_in(settings, http_state.load_timeout);

    Py_XDECREF(settings);
    if (PyErr_Occurred())
        return false;
    x->lateness.load_timeout_s = load_timeout_s != 0 ? load_timeout_s : LOAD_TIMEOUT_S;
    x->lateness.slowest_s = seconds_in(front->slowest_s, x->held.origin);
    return !PyErr_Occurred();
}

static bool become_waiter(struct driver *x)
{
    if (x->is_waiter)
        return true;
    if (!driver_know_timeouts(x) || !driver_know_turns(x))
        return false;
    x->is_waiter = true;
    x->waiter_since = driver_now() - x->patience.waited_s;
    return true;
}

/* Set `out` to this caller's total wait if another caller's fetch may have caused part of it, and otherwise to 0. */
bool driver_unnoted_wait_s(struct driver *x, double *out)
{
    bool has_waited = x->is_waiter;

    if (!become_waiter(x))
        return false;
    double total_s = has_waited ? driver_now() - x->waiter_since : 0;
    *out = http_has_unnoted_wait(&x->patience, total_s) ? total_s : 0;
    return true;
}

bool driver_note_wait(struct driver *x)
{
    double total_s;

    BEGIN(IN_NOTING_WAIT);
    if (driver_unnoted_wait_s(x, &total_s) && total_s > 0)
        AWAIT(driver_call_steps(x, "note_wait", "()"));
    END;
}

/* The step ASK. */

static bool waits_for_no_fetch(enum http_plan plan) { return plan == HTTP_PLAN_REFRESH || plan == HTTP_PLAN_SERVE_STALE; }

static bool pose_for_entry(struct driver *x)
{
    const struct http_step *step = x->step;
    struct question q = {.flags = PEERAGE_LOADS, .late_s = http_late_s(&x->patience, &x->lateness), .wait_s = http_waiting_s(&x->patience)};

    if (waits_for_no_fetch(step->plan)) {
        q.flags |= step->plan == HTTP_PLAN_REFRESH ? PEERAGE_FRESH : PEERAGE_SKIP_LOADS;
        q.wait_s = http_fleet_s(&x->patience);
    } else if (q.wait_s <= 0) {
        return errors_raise(PEERAGE_E_TIMEOUT, NULL);
    }
    if (step->purpose == HTTP_FOR_SUCCESSOR) {
        q.key = PyObject_CallMethod(driver_store(x), "successor_key", "ON", x->held.key, http_bytes_of(step->token));
    } else {
        q.key = Py_NewRef(x->held.key);
        q.refused_token = step->token;
        q.label = step->purpose == HTTP_FOR_FETCH ? driver_site(x, SITE_LABEL) : NULL;
        x->asked_at = driver_now();
    }
    bool is_posed = q.key && driver_pose(x, q);
    Py_XDECREF(q.key);
    return is_posed;
}

/* Return whether a load has come to us from a late fetch. Redis does not say why a wait has ended. */
static bool follows_late_fetch(struct driver *x)
{
    PyObject *load = innermost(x)->load;

    return (load && PyStructSequence_GetItem(load, LOAD_IS_RELIEF) == Py_True) || (x->has_only_redis && driver_now() - x->asked_at > WAITED_S_MIN);
}

static void take_answer(struct driver *x)
{
    const struct front *front = driver_front(x);
    PyObject *answer = x->held.value;
    bool is_ours = is_load(answer) || answer == state.pass;

    if (is_ours && driver_open_load(x) && is_load(answer))
        enter_chain(innermost(x));
    if (x->step->purpose == HTTP_FOR_FETCH)
        x->is_repeat = is_ours && x->step->plan != HTTP_PLAN_REFRESH && follows_late_fetch(x);
    x->result.yes = is_ours;
    x->result.is_repeat = x->is_repeat;
    x->result.may_adopt = x->held.former_generation || front->start_of_own || front->options.has_failed_function;
    if (is_hit(answer))
        http_lend_found(&x->loan, answer, &x->request.terms, &x->result.found);
}

bool driver_ask(struct driver *x)
{
    enum http_plan plan = x->step->plan;

    BEGIN(IN_ENTRY_LOAD);
    if (plan == HTTP_PLAN_SERVE_STALE || plan == HTTP_PLAN_REVALIDATE)
        CALL(driver_note_wait(x));
    if (!become_waiter(x) || !driver_know_lateness(x) || !pose_for_entry(x))
        RETURN;
    TRY(driver_question(x));
    if (driver_catches(state.errors[-PEERAGE_E_TIMEOUT])) {
        if (waits_for_no_fetch(plan))   /* a LoadTimeout would blame another caller's fetch */
            PyErr_SetString(state.error, "the other workers have not answered in time");
        else
            TRY_AWAIT(driver_call_steps(x, "wait_on", "(O)", x->held.question));
    }
    if (PyErr_Occurred())
        RETURN;
    UNWINDING(take_answer(x));
    if (x->result.yes && plan == HTTP_PLAN_REFRESH && x->request.options.has_failed_function)
        AWAIT(driver_call_steps(x, "take_unjudged", "()"));     /* so that the older entry can't replace this answer */
    END;
}

/* The steps FINISH and FAIL. */

/* Return the key of a note of the URL's ETags (python/peerage/http/_caching/contradictions.py). */
static PyObject *key_of_note(struct driver *x)
{
    struct span key = span_of_bytes(x->held.key), secret = span_of_bytes(PyTuple_GET_ITEM(x->held.context, 0));
    struct span generation = x->held.former_generation ? span_of_bytes(x->held.former_generation) : text_from(key, key.bytes - GENERATION_BYTES);
    PyObject *spelled = http_spelled_tuple(&x->request.address.url, 1);
    uint8_t digest[HTTP_DIGEST_BYTES / 2], hex[HTTP_DIGEST_BYTES];

    if (!spelled)
        return NULL;
    crypto_generichash(digest, sizeof digest, span_of_bytes(spelled).at, span_of_bytes(spelled).bytes, secret.at, secret.bytes);
    Py_DECREF(spelled);
    text_write_hex(span_of(digest, sizeof digest), hex);
    return http_joined((struct span[]){driver_front(x)->start, TEXT("n"), span_of(hex, sizeof hex), generation, span_of(&x->note, 1)}, 5);
}

/* Return this process's copy of the note as a Hit. Without a copy, prepare a request for it, and return None. */
static PyObject *look_for_note(struct driver *x)
{
    const struct front *front = driver_front(x);
    PyObject *key = key_of_note(x), *hit = key ? driver_peek(front, span_of_bytes(key), front->reading) : NULL;

    if (hit == Py_None && !driver_pose(x, (struct question){key, .flags = PEERAGE_LOADS, .wait_s = HTTP_LOOKUP_S_MIN}))
        Py_CLEAR(hit);
    Py_XDECREF(key);
    return hit;
}

static void store_note(struct driver *x)
{
    driver_open_load(x);
    PyObject *etag = http_bytes_of(x->step->etag);
    if (etag)
        driver_finish_small(x, etag, HTTP_STORED_S_MAX, SPAN_NONE);
    Py_XDECREF(etag);
    driver_close_load(x);
}

static bool notes(PyObject *hit, struct span etag)
{
    PyObject *text = PyStructSequence_GetItem(hit, 0);

    return PyBytes_Check(text) && span_equal(span_of_bytes(text), etag);
}

/* Note 1 has the first ETag that was stored for a URL, and note 2 the first one that has differed from that. */
static bool note_etag(struct driver *x)
{
    BEGIN(IN_ETAG_NOTE);
    for (x->note = '1'; x->note <= '2'; x->note++) {
        AWAIT(look_for_note(x));
        if (x->held.value == Py_None)
            CALL(driver_question(x));
        if (!is_hit(x->held.value)) {
            store_note(x);
            break;
        }
        if (notes(x->held.value, x->step->etag))
            break;
    }
    END;
}

static PyObject *pack_entry(struct driver *x)
{
    const struct http_entry *entry = x->step->entry;

    if (entry->needs_token && !x->random_used && !draw_random(x))
        return NULL;
    return http_tuple_of_entry(entry, x->step->seconds, entry->needs_token ? span_of(x->random, RANDOM_BYTES) : entry->token);
}

bool driver_finish(struct driver *x)
{
    BEGIN(IN_FINISH);
    if (x->step->etag.bytes) {
        TRY(note_etag(x));
        UNWINDING(driver_catches(state.error));
    }
    AWAIT(pack_entry(x));
    if (driver_finish_small(x, x->held.value, x->step->seconds, SPAN_NONE) == 0) {
        AWAIT(PyObject_CallMethod(driver_store(x), "large_items", "OOOd", innermost(x)->key, innermost(x)->load, x->held.value, x->step->seconds));
        finish_with(x, Py_NewRef(x->held.value));
    }
    if (!PyErr_Occurred())
        driver_close_load(x);
    END;
}

void driver_share_failure(struct driver *x)
{
    struct open_load *open = innermost(x);
    int is_as_keyed = driver_is_as_keyed(x);

    if (is_as_keyed < 0)
        return;
    if (open->load) {
        PyObject *reply = x->step->reply ? http_tuple_of_reply(x->step->reply) : Py_NewRef(Py_None);
        if (driver_truth(driver_call_steps(x, "fail", "(ONO)", open->load, reply, http_flag(is_as_keyed && x->step->is_shareable))) < 0)
            return;
        Py_CLEAR(open->load);
    }
    driver_close_load(x);
}
