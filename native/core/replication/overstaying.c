/* The duty of a stopping worker whose requests don't end (see overstaying.h). */
#include "core/replication/overstaying.h"

#include "core/replication/replication_state.h"

/* The other workers that own keys and don't overstay. */
struct stayers {
    const struct listed_member *first;
    unsigned count;
    bool span_zones;
    bool await_drained;         /* One of them has a release that waits for drained workers when it closes. */
};

static struct stayers find_stayers(const struct replication *r)
{
    struct stayers found = {.first = NULL};

    FOREACH_PARTNER(r, p) {
        if (!p->member->candidate || p->member->guest || p->member->overstays)
            continue;
        if (!found.first)
            found.first = p->member;
        found.count++;
        found.span_zones |= !member_shares_zone(found.first, p->member);
        found.await_drained |= p->sync.has_annex;
    }
    return found;
}

static bool adds_second_zone(const struct stayers *stayers, const struct listed_member *m)
{
    return !stayers->span_zones && !member_shares_zone(stayers->first, m);
}

static bool is_better_owner(const struct stayers *stayers, const struct listed_member *a, const struct listed_member *b)
{
    if (adds_second_zone(stayers, a) != adds_second_zone(stayers, b))
        return adds_second_zone(stayers, a);
    if (a->candidate != b->candidate)
        return a->candidate;
    return addr_compare(&a->addr, &b->addr) < 0;
}

/* Return the overstaying worker that is the first choice to remain an owner. */
static const struct listed_member *choose_owner(const struct member_list *list, const struct stayers *stayers)
{
    const struct listed_member *best = &list->members[list->self];

    for (const struct listed_member *m = list->members; m < list->members + list->count; m++) {
        if (m->overstays && !m->guest && is_better_owner(stayers, m, best))
            best = m;
    }
    return best;
}

/* Return whether set values take over half of the cache, or did so before a handoff emptied it. */
static bool is_crowded(const struct replication *r)
{
    struct store_stats held;

    store_stats(r->store, &held);
    return r->overstaying.was_crowded || held.set_bytes > held.bytes_max / 2;
}

enum overstaying_duty overstaying_duty_of(const struct replication *r)
{
    const struct member_list *list = r->view->list;
    struct stayers stayers = find_stayers(r);

    if (!stayers.count)
        return OVERSTAYING_SAVES;
    if (list->self < 0)
        return OVERSTAYING_DRAINS;
    const struct listed_member *self = &list->members[list->self];
    const struct listed_member *chosen = choose_owner(list, &stayers);
    bool needs_spares = stayers.count > 1 && is_crowded(r);
    if (adds_second_zone(&stayers, chosen) && member_shares_zone(self, chosen) && !needs_spares)
        return OVERSTAYING_OWNS;
    if (self == chosen && (stayers.count == 1 || !stayers.await_drained))
        return OVERSTAYING_OWNS;
    return OVERSTAYING_DRAINS;
}

void overstaying_take_up(struct replication *r, enum overstaying_duty duty)
{
    r->overstaying.lacks_files = duty == OVERSTAYING_OWNS;
    if (duty == OVERSTAYING_DRAINS)
        r->overstaying.was_crowded = is_crowded(r);
}

void overstaying_end(struct replication *r) { r->overstaying = (struct overstaying){0}; }

bool overstaying_owes_snapshot(const struct replication *r)
{
    return r->overstaying.lacks_files && r->view->list->phase == PHASE_READY &&
           overstaying_duty_of(r) == OVERSTAYING_SAVES;
}
