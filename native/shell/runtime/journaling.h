/* What every locked section must know of the journal. shell/journal has its files and threads. */
#ifndef PEERAGE_SHELL_RUNTIME_JOURNALING_H
#define PEERAGE_SHELL_RUNTIME_JOURNALING_H

#include <pthread.h>
#include <stdatomic.h>

#include "core/journal/journal.h"
#include "shell/runtime/borrowed_files.h"

struct journaling {
    /* Under the node's lock. The first two are set once. */
    struct journal *core;           /* NULL: there is no journal */
    struct journal_place *place;
    struct borrowed_files borrowed;
    unsigned lanes_due;
    pthread_cond_t watch_due, maintenance_due;
    bool ends;
    uint64_t awake_ms, stalls_ms;   /* the loop thread ran then; if the second passes, the process has stalled */
    atomic_bool append_due;         /* for the loop thread */
    /* Under peerage.life. */
    pthread_t threads[2];
    unsigned thread_count;
    bool awaits_recovery;           /* the files had an orphan when they were opened */
    bool is_kept, has_left;
};

void journaling_init(struct journaling *);
void journaling_deinit(struct journaling *);

/* Call these under the node's lock. */

/* At the start of a section: has the process stalled? */
void journaling_begin(struct journaling *, uint64_t now_ms);
/* At its end: wake the lanes that have work. True: records must be appended. */
bool journaling_end(struct journaling *);
/* The loop thread would sleep until due_ms. Returns until when it may. */
uint64_t journaling_sleep(struct journaling *, uint64_t now_ms, uint64_t due_ms);

#endif
