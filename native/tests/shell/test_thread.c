/* Threads of our own, where the system gives threads little: musl, macOS. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "shell/system/thread.h"

#define SMALL_BYTES (128 << 10)

#ifndef __SANITIZE_THREAD__    /* it keeps its own data on the stacks */
static void *use_half_a_megabyte(void *used)
{
    volatile char room[512 << 10];

    for (size_t at = sizeof room; at > 0; at -= 1024)
        room[at - 1] = 1;       /* downwards, as a stack grows */
    *(int *)used = room[1023];
    return NULL;
}

static void a_thread_has_room_where_the_default_is_small(void **state)
{
    pthread_attr_t small;
    pthread_t thread;
    int used = 0;

    (void)state;
    pthread_attr_init(&small);
    pthread_attr_setstacksize(&small, SMALL_BYTES);
#ifdef __GLIBC__
    assert_int_equal(pthread_setattr_default_np(&small), 0);
#endif
    assert_int_equal(thread_start(&thread, use_half_a_megabyte, &used), 0);
    pthread_join(thread, NULL);
    assert_int_equal(used, 1);
}
#endif

static void *blocked(void *signals)
{
    pthread_sigmask(SIG_SETMASK, NULL, signals);
    return NULL;
}

static void no_signal_reaches_a_thread(void **state)
{
    sigset_t here, there;
    pthread_t thread;

    (void)state;
    assert_int_equal(thread_start(&thread, blocked, &there), 0);
    pthread_join(thread, NULL);
    pthread_sigmask(SIG_SETMASK, NULL, &here);
    assert_true(sigismember(&there, SIGTERM));
    assert_false(sigismember(&here, SIGTERM));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#ifndef __SANITIZE_THREAD__
        cmocka_unit_test(a_thread_has_room_where_the_default_is_small),
#endif
        cmocka_unit_test(no_signal_reaches_a_thread),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
