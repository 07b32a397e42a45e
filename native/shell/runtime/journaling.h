/* What every locked section must know of the journal. shell/journal has its files and threads. */
#ifndef PEERAGE_SHELL_RUNTIME_JOURNALING_H
#define PEERAGE_SHELL_RUNTIME_JOURNALING_H

#include <pthread.h>
#include <stdatomic.h>

#include "core/journal/journal.h"
#include "shell/runtime/borrowed_files.h"

/* The shell's state of the journal. */
struct journaling {
    /* These fields are guarded by the node's lock. The first two are set once. */
    struct journal *core;           /* NULL: there is no journal */
    struct journal_place *place;
    struct borrowed_files borrowed;
    unsigned lanes_due;
    pthread_cond_t watch_due, maintenance_due;
    bool ends;
    uint64_t awake_ms, stalls_ms;   /* when the loop thread last ran, and from when on the process counts as stalled */
    atomic_bool append_due;         /* the loop thread must append */
    /* These fields are guarded by peerage.life. */
    pthread_t threads[2];
    unsigned thread_count;
    bool awaits_recovery;           /* the files had the results of a stopped node when they were opened */
    bool is_kept, has_left;
};

void journaling_init(struct journaling *);
void journaling_deinit(struct journaling *);

/* Call these under the node's lock. */

/* Tell the journal if the process has stalled. Call it at the start of each locked section. */
void journaling_begin(struct journaling *, uint64_t now_ms);
/* Wake the lanes that have work, and return whether records must be appended. Call it at the end of each locked
 * section. */
bool journaling_end(struct journaling *);
/* Return until when the loop thread may sleep, if it would like to until `due_ms`. It must wake regularly, so that a
 * stall is noticed. */
uint64_t journaling_sleep(struct journaling *, uint64_t now_ms, uint64_t due_ms);

#endif
