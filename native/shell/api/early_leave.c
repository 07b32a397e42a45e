/* The calls of a stopping worker whose requests don't end (see early_leave.h). */
#include "shell/api/early_leave.h"

#include "core/base/errors.h"
#include "core/replication/restarts.h"
#include "shell/api/drain.h"
#include "shell/runtime/locked.h"

int early_leave_overstay(struct peerage *p, uint32_t drain_ms)
{
    if (shell_is_foreign(p))
        return ERR_FORKED;
    pthread_mutex_lock(&p->life);
    bool is_handed_off = drain_overstaying(p, drain_ms);
    pthread_mutex_unlock(&p->life);
    return is_handed_off;
}

void early_leave_release_spares(struct peerage *p)
{
    struct locked t;

    locked_begin(p, &t);
    spares_release(node_replication(p->node));
    locked_end(p, &t);
}
