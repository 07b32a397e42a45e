/* The steps that find the key of a read, and look for its entry (see http_driver.h). docs/dev/HTTP.md has the keys. */
#include "http_driver.h"

#include <unistd.h>

#include "core/http/paths.h"
#include "shell/client/throttling.h"

#define GENERATION_FORMAT TEXT(".2")    /* the suffix of a generation with tags. Those of 0.13.0 have none */
#define UNLISTED_S 10.0  /* the lifetime of a generation that could not be listed, so 0.14.0's writes may miss it */

/* This process's store. */

PyObject *driver_peek(const struct front *front, struct span key, unsigned reading)
{
    struct lock_hold hold;

    lock_enter(&hold);
    struct native_node *native = node_enter(front->native);
    PyObject *hit = native ? answer_peek(native, key, reading) : NULL;
    if (native)
        node_leave(native);
    lock_leave(&hold);
    if (hit == state.miss)
        Py_SETREF(hit, Py_NewRef(Py_None));
    return hit;
}

/* Return the bytes in a Hit, borrowed, or NULL without an exception. */
static PyObject *text_in(PyObject *hit)
{
    PyObject *value = hit && Py_IS_TYPE(hit, state.hit) ? PyStructSequence_GetItem(hit, 0) : Py_None;

    return PyBytes_Check(value) ? value : NULL;
}

PyObject *driver_known_list(struct driver *x)
{
    const struct front *front = driver_front(x);
    PyObject *key = driver_site(x, SITE_LIST_KEY), *seen = lock_dict_item(front->lists, key);
    PyObject *hit = seen ? driver_peek(front, span_of_bytes(key), 0) : NULL, *value = text_in(hit);

    if (!seen || !value || !span_equal(span_of_bytes(value), span_of_bytes(PyTuple_GET_ITEM(seen, SEEN_VALUE))))
        Py_XSETREF(seen, PyErr_Occurred() ? NULL : Py_NewRef(Py_None));
    Py_XDECREF(hit);
    return seen;
}

int driver_is_mixed(const struct front *front)
{
    struct lock_hold hold;

    lock_enter(&hold);
    struct native_node *native = node_native(front->native);
    int is_mixed = native ? throttling_has_former_release(native->p) : -1;
    lock_leave(&hold);
    return is_mixed;
}

/* Whether the origin's list of caches has this named cache. If so, 0.14.0 has made its own generations there. */
enum listing { LISTING_FAILED = -1, UNLISTED, LISTED, LIST_UNKNOWN };

static enum listing listing_of(struct driver *x)
{
    PyObject *own = driver_front(x)->start_of_own, *seen = own ? driver_known_list(x) : NULL;
    int listing = !own ? UNLISTED : !seen ? LISTING_FAILED : seen == Py_None ? LIST_UNKNOWN : PySequence_Contains(PyTuple_GET_ITEM(seen, SEEN_LISTED), own);

    Py_XDECREF(seen);
    return (enum listing)listing;
}

/* The digest. */

static struct http_headers headers_to_key(struct driver *x)
{
    struct front *front = driver_front(x);
    struct http_headers headers = x->request.head.headers;

    if (http_has(&x->request.head, HTTP_AUTHORIZATION) && PyDict_Size(front->signatures)) {
        PyObject *signed_headers = PyObject_CallMethod((PyObject *)front, "headers_by_secret", "(O)", x);
        if (!signed_headers || !http_lend_headers(&x->loan, signed_headers, &headers))
            headers.count = 0;
        Py_XDECREF(signed_headers);
    }
    if (x->request.method == HTTP_POST)         /* the key covers the decoded body, whatever its compressed size */
        headers = http_headers_without(headers, &TEXT("content-length"), 1, &x->loan.arena);
    return http_keyed_headers(&front->options.ignored, headers, &x->loan.arena);
}

/* Return the secret and the context of the read's key, as a pair. */
static PyObject *context_of(struct driver *x)
{
    PyObject *settings = PyObject_GetAttr(driver_front(x)->node, http_state.settings);
    PyObject *secret = settings ? lock_dict_item(settings, http_state.secret) : NULL;
    int is_private = PyErr_Occurred() ? -1 : PyObject_IsTrue(PyTuple_GET_ITEM(x->held.route, ROUTE_TOKEN));
    PyObject *pid = is_private < 0 ? NULL : PyLong_FromLong(is_private ? getpid() : 0);
    PyObject *context = pid ? CALL_METHOD(x->held.front, context_for, secret ? secret : Py_None, x->held.route, x->held.origin, pid) : NULL;

    Py_XDECREF(pid);
    Py_XDECREF(secret);
    Py_XDECREF(settings);
    return context;
}

PyObject *driver_digest(struct driver *x, PyObject *context)
{
    struct http_key_parts parts = {.url = x->request.address.url, .keyed = x->keyed};
    uint8_t hex[HTTP_DIGEST_BYTES];
    struct span secret;

    if (!PyArg_Parse(context, "(y#y#)", &secret.at, &secret.bytes, &parts.context.at, &parts.context.bytes) ||
        !http_lend_text(&x->loan, x->held.method, &parts.method))
        return NULL;
    if (secret.bytes != HTTP_SECRET_BYTES)
        return PyErr_Format(PyExc_TypeError, "the secret has the wrong size; pass %u bytes", HTTP_SECRET_BYTES);
    if (PyBytes_GET_SIZE(x->held.body)) {
        PyObject *of_body = http_loan_keep(&x->loan, PyObject_CallMethod(x->held.front, "digest_of_body", "(O)", x));
        if (!of_body || !PyArg_Parse(of_body, "y#", &parts.body_digest.at, &parts.body_digest.bytes))
            return NULL;
    }
    if (x->held.tenant && !PyArg_Parse(x->held.tenant, "y#", &parts.tenant.at, &parts.tenant.bytes))
        return NULL;
    parts.secret = secret.at;
    http_digest(&parts, hex);
    return http_bytes_of(span_of(hex, sizeof hex));
}

/* The step LOOK. */

static PyObject *key_without_generations(const struct driver *x)
{
    return http_joined((struct span[]){driver_front(x)->start, TEXT("e"), span_of_bytes(x->held.digest)}, 3);
}

static PyObject *generation_key(const struct driver *x, struct span start, struct span path)
{
    return http_target_key(start, x->request.address.origin, path);
}

/* Set the key if this process has all its generations, and return its Hit, or None. */
static PyObject *look_in(struct driver *x, struct span start_of_generations)
{
    const struct front *front = driver_front(x);

    Py_XSETREF(x->held.key, key_without_generations(x));
    for (size_t i = 0; x->held.key && i < x->path_count; i++) {
        PyObject *key = generation_key(x, start_of_generations, x->paths[i]);
        PyObject *hit = key ? driver_peek(front, span_of_bytes(key), front->reading) : NULL, *generation = text_in(hit);
        if (generation && text_ends(span_of_bytes(generation), GENERATION_FORMAT))
            PyBytes_Concat(&x->held.key, generation);
        else
            Py_CLEAR(x->held.key);
        Py_XDECREF(hit);
        Py_XDECREF(key);
    }
    return x->held.key ? driver_peek(front, span_of_bytes(x->held.key), front->reading) : PyErr_Occurred() ? NULL : Py_NewRef(Py_None);
}

static PyObject *look_here(struct driver *x)
{
    const struct front *front = driver_front(x);
    int is_ready = driver_truth(CALL_PLAIN(driver_store(x), is_ready));

    if (is_ready <= 0)
        return is_ready < 0 ? NULL : Py_NewRef(Py_None);
    PyObject *hit = look_in(x, front->start_of_generations);
    enum listing listing = hit == Py_None ? listing_of(x) : UNLISTED;
    if (listing == LISTED)
        Py_SETREF(hit, look_in(x, span_of_bytes(front->start_of_own)));
    else if (listing == LIST_UNKNOWN)
        Py_CLEAR(x->held.key);
    else if (listing == LISTING_FAILED)
        Py_CLEAR(hit);
    return hit;
}

static int ask_node(const struct driver *x, PyObject *name) { return driver_truth(PyObject_GetAttr(driver_front(x)->node, name)); }

bool driver_note_look(struct driver *x, PyObject *hit)
{
    int has_peers = ask_node(x, http_state.enabled), has_only_redis = has_peers ? 0 : ask_node(x, http_state.has_redis);

    x->result.yes = x->held.key;
    x->result.has_only_redis = x->has_only_redis = has_only_redis > 0;
    for (size_t i = 0; i < x->keyed.count; i++)
        x->result.has_authorization |= x->keyed.at[i].value.bytes && span_equal(x->keyed.at[i].name, TEXT("authorization"));
    return has_peers >= 0 && has_only_redis >= 0 && http_lend_found(&x->loan, hit, &x->request.terms, &x->result.found);
}

static void look(struct driver *x)
{
    PyObject *shields = PyTuple_GET_ITEM(x->held.cover, COVER_SHIELDS);

    x->keyed = headers_to_key(x);
    if (PyErr_Occurred() || !driver_has_memory(x) || !(x->held.context = context_of(x)) || !(x->held.digest = driver_digest(x, x->held.context)))
        return;
    int is_collected = http_is_collected();
    if (is_collected < 0 || (is_collected && driver_truth(driver_call_steps(x, "depend", "()")) < 0))
        return;
    PyObject *hit = look_here(x);
    if (hit)
        driver_note_look(x, hit);
    Py_XDECREF(hit);
    /* Only the shield of a named origin has the option `timeout`, and that shield is the last one. */
    x->patience.cap_s = ((struct front *)PyTuple_GET_ITEM(shields, PyTuple_GET_SIZE(shields) - 1))->cap_s;
}

static int has_variation(const struct driver *x)
{
    PyObject *variation = PyObject_GetAttr(driver_front(x)->names, http_state.variation);
    int has = variation ? variation != Py_None : -1;

    Py_XDECREF(variation);
    return has;
}

bool driver_look(struct driver *x)
{
    BEGIN(IN_LOOKUP);
    if (has_variation(x) > 0) {
        AWAIT(PyObject_CallMethod(driver_store(x), "tenant", NULL));
        x->held.tenant = Py_NewRef(x->held.value);
    }
    if (!PyErr_Occurred())
        look(x);
    END;
}

/* The steps NAME and FIND_ANEW. */

static struct span tags_of(struct driver *x, bool is_mixed)
{
    struct span path = http_without_surrogates(&x->loan, x->paths[x->path_at]);

    return http_generation_tags(span_of_bytes(driver_site(x, SITE_TAG)), path, is_mixed, &x->loan.arena);
}

/* End the innermost load with a new generation, and leave that in `held.value`. */
static void finish_generation(struct driver *x, bool is_listed)
{
    const uint8_t *random = driver_random(x);
    int is_mixed = random ? driver_is_mixed(driver_front(x)) : -1;
    uint8_t hex[2 * RANDOM_BYTES];

    if (is_mixed < 0)
        return;
    text_write_hex(span_of(random, RANDOM_BYTES), hex);
    struct span tags = tags_of(x, is_mixed);
    if (!PyErr_Occurred() && driver_has_memory(x) && driver_take(x, http_joined((struct span[]){span_of(hex, sizeof hex), GENERATION_FORMAT}, 2)) &&
        x->held.value)
        driver_finish_small(x, x->held.value, is_listed || !is_mixed ? HTTP_STORED_S_MAX : UNLISTED_S, tags);
}

static bool make_generation(struct driver *x)
{
    BEGIN(IN_NEW_GENERATION);
    AWAIT(driver_known_list(x));
    if (x->held.value == Py_None)
        AWAIT(driver_call_steps(x, "is_listed", "()"));
    finish_generation(x, x->held.value != Py_False);
    END;
}

/* Leave the generation under `held.generation_key` in `held.value`. */
static bool load_generation(struct driver *x)
{
    BEGIN(IN_GENERATION);
    x->wait_began = driver_now();
    if (!driver_pose(x, (struct question){x->held.generation_key, .flags = PEERAGE_LOADS, .wait_s = http_fleet_s(&x->patience)}))
        RETURN;
    TRY(driver_question(x));
    if (text_in(x->held.value)) {
        Py_SETREF(x->held.value, Py_NewRef(text_in(x->held.value)));
    } else if (!PyErr_Occurred() && driver_open_load(x)) {
        TRY(make_generation(x));
        driver_close_load(x);
    }
    http_count_wait(&x->patience, driver_now() - x->wait_began);
    END;
}

/* Return the key of a *supplement*: a second generation for a path that has one from 0.13.0. Replacing the old
 * generation instead would discard the results of running fetches. */
static PyObject *key_of_supplement(struct driver *x, struct span generation)
{
    uint8_t *hex = arena_take(&x->loan.arena, generation.bytes, 2);

    if (!driver_has_memory(x))
        return NULL;
    text_write_hex(generation, hex);
    return generation_key(x, driver_front(x)->start_of_generations, span_of(hex, 2 * generation.bytes));
}

/* Append the generation in `held.value` to the new key, and set the key of its supplement if it needs one. */
static void append_generation(struct driver *x)
{
    struct span generation = span_of_bytes(x->held.value);
    bool is_former = !text_ends(generation, GENERATION_FORMAT);

    if (is_former && x->path_at == 0 && !x->held.new_former_generation)
        x->held.new_former_generation = Py_NewRef(x->held.value);
    Py_SETREF(x->held.generation_key, is_former ? key_of_supplement(x, generation) : NULL);
    if (!PyErr_Occurred())
        PyBytes_Concat(&x->held.new_key, x->held.value);
}

/* `held.value` has the generations that 0.14.0 has made in a named cache, or none. */
static void prefer_own_generations(struct driver *x)
{
    struct span own, first;

    if (!PyArg_Parse(x->held.value, "(y#y#)", &own.at, &own.bytes, &first.at, &first.bytes) || !own.bytes)
        return;
    Py_XSETREF(x->held.new_former_generation, first.bytes > GENERATION_BYTES ? http_bytes_of(text_until(first, first.bytes - GENERATION_BYTES)) : NULL);
    Py_SETREF(x->held.new_key, PyErr_Occurred() ? NULL : key_without_generations(x));
    if (x->held.new_key)
        PyBytes_ConcatAndDel(&x->held.new_key, http_bytes_of(own));
}

/* Make `held.new_key`, which is the read's key in the present generations of its paths. */
static bool make_key(struct driver *x)
{
    BEGIN(IN_KEY);
    Py_CLEAR(x->held.new_former_generation);
    Py_XSETREF(x->held.new_key, driver_know_timeouts(x) ? key_without_generations(x) : NULL);
    if (!x->held.new_key)
        RETURN;
    AWAIT(CALL_PLAIN(driver_store(x), is_ready));
    if (x->held.value == Py_False)
        AWAIT(PyObject_CallMethod(driver_store(x), "start", NULL));
    for (x->path_at = 0; x->path_at < x->path_count; x->path_at++) {
        UNWINDING(Py_XSETREF(x->held.generation_key, generation_key(x, driver_front(x)->start_of_generations, x->paths[x->path_at])));
        while (x->held.generation_key) {
            CALL(load_generation(x));
            UNWINDING(append_generation(x));
        }
    }
    if (listing_of(x) > UNLISTED) {
        AWAIT(driver_call_steps(x, "find_own_generations", "()"));
        prefer_own_generations(x);
    }
    END;
}

/* Log why the request is sent uncached. The exception stays pending. */
static void note_unavailable(struct driver *x)
{
    if (!PyErr_ExceptionMatches(state.error) || !errors_may_ignore())
        return;
    Py_XDECREF(driver_call_steps(x, "raise_unavailable", "(N)", driver_caught()));
}

bool driver_name(struct driver *x)
{
    BEGIN(IN_NAME);
    TRY(make_key(x));
    if (PyErr_Occurred()) {
        note_unavailable(x);
        RETURN;
    }
    Py_XSETREF(x->held.key, Py_NewRef(x->held.new_key));
    Py_XSETREF(x->held.former_generation, Py_XNewRef(x->held.new_former_generation));
    END;
}

bool driver_find_anew(struct driver *x)
{
    BEGIN(IN_FINDING_ANEW);
    TRY(make_key(x));
    if (PyErr_Occurred()) {
        driver_catches(state.error);
        RETURN;
    }
    AWAIT(driver_call_steps(x, "find", "(O)", x->held.new_key));
    http_lend_found(&x->loan, x->held.value, &x->request.terms, &x->result.found);
    END;
}

/* The step ADOPT. */

/* Prepare a request for the generation that 0.13.0 may have made in a named cache. That release lists no caches. */
static bool pose_for_former(struct driver *x)
{
    PyObject *key = generation_key(x, span_of_bytes(driver_front(x)->start_of_own), x->path);
    bool is_posed = key && driver_pose(x, (struct question){key, .flags = PEERAGE_SKIP_LOADS, .wait_s = http_fleet_s(&x->patience)});

    Py_XDECREF(key);
    return is_posed;
}

static PyObject *former_generation_in(PyObject *hit)
{
    PyObject *generation = text_in(hit);

    return Py_NewRef(generation && !text_ends(span_of_bytes(generation), GENERATION_FORMAT) ? generation : Py_None);
}

bool driver_adopt(struct driver *x)
{
    const struct front *front = driver_front(x);

    BEGIN(IN_ADOPTION);
    if (front->start_of_own) {
        x->wait_began = driver_now();
        if (!pose_for_former(x))
            RETURN;
        TRY(driver_question(x));
        http_count_wait(&x->patience, driver_now() - x->wait_began);
        UNWINDING(driver_catches(state.error));
        Py_XSETREF(x->held.value, former_generation_in(x->held.value));
    } else {
        Py_XSETREF(x->held.value, Py_NewRef(x->held.former_generation ? x->held.former_generation : Py_None));
    }
    if (x->held.value == Py_None && !front->options.has_failed_function)
        RETURN;
    AWAIT(driver_call_steps(x, "adopt", "(O)", x->held.value));
    http_lend_found(&x->loan, x->held.value, &x->request.terms, &x->result.found);
    END;
}
