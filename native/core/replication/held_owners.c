/* Which owners of a batch get their WRITE a round later, together with their REPLICATE (see delegation.h).
 *
 * A REPLICATE needs the versions that other owners give. So no two of those that are held back may share a key.
 * Taking the nodes with the fewest keys first finds a third of 40 nodes for 100 keys.
 */
#include "core/replication/call_state.h"

struct part {                   /* of one member in the batch */
    uint16_t owned, backed_up;
    enum { PART_OPEN, PART_HELD, PART_FIRST } turn;
};

struct replicas {
    uint16_t owner, backup;
};

/* False: a replica is on another host, where a further round trip costs more than it saves. */
static bool count_keys(const struct member_list *list, const struct write_call *c, struct replicas *of,
                       struct part *parts)
{
    const struct addr *self = &list->members[list->self].addr;
    unsigned at[RANKS_MAX];

    for (unsigned i = 0; i < c->count; i++) {
        member_list_rank(list, c->items[i].it.item.channel_hash, 2, at);
        if (!addr_same_host(&list->members[at[0]].addr, self) || !addr_same_host(&list->members[at[1]].addr, self))
            return false;
        of[i] = (struct replicas){(uint16_t)at[0], (uint16_t)at[1]};
        parts[at[0]].owned++;
        parts[at[1]].backed_up++;
    }
    return true;
}

/* Of those that would get two requests. NULL: none is open. */
static struct part *with_fewest_keys(struct part *parts, unsigned count)
{
    struct part *best = NULL;

    for (struct part *p = parts; p < parts + count; p++) {
        if (p->turn == PART_OPEN && p->owned && p->backed_up &&
            (!best || p->owned + p->backed_up < best->owned + best->backed_up))
            best = p;
    }
    return best;
}

/* Returns how many. */
static unsigned choose(const struct member_list *list, const struct replicas *of, unsigned keys, struct part *parts)
{
    unsigned chosen = 0;

    parts[list->self].turn = PART_FIRST;
    for (struct part *p; (p = with_fewest_keys(parts, list->count)); chosen++) {
        for (const struct replicas *key = of; key < of + keys; key++) {
            if (key->owner == p - parts || key->backup == p - parts)
                parts[key->owner].turn = parts[key->backup].turn = PART_FIRST;
        }
        p->turn = PART_HELD;
    }
    return chosen;
}

bool held_owners_plan(const struct member_list *list, struct write_call *c, unsigned owners_min)
{
    if (list->candidates <= owners_min || c->count <= owners_min)
        return false;
    struct part *parts = mem_zalloc(list->count * sizeof *parts + c->count * sizeof(struct replicas));
    if (!parts)
        return false;
    struct replicas *of = (struct replicas *)(parts + list->count);
    bool pays = count_keys(list, c, of, parts) && choose(list, of, c->count, parts) >= owners_min;
    for (unsigned i = 0; pays && i < c->count; i++) {
        if (parts[of[i].owner].turn == PART_HELD)
            c->items[i].state = ITEM_HELD;
    }
    mem_free(parts);
    return pays;
}
