/* The member list as the cache sees it: which node owns and keeps a key, and what follows when the
 * members change.
 */
#include "core/cache/cache_state.h"

const struct member_list *cache_members(const struct cache *s) { return s->view.list; }

void cache_set_suspect(struct cache *s, unsigned member, bool suspect)
{
    s->view.list->members[member].suspect = suspect;
}

bool is_joining(const struct cache *s)
{
    return s->view.list && s->view.list->phase == PHASE_JOINING;
}

bool owns(const struct cache *s, uint64_t channel_hash)
{
    const struct listed_member *owner = member_list_owner(s->view.list, channel_hash);

    return owner && owner->self;
}

/* Report each node that was a live member and is none any more, or lives on under another id. */
static void tell_gone(const struct member_list *before, const struct member_list *after,
                      struct effects *fx)
{
    for (unsigned i = 0; before && i < before->count; i++) {
        const struct listed_member *m = &before->members[i];
        if (!m->self && !member_list_has(after, &m->addr, m->node_id))
            effects_add(fx, &(struct effect){.kind = EFFECT_GONE, .addr = m->addr,
                                             .node_id = m->node_id});
    }
}

void cache_set_members(struct cache *s, struct member_list *list, uint64_t now_ms,
                       struct effects *fx)
{
    unsigned moves = s->view.moves;

    tell_gone(s->view.list, list, fx);
    view_follow(&s->view, list, now_ms);
    if (s->view.moves > moves)
        early_hand_off(s, now_ms, fx);
    if (!is_discovering(s))
        cache_retry_parked(s, now_ms, fx);
}

void cache_retry_parked(struct cache *s, uint64_t now_ms, struct effects *fx)
{
    struct answer again = {.outcome = OUTCOME_RETRY};

    LIST_FOREACH_SAFE(&s->parked, link)
        complete(s, CONTAINER_OF(link, struct waiter, link), &again, now_ms, fx);
}

bool cache_is_alone(const struct cache *s)
{
    const struct member_list *list = s->view.list;

    return !list || list->candidates == (list->self >= 0 && list->members[list->self].candidate);
}

bool acts_as_owner(const struct cache *s)
{
    const struct member_list *list = s->view.list;

    return list && list->self >= 0 && list->members[list->self].candidate;
}
