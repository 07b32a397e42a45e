/* For LD_PRELOAD. Delays the event loop of peerage's engine, so that its process hears other processes late. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <dlfcn.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

static atomic_uint delay_ms;

void late_messages_set(unsigned ms)
{
    delay_ms = ms;
}

/* The loops of asyncio and gevent call epoll_wait() too, and must not be delayed. */
static int is_in_engine(const void *address)
{
    Dl_info found;
    return dladdr(address, &found) && strstr(found.dli_fname, "peerage/_native");
}

int epoll_wait(int epfd, struct epoll_event *events, int maxevents, int timeout)
{
    int count = epoll_pwait(epfd, events, maxevents, timeout, NULL);
    if (count > 0 && delay_ms && is_in_engine(__builtin_return_address(0)))
        usleep(delay_ms * 1000);
    return count;
}
