/* Methods of Node for its process: they set its role, read its counters, and guard forks that bypass os.fork. */
#include "process.h"

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include "core/store/tallies.h"

/* set_guest(is_guest) */
PyObject *process_set_guest(struct node_object *self, PyObject *is_guest)
{
    struct native_node *native = node_enter(self);
    int rc;

    if (!native)
        return NULL;
    Py_BEGIN_ALLOW_THREADS
    rc = peerage_set_guest(native->p, is_guest == Py_True);
    Py_END_ALLOW_THREADS
    node_leave(native);
    return rc < 0 ? errors_raise(rc, NULL) : Py_NewRef(Py_None);
}

static PyObject *tally_to_tuple(const struct tally_report *report)
{
    const struct tally_counts *c = &report->counts;

    _Static_assert(MISS_CAUSES == 7, "the format below has a K for each cause");
    return Py_BuildValue("y#KKK(KKKKKKK)", report->name, (Py_ssize_t)report->name_bytes, c->entries, c->bytes,
                         c->just_expired, c->misses[0], c->misses[1], c->misses[2], c->misses[3], c->misses[4],
                         c->misses[5], c->misses[6]);
}

/* tallies() -> [(name, entries, bytes, just expired, misses by cause)] */
PyObject *process_tallies(struct node_object *self, PyObject *unused)
{
    struct native_node *native = node_native(self);
    struct tally_report *reports = native ? PyMem_New(struct tally_report, TALLIES_MAX + 1) : NULL;

    (void)unused;
    if (!reports)
        return native ? PyErr_NoMemory() : NULL;
    unsigned count = stats_tallies(native->p, reports, TALLIES_MAX + 1);
    PyObject *out = PyList_New(0);
    for (unsigned i = 0; out && i < count; i++) {
        PyObject *row = tally_to_tuple(&reports[i]);
        if (!row || PyList_Append(out, row) < 0)
            Py_CLEAR(out);
        Py_XDECREF(row);
    }
    PyMem_Free(reports);
    return out;
}

/* count_uncached() */
PyObject *process_count_uncached(struct node_object *self, PyObject *unused)
{
    struct native_node *native = node_enter(self);

    (void)unused;
    if (!native)
        return NULL;
    stats_count_uncached(native->p);
    node_leave(native);
    Py_RETURN_NONE;
}

/* flush_messages() */
PyObject *process_flush_messages(struct node_object *self, PyObject *unused)
{
    struct native_node *native = node_enter(self);

    (void)unused;
    if (!native)
        return NULL;
    Py_BEGIN_ALLOW_THREADS
    peerage_flush_messages(native->p);
    Py_END_ALLOW_THREADS
    node_leave(native);
    Py_RETURN_NONE;
}

/* Fork handlers for a server that embeds Python (python/peerage/_node/processes/_servers/uwsgi.py). They do what
 * os.fork does before and after fork(). */

static struct {
    PyObject *before;
    pid_t pid;
    pthread_t thread;
} guard;

static _Thread_local struct {
    bool holds_gil, runs_hooks;
    PyGILState_STATE gil;
} forking;

static void before_fork(void)
{
    forking.holds_gil = getpid() == guard.pid && pthread_equal(pthread_self(), guard.thread) &&
                        Py_IsInitialized();
    forking.runs_hooks = false;
    if (!forking.holds_gil)
        return;
    forking.gil = PyGILState_Ensure();
    if (PyEval_GetFrame())
        return;         /* Python code is forking, and runs the hooks itself */
    PyObject *done = PyObject_CallNoArgs(guard.before);
    if (!done)
        PyErr_WriteUnraisable(guard.before);
    Py_XDECREF(done);
    /* PyOS_AfterFork_Child would delete the interpreters of the server's other applications. */
    forking.runs_hooks = !PyInterpreterState_Next(PyInterpreterState_Head());
    if (forking.runs_hooks)
        PyOS_BeforeFork();
}

static void after_fork(void (*run_hooks)(void))
{
    if (forking.runs_hooks)
        run_hooks();
    if (forking.holds_gil)
        PyGILState_Release(forking.gil);
}

static void end_child(int number)
{
    (void)number;
    _exit(0);
}

/* Run Python's hooks in the child, and end the child if the master stops or reloads meanwhile. A hook would swallow the
 * KeyboardInterrupt, so the master would wait until it kills the child. The child has nothing to save yet. */
static void run_child_hooks(void)
{
    static const int stops[] = {SIGINT, SIGHUP, SIGTERM};
    struct sigaction ending = {.sa_handler = end_child}, before[ARRAY_COUNT(stops)], found;

    for (unsigned i = 0; i < ARRAY_COUNT(stops); i++)
        sigaction(stops[i], &ending, &before[i]);
    PyOS_AfterFork_Child();
    for (unsigned i = 0; i < ARRAY_COUNT(stops); i++) {
        if (sigaction(stops[i], NULL, &found) == 0 && found.sa_handler == end_child)    /* else a hook has set its own */
            sigaction(stops[i], &before[i], NULL);
    }
}

static void in_parent(void) { after_fork(PyOS_AfterFork_Parent); }
static void in_child(void) { after_fork(run_child_hooks); }

/* guard_forks(before) makes the server's forks call `before` and Python's own hooks.
 * Call it once, on the thread that will fork. A node must have been made, so that
 * `before` runs ahead of the shell's own handler, which blocks the closing of descriptors. */
PyObject *process_guard_forks(PyObject *type, PyObject *before)
{
    (void)type;
    guard.before = Py_NewRef(before);
    guard.pid = getpid();
    guard.thread = pthread_self();
    if (pthread_atfork(before_fork, in_parent, in_child) != 0)
        return PyErr_NoMemory();
    Py_RETURN_NONE;
}
