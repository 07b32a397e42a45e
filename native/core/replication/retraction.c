/* Retraction: an owner rolls back its atomic writes of a key when it learns that the backup has declared it dead.
 *
 * The backup has every confirmed atomic write, and the owner's unconfirmed state must not replace those in the
 * repair. But the owner can't simply forget the key: the preceding set or delete may have been confirmed without the
 * backup. So the owner saves that set or delete as the key's *fallback*, and rolls back to it.
 *
 * Fallbacks are kept per key, and not per write. The retracted write may be a retry, or one of several in a row, and
 * then it has seen only the result of another atomic write.
 */
#include "core/replication/replication_state.h"

#define SWEEP_STEP 2u           /* The most expired fallbacks that one insertion frees. */

struct fallback {
    struct map_link link;       /* in replication.fallbacks by the key's hash, the least recently used first */
    uint64_t used_ms;           /* when an atomic write of the key was last applied */
    /* The set or delete to roll back to. Its key is left empty, and its blob is NULL for a delete. */
    struct store_item write;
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

/* Return whether the fallback exists and has not expired. A write or its retry may need it for twice patience_ms
 * after its last use. That time starts again after a stall of this process, which delays those writes too. */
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
    /* If the value could not be copied, the fallback acts as a delete, which still keeps older values from coming
     * back. */
    return f;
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
        /* Preserve an earlier delete whose tombstone is still in the store. Its fallback is gone if a stand-in for
         * the backup has confirmed a write since then. */
        uint64_t hidden = store_buried_version(r->store, key, r->now_ms);
        deleted = max_u64(deleted, hidden < w->version ? hidden : 0);
        store_forget(r->store, key);
        before.key = key;
        /* Restore the earlier set, unless the key has been deleted after the retracted write. */
        if (before.blob && (has_entry || last.version <= w->version))
            store_put(r->store, &before, r->now_ms);
    }
    if (deleted)
        store_bury(r->store, &(struct tombstone){key, channel_hash, deleted, r->now_ms, false}, true, r->now_ms);
    receipts_keep(r, key, SPAN_NONE, true);
    wal_retract(r, &w->items[0].it.item);
    partners_doubt(r);
}
