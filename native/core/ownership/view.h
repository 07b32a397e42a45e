/* This node's view of the fleet: the members now, and whether their entries have followed the last
 * changes.
 *
 * The view is *settled* when every member that may hold entries has finished its handoff for the
 * same members. A replica's store is then authoritative. Until then it is so only for keys whose
 * replicas have not changed. For any other key, reads and writes first ask the *sources*: the members
 * that may hold a later version.
 *
 * core/replication keeps the view up to date. Call these functions under the node's lock.
 */
#ifndef PEERAGE_OWNERSHIP_VIEW_H
#define PEERAGE_OWNERSHIP_VIEW_H

#include "core/ownership/directory.h"
#include "core/ownership/owners.h"

#define VIEW_PAST_MAX 8u

/* Who waits, because the journal may have entries that memory lacks. */
enum view_waits {
    VIEW_NONE_WAIT,
    VIEW_SOME_WAIT,                 /* atomic writes, and lookups that would miss */
    VIEW_ALL_WAIT,
};

struct view {
    struct member_list *list;       /* NULL: this node works alone */
    struct member_list *past[VIEW_PAST_MAX];    /* earlier placements, the oldest first */
    unsigned past_count;
    unsigned moves;                 /* placements since the view was settled; may exceed past_count */
    uint64_t moved_ms;              /* when the last one began */
    bool settled;
    bool doubts;                    /* this node may have missed writes of any key */
    uint64_t emptying_until_ms;     /* this node has emptied itself, and others of its side may be about to */
    uint64_t paused_until_ms;       /* a snapshot may come: until then no write, and no miss */
    uint64_t funnel_until_ms;       /* until then it may hold the shares of workers that are still starting */
    uint64_t shares_tier_until_ms;  /* another process may write to the second tier until then; 0: none has */
    bool has_journal;               /* it has all set values */
    enum view_waits waits;
    uint64_t waits_until_ms;        /* from then on only atomic writes do */
    uint64_t files_until_ms;        /* at most until then, entries that only this host's files have may still come */
    struct directory_view directory;
};

/* Must a write, or a lookup that has found nothing, wait for a file? */
static inline bool view_holds_write(const struct view *v, bool is_atomic, uint64_t now_ms)
{
    if (v->directory.access == ACCESS_PENDING || (is_atomic && v->directory.access == ACCESS_APART))
        return true;
    return now_ms < v->paused_until_ms || v->waits >= (is_atomic ? VIEW_SOME_WAIT : VIEW_ALL_WAIT);
}

static inline bool view_holds_miss(const struct view *v, uint64_t now_ms)
{
    return v->directory.access == ACCESS_PENDING || now_ms < v->paused_until_ms || (v->waits && now_ms < v->waits_until_ms);
}

/* May a process that is no peer have changed, in the second tier, what this node stored then? */
static inline bool view_defers_to_tier(const struct view *v, uint64_t stored_ms)
{
    return stored_ms < v->shares_tier_until_ms && member_list_is_solitary(v->list);
}

void view_deinit(struct view *);
/* Takes the list, which may be NULL. */
void view_follow(struct view *, struct member_list *, uint64_t now_ms);

/* Is this node a replica of the channel? `is_set` false: its owner? Without candidates it is both. */
bool view_keeps(const struct view *, uint64_t channel_hash, bool is_set);
/* Have the channel's replicas changed since the view was settled? */
bool view_has_moved(const struct view *, uint64_t channel_hash);
/* In how many of the `moves` placements was this node a replica of the channel? */
unsigned view_times_kept(const struct view *, uint64_t channel_hash, uint64_t node_id);

/* Must this node tell the member to wait for its recovery? A worker of the same host sees the files itself. */
bool view_owes_files(const struct view *, uint64_t node_id, uint64_t now_ms);

/* Is no member a source for the channel, whatever its handoff? */
bool view_is_calm(const struct view *, uint64_t channel_hash);
/* For a channel that is not calm. */
bool view_is_source(const struct view *, uint64_t channel_hash, const struct listed_member *);
/* May this node answer for the channel from its store? It does not wait for unreachable sources. */
bool view_is_sure(const struct view *, uint64_t channel_hash);

#endif
