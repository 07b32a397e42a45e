/* Retraction: an owner takes back its atomic writes of a key, because the backup has declared it dead.
 *
 * The backup has all atomic writes that were confirmed, and the state here must not win against those at the repair.
 * But the backup may have missed the set or delete before them, which is confirmed without it. So the key goes back to
 * that write, its *fallback*.
 *
 * A fallback belongs to the key, and not to a run. The run that is retracted may be a retry, or one of a series, which
 * has found only the result of another attempt.
 */
#include "core/replication/replication_state.h"

#define SWEEP_STEP 2u           /* each new fallback frees up to so many that are out of date */

struct fallback {
    struct map_link link;       /* in replication.fallbacks by the key's hash, the least recently used first */
    uint64_t used_ms;           /* when an atomic write of the key was last applied */
    struct store_item write;    /* without its key. A delete has no blob */
};

static struct fallback *find(const struct replication *r, struct span key)
{
    struct map_link *l = r->fallbacks.count ? map_find(&r->fallbacks, siphash_span(&r->hash_key, key)) : NULL;

    return l ? CONTAINER_OF(l, struct fallback, link) : NULL;
}

static struct fallback *oldest(const struct replication *r)
{
    return r->fallbacks.count ? MAP_ELEMENT(r->fallbacks.all.next, struct fallback, link) : NULL;
}

/* Return whether a run or its retry may still need the fallback. A stall of this node holds those up too. */
static bool is_current(const struct replication *r, const struct fallback *f)
{
    return f && r->now_ms < max_u64(f->used_ms, r->side_notes.woke_ms) + 2 * (uint64_t)r->config.patience_ms;
}

static void forget(struct replication *r, struct fallback *f)
{
    if (!f)
        return;
    map_remove(&r->fallbacks, &f->link);
    blob_unref(f->write.blob);
    mem_free(f);
}

/* Return a new fallback if this state of a key is a set or a delete, and else NULL. */
static struct fallback *fallback_of(const struct replication *r, const struct replica *here)
{
    const struct store_item *item = &here->item;
    bool is_write = here->has_value ? item->is_set && !item->updated
                                    : store_last_write(r->store, item->key, item->channel_hash, r->now_ms).buried;
    struct fallback *f = is_write ? mem_alloc(sizeof *f) : NULL;

    if (!f)
        return NULL;
    *f = (struct fallback){.write = *item};
    f->write.key = SPAN_NONE;
    if (here->has_value)
        f->write.blob = item->blob ? blob_ref(item->blob) : blob_copy(item->bytes);
    f->write.bytes = blob_span(f->write.blob);
    return f;       /* if memory was short for the value, a delete at least keeps older values from coming back */
}

void retraction_prepare(struct replication *r, const struct replica *here)
{
    struct fallback *f = find(r, here->item.key);

    if (!r->view->list)
        return;
    if (!here->has_value || !here->item.updated || !is_current(r, f)) {
        forget(r, f);
        f = fallback_of(r, here);
    }
    if (!f)
        return;
    map_remove(&r->fallbacks, &f->link);
    for (unsigned i = 0; i < SWEEP_STEP && !is_current(r, oldest(r)); i++)
        forget(r, oldest(r));
    f->used_ms = r->now_ms;
    map_add(&r->fallbacks, &f->link, siphash_span(&r->hash_key, here->item.key));
}

void retraction_release(struct replication *r, struct span key, uint64_t version)
{
    struct fallback *f = find(r, key);

    if (f && f->write.version <= version)
        forget(r, f);
}

void retraction_release_all(struct replication *r)
{
    while (r->fallbacks.count)
        forget(r, oldest(r));
}

void retraction_undo(struct replication *r, struct run *w)
{
    struct span key = w->given.item.key;
    uint64_t channel_hash = w->given.item.channel_hash;
    const struct fallback *f = find(r, key);
    struct store_item before = f ? f->write : (struct store_item){.version = 0};
    struct last_write last = store_last_write(r->store, key, channel_hash, r->now_ms);
    uint64_t deleted = max_u64(before.blob ? 0 : before.version, last.buried && last.version < w->version ? last.version : 0);
    struct store_hit held;
    bool has_entry = store_peek(r->store, key, r->now_ms, &held);

    run_note_answer(w, ANSWERS_REFUSED);
    if (!has_entry || !held.is_set || held.updated) {
        /* If a stand-in has confirmed a write since the delete, there is no fallback, but the tombstone may be left. */
        uint64_t hidden = store_buried_version(r->store, key, r->now_ms);
        deleted = max_u64(deleted, hidden < w->version ? hidden : 0);
        store_forget(r->store, key);
        before.key = key;
        if (before.blob && (has_entry || last.version <= w->version))       /* else a later delete has come */
            store_put(r->store, &before, r->now_ms);
    }
    if (deleted)
        store_bury(r->store, &(struct tombstone){key, channel_hash, deleted, r->now_ms, false}, true, r->now_ms);
    receipts_keep(r, key, SPAN_NONE, true);
    wal_retract(r, &w->items[0].it.item);
    partners_doubt(r);
}
