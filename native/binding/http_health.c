/* Translates the workers' rows for core/http/health.h. A row is what `Counts.kinds` has returned in some worker, after
 * JSON. A row from the previous release lacks some fields. Nothing here touches the binding's state. */
#include "http_counts.h"

#include <math.h>

#include "core/http/health.h"

/* A converter for `O&`, to seconds. None stands for never. */
static int read_age(PyObject *object, void *out)
{
    *(double *)out = object == Py_None ? INFINITY : PyFloat_AsDouble(object);
    return !PyErr_Occurred();
}

static bool read_runs(PyObject *given, double age_s, struct health_runs *out)
{
    if (!PyArg_Parse(given, "(dddO&O&)", &out->runs, &out->failed, &out->failed_in_a_row, read_age, &out->failed_ago_s, read_age,
                     &out->succeeded_ago_s))
        return false;
    out->failed_ago_s += age_s;
    out->succeeded_ago_s += age_s;
    return true;
}

/* Return a field of a row, or `absent` if the field is missing or None. The caller checks for an exception. */
static double number_in(PyObject *row, const char *name, double absent)
{
    PyObject *field = PyErr_Occurred() ? NULL : PyDict_GetItemString(row, name);

    return field && field != Py_None ? PyFloat_AsDouble(field) : absent;
}

static bool read_view(PyObject *row, double age_s, struct health_view *out)
{
    *out = (struct health_view){
        .waiting = number_in(row, "waiting", 0),
        .overdue = number_in(row, "overdue", 0),
        .given_up = number_in(row, "given_up", 0),
        .oldest_s = number_in(row, "oldest_seconds", 0),
        .silent_s = number_in(row, "silent_seconds", 0),
        .heard_ago_s = number_in(row, "heard_ago_seconds", INFINITY) + age_s,
        .usual_s = number_in(row, "usual_seconds", 0),
        .slowest_s = number_in(row, "slowest_seconds", 0),
        .refused_in_a_row = number_in(row, "refused_in_a_row", 0),
        .refused_ago_s = number_in(row, "refused_ago_seconds", INFINITY) + age_s,
        .has_had_good = number_in(row, "good", 0) > 0,
    };
    return !PyErr_Occurred();
}

static bool read_samples(PyObject *list, double age_s, size_t worker, struct health_facts *facts)
{
    for (Py_ssize_t i = 0; list && PyList_Check(list) && i < PyList_GET_SIZE(list) && i < HTTP_SAMPLES; i++) {
        struct health_sample *sample = &facts->samples[facts->sample_count++];
        int fate;
        if (!PyArg_Parse(PyList_GET_ITEM(list, i), "(ddi)", &sample->ago_s, &sample->wait_s, &fate))
            return false;
        sample->ago_s += age_s;
        sample->fate = fate >= 0 && fate < HTTP_FATE_ABANDONED ? (enum http_fate)fate : HTTP_FATE_DECLINED;
        sample->worker = worker;
    }
    return true;
}

static bool read_facts(PyObject *rows, struct health_facts *facts, struct arena *arena)
{
    struct health_runs *runs = arena_take(arena, facts->workers + 1, sizeof *runs);
    struct health_view *views = arena_take(arena, facts->workers + 1, sizeof *views);

    facts->runs = runs;
    facts->views = views;
    facts->samples = arena_take(arena, facts->workers * HTTP_SAMPLES + 1, sizeof *facts->samples);
    if (!runs || !views || !facts->samples)
        return PyErr_NoMemory();
    for (size_t i = 0; i < facts->workers; i++) {
        PyObject *row = PyList_GET_ITEM(rows, (Py_ssize_t)i);
        if (!PyDict_Check(row))
            return PyErr_Format(PyExc_TypeError, "a worker's row has the wrong type; pass a dict");
        PyObject *latest = PyDict_GetItemString(row, "latest_runs"), *samples = PyDict_GetItemString(row, "samples");
        double age_s = number_in(row, "age_seconds", 0);
        facts->is_model = number_in(row, "is_model", 0) > 0;
        runs[i] = (struct health_runs){.failed_ago_s = INFINITY, .succeeded_ago_s = INFINITY};
        if (!read_view(row, age_s, &views[i]) || (latest && !read_runs(latest, age_s, &runs[i])) || !read_samples(samples, age_s, i, facts))
            return false;
    }
    return true;
}

static PyObject *describe_failing(struct health_failing failing)
{
    return failing.share > 0 ? Py_BuildValue("{sd sd}", "share", failing.share, "ago_seconds", failing.ago_s) : Py_NewRef(Py_None);
}

static PyObject *describe_hang(struct health_hang hang)
{
    if (!(hang.seconds > 0))
        return Py_NewRef(Py_None);
    return Py_BuildValue("{sd sN sO sO}", "seconds", hang.seconds, "waiting", PyLong_FromDouble(hang.waiting), "is_total",
                         http_flag(hang.is_total), "is_serious", http_flag(hang.is_serious));
}

static PyObject *describe_verdict(const struct health_verdict *v, PyObject *rows)
{
    static const char *const fields[] = {[HEALTH_FAILURE] = "failure", [HEALTH_REJECTION] = "rejection", [HEALTH_REFUSAL] = "refusal"};
    PyObject *cause = v->failing.share > 0 ? PyDict_GetItemString(PyList_GET_ITEM(rows, (Py_ssize_t)v->witness), fields[v->cause]) : NULL;

    return Py_BuildValue("NNNOONNd", describe_hang(v->hang), describe_failing(v->failing), cause ? Py_NewRef(cause) : PyUnicode_New(0, 0),
                         http_flag(v->cause == HEALTH_REFUSAL), http_flag(v->is_lasting),
                         isinf(v->refused_ago_s) ? Py_NewRef(Py_None) : PyFloat_FromDouble(v->refused_ago_s), PyLong_FromDouble(v->waiting),
                         v->silent_s);
}

/* judge_kind([row], hang_s) -> the fields of a `Verdict` in _monitoring/diagnosis/kinds.py */
static PyObject *judge_kind(PyObject *module, PyObject *args)
{
    struct http_loan loan = {0};
    struct health_facts facts = {0};
    PyObject *rows;

    (void)module;
    if (!PyArg_ParseTuple(args, "O!d", &PyList_Type, &rows, &facts.hang_s))
        return NULL;
    facts.workers = (size_t)PyList_GET_SIZE(rows);
    if (!read_facts(rows, &facts, &loan.arena))
        return http_loan_end(&loan, NULL);
    struct health_verdict verdict = health_judge_kind(&facts, &loan.arena);
    return http_loan_end(&loan, describe_verdict(&verdict, rows));
}

/* judge_runs([(LatestRuns, its age)]) -> how a function fails, or None */
static PyObject *judge_runs(PyObject *module, PyObject *args)
{
    struct http_loan loan = {0};
    PyObject *workers, *latest;

    (void)module;
    if (!PyArg_ParseTuple(args, "O!", &PyList_Type, &workers))
        return NULL;
    size_t count = (size_t)PyList_GET_SIZE(workers);
    struct health_runs *runs = arena_take(&loan.arena, count + 1, sizeof *runs);
    if (!runs)
        return http_loan_end(&loan, PyErr_NoMemory());
    for (size_t i = 0; i < count; i++) {
        double age_s;
        if (!PyArg_ParseTuple(PyList_GET_ITEM(workers, (Py_ssize_t)i), "Od", &latest, &age_s) || !read_runs(latest, age_s, &runs[i]))
            return http_loan_end(&loan, NULL);
    }
    return http_loan_end(&loan, describe_failing(health_judge_runs(runs, count)));
}

static PyMethodDef functions[] = {
    {"judge_kind", judge_kind, METH_VARARGS, NULL},
    {"judge_runs", judge_runs, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int http_health_add(PyObject *module) { return PyModule_AddFunctions(module, functions); }
