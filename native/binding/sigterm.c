/* Notices SIGTERM for a server that does not show that it is stopping.
 *
 * Python lets only the main thread wrap a handler, and that thread belongs to the server. So the wrapper is in C. */
#include "fatal_sigterm.h"
#include "process.h"

#include <signal.h>
#include <stdatomic.h>

static void (*_Atomic wrapped)(int);
static atomic_bool has_arrived;

static void note_sigterm(int number)
{
    atomic_store(&has_arrived, true);
    atomic_load(&wrapped)(number);
}

/* Only the first handler is ever wrapped. Python installs the same one again for each `signal.signal`, while another
 * one may chain to the wrapper, and the two would call each other without end. */
static bool may_wrap(const struct sigaction *action)
{
    if (action->sa_flags & SA_SIGINFO || fatal_sigterm_is_default(action) || action->sa_handler == SIG_IGN)
        return false;
    return !atomic_load(&wrapped) || action->sa_handler == atomic_load(&wrapped);
}

/* watch_sigterm() wraps the handler of SIGTERM if need be, and returns whether that signal has arrived since.
 *
 * `signal.signal` removes the wrapper. An earlier SIGTERM is then forgotten, because it went to the old handler. */
PyObject *sigterm_watch(PyObject *type, PyObject *unused)
{
    struct sigaction action;

    (void)type;
    (void)unused;
    if (sigaction(SIGTERM, NULL, &action) == 0 && may_wrap(&action)) {
        atomic_store(&has_arrived, false);
        atomic_store(&wrapped, action.sa_handler);
        action.sa_handler = note_sigterm;
        sigaction(SIGTERM, &action, NULL);
    }
    return PyBool_FromLong(atomic_load(&has_arrived));
}
