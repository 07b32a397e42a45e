/* The cards of simulated containers (see fleet_roster.h). */
#include "sim/fleet_roster.h"

#include <stdlib.h>

#include "core/base/memory.h"
#include "sim/fleet_gossip.h"
#include "sim/fleet_state.h"

struct fleet_roster {
    uint32_t nodes;
    bool has_siblings;
    struct listed_node {
        struct roster roster;
        struct card posted;
        uint64_t due_ms;
    } at[FLEET_NODES_MAX];
};

void fleet_roster_enable(struct fleet *f, uint32_t nodes, bool has_siblings)
{
    if (!(f->roster = calloc(1, sizeof *f->roster)))
        abort();
    f->roster->nodes = nodes;
    f->roster->has_siblings = has_siblings;
}

void fleet_roster_free(struct fleet *f)
{
    for (unsigned i = 0; f->roster && i < FLEET_NODES_MAX; i++)
        roster_deinit(&f->roster->at[i].roster);
    free(f->roster);
}

bool fleet_roster_has(const struct fleet *f, unsigned i) { return f->roster && f->roster->nodes >> i & 1; }

uint32_t fleet_with_access(struct fleet *f, enum access access)
{
    uint32_t nodes = 0;

    FLEET_EACH(i, fleet_running(f))
        nodes |= (uint32_t)(cache_view(fleet_cache(f, i))->directory.access == access) << i;
    return nodes;
}

static void look(struct fleet *f, unsigned i)
{
    struct listed_node *n = &f->roster->at[i];
    struct card *cards = mem_alloc(FLEET_NODES_MAX * sizeof *cards);
    unsigned count = 0;

    if (!cards)
        abort();
    n->posted = n->roster.own;
    FLEET_EACH(other, fleet_running(f) & f->roster->nodes & ~(1u << i))
        cards[count++] = f->roster->at[other].posted;
    n->due_ms = roster_look(&n->roster, cards, count, f->now_ms);
    if (n->posted.state != n->roster.own.state)
        n->due_ms = f->now_ms + 1;
}

void fleet_roster_start(struct fleet *f, unsigned i)
{
    if (!fleet_roster_has(f, i))
        return;
    const struct station *at = &f->stations[i];
    struct card own = {.node_id = at->node_id, .place = at->node_id, .since_ms = f->now_ms, .addr = at->addr,
                       .is_guest = swim_self(node_swim(at->node))->flags & SWIM_GUEST};
    if (f->roster->has_siblings)
        memcpy(&own.place, at->addr.ip + sizeof at->addr.ip - sizeof own.place, sizeof own.place);
    roster_deinit(&f->roster->at[i].roster);
    roster_init(&f->roster->at[i].roster, at->node, &own);
    look(f, i);
    f->roster->at[i].due_ms = f->now_ms;
}

void fleet_roster_set_journal(struct fleet *f, unsigned i, struct journal *journal)
{
    if (fleet_roster_has(f, i))
        f->roster->at[i].roster.journal = journal;
}

void fleet_roster_members(struct fleet *f, unsigned i, const struct member_list *next)
{
    if (!fleet_roster_has(f, i))
        return;
    roster_members(&f->roster->at[i].roster, next, f->now_ms);
    f->roster->at[i].due_ms = f->now_ms;
}

static void tell_membership(struct fleet *f, unsigned i)
{
    const struct roster *r = &f->roster->at[i].roster;
    struct addr addrs[FLEET_NODES_MAX];

    for (unsigned k = 0; k < r->count; k++)
        addrs[k] = r->cards[k].addr;
    fleet_gossip_set_roster(f, i, addrs, r->count);
}

uint64_t fleet_roster_tick(struct fleet *f)
{
    uint64_t next_ms = NEVER_MS;

    FLEET_EACH(i, f->roster ? fleet_running(f) & f->roster->nodes : 0) {
        if (f->stations[i].silent)
            continue;
        if (f->roster->at[i].due_ms <= f->now_ms) {
            look(f, i);
            fleet_windows_follow(f, i);
            fleet_journal_follow(f, i);
            tell_membership(f, i);
            next_ms = f->now_ms + 1;        /* come back at once for the datagrams that this has caused */
        }
        next_ms = min_u64(next_ms, max_u64(f->roster->at[i].due_ms, f->now_ms + 1));
    }
    return next_ms;
}
