/* Whether this node may say that a key is missing (see knowledge.h). */
#include "core/ownership/knowledge.h"

/* Return whether this node has been a replica of the channel ever since it settled with this member. */
static bool has_stayed(const struct view *v, uint64_t channel_hash, const struct listed_member *m)
{
    if (v->doubts || !v->moves || v->moves > v->past_count || v->list->self < 0 ||
        view_times_kept(v, channel_hash, v->list->members[v->list->self].node_id) < v->moves)
        return false;
    const struct member_list *then = v->past[v->past_count - v->moves];
    int at = member_list_find(then, &m->addr);
    return at >= 0 && then->members[at].node_id == m->node_id && then->members[at].standing.answered_ms;
}

bool knowledge_needs(const struct view *v, uint64_t channel_hash, const struct listed_member *m)
{
    if (view_is_calm(v, channel_hash) || !view_is_source(v, channel_hash, m))
        return false;
    return !(m->guest && !m->candidate && m->standing.unreachable) && !has_stayed(v, channel_hash, m);
}

enum knowledge knowledge_of_share(const struct view *v, uint64_t now_ms)
{
    if (v->lacks_files || v->directory.access == ACCESS_APART || view_holds_miss(v, now_ms))
        return KNOWLEDGE_LACKS_FILES;
    if (v->list && !v->settled)
        return KNOWLEDGE_LACKS_SOURCE;
    return v->awaits_hosts ? KNOWLEDGE_LACKS_HOSTS : KNOWLEDGE_FULL;
}

enum knowledge knowledge_of(const struct view *v, uint64_t channel_hash, bool has_heard, uint64_t now_ms)
{
    enum knowledge of_share = knowledge_of_share(v, now_ms);

    if (of_share == KNOWLEDGE_LACKS_FILES)
        return of_share;
    if (!view_keeps(v, channel_hash, true))
        return KNOWLEDGE_NO_REPLICA;
    for (unsigned i = 0; !has_heard && of_share == KNOWLEDGE_LACKS_SOURCE && i < v->list->count; i++) {
        if (knowledge_needs(v, channel_hash, &v->list->members[i]))
            return KNOWLEDGE_LACKS_SOURCE;
    }
    return v->awaits_hosts ? KNOWLEDGE_LACKS_HOSTS : KNOWLEDGE_FULL;
}

bool knowledge_is_awaited(const struct view *v, bool has_copies)
{
    return (!has_copies || v->has_journal) && v->directory.access != ACCESS_APART;
}
