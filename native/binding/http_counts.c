/* See http_counts.h. The methods of `Counts` that this file calls are those of `Origin` in http/_caching/origin_counts.py. */
#include "http_counts.h"

#include <math.h>
#include <structmember.h>

#include "core/http/counts.h"
#include "timings.h"

struct counts_object {
    PyObject_HEAD
    PyObject *clock;            /* for tests: a function that takes the place of the monotonic clock, or NULL */
    unsigned fork_count;
    struct http_counts counts;
};

struct sending_object {
    PyObject_HEAD
    struct counts_object *counts;
    PyObject *span;             /* of OpenTelemetry, or NULL */
    bool has_ended;
    struct http_counted fetch;
};

static PyTypeObject *counts_type, *sending_type;
static PyObject *tracing, *text_tracer;

static double now_s(const struct counts_object *self)
{
    if (!self->clock)
        return (double)timings_now_ns() / 1e9;
    PyObject *time = PyObject_CallNoArgs(self->clock);
    double seconds = time ? PyFloat_AsDouble(time) : -1;
    Py_XDECREF(time);
    if (PyErr_Occurred())
        PyErr_WriteUnraisable(self->clock);
    return seconds;
}

/* Return the counts of this process. */
static struct http_counts *counts_of(struct counts_object *self)
{
    if (self->fork_count != peerage_fork_count) {
        self->fork_count = peerage_fork_count;
        http_counts_reset_in_child(&self->counts);
    }
    return &self->counts;
}

/* Drop the result of a call, and return -1 if there is none. */
static int check_call(PyObject *result)
{
    Py_XDECREF(result);
    return result ? 0 : -1;
}

static PyObject *text_of(struct span text) { return PyUnicode_DecodeUTF8((const char *)text.at, (Py_ssize_t)text.bytes, "replace"); }

/* The interface for the exchange. */

bool http_counts_check(PyObject *object) { return PyObject_TypeCheck(object, counts_type); }

int http_counts_request(PyObject *counts, const struct http_ending *ending)
{
    struct counts_object *self = (struct counts_object *)counts;
    double at_s = ending->outcome < HTTP_OUTCOME_ANSWERED ? 0 : now_s(self);    /* a hit reads no clock */
    struct lock_hold hold;

    lock_enter(&hold);
    const struct http_tally *passed = http_counts_add_request(counts_of(self), ending, at_s);
    int rc = passed ? check_call(PyObject_CallMethod(counts, "note_passed", "s#", passed->reason, (Py_ssize_t)passed->reason_bytes)) : 0;
    lock_leave(&hold);
    return rc;
}

static int begin_span(struct sending_object *self)
{
    PyObject *tracer = tracing ? PyObject_GetAttr(tracing, text_tracer) : Py_NewRef(Py_None);
    bool is_traced = tracer != Py_None;

    if (check_call(tracer) < 0)
        return -1;
    if (is_traced)
        self->span = PyObject_CallMethod((PyObject *)self->counts, "begin_span", NULL);
    return is_traced && !self->span ? -1 : 0;
}

PyObject *http_sending_begin(PyObject *counts, struct span method, struct span model, const struct http_step *send)
{
    struct sending_object *self = PyObject_New(struct sending_object, sending_type);
    struct lock_hold hold;

    if (!self)
        return NULL;
    self->counts = (struct counts_object *)Py_NewRef(counts);
    self->span = NULL;
    self->has_ended = false;
    double at_s = now_s(self->counts);
    lock_enter(&hold);
    http_counts_begin(counts_of(self->counts), &self->fetch, method, model, send, at_s);
    lock_leave(&hold);
    if (send->is_for_cache && begin_span(self) < 0)
        Py_CLEAR(self);
    return (PyObject *)self;
}

void http_sending_sent(PyObject *sending)
{
    struct sending_object *self = (struct sending_object *)sending;
    double at_s = now_s(self->counts);
    struct lock_hold hold;

    lock_enter(&hold);
    http_counted_send(&self->fetch, at_s);
    lock_leave(&hold);
}

void http_sending_head(PyObject *sending, int status, bool is_stream)
{
    struct sending_object *self = (struct sending_object *)sending;
    double at_s = now_s(self->counts);
    struct lock_hold hold;

    lock_enter(&hold);
    http_counted_take_head(&self->fetch, status, is_stream, at_s);
    lock_leave(&hold);
}

/* Return a new text that names why a fetch has failed or was refused. It is empty for any other fetch. */
static PyObject *note_cause(struct sending_object *self, const struct http_sending_end *end)
{
    PyObject *counts = (PyObject *)self->counts, *error = end->error ? end->error : Py_None;
    bool has_failed = self->fetch.is_sent && end->fetched.has_failed && !end->fetched.is_abandoned;

    if (end->is_counted_elsewhere || !(end->is_refused || has_failed))
        return PyUnicode_New(0, 0);
    if (end->is_refused)
        return PyObject_CallMethod(counts, "note_refusal", "(O)", error);
    return PyObject_CallMethod(counts, "note_failure", "OiOO", error, self->fetch.status, http_flag(end->is_limited), http_flag(end->is_declared));
}

static int count_fetch(struct sending_object *self, const struct http_sending_end *end)
{
    struct http_counted_end counted = {.fetched = end->fetched, .is_refused = end->is_refused && !end->is_counted_elsewhere, .url = end->url};
    PyObject *cause = note_cause(self, end);
    Py_ssize_t bytes = 0;
    const char *text = cause ? PyUnicode_AsUTF8AndSize(cause, &bytes) : NULL;
    double at_s = text ? now_s(self->counts) : 0;
    struct lock_hold hold;
    int sequel = -1;

    lock_enter(&hold);
    if (text) {
        counted.cause = span_of(text, (size_t)bytes);
        self->fetch.is_sent &= !end->is_counted_elsewhere;
        sequel = http_counts_end(counts_of(self->counts), &self->fetch, &counted, at_s) ? HTTP_SEQUEL_HINT : 0;
    } else {
        http_open_drop(&self->fetch.open);
    }
    lock_leave(&hold);
    Py_XDECREF(cause);
    return sequel;
}

int http_sending_end(PyObject *sending, const struct http_sending_end *end)
{
    struct sending_object *self = (struct sending_object *)sending;

    if (self->has_ended)
        return 0;
    self->has_ended = true;
    int sequel = count_fetch(self, end);
    if (sequel < 0)
        return -1;
    if (self->span) {
        PyObject *error = end->fetched.is_abandoned && end->error ? end->error : Py_None;
        PyObject *result = PyObject_CallMethod((PyObject *)self->counts, "end_span", "OO", self->span, error);
        Py_CLEAR(self->span);
        if (check_call(result) < 0)
            return -1;
    }
    bool is_flowing = end->is_flowing && !end->fetched.has_failed && !end->fetched.is_abandoned;
    return http_counted_needs_following(&self->fetch, is_flowing, end->is_followed) ? sequel | HTTP_SEQUEL_FOLLOW : sequel;
}

/* The methods of `Sending`. */

static enum http_detail detail_named(const char *name)
{
    enum http_detail detail = HTTP_DETAIL_COUNT - 1;

    while (detail && strcmp(http_detail_name(detail), name))
        detail--;
    return detail;
}

static PyObject *sent(PyObject *self, PyObject *unused)
{
    (void)unused;
    http_sending_sent(self);
    Py_RETURN_NONE;
}

/* head(status, is_stream) */
static PyObject *head(PyObject *self, PyObject *args)
{
    int status, is_stream;

    if (!PyArg_ParseTuple(args, "ip", &status, &is_stream))
        return NULL;
    http_sending_head(self, status, is_stream);
    Py_RETURN_NONE;
}

/* end(*, the fields of `struct http_sending_end` and of its `fetched`) -> the bits of HTTP_SEQUEL_* */
static PyObject *end(PyObject *self, PyObject *args, PyObject *keywords)
{
    static char *names[] = {"is_abandoned", "has_failed", "is_stored", "is_new", "is_refused", "is_limited", "is_declared",
                            "is_flowing", "is_followed", "is_counted_elsewhere", "unstored", "url", "error", NULL};
    int flags[10] = {0};
    const char *unstored = "";
    PyObject *error = Py_None, *url = NULL;

    if (!PyArg_ParseTupleAndKeywords(args, keywords, "|$ppppppppppsSO", names, &flags[0], &flags[1], &flags[2], &flags[3], &flags[4],
                                     &flags[5], &flags[6], &flags[7], &flags[8], &flags[9], &unstored, &url, &error))
        return NULL;
    struct http_sending_end given = {
        .fetched = {.is_abandoned = flags[0], .has_failed = flags[1], .is_stored = flags[2], .is_new = flags[3],
                    .unstored = detail_named(unstored)},
        .is_refused = flags[4], .is_limited = flags[5], .is_declared = flags[6],
        .is_flowing = flags[7], .is_followed = flags[8], .is_counted_elsewhere = flags[9],
        .url = url ? span_of_bytes(url) : SPAN_NONE,
        .error = error == Py_None ? NULL : error,
    };
    int sequel = http_sending_end(self, &given);
    return sequel < 0 ? NULL : PyLong_FromLong(sequel);
}

static PyObject *follow(struct sending_object *self, PyObject *unused)
{
    double at_s = now_s(self->counts);

    (void)unused;
    http_counts_follow(counts_of(self->counts), &self->fetch, at_s);
    Py_RETURN_NONE;
}

/* note_reading(is_reading), as that of a `Watcher` */
static PyObject *note_reading(struct sending_object *self, PyObject *const *args, Py_ssize_t count, PyObject *names)
{
    if (count + (names ? PyTuple_GET_SIZE(names) : 0) != 1)
        return PyErr_Format(PyExc_TypeError, "note_reading has the wrong arguments; pass is_reading");
    http_counted_read(&self->fetch, args[0] == Py_True, now_s(self->counts));
    Py_RETURN_NONE;
}

static PyObject *note_part(struct sending_object *self, PyObject *part)
{
    int has_content = PyObject_IsTrue(part);

    if (has_content > 0)
        http_open_hear(&self->fetch.open, now_s(self->counts));
    return has_content < 0 ? NULL : Py_NewRef(Py_None);
}

/* end_body(is_whole, failure) */
static PyObject *end_body(struct sending_object *self, PyObject *args)
{
    const char *failure;
    int is_whole;

    if (!PyArg_ParseTuple(args, "ps", &is_whole, &failure))
        return NULL;
    double at_s = now_s(self->counts);
    http_counts_end_body(counts_of(self->counts), &self->fetch, is_whole, span_text(failure), at_s);
    Py_RETURN_NONE;
}

static void sending_dealloc(struct sending_object *self)
{
    PyTypeObject *type = Py_TYPE(self);
    struct lock_hold hold;

    lock_enter(&hold);
    http_open_drop(&self->fetch.open);
    lock_leave(&hold);
    Py_XDECREF(self->span);
    Py_DECREF(self->counts);
    type->tp_free(self);
    Py_DECREF(type);
}

static PyMethodDef sending_methods[] = {
    {"sent", sent, METH_NOARGS, LOCKS_ITSELF},
    {"head", head, METH_VARARGS, LOCKS_ITSELF},
    {"end", METHOD_CAST(end), METH_VARARGS | METH_KEYWORDS, LOCKS_ITSELF},
    {"follow", METHOD_CAST(follow), METH_NOARGS, NULL},
    {"note_reading", METHOD_CAST(note_reading), METH_FASTCALL | METH_KEYWORDS, NULL},
    {"note_part", METHOD_CAST(note_part), METH_O, NULL},
    {"end_body", METHOD_CAST(end_body), METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

/* The methods of `Counts` that count. */

/* request(enum http_outcome, forward, detail or refusal, has_raised) */
static PyObject *request(PyObject *self, PyObject *args)
{
    const char *forward, *detail;
    int outcome, has_raised;

    if (!PyArg_ParseTuple(args, "issp", &outcome, &forward, &detail, &has_raised))
        return NULL;
    if (outcome < 0 || outcome > HTTP_OUTCOME_CANCELLED)
        return PyErr_Format(PyExc_ValueError, "%d is no outcome; pass one of enum http_outcome", outcome);
    struct http_ending ending = {.outcome = (enum http_outcome)outcome, .source = has_raised ? HTTP_FROM_TROUBLE : HTTP_FROM_CACHE};
    for (enum http_forward i = 1; *forward && i < HTTP_FORWARD_COUNT; i++) {
        if (!strcmp(http_forward_name(i), forward))
            ending.forward = i;
    }
    if (*detail && !(ending.detail = detail_named(detail)))
        ending.refusal = span_text(detail);
    return http_counts_request(self, &ending) < 0 ? NULL : Py_NewRef(Py_None);
}

/* begin(method, model, enum http_cause, is_for_cache) -> Sending. The first two are bytes. */
static PyObject *begin(PyObject *self, PyObject *args)
{
    PyObject *method, *model;
    int cause, is_for_cache;

    if (!PyArg_ParseTuple(args, "SSip", &method, &model, &cause, &is_for_cache))
        return NULL;
    if (cause < 0 || cause > HTTP_CAUSE_NOT_SHARED)
        return PyErr_Format(PyExc_ValueError, "%d is no cause; pass one of enum http_cause", cause);
    struct http_step send = {.cause = (enum http_cause)cause, .is_for_cache = is_for_cache};
    return http_sending_begin(self, span_of_bytes(method), span_of_bytes(model), &send);
}

static PyObject *reset(struct counts_object *self, PyObject *unused)
{
    (void)unused;
    http_counts_reset(counts_of(self));
    Py_RETURN_NONE;
}

/* The methods of `Counts` that report. _monitoring/diagnosis/traffic.py and http_health.c read their results. */

#define COUNT(n) ((unsigned long long)(n))

static double rounded(double seconds) { return round(seconds * 1000) / 1000; }
static PyObject *ago_or_none(double at_s, double now) { return isinf(at_s) ? Py_NewRef(Py_None) : PyFloat_FromDouble(rounded(now - at_s)); }

/* Append a new item, which may be NULL, to a list. After an error, free the list and set it to NULL. */
static void append(PyObject **list, PyObject *item)
{
    if (!item || PyList_Append(*list, item) < 0)
        Py_CLEAR(*list);
    Py_XDECREF(item);
}

static PyObject *list_unstored(const struct http_totals *t)
{
    PyObject *list = PyList_New(0);

    for (enum http_detail i = 0; list && i < HTTP_DETAIL_COUNT; i++) {
        if (t->unstored[i])
            append(&list, Py_BuildValue("sK", http_detail_name(i), COUNT(t->unstored[i])));
    }
    return list;
}

static PyObject *totals(struct counts_object *self, PyObject *unused)
{
    double now = now_s(self);
    const struct http_totals *t = &counts_of(self)->totals;

    (void)unused;
    return Py_BuildValue("KKKKKKKdNK(KKd)KKNO", COUNT(t->hits), COUNT(t->waited), COUNT(t->returned), COUNT(t->raised), COUNT(t->runs),
                         COUNT(t->failed), COUNT(t->failed_in_a_row), t->seconds,
                         t->has_succeeded ? PyFloat_FromDouble(now - t->succeeded_s) : Py_NewRef(Py_None), COUNT(t->broken),
                         COUNT(t->passed.runs), COUNT(t->passed.failed), t->passed.seconds, COUNT(t->causes[HTTP_CAUSE_EXPIRED]),
                         COUNT(t->causes[HTTP_CAUSE_NOT_SHARED]), list_unstored(t), http_flag(t->has_stored));
}

static PyObject *take_longest(struct counts_object *self, PyObject *unused)
{
    struct http_totals *t = &counts_of(self)->totals;
    double longest_s = t->longest_s;

    (void)unused;
    t->longest_s = 0;
    return PyFloat_FromDouble(longest_s);
}

/* tallies() -> [(enum http_outcome, reason, total, the seconds since the last)] */
static PyObject *tallies(struct counts_object *self, PyObject *unused)
{
    double now = now_s(self);
    const struct http_totals *t = &counts_of(self)->totals;
    PyObject *list = PyList_New(0);

    (void)unused;
    for (size_t i = 0; list && i < t->tally_count; i++) {
        const struct http_tally *tally = &t->tallies[i];
        append(&list, Py_BuildValue("iNKd", tally->outcome, text_of(span_of(tally->reason, tally->reason_bytes)), COUNT(tally->total),
                                    rounded(now - tally->last_s)));
    }
    return list;
}

/* open_ages() -> the age of each open fetch, and the wait of each stream that stalls. Creating floats never triggers
 * the garbage collector, which might free a fetch while we walk its list. */
static PyObject *open_ages(struct counts_object *self, PyObject *unused)
{
    double now = now_s(self);
    PyObject *list = PyList_New(0);
    const struct http_counts *counts = counts_of(self);

    (void)unused;
    for (size_t i = 0; i < counts->kind_count; i++) {
        LIST_FOREACH(&counts->kinds[i]->open, link) {
            const struct http_open *open = CONTAINER_OF(link, struct http_open, link);
            if (list && !open->kind->is_stream)
                append(&list, PyFloat_FromDouble(now - open->began_s));
            else if (list && http_open_counts_as_waiting(open, now))
                append(&list, PyFloat_FromDouble(http_open_unanswered_s(open, now)));
        }
    }
    return list;
}

static PyObject *list_samples(const struct http_kind *kind, size_t count, double now)
{
    PyObject *list = PyList_New(0);

    for (size_t i = 0; list && i < count; i++) {
        const struct http_sample *sample = &kind->samples[i];
        append(&list, Py_BuildValue("ddi", rounded(now - sample->ended_s), rounded(sample->wait_s), sample->fate));
    }
    return list;
}

static PyObject *describe_kind(const struct http_kind *kind, double now)
{
    struct http_kind_report report = http_kind_report(kind, now);
    const uint64_t *ended = kind->totals;

    return Py_BuildValue(
        "{sN sO sO sK sK sK sd sd sN sd sd s(KKKNN) sN sK sK sK sK sN sN sN sK sN}",
        "kind", text_of(http_kind_name(kind)), "is_model", http_flag(kind->is_model), "is_stream", http_flag(kind->is_stream),
        "waiting", COUNT(report.waiting), "overdue", COUNT(report.overdue), "given_up", COUNT(report.given_up),
        "oldest_seconds", rounded(report.oldest_s), "silent_seconds", rounded(report.silent_s),
        "heard_ago_seconds", ago_or_none(kind->heard_s, now),
        "usual_seconds", rounded(report.usual_s), "slowest_seconds", rounded(report.slowest_s),
        "latest_runs", COUNT(report.latest.ended), COUNT(report.latest.failed), COUNT(kind->failed_in_a_row),
        ago_or_none(kind->failed_s, now), ago_or_none(kind->succeeded_s, now),
        "samples", list_samples(kind, report.sample_count, now),
        "good", COUNT(ended[HTTP_FATE_GOOD]), "declined", COUNT(ended[HTTP_FATE_DECLINED]),
        "rejected", COUNT(ended[HTTP_FATE_REJECTED]), "failed", COUNT(ended[HTTP_FATE_FAILED]),
        "failure", text_of(span_text(kind->failure)), "rejection", PyUnicode_FromFormat("HTTP %d", kind->rejection),
        "refusal", text_of(span_text(kind->refusal)), "refused_in_a_row", COUNT(kind->refused_in_a_row),
        "refused_ago_seconds", ago_or_none(kind->refused_s, now));
}

/* kinds() -> a dict for each kind in use. If there were requests but no fetches, the list has one idle kind. */
static PyObject *kinds(struct counts_object *self, PyObject *unused)
{
    double now = now_s(self);
    const struct http_counts *counts = counts_of(self);
    PyObject *list = PyList_New(0);

    (void)unused;
    for (size_t i = 0; list && i < counts->kind_count; i++) {
        if (!isinf(counts->kinds[i]->used_s) || !list_empty(&counts->kinds[i]->open))
            append(&list, describe_kind(counts->kinds[i], now));
    }
    if (list && !PyList_GET_SIZE(list) && (counts->totals.hits || counts->totals.waited || counts->totals.tally_count))
        append(&list, describe_kind(&counts->nameless[0], now));
    return list;
}

static PyObject *counts_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    (void)args, (void)keywords;
    if (!tracing && !(tracing = PyImport_ImportModule("peerage._node.tracing")))
        return NULL;
    struct counts_object *self = (struct counts_object *)type->tp_alloc(type, 0);
    if (self) {
        self->fork_count = peerage_fork_count;
        http_counts_init(&self->counts);
    }
    return (PyObject *)self;
}

static void counts_dealloc(struct counts_object *self)
{
    PyTypeObject *type = Py_TYPE(self);

    http_counts_deinit(&self->counts);
    Py_XDECREF(self->clock);
    type->tp_free(self);
    Py_DECREF(type);
}

static PyMethodDef counts_methods[] = {
    {"request", request, METH_VARARGS, LOCKS_ITSELF},
    {"begin", begin, METH_VARARGS, LOCKS_ITSELF},
    {"reset", METHOD_CAST(reset), METH_NOARGS, NULL},
    {"totals", METHOD_CAST(totals), METH_NOARGS, NULL},
    {"take_longest", METHOD_CAST(take_longest), METH_NOARGS, NULL},
    {"tallies", METHOD_CAST(tallies), METH_NOARGS, NULL},
    {"open_ages", METHOD_CAST(open_ages), METH_NOARGS, NULL},
    {"kinds", METHOD_CAST(kinds), METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static PyMemberDef counts_members[] = {{"clock", T_OBJECT_EX, offsetof(struct counts_object, clock), 0, NULL}, {NULL, 0, 0, 0, NULL}};
static PyType_Slot counts_slots[] = {
    {Py_tp_new, counts_new}, {Py_tp_dealloc, counts_dealloc}, {Py_tp_methods, counts_methods}, {Py_tp_members, counts_members}, {0, NULL}};
static PyType_Spec counts_spec = {
    "peerage._native.Counts", sizeof(struct counts_object), 0, Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE, counts_slots};

static PyType_Slot sending_slots[] = {{Py_tp_dealloc, sending_dealloc}, {Py_tp_methods, sending_methods}, {0, NULL}};
static PyType_Spec sending_spec = {
    "peerage._native.Sending", sizeof(struct sending_object), 0, Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION, sending_slots};

int http_counts_add(PyObject *module)
{
    bool is_done = (text_tracer = PyUnicode_InternFromString("tracer")) && (counts_type = type_add(module, &counts_spec, "Counts")) &&
                   (sending_type = type_add(module, &sending_spec, "Sending"));

    return is_done ? http_health_add(module) : -1;
}
