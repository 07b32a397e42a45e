/* Postponing the default action of SIGTERM (see fatal_sigterm.h). */
#include "fatal_sigterm.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <unistd.h>

#include "shell/system/fork.h"
#include "shell/system/thread.h"
#include "shell/system/wakeup.h"

/* Each state is the pid of the process that is in it, so that a forked child inherits none. */
static _Atomic pid_t prepared_pid;      /* it has `arrival` */
static _Atomic pid_t signalled_pid;     /* the handler has run */
static _Atomic pid_t dying_pid;         /* the watchdog runs */
static _Atomic pid_t killed_pid;        /* the default action is back for good */
static _Atomic pid_t released_pid;      /* nothing needs the postponement any more */
static _Atomic int fatal_number;        /* the signal for which the handler has run */
static struct wakeup arrival;
static int limit_ms;

static bool is_pending(void) { return atomic_load(&signalled_pid) == getpid(); }
static bool is_prepared(void) { return atomic_load(&prepared_pid) == getpid(); }
static bool is_released(void) { return atomic_load(&released_pid) == getpid(); }

static void take_default_action(void)
{
    struct sigaction action = {.sa_handler = SIG_DFL};
    int number = atomic_load(&fatal_number);
    sigset_t fatal;

    atomic_store(&killed_pid, getpid());
    sigaction(number, &action, NULL);
    sigemptyset(&fatal);
    sigaddset(&fatal, number);
    pthread_sigmask(SIG_UNBLOCK, &fatal, NULL);
    kill(getpid(), number);
}

static void on_sigterm(int number)
{
    int saved_errno = errno;
    struct sigaction action;

    /* A library's handler may call the one that it has replaced. It would not have called the default action. */
    if (sigaction(number, NULL, &action) == 0 && !fatal_sigterm_is_default(&action))
        return;
    if (!is_pending())
        atomic_store(&fatal_number, number);
    /* A concurrent release stores its state before it reads this one. So one of the two ends the process. */
    atomic_store(&signalled_pid, getpid());
    if (is_prepared() && !is_released())
        wakeup_set(&arrival);
    else
        take_default_action();
    errno = saved_errno;
}

bool fatal_sigterm_is_default(const struct sigaction *action)
{
    return action->sa_handler == SIG_DFL || action->sa_handler == on_sigterm;
}

static bool has_handler(int number, void (*handler)(int))
{
    struct sigaction action;

    return sigaction(number, NULL, &action) == 0 && action.sa_handler == handler;
}

/* Replace the handler if it is `expected`. One that another thread installs meanwhile is put back. */
static bool swap_handler(int number, void (*expected)(int), void (*handler)(int))
{
    struct sigaction action = {.sa_handler = handler, .sa_flags = SA_RESTART | SA_ONSTACK};
    struct sigaction replaced;

    if (!has_handler(number, expected) || sigaction(number, &action, &replaced) != 0)
        return false;
    if (replaced.sa_handler != expected)
        sigaction(number, &replaced, NULL);
    return replaced.sa_handler == expected;
}

static bool prepare(void)
{
    if (!is_prepared() && !(fork_init() && wakeup_init(&arrival)))
        return false;
    atomic_store(&prepared_pid, getpid());
    atomic_store(&released_pid, 0);
    return true;
}

PyObject *fatal_sigterm_postpone(PyObject *type, PyObject *unused)
{
    (void)type;
    (void)unused;
    if (has_handler(SIGTERM, on_sigterm))
        return PyBool_FromLong(prepare());
    if (!has_handler(SIGTERM, SIG_DFL) || atomic_load(&killed_pid) == getpid())
        Py_RETURN_FALSE;
    return PyBool_FromLong(prepare() && swap_handler(SIGTERM, SIG_DFL, on_sigterm));
}

PyObject *fatal_sigterm_postpone_sigquit(PyObject *type, PyObject *unused)
{
    (void)type;
    (void)unused;
    if (has_handler(SIGTERM, on_sigterm))
        swap_handler(SIGQUIT, SIG_DFL, on_sigterm);
    Py_RETURN_NONE;
}

static void *run_watchdog(void *unused)
{
    (void)unused;
    poll(NULL, 0, limit_ms);
    take_default_action();
    return NULL;
}

/* Block until the handler has run, and then start the watchdog. Returns false after a release. */
static bool await_signal(void)
{
    while (!is_pending()) {
        struct pollfd wanted = {.events = POLLIN};

        if (is_released())
            return false;
        wanted.fd = arrival.fd;
        poll(&wanted, 1, -1);
        wakeup_clear(&arrival);
    }
    if (thread_start(NULL, run_watchdog, NULL) != 0)
        take_default_action();
    atomic_store(&dying_pid, getpid());
    return true;
}

PyObject *fatal_sigterm_await(PyObject *type, PyObject *args)
{
    sigset_t all;
    bool has_arrived;

    (void)type;
    if (!PyArg_ParseTuple(args, "i", &limit_ms))
        return NULL;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL);     /* or this thread would take a signal that the application has blocked */
    Py_BEGIN_ALLOW_THREADS
    has_arrived = await_signal();
    Py_END_ALLOW_THREADS
    if (!has_arrived && is_released() && is_prepared()) {
        atomic_store(&prepared_pid, 0);
        wakeup_deinit(&arrival);
    }
    return PyBool_FromLong(has_arrived);
}

PyObject *fatal_sigterm_is_pending(PyObject *type, PyObject *unused)
{
    (void)type;
    (void)unused;
    return PyBool_FromLong(is_pending());
}

PyObject *fatal_sigterm_release(PyObject *type, PyObject *unused)
{
    (void)type;
    (void)unused;
    swap_handler(SIGTERM, on_sigterm, SIG_DFL);
    swap_handler(SIGQUIT, on_sigterm, SIG_DFL);
    atomic_store(&released_pid, getpid());
    if (is_pending() && getpid() != 1)      /* the default action spares the first process of a container */
        take_default_action();
    if (is_prepared())
        wakeup_set(&arrival);
    Py_RETURN_NONE;
}

void fatal_sigterm_park(void)
{
    if (atomic_load(&dying_pid) != getpid())
        return;
    PyEval_SaveThread();
    for (;;)
        pause();
}
