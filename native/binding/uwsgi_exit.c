/* Keeps a second signal from interrupting the exit of a uWSGI worker.
 *
 * uWSGI's workers call exit() in their signal handlers. systemd and Ctrl-C signal every process,
 * and the master then signals the workers again. That second exit() would cut the handoff short, or
 * deadlock. So uWSGI's handlers run only on the main thread, and no more once the exit has begun. */
#include "process.h"

#include <dlfcn.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

typedef void (*signal_handler)(int);

static signal_handler end_at_once, end_gracefully;
static _Atomic signal_handler of_gevent;
static volatile sig_atomic_t is_exiting;
static atomic_bool is_stopping;

static void note_exit(void) { is_exiting = 1; }

static bool passed_to_main_thread(int number)
{
#ifdef __linux__
    return syscall(SYS_gettid) != getpid() && syscall(SYS_tgkill, getpid(), getpid(), number) == 0;
#else
    (void)number;
    return false;
#endif
}

static void on_signal(int number)
{
    if (is_exiting || passed_to_main_thread(number))
        return;
    if (number == SIGHUP) {
        atomic_store(&is_stopping, true);
        end_gracefully(number);
    } else {
        note_exit();
        end_at_once(number);
    }
}

static signal_handler find_handler(const char *name)
{
    void *symbol = dlsym(RTLD_DEFAULT, name);
    signal_handler handler;

    memcpy((void *)&handler, (void *)&symbol, sizeof handler);
    return handler;
}

static bool wrap_handler(int number, signal_handler of_uwsgi)
{
    struct sigaction action;

    if (!of_uwsgi || sigaction(number, NULL, &action) != 0 || action.sa_handler != of_uwsgi)
        return false;
    action.sa_handler = on_signal;
    return sigaction(number, &action, NULL) == 0;
}

/* guard_exit() wraps uWSGI's signal handlers. It returns False if the worker does not have them, or not yet. */
PyObject *uwsgi_exit_guard(PyObject *type, PyObject *unused)
{
    (void)type;
    (void)unused;
    end_at_once = find_handler("end_me");
    end_gracefully = find_handler("gracefully_kill");
    if (!wrap_handler(SIGTERM, end_at_once))
        Py_RETURN_FALSE;
    wrap_handler(SIGINT, end_at_once);
    wrap_handler(SIGHUP, end_gracefully);
    return atexit(note_exit) == 0 ? Py_NewRef(Py_True) : PyErr_NoMemory();
}

static void note_stop(int number)
{
    signal_handler wrapped = atomic_load(&of_gevent);

    atomic_store(&is_stopping, true);
    if (wrapped)
        wrapped(number);
}

/* Return whether a handler belongs to gevent's loop, which is part of gevent or a library of the system. */
static bool is_of_gevent(signal_handler handler)
{
    void *address;
    Dl_info found;

    memcpy((void *)&address, (void *)&handler, sizeof address);
    if (!dladdr(address, &found) || !found.dli_fname)
        return false;
    return strstr(found.dli_fname, "/libev") || strstr(found.dli_fname, "/libuv");
}

/* Notice SIGHUP while it lacks uWSGI's own handler. A booting worker ignores it, and --gevent leaves it to the loop. */
static void watch_sighup(void)
{
    struct sigaction action;
    struct sigaction replaced;

    if (sigaction(SIGHUP, NULL, &action) != 0 || action.sa_flags & SA_SIGINFO)
        return;
    signal_handler found = action.sa_handler;
    if (found == on_signal || found == note_stop || (found != SIG_IGN && !is_of_gevent(found)))
        return;
    atomic_store(&of_gevent, found == SIG_IGN ? NULL : found);
    action.sa_handler = note_stop;
    action.sa_flags |= SA_RESTART;
    if (sigaction(SIGHUP, &action, &replaced) == 0 && replaced.sa_handler != found)
        sigaction(SIGHUP, &replaced, NULL);     /* uWSGI has just installed its own */
}

/* uwsgi_is_stopping() -> whether this worker has been told to end after its requests. Call it often, from the boot on. */
PyObject *uwsgi_exit_is_stopping(PyObject *type, PyObject *unused)
{
    (void)type;
    (void)unused;
    watch_sighup();
    return PyBool_FromLong(atomic_load(&is_stopping));
}
