/* The calls of a stopping worker whose requests don't end (see early_leave.h). */
#include "shell/api/early_leave.h"

#include "core/base/errors.h"
#include "core/replication/overstaying.h"
#include "core/replication/restarts.h"
#include "shell/api/drain.h"
#include "shell/runtime/locked.h"

int early_leave_overstay(struct peerage *p, uint32_t drain_ms)
{
    if (shell_is_foreign(p))
        return ERR_FORKED;
    pthread_mutex_lock(&p->life);
    shell_lock(p);
    overstaying_take_up(node_replication(p->node), drain_ms ? OVERSTAYING_DRAINS : OVERSTAYING_SAVES);
    pthread_mutex_unlock(&p->lock);
    bool is_handed_off = drain_overstaying(p, drain_ms);
    pthread_mutex_unlock(&p->life);
    return is_handed_off;
}

int early_leave_keep_replicas(struct peerage *p)
{
    if (shell_is_foreign(p))
        return ERR_FORKED;
    pthread_mutex_lock(&p->life);
    shell_lock(p);
    struct replication *r = node_replication(p->node);
    overstaying_take_up(r, OVERSTAYING_OWNS);
    bool is_replicated = cache_view(node_cache(p->node))->settled && overstaying_duty_of(r) == OVERSTAYING_OWNS;
    pthread_mutex_unlock(&p->lock);
    drain_overstaying(p, 0);
    pthread_mutex_unlock(&p->life);
    return is_replicated;
}

void early_leave_stay(struct peerage *p)
{
    if (shell_is_foreign(p))
        return;
    pthread_mutex_lock(&p->life);
    shell_lock(p);
    overstaying_end(node_replication(p->node));
    pthread_mutex_unlock(&p->lock);
    drain_cancel(p);
    pthread_mutex_unlock(&p->life);
}

void early_leave_release_spares(struct peerage *p)
{
    struct locked t;

    locked_begin(p, &t);
    spares_release(node_replication(p->node));
    locked_end(p, &t);
}
