/* The loop thread appends to the journal itself, and a *relief* thread runs the loop if that takes long.
 *
 * Handing each record to another thread would cost two wakeups, several times the append. But the disk may
 * block, and reads and gossip must go on. So the loop thread gives the loop up while it writes, as Go's
 * scheduler does around a system call. Usually it takes it back unnoticed, by one atomic operation.
 * The benchmark's rows `journal_set` and `journal_read_pause` depend on this.
 */
#ifndef PEERAGE_SHELL_LOOP_APPENDS_H
#define PEERAGE_SHELL_LOOP_APPENDS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

struct loop;

/* The thread that runs the loop while the loop thread is blocked in an append. */
struct relief {
    atomic_int runner;          /* which thread runs the loop now (enum runner in appends.c) */
    atomic_uint appends;        /* how many appends have begun */
    atomic_bool is_asleep, is_recalled;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    pthread_t thread;
    bool runs, ends;
};

/* Append the records that wait, if there are any. Call it on the loop thread, between two iterations of the loop. */
void appends_run(struct loop *);
/* Stop the relief thread, if it has been started. */
void appends_end(struct loop *);

#endif
