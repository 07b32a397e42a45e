/* Detects blind loads. A load is *blind* if it computes a value for a key that already has a set value, because both
 * replicas of the key are unreachable.
 *
 * When the nodes reconnect, the set value replaces the loaded result. That is not a new write, so nothing
 * invalidates the result's copies, or other results that were computed from it. This file does so: all members drop
 * their copies, and a new epoch invalidates all dependent results (step 10 of store/ledger.h).
 *
 * A node that loads in place of silent replicas knows that it may be blind, and keeps the result only briefly
 * (cache/results.c). The other cases show afterwards, in one of two ways:
 *
 *   - A merge finds both a set value and a result that was loaded later for the same key.
 *   - A partition heals during which two or more members were declared dead. Blind loads are then assumed, because
 *     their results may have been evicted, so that no merge would find them.
 */
#include "core/replication/replication_state.h"

/* The delay between suspecting a blind load and invalidating all dependent results by a new epoch. The epoch must
 * not begin sooner, because a node may serve the blindly loaded result until its handoffs are complete. */
#define REPAIR_MS LEDGER_UNHEARD_MS
/* A set value that expires within this time does not count as missed by a load. Replicas expire a value at slightly
 * different times, so the load may have been a correct reaction to the expiry. */
#define EXPIRY_MS 1000u

void blind_loads_suspect(struct replication *r)
{
    if (!dependents_ledger(r->store))
        return;
    r->ledgers.renewal_ms = r->now_ms + REPAIR_MS;
    r->ledgers.renewal_epoch = versions_now(r) + ((uint64_t)REPAIR_MS << VERSION_TIME_SHIFT);
    partners_due(r, r->ledgers.renewal_ms);
}

/* Return whether `loaded` was computed although the value `set` already existed and should have been served. */
static bool has_missed(const struct replication *r, const struct store_item *loaded, const struct store_item *set)
{
    return loaded->version <= set->version && loaded->stored_ms >= set->stored_ms && set->expires_ms > r->now_ms + EXPIRY_MS;
}

static bool reveals_blind_load(const struct replication *r, const struct store_item *item, const struct store_hit *held)
{
    if (!held)
        return item->is_set && flights_has_load(r->config.flights, item->key, item->channel_hash);
    if (held->is_set == item->is_set)
        return false;
    struct store_item own = {.version = held->version, .stored_ms = held->stored_ms, .expires_ms = held->expires_ms};
    if (item->is_set)
        return has_missed(r, &own, item) || flights_has_load(r->config.flights, item->key, item->channel_hash);
    /* A loaded result has arrived, and this node holds a set value. That counts as blind only in a handoff or while
     * the members change. Otherwise the owner has simply evicted the set value, and then loaded the key. */
    return (item->is_imported || !r->view->settled) && has_missed(r, item, &own);
}

void blind_loads_note_merge(struct replication *r, const struct replica *e, const struct store_hit *held)
{
    if (!e->has_value || !key_has_copies(e->item.key) || !reveals_blind_load(r, &e->item, held))
        return;
    FOREACH_PARTNER(r, p)
        partners_warn(r, p);
    blind_loads_suspect(r);
}

void blind_loads_tick(struct replication *r)
{
    struct ledgers *l = &r->ledgers;

    if (!l->renewal_ms || (r->holds && !r->view->settled))
        return;
    if (r->now_ms < l->renewal_ms) {
        partners_due(r, l->renewal_ms);
        return;
    }
    l->renewal_ms = 0;
    /* Begin the new epoch, unless another node has done so already. */
    if (dependents_ledger(r->store)->epoch < l->renewal_epoch)
        ledgers_begin_epoch(r);
}
