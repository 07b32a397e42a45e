/* What a fork waits for, and what the child does with our descriptors (see fork.h). */
#include "shell/system/fork.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <time.h>
#include <unistd.h>

#include "core/protocol/openssl_guard.h"
#include "peerage.h"
#include "shell/system/clock.h"

/* For 1 Mi descriptors, Linux' default fs.nr_open. Only pages in use take memory. */
#define WORDS (1u << 14)

volatile unsigned peerage_fork_count;

static pthread_mutex_t guard = PTHREAD_MUTEX_INITIALIZER;
static uint64_t kept[WORDS];
static unsigned words_used;     /* the others have never had a bit */
static struct list delays = {&delays, &delays};

static bool is_delayed(void)
{
    LIST_FOREACH(&delays, link) {
        if (clock_now_ns() < CONTAINER_OF(link, struct fork_delay, of)->until_ns)
            return true;
    }
    return false;
}

/* The nodes go on while it waits. */
static void before_fork(void)
{
    pthread_mutex_lock(&guard);
    while (is_delayed()) {
        pthread_mutex_unlock(&guard);
        nanosleep(&(struct timespec){.tv_nsec = 200000}, NULL);
        pthread_mutex_lock(&guard);
    }
}

static void in_parent(void)
{
    pthread_mutex_unlock(&guard);
}

static void in_child(void)
{
    peerage_fork_count++;
    list_init(&delays);
    for (unsigned w = 0; w < words_used; w++) {
        for (unsigned b = 0; kept[w]; b++) {
            if (kept[w] >> b & 1) {
                kept[w] &= ~(UINT64_C(1) << b);
                close((int)(w * 64 + b));
            }
        }
    }
    pthread_mutex_unlock(&guard);   /* this thread took it before the fork */
}

static int installed;

static void install(void)
{
    static const struct openssl_guard holding = {.enter = fork_hold, .leave = fork_release};

    openssl_guard_set(&holding);
    installed = pthread_atfork(before_fork, in_parent, in_child) == 0;
}

bool fork_init(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, install);
    return installed;
}

void fork_hold(void)
{
    pthread_mutex_lock(&guard);
}

void fork_release(void)
{
    pthread_mutex_unlock(&guard);
}

int fork_keep(int fd)
{
    if (fd < 0)
        return fd;
    unsigned w = (unsigned)fd / 64;
    if (w >= WORDS) {
        close(fd);
        errno = EMFILE;
        return -1;
    }
    kept[w] |= UINT64_C(1) << ((unsigned)fd % 64);
    if (w >= words_used)
        words_used = w + 1;
    return fd;
}

bool fork_is_kept(int fd)
{
    unsigned w = (unsigned)fd / 64;

    fork_hold();
    bool is_kept = w < WORDS && kept[w] >> ((unsigned)fd % 64) & 1;
    fork_release();
    return is_kept;
}

void fork_unkeep(int fd)
{
    kept[(unsigned)fd / 64] &= ~(UINT64_C(1) << ((unsigned)fd % 64));
}

void fork_close(int fd)
{
    if (fd < 0)
        return;
    int saved = errno;
    fork_hold();
    fork_unkeep(fd);
    close(fd);
    fork_release();
    errno = saved;
}

void fork_delay_begin(struct fork_delay *delay, uint64_t limit_ms)
{
    fork_hold();
    delay->until_ns = clock_now_ns() + limit_ms * 1000000U;
    list_add_tail(&delays, &delay->of);
    fork_release();
}

void fork_delay_end(struct fork_delay *delay)
{
    fork_hold();
    list_remove(&delay->of);
    fork_release();
}
