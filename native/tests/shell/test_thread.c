/* Threads of our own, where the system gives threads little: musl, macOS. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __linux__
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#endif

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

#ifdef __linux__
/* 0: the kernel has no slices to choose, or does not tell. */
static uint64_t slice_ns(void)
{
    uint64_t attributes[6] = {0};

    return syscall(SYS_sched_getattr, 0, attributes, sizeof attributes, 0) == 0 ? attributes[3] : 0;
}

struct shortened {
    uint64_t slice_ns;
    int nice;
};

static void *shorten_when_nice(void *argument)
{
    struct shortened *after = argument;

    setpriority(PRIO_PROCESS, 0, 19);       /* on Linux, of this thread alone */
    thread_shorten_slice();
    *after = (struct shortened){slice_ns(), getpriority(PRIO_PROCESS, 0)};
    return NULL;
}

static void only_the_slice_of_one_thread_gets_shorter(void **state)
{
    uint64_t before_ns = slice_ns();
    struct shortened after;
    pthread_t thread;

    (void)state;
    if (!before_ns || prctl(PR_GET_SECCOMP, 0, 0, 0, 0) != 0)
        skip();
    assert_int_equal(thread_start(&thread, shorten_when_nice, &after), 0);
    pthread_join(thread, NULL);
    assert_true(after.slice_ns < before_ns);
    assert_int_equal(after.nice, 19);
    assert_int_equal(slice_ns(), before_ns);
}

/* The systemd unit of 0.2.0 has such a filter. */
static void a_filter_that_forbids_it_kills_nobody(void **state)
{
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_sched_setattr, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
    int status = -1;

    (void)state;
    pid_t child = fork();
    if (child == 0) {
        if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) != 0)
            _exit(1);
        thread_shorten_slice();
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    if (WEXITSTATUS(status) != 0)
        skip();         /* the kernel has no filters */
}
#endif

int main(void)
{
    const struct CMUnitTest tests[] = {
#ifndef __SANITIZE_THREAD__
        cmocka_unit_test(a_thread_has_room_where_the_default_is_small),
#endif
        cmocka_unit_test(no_signal_reaches_a_thread),
#ifdef __linux__
        cmocka_unit_test(only_the_slice_of_one_thread_gets_shorter),
        cmocka_unit_test(a_filter_that_forbids_it_kills_nobody),
#endif
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
