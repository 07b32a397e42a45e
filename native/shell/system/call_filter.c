/* Trying system calls in a child process (see call_filter.h). */
#include "shell/system/call_filter.h"

#ifdef __linux__

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "shell/system/fork.h"

#define STATUS_BYTES_MAX 8192u
#define CHILD_STACK_BYTES 65536u

/* Return whether this thread may have a filter. The kernel's file says so, unless it is missing or very long. */
static bool may_be_filtered(void)
{
    char status[STATUS_BYTES_MAX];

    fork_hold();
    int fd = fork_keep(open("/proc/thread-self/status", O_RDONLY | O_CLOEXEC));
    fork_release();
    ssize_t bytes = fd < 0 ? -1 : read(fd, status, sizeof status - 1);
    fork_close(fd);
    status[bytes < 0 ? 0 : bytes] = 0;
    return !strstr(status, "\nSeccomp:\t0");
}

/* Each call has an argument that makes it fail or do nothing, so only the filter's verdict matters. */
static int try_calls(void *unused)
{
    (void)unused;
    (void)syscall(SYS_prctl, PR_SET_DUMPABLE, 0, 0, 0, 0);
    (void)syscall(SYS_memfd_create, NULL, MFD_CLOEXEC | MFD_ALLOW_SEALING);
    (void)syscall(SYS_fallocate, -1, 0, 0, 0, 0, 0);
    (void)syscall(SYS_madvise, NULL, 0, MADV_DONTFORK);
    (void)syscall(SYS_madvise, NULL, 0, MADV_DONTDUMP);
    (void)syscall(SYS_set_robust_list, NULL, 0);
    (void)syscall(SYS_sendmsg, -1, NULL, 0);
    (void)syscall(SYS_recvmsg, -1, NULL, 0);
    return 0;
}

/* The child has a copy of the memory: before Linux 5.16, its death would take along all processes that share it. But it
 * shares the table of descriptors, so that it keeps none of them open. */
static bool child_survives(void)
{
    void *stack = mmap(NULL, CHILD_STACK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    int status = -1;

    if (stack == MAP_FAILED)
        return false;
    pid_t child = clone(try_calls, (char *)stack + CHILD_STACK_BYTES, CLONE_FILES, NULL);
    while (child > 0 && waitpid(child, &status, __WALL) < 0 && errno == EINTR)
        continue;
    munmap(stack, CHILD_STACK_BYTES);
    return status == 0;
}

bool call_filter_allows_sharing(void) { return !may_be_filtered() || child_survives(); }

#else

bool call_filter_allows_sharing(void) { return true; }

#endif
