/* Waiting for the handoff of a node that is about to close (see drain.h). */
#include "shell/api/drain.h"

#include "core/replication/leaving.h"
#include "shell/loop/loop.h"
#include "shell/system/clock.h"
#include "shell/system/condition.h"

/* Return whether one of the members will soon own keys. Call it while there is no owner. */
static bool expects_heir(const struct member_list *list, bool guests_count)
{
    for (unsigned i = 0; i < list->count; i++) {
        const struct listed_member *m = &list->members[i];
        if (!m->draining && !m->observer && (guests_count || !m->guest))
            return true;
    }
    return false;
}

static bool await_handoff(struct peerage *p, bool guests_count, uint64_t until_ms)
{
    bool handed_off, done;

    pthread_mutex_lock(&p->lock);
    do {
        const struct member_list *list = cache_members(node_cache(p->node));
        bool has_heir = list && (list->candidates || expects_heir(list, guests_count));
        bool drains = atomic_load(&p->state) == PEERAGE_DRAINING;
        handed_off = drains && has_heir && list->candidates &&
                     replication_handed_off(node_replication(p->node));
        /* Lookups that wait for a recovery go on at the next owner. */
        bool has_flights = cache_flights(node_cache(p->node)) && cache_view(node_cache(p->node))->waits != VIEW_ALL_WAIT;
        done = drains && (handed_off || !has_heir) && !has_flights && !replication_owes_result(node_replication(p->node));
    } while (!done && wait_until(&p->changed, &p->lock, until_ms));
    pthread_mutex_unlock(&p->lock);
    return handed_off;
}

static uint64_t end_of(uint32_t drain_ms) { return clock_now_ms() + min_u64(drain_ms, DRAIN_MS_MAX); }

bool drain_to_owners(struct peerage *p, uint32_t drain_ms)
{
    if (!p->loop || !p->settings.enabled || atomic_load(&p->state) == PEERAGE_CONFLICT)
        return true;
    return loop_set_flag(p, SWIM_DRAINING, true) && await_handoff(p, false, end_of(drain_ms));
}

static bool leaves_only_guests(struct peerage *p)
{
    pthread_mutex_lock(&p->lock);
    const struct member_list *list = cache_members(node_cache(p->node));
    bool found = list && !list->candidates && expects_heir(list, true);
    pthread_mutex_unlock(&p->lock);
    return found;
}

void drain_to_anybody(struct peerage *p, uint32_t drain_ms)
{
    uint64_t until_ms = end_of(drain_ms);

    /* Guests own keys once no member calls itself a worker. */
    if (!drain_to_owners(p, drain_ms) && leaves_only_guests(p) && loop_set_flag(p, SWIM_GUEST, true))
        await_handoff(p, true, until_ms);
}
