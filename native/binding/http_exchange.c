/* The type `Exchange`, which translates the steps of core/http/exchange.h and their results.
 *
 * A step is a tuple of the name of a method of python/peerage/http/_caching/steps.py,
 * its arguments, and whether it is awaited. The last step has None for a name.
 * No method here waits, or calls a function of the application.
 */
#include "http.h"

#include <sys/random.h>
#include <unistd.h>     /* getentropy, with musl */

#define TOKEN_BYTES 8u

struct exchange_object {
    PyObject_HEAD
    struct http_loan loan;
    struct http_request request;
    struct http_exchange *machine;
    enum http_step_kind awaited;
    bool has_token;
    uint8_t token[TOKEN_BYTES]; /* of the one entry that an exchange can make */
};

static struct {
    const char *text;
    bool is_awaited;
    PyObject *name;
} steps[HTTP_STEP_COUNT] = {
#define AWAITED(kind, method) [HTTP_STEP_##kind] = {method, true, NULL}
#define PLAIN(kind, method) [HTTP_STEP_##kind] = {method, false, NULL}
    AWAITED(LOOK, "look"),
    AWAITED(NAME, "name"),
    AWAITED(FIND, "find"),
    AWAITED(FIND_ANEW, "find_anew"),
    AWAITED(ASK, "ask"),
    AWAITED(ADOPT, "adopt"),
    AWAITED(AWAIT_LATE, "await_late"),
    AWAITED(FINISH, "finish"),
    PLAIN(FAIL, "fail"),
    PLAIN(RELEASE, "release"),
    AWAITED(DROP_COPIES, "drop_copies"),
    AWAITED(PREFER_REDIS, "prefer_redis"),
    PLAIN(DETACH, "detach"),
    AWAITED(JUDGE_FAILURE, "judge_failure"),
    AWAITED(GIVE_WAY, "give_way"),
    AWAITED(SEND, "send"),
    AWAITED(HEED_HEAD, "heed_head"),
    AWAITED(READ, "read"),
    AWAITED(HEED_BODY, "heed_body"),
    AWAITED(LEAVE, "leave"),
    PLAIN(FOLLOW, "follow"),
    AWAITED(HANG_UP, "hang_up"),
    AWAITED(CLOSE, "close"),
    PLAIN(ASK_FAILED, "ask_failed"),
    PLAIN(CHECK, "check"),
    AWAITED(INVALIDATE, "invalidate"),
    AWAITED(CONTRADICT, "contradict"),
    PLAIN(COUNT_FETCH, "count_fetch"),
    PLAIN(NOTE_HIDDEN, "note_hidden"),
    PLAIN(NOTE_STALE, "note_stale"),
    PLAIN(KEEP_COOKIES, "keep_cookies"),
    PLAIN(INFLATE, "inflate"),
    PLAIN(RAISE, "raise_error"),
};

static PyObject *details[HTTP_DETAIL_COUNT], *forwards[HTTP_FORWARD_COUNT];

/* Steps. */

static PyObject *reply_or_none(const struct http_reply *reply) { return reply ? http_tuple_of_reply(reply) : Py_NewRef(Py_None); }

static PyObject *pack_entry(struct exchange_object *self, const struct http_entry *entry, double stored_s)
{
    if (!entry->needs_token)
        return http_tuple_of_entry(entry, stored_s, entry->token);
    if (!self->has_token && getentropy(self->token, sizeof self->token) < 0)
        return PyErr_SetFromErrno(PyExc_OSError);
    self->has_token = true;
    return http_tuple_of_entry(entry, stored_s, span_of(self->token, sizeof self->token));
}

static PyObject *arguments_of(struct exchange_object *self, const struct http_step *s)
{
    switch (s->kind) {
    case HTTP_STEP_FIND:
    case HTTP_STEP_AWAIT_LATE:
        return Py_BuildValue("(N)", http_bytes_of(s->token));
    case HTTP_STEP_ASK:
        return Py_BuildValue("iNi", s->plan, http_bytes_of(s->token), s->purpose);
    case HTTP_STEP_FINISH:
        return Py_BuildValue("NdN", pack_entry(self, s->entry, s->seconds), s->seconds, http_bytes_of(s->etag));
    case HTTP_STEP_FAIL:
        return Py_BuildValue("NO", reply_or_none(s->reply), http_flag(s->is_shareable));
    case HTTP_STEP_DETACH:
        return PyTuple_Pack(1, (PyObject *)s->entry->source);
    case HTTP_STEP_SEND:
        return Py_BuildValue("NiOO", http_list_of(s->conditions), s->cause, http_flag(s->is_for_cache), http_flag(s->is_awaited));
    case HTTP_STEP_READ:
        return Py_BuildValue("NNOO", http_number_or_none(s->reading.length), http_number_or_none(s->reading.bytes_max),
                             http_flag(s->reading.needs_content), http_flag(s->reading.is_short));
    case HTTP_STEP_HEED_BODY:
        return PyTuple_Pack(1, http_flag(s->may_be_declared));
    case HTTP_STEP_LEAVE:
        return Py_BuildValue("iOOO", s->leaving.verdict, http_flag(s->leaving.is_aborted), http_flag(s->leaving.refunds),
                             http_flag(s->leaving.settles));
    case HTTP_STEP_CLOSE:
        return PyTuple_Pack(1, http_flag(s->sends_again));
    case HTTP_STEP_CHECK:
    case HTTP_STEP_INFLATE:
        return Py_BuildValue("(N)", reply_or_none(s->reply));
    case HTTP_STEP_INVALIDATE:
        return PyTuple_Pack(2, http_flag(s->has_succeeded), http_flag(s->is_flowing));
    case HTTP_STEP_CONTRADICT:
        return Py_BuildValue("(N)", http_bytes_of(s->etag));
    case HTTP_STEP_COUNT_FETCH:
        return PyTuple_Pack(5, http_flag(s->fetched.is_abandoned), http_flag(s->fetched.has_failed), http_flag(s->fetched.is_stored),
                            http_flag(s->fetched.is_new), details[s->fetched.unstored]);
    case HTTP_STEP_NOTE_STALE:
        return Py_BuildValue("dO", s->seconds, http_flag(s->is_shared));
    case HTTP_STEP_RAISE:
        return PyTuple_Pack(1, http_flag(s->is_shared));
    case HTTP_STEP_END:
        return Py_BuildValue("NiiON", reply_or_none(s->reply), s->ending.source, s->ending.outcome, forwards[s->ending.forward],
                             s->ending.refusal.bytes ? http_text_of(s->ending.refusal) : Py_NewRef(details[s->ending.detail]));
    default:
        return PyTuple_New(0);
    }
}

/* Return the next step. After an exception here, the caller must answer with `fail`. */
static PyObject *advance(struct exchange_object *self, const struct http_result *result)
{
    const struct http_step *step = http_exchange_next(self->machine, result);

    self->awaited = step->kind;
    if (self->loan.arena.failed) {
        self->loan.arena.failed = false;
        return PyErr_NoMemory();
    }
    PyObject *arguments = arguments_of(self, step), *name = step->kind == HTTP_STEP_END ? Py_None : steps[step->kind].name;
    PyObject *out = arguments ? PyTuple_Pack(3, name, arguments, http_flag(steps[step->kind].is_awaited)) : NULL;
    Py_XDECREF(arguments);
    return out;
}

/* Results. */

/* A result with room for its reply. */
struct result {
    struct http_result given;
    struct http_reply reply;
};

/* Converters for `O&`. */

static int read_flag(PyObject *object, void *out)
{
    int truth = PyObject_IsTrue(object);

    *(bool *)out = truth > 0;
    return truth >= 0;
}

#define FLAG(field) read_flag, &(field)

/* None, or (fault, is_unsent, is_cut_short). */
static int read_error(PyObject *object, void *out)
{
    struct http_error *error = out;
    int fault;

    if (object == Py_None)
        return true;
    if (!PyArg_ParseTuple(object, "iO&O&", &fault, FLAG(error->is_unsent), FLAG(error->is_cut_short)))
        return false;
    error->fault = fault == HTTP_FAULT_UPSTREAM || fault == HTTP_FAULT_LOCAL ? (enum http_fault)fault : HTTP_FAULT_OTHER;
    return true;
}

static bool take_found(struct exchange_object *self, PyObject *hit, struct result *r)
{
    return http_lend_found(&self->loan, hit, &self->request.terms, &r->given.found);
}

static bool take_reply(struct exchange_object *self, PyObject *reply, struct result *r)
{
    r->given.reply = reply == Py_None ? NULL : &r->reply;
    return reply == Py_None || http_lend_reply(&self->loan, reply, &r->reply);
}

static bool take_refusal(struct exchange_object *self, PyObject *reason, struct result *r)
{
    return !PyUnicode_GET_LENGTH(reason) ||
           (http_loan_keep(&self->loan, Py_NewRef(reason)) && http_lend_text(&self->loan, reason, &r->given.refusal));
}

static bool read_sent(struct exchange_object *self, PyObject *object, struct result *r)
{
    struct http_sending *sending = &r->given.sending;
    PyObject *reply, *refusal;

    if (!PyArg_ParseTuple(object, "OO&U|ddO&O&O&O&O&O&", &reply, read_error, &r->given.error, &refusal, &r->given.trip.sent_at,
                          &r->given.trip.arrived_at, FLAG(sending->can_read_ahead), FLAG(sending->can_flow), FLAG(sending->has_limits),
                          FLAG(sending->settles), FLAG(sending->has_predicate), FLAG(sending->is_graphql)))
        return false;
    if (reply == Py_None && !r->given.error.fault)
        return PyErr_Format(PyExc_TypeError, "a request has ended with nothing; pass a reply or an error");
    return take_reply(self, reply, r) && take_refusal(self, refusal, r);
}

static bool read_body(struct exchange_object *self, PyObject *object, struct result *r)
{
    PyObject *content;
    long long bytes_ahead;

    if (!PyArg_ParseTuple(object, "O&OLO&", FLAG(r->given.yes), &content, &bytes_ahead, read_error, &r->given.error))
        return false;
    r->given.bytes_ahead = bytes_ahead;
    r->given.reply = content == Py_None ? NULL : &r->reply;
    return content == Py_None || http_lend_body(&self->loan, content, &r->reply);
}

static bool comes_in_tuple(enum http_step_kind kind)
{
    return kind == HTTP_STEP_LOOK || kind == HTTP_STEP_ASK || kind == HTTP_STEP_JUDGE_FAILURE || kind == HTTP_STEP_SEND ||
           kind == HTTP_STEP_HEED_HEAD || kind == HTTP_STEP_READ || kind == HTTP_STEP_CHECK;
}

static bool read_result(struct exchange_object *self, PyObject *object, struct result *r)
{
    struct http_result *given = &r->given;
    PyObject *first, *second;

    if (comes_in_tuple(self->awaited) && !PyTuple_Check(object))
        return PyErr_Format(PyExc_TypeError, "the result of %s has the wrong type; pass a tuple", steps[self->awaited].text);
    switch (self->awaited) {
    case HTTP_STEP_LOOK:
        return PyArg_ParseTuple(object, "OO&O&O&", &first, FLAG(given->yes), FLAG(given->has_authorization), FLAG(given->has_only_redis)) &&
               take_found(self, first, r);
    case HTTP_STEP_FIND:
    case HTTP_STEP_FIND_ANEW:
    case HTTP_STEP_ADOPT:
    case HTTP_STEP_AWAIT_LATE:
        return take_found(self, object, r);
    case HTTP_STEP_ASK:
        return PyArg_ParseTuple(object, "OO&O&O&", &first, FLAG(given->yes), FLAG(given->is_repeat), FLAG(given->may_adopt)) &&
               take_found(self, first, r);
    case HTTP_STEP_JUDGE_FAILURE:
        return PyArg_ParseTuple(object, "O&O&OU", FLAG(given->yes), FLAG(given->may_repeat), &first, &second) &&
               take_reply(self, first, r) && take_refusal(self, second, r);
    case HTTP_STEP_SEND:
        return read_sent(self, object, r);
    case HTTP_STEP_HEED_HEAD:
        return PyArg_ParseTuple(object, "O&O&", FLAG(given->yes), FLAG(given->may_state_limit));
    case HTTP_STEP_READ:
        return read_body(self, object, r);
    case HTTP_STEP_CHECK:
        return PyArg_ParseTuple(object, "O&O&d", FLAG(given->yes), FLAG(given->has_signing_keys), &given->trip.arrived_at);
    case HTTP_STEP_INFLATE:
        return take_reply(self, object, r);
    case HTTP_STEP_ASK_FAILED:
        given->has_raised = object == Py_None;
        return read_flag(object, &given->yes);
    default:
        return read_flag(object, &given->yes);
    }
}

/* Exchange.resume(result) -> the next step. The first result is None, or that of `look` for a revalidation in the background. */
static PyObject *resume(struct exchange_object *self, PyObject *object)
{
    struct result r;

    r.given = (struct http_result){0};
    if (!read_result(self, object, &r))
        return NULL;
    return advance(self, &r.given);
}

/* Exchange.fail(enum http_trouble, was_sent) -> the next step */
static PyObject *fail(struct exchange_object *self, PyObject *args)
{
    struct http_result result = {0};
    int trouble;

    if (!PyArg_ParseTuple(args, "iO&", &trouble, FLAG(result.was_sent)))
        return NULL;
    bool is_error = trouble == HTTP_TROUBLE_OF_CACHE || trouble == HTTP_TROUBLE_ERROR;
    result.trouble = is_error ? (enum http_trouble)trouble : HTTP_TROUBLE_CANCELLED;
    self->loan.arena.failed = false;
    return advance(self, &result);
}

/* The request. */

static enum http_method method_of(PyObject *text)
{
    static const char *const names[] = {[HTTP_GET] = "GET", [HTTP_HEAD] = "HEAD", [HTTP_POST] = "POST"};
    enum http_method method = HTTP_GET;

    while (method < HTTP_OTHER_METHOD && PyUnicode_CompareWithASCIIString(text, names[method]))
        method++;
    return method;
}

/* `given` is (headers, terms, (ignored, max_body, obeys_callers, background, has_failed_function), is_streamed, is_hidden,
 * why its origin shares nothing, origin, URL). */
static bool read_read(struct exchange_object *self, PyObject *given)
{
    struct http_request *request = &self->request;
    struct http_options *options = &request->options;
    PyObject *headers, *unshared, *origin, *url, *bypassing;
    long long max_body;

    if (!http_loan_keep(&self->loan, Py_NewRef(given)) ||
        !PyArg_ParseTuple(given, "OO&(O&LO&O&O&)O&O&UUU", &headers, http_read_terms, &request->terms, http_read_ignored, &options->ignored,
                          &max_body, FLAG(options->obeys_callers), FLAG(options->background), FLAG(options->has_failed_function),
                          FLAG(request->is_streamed), FLAG(request->is_hidden), &unshared, &origin, &url) ||
        !http_lend_address(&self->loan, origin, url, request) ||
        PyContextVar_Get(state.bypassing, NULL, &bypassing) < 0)
        return false;
    request->is_bypassing = bypassing == Py_True;
    Py_XDECREF(bypassing);
    options->max_body = max_body;
    if (PyUnicode_GET_LENGTH(unshared))
        request->unshared = PyUnicode_Compare(unshared, details[HTTP_DETAIL_LOGIN]) ? HTTP_DETAIL_CHANGED_REQUEST : HTTP_DETAIL_LOGIN;
    return http_lend_head(&self->loan, headers, &request->head);
}

/* Exchange(enum http_role, method, invalidates, what `read_read` takes or None) */
static PyObject *exchange_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    PyObject *method, *read;
    bool invalidates;
    int role;

    (void)keywords;
    if (!PyArg_ParseTuple(args, "iUO&O", &role, &method, FLAG(invalidates), &read))
        return NULL;
    bool is_read = role == HTTP_ROLE_READ || role == HTTP_ROLE_UNSEEN;
    if (role < 0 || role > HTTP_ROLE_UNSEEN || (is_read && !PyTuple_Check(read)))
        return PyErr_Format(PyExc_TypeError, "the request is incomplete; pass a role, and a tuple for a read");
    struct exchange_object *self = (struct exchange_object *)type->tp_alloc(type, 0);
    if (!self)
        return NULL;
    self->request.role = (enum http_role)role;
    self->request.method = method_of(method);
    self->request.invalidates = invalidates;
    self->awaited = role == HTTP_ROLE_UNSEEN ? HTTP_STEP_LOOK : HTTP_STEP_END;
    self->machine = http_exchange_new(&self->request, &self->loan.arena);
    if (!self->machine)
        PyErr_NoMemory();
    if (!self->machine || (is_read && !read_read(self, read)))
        Py_CLEAR(self);
    return (PyObject *)self;
}

/* An exchange keeps only plain values, so it is never part of a cycle. */
static void exchange_dealloc(struct exchange_object *self)
{
    PyTypeObject *type = Py_TYPE(self);

    http_loan_end(&self->loan, NULL);
    type->tp_free(self);
    Py_DECREF(type);
}

/* One caller uses an exchange, and it touches no state of the binding. */
static PyMethodDef methods[] = {
    {"resume", METHOD_CAST(resume), METH_O, LOCKS_ITSELF},
    {"fail", METHOD_CAST(fail), METH_VARARGS, LOCKS_ITSELF},
    {NULL, NULL, 0, NULL},
};

static PyType_Slot slots[] = {{Py_tp_new, exchange_new}, {Py_tp_dealloc, exchange_dealloc}, {Py_tp_methods, methods}, {0, NULL}};
static PyType_Spec spec = {"peerage._native.Exchange", sizeof(struct exchange_object), 0, Py_TPFLAGS_DEFAULT, slots};

int http_exchange_add(PyObject *module)
{
    for (size_t i = 0; i < HTTP_STEP_END; i++) {
        if (!(steps[i].name = PyUnicode_InternFromString(steps[i].text)))
            return -1;
    }
    for (enum http_detail i = 0; i < HTTP_DETAIL_COUNT; i++) {
        if (!(details[i] = PyUnicode_InternFromString(http_detail_name(i))))
            return -1;
    }
    for (enum http_forward i = 0; i < HTTP_FORWARD_COUNT; i++) {
        if (!(forwards[i] = PyUnicode_InternFromString(http_forward_name(i))))
            return -1;
    }
    PyObject *names = PyTuple_New(HTTP_DETAIL_COUNT);
    for (Py_ssize_t i = 0; names && i < HTTP_DETAIL_COUNT; i++)
        PyTuple_SET_ITEM(names, i, Py_NewRef(details[i]));
    int rc = names ? PyModule_AddObjectRef(module, "HTTP_DETAILS", names) : -1;
    Py_XDECREF(names);
    return rc == 0 && type_add(module, &spec, "Exchange") ? 0 : -1;
}
