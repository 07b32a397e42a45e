/* The driver, which carries out the steps of core/http/exchange.h. It is the type `Exchange`, from which the `Call` of
 * each hook derives. So a request is one object, and one call of `run`.
 *
 *     hook --run--> driver <--> the exchange names each step
 *                     |-------> the engine: lookups, loads, deletes and throttles
 *                     |-------> the call: `send`, `arrived_body`, and what else only its library knows
 *                     \-------> `Steps` (python/peerage/http/_caching/steps.py): waits, users' functions, and rare rules
 *
 * A step is a routine (core/http/routines.h). If a Python function returns a coroutine, the routine AWAITs it. For a
 * sync caller that coroutine never suspends, so the driver runs it at once. For an async caller, `run` returns it, and
 * `Call.arun` passes its result to `resume` or `fail`. So the driver never blocks an event loop. Nor does it block
 * greenlets, because it asks the engine through a function that Python has chosen for this caller.
 *
 * A routine fails by ending with an exception. One caller at a time uses a driver, which runs without the binding's lock,
 * since it calls the application. It takes that lock for each use of the engine.
 */
#ifndef PEERAGE_BINDING_HTTP_DRIVER_H
#define PEERAGE_BINDING_HTTP_DRIVER_H

#include <stdatomic.h>

#include "core/http/front.h"
#include "core/http/routines.h"
#include "core/http/waits.h"
#include "http.h"

/* The type `Front` has the options of one shield. `Shield` in python/peerage/http/_shield_settings.py derives from it. */
struct front {
    PyObject_HEAD
    struct http_loan loan;      /* keeps all objects below alive */
    struct http_options options;
    struct http_lifetimes lifetimes;
    double cap_s;
    bool has_ttl_function, has_identity;
    atomic_bool has_fitted, has_counted_posts;
    PyObject *steps_type, *fetch_error;
    PyObject *unshared, *signatures, *slowest_s;        /* dicts of the process */

    /* Its cache. Without one, `node` is NULL. */
    PyObject *node, *names, *stores[2], *lists;
    struct node_object *native;
    PyObject *start_of_own;     /* the key prefix of the generations that 0.14.0 made in a named cache, or NULL */
    struct span start, start_of_generations;
    unsigned reading, asked_ttl_ms;
    Py_ssize_t small_bytes_max;
};

/* The items of the named tuples of Python that the driver reads. */
enum { COVER_SHIELDS, COVER_HELD, COVER_TURNS, COVER_ITEMS };
enum { SITE_COUNTS, SITE_LABEL, SITE_TAG, SITE_LIST_KEY, SITE_BIT, SITE_ITEMS };
enum { SEEN_VALUE, SEEN_LISTED, SEEN_STARTS, SEEN_CHANGED };
enum { ROUTE_HIDDEN_BY = 3, ROUTE_TOKEN, ROUTE_ITEMS = 6 };

enum driver_routine {
    IN_LOOKUP, IN_QUESTION, IN_ADOPTION, IN_ENTRY_LOAD, IN_NOTING_WAIT, IN_FINISH, IN_ETAG_NOTE,
    IN_NAME, IN_FINDING_ANEW, IN_KEY, IN_GENERATION, IN_NEW_GENERATION,
    IN_SEND, IN_SENDING, IN_READING, IN_INVALIDATION, IN_TURNS, IN_TURN, IN_GATE, IN_LEAVING, IN_PYTHON,
    DRIVER_ROUTINE_COUNT
};

#define OPEN_LOADS_MAX 3u       /* the loads of a successor, of its entry, and of an ETag's note */
#define RANDOM_BYTES 8u
#define GENERATION_BYTES (2 * RANDOM_BYTES + 2)

/* A load that this caller holds: it must produce the key's value for all waiters (request coalescing). */
struct open_load {
    PyObject *load;             /* the engine's Load. NULL: the load has ended, or its value won't be stored */
    PyObject *key;
    PyObject *links, *token;    /* its value of the context variable `chain`, and the token that resets `chain` */
};

/* The references that a driver owns. Each may be NULL. python/peerage/_native.pyi explains those that Python sees. */
struct driver_objects {
    PyObject *method, *url, *body, *origin;
    PyObject *headers, *route, *model, *turns, *steps;  /* these are made on demand */
    PyObject *cover, *front, *site;
    PyObject *tenant, *context, *digest, *key, *former_generation;
    PyObject *new_key, *new_former_generation, *generation_key;         /* while a key is being named */
    PyObject *asker, *question;         /* the function that asks the engine, and its latest arguments */
    PyObject *pending, *value;  /* the coroutine of an AWAIT, and then its result */
    PyObject *slots, *costs, *ticket;
    PyObject *sending, *opened_body, *content;
    PyObject *trouble, *cache_status, *shared_error;
    struct open_load loads[OPEN_LOADS_MAX];
};

enum driver_phase { DRIVER_NEW, DRIVER_DESCRIBED, DRIVER_RUNNING, DRIVER_WAITING, DRIVER_ENDED };

struct driver {
    PyObject_HEAD
    struct driver_objects held;
    struct http_loan loan;
    enum driver_phase phase;
    bool is_async, is_utf_8;
    bool is_dropped;            /* its coroutine is being closed, and may await nothing */
    uint8_t places[DRIVER_ROUTINE_COUNT];

    struct http_request request;
    struct span path;
    struct http_exchange *machine;
    const struct http_step *step;
    struct http_result result;
    struct http_reply lent;     /* a reply that `result` may point to */

    /* A read. */
    struct span paths[2];       /* the paths whose generations are in its key */
    size_t path_count, path_at;
    struct http_headers keyed;
    bool has_only_redis;
    size_t load_count;
    uint8_t note;               /* the last byte of the key of an ETag's note */
    uint8_t random[4 * RANDOM_BYTES];   /* random bytes: first its entry's token, then those for new generations */
    size_t random_used;

    /* Its timing. All timestamps are from `time.monotonic`, except `sent_at`. */
    struct http_patience patience;
    bool knows_timeouts, is_waiter;
    double waiter_since, asked_at, wait_began, queue_until, progress_at, sent_at;

    /* Its throttles. */
    struct http_sending limits;
    struct http_lateness lateness;
    Py_ssize_t turn_at, gate_at;

    /* Its latest fetch. Python sees these flags. */
    struct http_reply response;
    bool can_read_ahead, can_flow, may_be_stored, is_repeat, has_reached_hook, is_awaited, body_has_ended;
    bool was_sent, is_followed;
};

/* The names of the attributes that an ordinary request uses, interned. */
#define ATTRIBUTE_NAMES(X)                                                                                                  \
    X(_after_aexit) X(_after_exit) X(_await_turn) X(_claim) X(_enqueue_slot) X(_give_back) X(_pass_slot) X(_wait_for_turn)  \
    X(added_headers) X(arrived_body) X(asker) X(close) X(context_for) X(delete) X(enabled) X(finish) X(has_redis)           \
    X(is_as_keyed) X(is_async) X(is_ready) X(load_timeout) X(monotonic) X(read_route) X(secret) X(send) X(settings)         \
    X(site_of) X(time) X(timeouts_s) X(turns_of) X(unlimited_wait_s) X(variation)
#define DECLARE_NAME(name) PyObject *name;
extern struct driver_state {
    ATTRIBUTE_NAMES(DECLARE_NAME)
    PyObject *time_module, *collecting;
    PyTypeObject *manifest, *front_type, *driver_type;
} http_state;

/* Calls of Python. Each argument after the name is an object. */

#define CALL_METHOD(object, name, ...) \
    PyObject_VectorcallMethod(http_state.name, (PyObject *[]){(PyObject *)(object), __VA_ARGS__}, 1 + ARGUMENT_COUNT(__VA_ARGS__), NULL)
#define ARGUMENT_COUNT(...) (sizeof(PyObject *[]){NULL, __VA_ARGS__} / sizeof(PyObject *) - 1)
#define CALL_PLAIN(object, name) PyObject_CallMethodNoArgs((PyObject *)(object), http_state.name)

/* Store a Python function's result in `held.value`, awaiting it if needed. TRY_AWAIT continues after an exception. */
#define AWAIT_AT(number, returned)          \
    do {                                    \
        *place = (number);                  \
        if (!driver_take(x, returned))      \
            return false;                   \
        __attribute__((fallthrough));       \
    case (number):;                         \
    } while (0)
#define UNWINDING(statement)    \
    do {                        \
        statement;              \
        if (PyErr_Occurred())   \
            RETURN;             \
    } while (0)
#define TRY_AWAIT(returned) AWAIT_AT(__COUNTER__ + 1, returned)
#define AWAIT(returned) UNWINDING(TRY_AWAIT(returned))
#define CALL(routine) UNWINDING(TRY(routine))

/* An exception that is put aside, for code that must run in spite of it. */
struct aside {
    PyObject *type, *error, *traceback;
};

static inline struct aside driver_put_aside(void)
{
    struct aside a;

    PyErr_Fetch(&a.type, &a.error, &a.traceback);
    return a;
}

/* Set that exception again, in place of any later one. */
static inline void driver_take_back(struct aside a)
{
    if (a.type)
        PyErr_Restore(a.type, a.error, a.traceback);
}

static inline struct front *driver_front(const struct driver *x) { return (struct front *)x->held.front; }
static inline PyObject *driver_store(const struct driver *x) { return driver_front(x)->stores[x->is_async]; }
static inline PyObject *driver_site(const struct driver *x, int item) { return PyTuple_GET_ITEM(x->held.site, item); }

/* Unless they say otherwise, the functions below return false, NULL or -1 with an exception. Those that take only the
 * driver and are named after a step are routines. */

/* http_exchange.c and http_front.c */
int http_is_collected(void);                            /* whether a running cached function tracks dependencies */
int http_front_add(PyObject *module);

/* http_driver.c */
PyObject *driver_run(struct driver *, PyObject *cover);
PyObject *driver_resume(struct driver *, PyObject *result);
PyObject *driver_fail(struct driver *, PyObject *error);
void driver_abandon(struct driver *);                   /* end all open work, and keep any pending exception */
bool driver_take(struct driver *, PyObject *returned);  /* steals `returned`, which may be NULL. false: must wait */
int driver_truth(PyObject *returned);                   /* steals `returned` too */
bool driver_catches(PyObject *type);                    /* clear an exception of this class, unless it is an interruption */
PyObject *driver_caught(void);                          /* take the pending exception, with its traceback */
bool driver_has_memory(struct driver *);
double driver_clock(PyObject *name);                    /* Python's `time` or `monotonic`, which tests may have frozen */
static inline double driver_now(void) { return driver_clock(http_state.monotonic); }

/* http_requests.c */
PyObject *driver_describe(struct driver *, PyObject *const *args, Py_ssize_t count);
bool driver_sort(struct driver *);                      /* find its front and its role */
PyObject *driver_route(struct driver *);                /* borrowed */
PyObject *driver_model(struct driver *);                /* borrowed: a `str`, or None */
bool driver_know_timeouts(struct driver *);
bool driver_know_unshared(struct driver *);              /* update `request.unshared` */

/* http_lookups.c */
bool driver_look(struct driver *);
bool driver_name(struct driver *);
bool driver_find_anew(struct driver *);
bool driver_adopt(struct driver *);
bool driver_note_look(struct driver *, PyObject *hit_or_none);
PyObject *driver_digest(struct driver *, PyObject *context);
PyObject *driver_peek(const struct front *, struct span key, unsigned reading);         /* a Hit or None */
PyObject *driver_known_list(struct driver *);           /* a new reference to its `Seen`, or None if Python must read the list */
int driver_is_mixed(const struct front *);              /* whether the fleet has a worker of 0.14.0 */

/* http_loads.c. A *question* is a lookup request to the engine. `driver_question` leaves the answer in `held.value`: a
 * Hit, a Load, PASS for a load whose value won't be stored, or None. */
struct question {
    PyObject *key, *label;      /* the label may be NULL */
    unsigned flags;
    double wait_s, late_s;      /* a `wait_s` of 0 means no limit; a `late_s` of 0 means the node's default */
    struct span refused_token;
};

bool driver_pose(struct driver *, struct question);
bool driver_question(struct driver *);
bool driver_open_load(struct driver *);                 /* after any answer but a Hit */
int driver_finish_small(struct driver *, PyObject *value, double ttl_s, struct span tags);      /* 0: too large */
void driver_close_load(struct driver *);                /* release the innermost load, and keep any pending exception */
const uint8_t *driver_random(struct driver *);          /* RANDOM_BYTES */
bool driver_know_lateness(struct driver *);
bool driver_unnoted_wait_s(struct driver *, double *out);
bool driver_note_wait(struct driver *);
bool driver_ask(struct driver *);
bool driver_finish(struct driver *);
void driver_share_failure(struct driver *);

/* http_fetches.c */
bool driver_send(struct driver *);
bool driver_read(struct driver *);
int driver_is_as_keyed(struct driver *);
void driver_check(struct driver *);
void driver_count_fetch(struct driver *, struct http_fetched);

/* http_turns.c */
bool driver_know_turns(struct driver *);
bool driver_enter(struct driver *);                     /* after an exception, `turn_at` is the turn that has raised it */
bool driver_leave(struct driver *);

/* http_writes.c */
bool driver_invalidate(struct driver *);

/* http_steps.c */
PyObject *driver_call_steps(struct driver *, const char *name, const char *format, ...);        /* the format is of a tuple */
bool driver_step_in_python(struct driver *);
bool driver_take_failure(struct driver *, PyObject *reply, PyObject *refusal);
int driver_read_error(PyObject *, void *out);           /* a converter for `O&`, to a struct http_error */
int driver_read_flag(PyObject *, void *out);

#endif
