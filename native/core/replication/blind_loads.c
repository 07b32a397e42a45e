/* Blind loads: a key has a set value, and is loaded all the same, because both of its replicas are out of reach.
 *
 * The set value wins at the repair. But it is no new write, so nobody is told of it. This file finds such loads, so that
 * nothing outlives them: the members drop their copies, and dependent results get a new epoch (step 10 of store/ledger.h).
 *
 * A node that loads in place of silent replicas knows that it may be blind, and keeps the result only briefly
 * (cache/results.c). The other cases show afterwards, in one of two ways:
 *
 *   - The repair brings a set value and a later load of its key together.
 *   - Two sides meet that have given up two members or more. Their loads may have been evicted since.
 */
#include "core/replication/replication_state.h"

/* A loaded result may be served until its holder's view has settled, so the epoch begins no sooner than this. */
#define REPAIR_MS LEDGER_UNHEARD_MS
/* Replicas let a set value expire at slightly different times. A load that comes within this time has missed nothing. */
#define EXPIRY_MS 1000u

void blind_loads_suspect(struct replication *r)
{
    if (!dependents_ledger(r->store))
        return;
    r->ledgers.renewal_ms = r->now_ms + REPAIR_MS;
    r->ledgers.renewal_epoch = versions_now(r) + ((uint64_t)REPAIR_MS << VERSION_TIME_SHIFT);
    partners_due(r, r->ledgers.renewal_ms);
}

/* Return whether the loaded result has missed the set value. */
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
    /* In a calm fleet, an owner that sends its backup such a load has evicted the set value. */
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
    if (dependents_ledger(r->store)->epoch < l->renewal_epoch)      /* else another node has begun it */
        ledgers_begin_epoch(r);
}
