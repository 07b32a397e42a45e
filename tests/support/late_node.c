/* Preloaded into a guest: its node hears nothing while the file TEST_DEAF_FILE exists. The main thread goes on. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

int epoll_wait(int epfd, struct epoll_event *events, int maxevents, int timeout)
{
    const char *path = getenv("TEST_DEAF_FILE");
    int count = epoll_pwait(epfd, events, maxevents, timeout, NULL);
    int error = errno;

    while (path && gettid() != getpid() && access(path, F_OK) == 0)
        usleep(1000);
    errno = error;
    return count;
}
