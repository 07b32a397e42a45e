/* What the loop thread shares with the roster's thread (shell/roster). All of it is under the node's lock. */
#ifndef PEERAGE_SHELL_RUNTIME_ROSTERING_H
#define PEERAGE_SHELL_RUNTIME_ROSTERING_H

#include <pthread.h>

#include "core/roster/roster.h"

struct rostering {
    struct roster core;         /* unused by an observer, which only reads addresses */
    pthread_cond_t due;
    bool is_due;
};

/* Make the roster's thread look at the cards at once. */
static inline void rostering_wake(struct rostering *r)
{
    r->is_due = true;
    pthread_cond_signal(&r->due);
}

#endif
