/* Noticing that set values may have lost all their replicas (see redundancy.h). */
#include "core/replication/replication_state.h"

enum redundancy_level redundancy_here(const struct replication *r)
{
    const struct redundancy *d = &r->redundancy;
    const struct member_list *list = r->view->list;
    struct store_stats held;

    store_stats(r->store, &held);
    if (!held.sets || r->view->has_journal || !list || list->self < 0)
        return REDUNDANCY_NEEDLESS;
    if (!d->lost.node_id)
        return d->settled;
    /* If backups are in other zones, a lost worker of this node's zone has shared no value with this node. */
    if (d->settled == REDUNDANCY_OTHER_ZONE && member_shares_zone(&d->lost, &list->members[list->self]))
        return d->settled;
    return REDUNDANCY_NONE;
}

static enum redundancy_level level_of(const struct member_list *list)
{
    if (!list || list->self < 0 || !list->members[list->self].candidate)
        return REDUNDANCY_NEEDLESS;
    if (list->candidates == 1)
        return REDUNDANCY_NONE;
    return list->has_zones ? REDUNDANCY_OTHER_ZONE : REDUNDANCY_SAME_ZONE;
}

void redundancy_follow(struct replication *r)
{
    r->redundancy.planned = level_of(r->view->list);
    r->redundancy.spans_zones = r->view->list && r->view->list->has_zones;
}

void redundancy_settle(struct replication *r)
{
    enum redundancy_level before = redundancy_here(r);

    r->redundancy.lost.node_id = 0;
    r->redundancy.settled = r->redundancy.planned;
    if (redundancy_here(r) == before)
        return;
    /* A joining worker would otherwise go by the former level until it owns keys. */
    FOREACH_PARTNER(r, p) {
        if (p->member->joining && partner_holds(p)) {
            p->sync.tasks |= TASK_TELL_NEWS;
            sync_soon(r, p);
        }
    }
}

/* Return whether this node is a new worker that has yet to get its share of the partner's values. */
static bool awaits_share(const struct replication *r, const struct partner *p)
{
    const struct member_list *list = r->view->list;
    bool owns_keys = r->redundancy.planned != REDUNDANCY_NEEDLESS;

    if (r->arrival == ARRIVAL_ARRIVED || list->self < 0 || list->members[list->self].guest)
        return false;
    return !(owns_keys && partner_is_done(p));
}

/* Return whether a vanished owner was on another host, and leaves no owner behind on any other host. */
static bool was_last_remote_owner(const struct member_list *list, const struct listed_member *gone)
{
    for (unsigned i = 0; i < list->candidates; i++) {
        if (member_list_is_elsewhere(list, &list->members[list->places[i]]))
            return false;
    }
    return gone->candidate && member_list_is_elsewhere(list, gone);
}

/* Return whether the vanished partner may have had the last replica of a value, by what it has told this node. */
static bool had_last_replica(const struct replication *r, const struct partner *p)
{
    const struct listed_member *first = &r->redundancy.lost;

    switch (p->sync.redundancy) {
    case REDUNDANCY_UNKNOWN:
        return was_last_remote_owner(r->view->list, &p->last);
    case REDUNDANCY_NONE:
        return true;
    case REDUNDANCY_SAME_ZONE:
        return first->node_id;
    case REDUNDANCY_OTHER_ZONE:
        return first->node_id && !member_shares_zone(first, &p->last);
    default:
        return false;
    }
}

/* Return whether this node has seen another failure that may have hit the vanished owner's second replicas. Its own
 * stall counts as one, because only the vanished node may have had the writes of that time. */
static bool is_second_failure(const struct replication *r, const struct listed_member *gone)
{
    const struct redundancy *d = &r->redundancy;

    if (!r->has_writes || r->view->list->phase != PHASE_READY)
        return false;
    if (r->side.state == SIDE_STALLED)
        return true;
    return d->lost.node_id && !(d->lost_among_zones && member_shares_zone(&d->lost, gone));
}

void redundancy_lose(struct replication *r, const struct partner *p)
{
    struct redundancy *d = &r->redundancy;
    bool has_vanished = !p->last.draining || p->was_killed;

    if (!has_vanished || !r->holds || !r->view->list || r->view->list->phase > PHASE_READY)
        return;
    if (!r->view->has_journal) {
        if (p->last.candidate && is_second_failure(r, &p->last)) {
            r->stats.replica_pairs_lost++;
        } else if (awaits_share(r, p) && had_last_replica(r, p)) {
            r->stats.replica_pairs_lost++;
            r->stats.shares_lost++;
        }
    }
    if (!p->last.candidate)
        return;
    if (!d->lost.node_id)
        d->lost_among_zones = d->spans_zones;
    d->lost = p->last;
}
