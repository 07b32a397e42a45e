/* Tracks the member list, and decides whose store is authoritative (see view.h). */
#include "core/ownership/view.h"

#include "core/base/memory.h"

static void forget_past(struct view *v)
{
    while (v->past_count)
        mem_free(v->past[--v->past_count]);
}

void view_deinit(struct view *v)
{
    forget_past(v);
    mem_free(v->list);
    *v = (struct view){.settled = true, .is_provisional = v->is_provisional, .witness_since_ms = v->witness_since_ms,
                       .directory = v->directory, .patience = v->patience};
}

void view_follow(struct view *v, struct member_list *list, uint64_t now_ms)
{
    struct member_list *before = v->list;

    if (!list) {
        view_deinit(v);
        return;
    }
    v->list = list;
    directory_follow(&v->directory, list);
    if (before && member_list_follow(list, before)) {
        mem_free(before);
        return;
    }
    if (v->past_count == VIEW_PAST_MAX) {
        mem_free(v->past[0]);
        memmove(v->past, v->past + 1, --v->past_count * sizeof(struct member_list *));
    }
    if (before) {
        before->ended_ms = now_ms;
        v->past[v->past_count++] = before;
    }
    v->moves++;
    v->moved_ms = now_ms;
    v->settled = false;
}

bool view_keeps(const struct view *v, uint64_t channel_hash, bool is_set)
{
    unsigned at[RANKS_MAX];
    unsigned count = member_list_rank(v->list, channel_hash, is_set ? 2 : 1, at);

    for (unsigned i = 0; i < count; i++) {
        if (v->list->members[at[i]].self)
            return true;
    }
    return count == 0;
}

static void replicas_of(const struct member_list *list, uint64_t channel_hash, uint64_t ids[2])
{
    unsigned at[RANKS_MAX], count = member_list_rank(list, channel_hash, 2, at);

    for (unsigned i = 0; i < 2; i++)
        ids[i] = i < count ? list->members[at[i]].node_id : 0;
}

bool view_has_moved(const struct view *v, uint64_t channel_hash)
{
    uint64_t now[2], then[2];

    if (v->moves > v->past_count)
        return true;
    replicas_of(v->list, channel_hash, now);
    for (unsigned i = 1; i <= v->moves; i++) {
        replicas_of(v->past[v->past_count - i], channel_hash, then);
        if (now[0] != then[0] || now[1] != then[1])
            return true;
    }
    return now[0] == 0;
}

unsigned view_times_kept(const struct view *v, uint64_t channel_hash, uint64_t node_id)
{
    unsigned times = 0;

    for (unsigned i = 1; i <= v->moves && i <= v->past_count; i++)
        times += member_list_is_replica(v->past[v->past_count - i], channel_hash, node_id);
    return times;
}

static bool is_listed(const struct member_list *list, uint64_t node_id)
{
    for (unsigned i = 0; i < list->count; i++) {
        if (list->members[i].node_id == node_id)
            return true;
    }
    return false;
}

bool view_rescues_result(const struct view *v, uint64_t channel_hash)
{
    uint64_t then[2];

    if (!v->doubts || !v->rescues_results || !v->moves || v->moves > v->past_count)
        return false;
    replicas_of(v->past[v->past_count - v->moves], channel_hash, then);
    return !is_listed(v->list, then[0]) && is_listed(v->list, then[1]);
}

bool view_owes_files(const struct view *v, uint64_t node_id, uint64_t now_ms)
{
    if (now_ms >= v->files_until_ms && !(v->files_until_ms && view_is_recovering(v, now_ms)))
        return false;
    for (unsigned i = 0; v->list && v->list->self >= 0 && i < v->list->count; i++) {
        if (v->list->members[i].node_id == node_id)
            return v->list->members[i].guest || member_list_is_elsewhere(v->list, &v->list->members[i]);
    }
    return true;
}

bool view_may_stand_in(const struct view *v, uint64_t now_ms)
{
    return now_ms >= v->clock_until_ms || (v->list && v->list->self >= 0 && v->list->members[v->list->self].candidate);
}

bool view_is_calm(const struct view *v, uint64_t channel_hash)
{
    return !v->list || (view_keeps(v, channel_hash, true) &&
                        (v->settled || (!v->doubts && !view_has_moved(v, channel_hash))));
}

bool view_is_source(const struct view *v, uint64_t channel_hash, const struct listed_member *m)
{
    if (m->self || !m->standing.holds)
        return false;
    return !m->standing.done || (member_list_is_replica(v->list, channel_hash, m->node_id) &&
                                 !view_keeps(v, channel_hash, true));
}

bool view_is_sure(const struct view *v, uint64_t channel_hash)
{
    if (v->waits == VIEW_ALL_WAIT || v->is_provisional)
        return false;
    if (view_is_calm(v, channel_hash))
        return true;
    for (unsigned i = 0; i < v->list->count; i++) {
        const struct listed_member *m = &v->list->members[i];
        if (!m->standing.unreachable && view_is_source(v, channel_hash, m))
            return false;
    }
    return true;
}
