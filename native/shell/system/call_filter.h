/* Whether a system call filter (seccomp) would kill this process for sharing memory with its neighbours.
 *
 * A filter that refuses a call is harmless, because the call fails. But systemd's SystemCallFilter kills by default,
 * and a process can neither read its filter nor survive that. So a child process tries the calls first.
 */
#ifndef PEERAGE_SHELL_SYSTEM_CALL_FILTER_H
#define PEERAGE_SHELL_SYSTEM_CALL_FILTER_H

#include "core/base/base.h"

/* Return whether this thread survives the system calls of shared_memory.h, and passing a descriptor. Under a filter,
 * as in most containers, it takes as long as a fork, and returns false if no child can be made. The child runs no fork
 * handler, sends no SIGCHLD and leaves no core dump. */
bool call_filter_allows_sharing(void);

#endif
