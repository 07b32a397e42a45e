/* Threads (see thread.h). */
#include "shell/system/thread.h"

#include <signal.h>
#include <stdatomic.h>

#ifdef __linux__
#include <sched.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
#endif

/* musl would give 128 KiB and macOS 512. Verifying a certificate and resolving a name need more
 * than we want to count, so this is what Java gives its threads. */
#define STACK_BYTES (1u << 20)

int thread_start(pthread_t *thread, void *(*run)(void *), void *argument)
{
    pthread_attr_t attributes;
    pthread_t detached;
    sigset_t all, before;

    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    if (!thread)
        pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int rc = pthread_create(thread ? thread : &detached, &attributes, run, argument);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attributes);
    return rc;
}

#ifdef __linux__
#define SLICE_NS 300000u        /* enough for a few answers; the default is from 700 us to 3 ms */

/* The first version of the kernel's struct sched_attr. Only some C libraries declare it. */
struct scheduling {
    uint32_t size, policy;
    uint64_t flags;
    int32_t nice;
    uint32_t priority;
    uint64_t runtime_ns, deadline_ns, period_ns;
};

void thread_shorten_slice(void)
{
    struct scheduling s = {0};

    if (prctl(PR_GET_SECCOMP, 0, 0, 0, 0) != 0 || syscall(SYS_sched_getattr, 0, &s, sizeof s, 0) != 0 ||
        s.policy != SCHED_OTHER)
        return;
    s.runtime_ns = SLICE_NS;
    syscall(SYS_sched_setattr, 0, &s, 0);       /* if it is refused, answers only come later */
}
#else
void thread_shorten_slice(void) {}
#endif

uint64_t thread_id(void)
{
    static atomic_uint_fast64_t last;
    static _Thread_local uint64_t id;

    if (!id)
        id = ++last;
    return id;
}
