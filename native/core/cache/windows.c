/* The rules by which a node shows its window and trusts those of others. Their numbers are those of windows.h. */
#include "core/cache/windows.h"

#include "core/base/memory.h"
#include "core/cache/cache_state.h"
#include "core/store/mirror.h"

static bool applies(const struct windows *all, enum windows_rule rule) { return !(all->broken_rules & rule); }

void windows_init(struct windows *all, struct cache *cache)
{
    *all = (struct windows){.cache = cache};
    map_init(&all->neighbours);
    cache->windows = all;
}

void windows_deinit(struct windows *all)
{
    while (windows_detach_next(all, true))
        ;
    map_deinit(&all->neighbours);
}

/* The view. */

/* Return true if the fleet has one host and one zone (rule 2). An observer neither holds nor writes keys, so its host
 * does not matter. */
static bool is_one_host(const struct member_list *list)
{
    for (unsigned i = 0; i < list->count; i++) {
        if (!list->members[i].observer && member_list_is_elsewhere(list, &list->members[i]))
            return false;
    }
    return !list->has_zones;
}

/* Return true if this node may show its window and read those of others. It must know that it has missed no write, mark
 * or file, and that all members place keys as it does. Protocol 1 orders writes in another way. */
static bool may_use_windows(struct windows *all)
{
    const struct view *view = &all->cache->view;
    const struct member_list *list = view->list;

    if (!all->clock_id || !list || list->phase != PHASE_READY || list->legacy)
        return false;
    if (!view->settled || view->doubts || view->waits != VIEW_NONE_WAIT || view->directory.access != ACCESS_GRANTED)
        return false;
    if (all->epoch != list->epoch) {
        all->epoch = list->epoch;
        all->is_one_host = is_one_host(list);
    }
    return all->is_one_host || !applies(all, WINDOWS_RULE_ONE_HOST);
}

static uint32_t lease_ms(const struct windows *all)
{
    return (uint32_t)min_u64(all->cache->config.timeout_ms, WINDOWS_LEASE_MS);
}

/* This node's window. */

void windows_create_own(struct windows *all, void *memory, size_t bytes, uint64_t node_id)
{
    window_create(&all->own, memory, bytes, node_id, mirror_hash_key(all->cache->store));
    atomic_store(&all->own.head->lease_ms, lease_ms(all));
}

void windows_end_own(struct windows *all)
{
    if (!all->own.head)
        return;
    mirror_set_window(all->cache->store, NULL);
    atomic_store(&all->own.head->life, WINDOW_ENDED);
    all->own.head = NULL;
}

/* The window is emptied before the head changes, and a reader looks at the head first. So a new lease, placement or
 * clock never vouches for an old record. */
void windows_follow(struct windows *all, uint64_t clock_id, uint64_t ran_ms)
{
    struct window_head *head = all->own.head;

    all->clock_id = clock_id;
    if (!head)
        return;
    bool may_show = may_use_windows(all);
    mirror_set_window(all->cache->store, may_show ? &all->own : NULL);
    if (!may_show)
        return;
    uint64_t placement = all->cache->view.list->placement;
    if (head->placement != placement || head->clock_id != clock_id) {
        window_empty(&all->own);
        head->placement = placement;
        head->clock_id = clock_id;
    }
    if (ran_ms > head->ran_ms)
        head->ran_ms = ran_ms;
}

/* The neighbours' windows. */

bool windows_lacks(const struct windows *all, uint64_t node_id)
{
    return all->neighbours.count < WINDOWS_NEIGHBOURS_MAX && !map_find(&all->neighbours, node_id);
}

bool windows_attach(struct windows *all, const void *memory, size_t bytes, uint64_t node_id)
{
    struct neighbour_window *neighbour = windows_lacks(all, node_id) ? mem_zalloc(sizeof *neighbour) : NULL;

    if (!neighbour || !window_open(&neighbour->window, memory, bytes, node_id)) {
        mem_free(neighbour);
        return false;
    }
    map_add(&all->neighbours, &neighbour->of_node, node_id);
    return true;
}

const void *windows_detach_next(struct windows *all, bool even_live)
{
    LIST_FOREACH(&all->neighbours.all, l) {
        struct neighbour_window *neighbour = MAP_ELEMENT(l, struct neighbour_window, of_node);
        if (!even_live && !window_has_ended(&neighbour->window))
            continue;
        const void *memory = neighbour->window.head;
        map_remove(&all->neighbours, &neighbour->of_node);
        mem_free(neighbour);
        return memory;
    }
    return NULL;
}

/* Reading. */

/* Return the replica's window, or NULL if there is none or rule 1, 4 or 8 forbids reading it. */
static const struct window *trusted_window(const struct windows *all, const struct listed_member *replica)
{
    struct map_link *link = map_find(&all->neighbours, replica->node_id);
    bool is_healthy = !replica->suspect && !replica->health.silent_until_ms && !replica->standing.unreachable;

    if (!link || (!is_healthy && applies(all, WINDOWS_RULE_HEALTHY)))
        return NULL;
    const struct window *window = &CONTAINER_OF(link, struct neighbour_window, of_node)->window;
    if (window_has_ended(window) && applies(all, WINDOWS_RULE_NOT_ENDED))
        return NULL;
    bool agrees = window->head->placement == all->cache->view.list->placement;
    return agrees && window->head->clock_id == all->clock_id ? window : NULL;
}

/* Return true if the window's node has run within its lease, so that it is not stalled (rule 3). */
static bool has_lease(const struct windows *all, const struct window *window, uint64_t now_ms)
{
    uint64_t until_ms = window->head->ran_ms + min_u64(window->head->lease_ms, lease_ms(all));

    return now_ms < until_ms || !applies(all, WINDOWS_RULE_LEASE);
}

/* Find the key's record, unless it has expired or its entry is in another channel. */
static bool find_live(const struct window *window, struct span key, uint64_t channel_hash, uint64_t now_ms,
                      struct window_hit *out)
{
    return window_find(window, key, out) && out->record.channel_hash == channel_hash && now_ms < out->record.expires_ms;
}

static bool has_usable_value(const struct window_record *record, uint64_t now_ms)
{
    return record->has_value && record->value_type <= VALUE_PICKLE && now_ms < record->shown_ms + MIRROR_VALUE_MS;
}

/* Return true if the backup's window shows the same version as the owner's record (rule 1). */
static bool attests(const struct window *backup, struct span key, const struct window_record *record, uint64_t now_ms)
{
    struct window_hit hit;

    return find_live(backup, key, record->channel_hash, now_ms, &hit) && hit.record.version == record->version &&
           window_is_intact(backup, &hit);
}

/* Return true if this node knows of a clear or a write that is later than the record (rule 5). */
static bool is_outdated_here(struct cache *s, struct span key, const struct window_record *record, uint64_t now_ms)
{
    return marks_later(store_marks(s->store), key, &(struct tags){.mark_id = record->mark_id}, record->version) ||
           record->version < store_last_write(s->store, key, record->channel_hash, now_ms).version;
}

/* Find a value that all rules allow. Returns the owner's window, with which to check a copy of the value, or NULL. */
static const struct window *find_value(struct windows *all, const struct message *ask, uint64_t now_ms,
                                       struct window_hit *hit)
{
    struct cache *s = all->cache;
    uint64_t channel_hash = cache_channel_hash(s, message_channel(ask));
    unsigned ranks[RANKS_MAX];

    if (member_list_rank(s->view.list, channel_hash, 2, ranks) < 2)
        return NULL;
    const struct window *owner = trusted_window(all, &s->view.list->members[ranks[0]]);
    const struct window *backup = trusted_window(all, &s->view.list->members[ranks[1]]);
    if (!owner || !backup || !(has_lease(all, owner, now_ms) || has_lease(all, backup, now_ms)))
        return NULL;
    if (!find_live(owner, ask->key, channel_hash, now_ms, hit) || !has_usable_value(&hit->record, now_ms))
        return NULL;
    if (!attests(backup, ask->key, &hit->record, now_ms) && applies(all, WINDOWS_RULE_BOTH_REPLICAS))
        return NULL;
    if (is_outdated_here(s, ask->key, &hit->record, now_ms) && applies(all, WINDOWS_RULE_OWN_MARKS))
        return NULL;
    return owner;
}

/* Return true if a lookup must go to the owner. A refresh skips every store, and the owner must compare a function's
 * stamp with its entry (stamps.c). */
static bool needs_owner(struct cache *s, const struct message *ask)
{
    return key_has_copies(ask->key) || is_fresh(ask) || cache_stamp(s, ask->key);
}

bool windows_answer(struct cache *s, const struct message *ask, uint64_t now_ms, struct answer *out)
{
    struct windows *all = s->windows;
    struct window_hit hit;

    if (!all || !all->neighbours.count || needs_owner(s, ask) || !may_use_windows(all))
        return false;
    const struct window *owner = find_value(all, ask, now_ms, &hit);
    struct blob *value = owner ? blob_copy(span_of(hit.value, hit.record.value_bytes)) : NULL;
    if (!value || !window_is_intact(owner, &hit)) {
        blob_unref(value);
        return false;
    }
    *out = (struct answer){
        .outcome = OUTCOME_VALUE,
        .tier = TIER_OWNER,
        .blob = value,
        .value_type = hit.record.value_type,
        .is_set = true,
        .stored_ms = hit.record.stored_ms,
        .expires_ms = hit.record.expires_ms,
        .stale_until_ms = hit.record.expires_ms,
        .delete_id = hit.record.version,
        .tags.mark_id = hit.record.mark_id,
    };
    s->stats.hits_owner++;
    all->hits++;
    return true;
}
