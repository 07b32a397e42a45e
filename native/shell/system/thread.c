/* Threads (see thread.h). */
#include "shell/system/thread.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "shell/system/fork.h"

/* musl would give 128 KiB and macOS 512. Verifying a certificate and resolving a name need more
 * than we want to count, so this is what Java gives its threads. */
#define STACK_BYTES (1u << 20)

struct thread_call {
    void *(*run)(void *);
    void *argument;
};

static void *run_call(void *argument)
{
    struct thread_call call = *(struct thread_call *)argument;

    free(argument);
    void *result = call.run(call.argument);
    fork_hold();        /* else OpenSSL would take its lock for this when the thread exits */
    OPENSSL_thread_stop();
    fork_release();
    return result;
}

int thread_start(pthread_t *thread, void *(*run)(void *), void *argument)
{
    struct thread_call *call = malloc(sizeof *call);
    pthread_attr_t attributes;
    pthread_t detached;
    sigset_t all, before;

    if (!call)
        return ENOMEM;
    *call = (struct thread_call){.run = run, .argument = argument};
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    if (!thread)
        pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int rc = pthread_create(thread ? thread : &detached, &attributes, run_call, call);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attributes);
    if (rc != 0)
        free(call);
    return rc;
}

uint64_t thread_id(void)
{
    static atomic_uint_fast64_t last;
    static _Thread_local uint64_t id;

    if (!id)
        id = ++last;
    return id;
}
