/* For LD_PRELOAD. Kills the process in place of a chosen send on a connection, so that a write stays half done. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <signal.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static atomic_int sends, fatal;

/* Make the send with this number fatal, counting from 1 and from now on. 0 is none. Returns the number of sends since
 * the last call. */
int fatal_send_choose(int number)
{
    fatal = 0;
    int made = atomic_exchange(&sends, 0);
    fatal = number;
    return made;
}

static void count_send(void)
{
    if (++sends == fatal)
        kill(getpid(), SIGKILL);
}

ssize_t send(int fd, const void *at, size_t bytes, int flags)
{
    count_send();
    return syscall(SYS_sendto, fd, at, bytes, flags, NULL, 0);
}

ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
    count_send();
    return syscall(SYS_sendmsg, fd, message, flags);
}
