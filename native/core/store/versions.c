/* See versions.h. */
#include "core/store/versions.h"

#include "core/store/manifests.h"
#include "core/store/store_state.h"

static uint64_t hash_of_channel(const struct store *s, uint64_t channel_hash)
{
    return ~siphash_span(&s->hash_key, span_of(&channel_hash, sizeof channel_hash));
}

static uint64_t consider(struct last_write *last, const struct tombstone *t, bool lasting)
{
    if (!t)
        return 0;
    if (t->version > last->version) {
        last->version = t->version;
        last->at_ms = t->at_ms;
        last->buried = lasting;
    }
    return t->version;
}

static uint64_t consider_both(const struct store *s, struct last_write *last, uint64_t hash,
                              uint64_t now_ms)
{
    uint64_t lasting = consider(last, tombstones_find(&s->lasting, hash, now_ms), true);

    return max_u64(lasting, consider(last, tombstones_find(&s->brief, hash, now_ms), false));
}

/* Return the last write that the tombstones or the key's entry `e` show. `e` may be NULL. */
static struct last_write last_write_of(const struct store *s, uint64_t hash, const struct entry *e,
                                       uint64_t channel_hash, uint64_t now_ms)
{
    struct last_write last = {.version = 0};

    last.of_key = consider_both(s, &last, hash, now_ms);
    if (s->lasting.channels || s->brief.channels)
        last.of_channel = consider_both(s, &last, hash_of_channel(s, channel_hash), now_ms);
    if (e && e->queue != COPIES && e->version > last.version) {
        last.version = last.of_key = e->version;
        last.at_ms = e->is_set ? e->stored_ms : 0;
        last.buried = false;
    }
    return last;
}

struct last_write store_last_write(const struct store *s, struct span key, uint64_t channel_hash,
                                   uint64_t now_ms)
{
    uint64_t hash = siphash_span(&s->hash_key, key);

    return last_write_of(s, hash, store_find(s, key, (uint32_t)hash), channel_hash, now_ms);
}

bool store_look_up(struct store *s, const struct store_item *name, uint64_t now_ms, struct store_hit *hit,
                   struct last_write *last)
{
    uint64_t hash = siphash_span(&s->hash_key, name->key);
    const struct entry *e = store_peek_hashed(s, name->key, (uint32_t)hash, now_ms, hit);

    *last = last_write_of(s, hash, e, name->channel_hash, now_ms);
    return e && !hit->gone;
}

uint64_t store_buried_version(const struct store *s, struct span key, uint64_t now_ms)
{
    const struct tombstone *t = tombstones_find(&s->lasting, siphash_span(&s->hash_key, key), now_ms);

    return t ? t->version : 0;
}

struct tombstones *store_tombstones(struct store *s, bool lasting)
{
    return lasting ? &s->lasting : &s->brief;
}

static void forget_lasting(struct store *s, uint64_t hash, uint64_t below_version)
{
    const struct tombstone *t = tombstones_find(&s->lasting, hash, 0);

    if (t && t->version < below_version)
        tombstones_remove(&s->lasting, t);
}

void store_forget(struct store *s, struct span key)
{
    uint64_t hash = siphash_span(&s->hash_key, key);
    const struct tombstone *brief = tombstones_find(&s->brief, hash, 0);
    struct entry *e = store_find(s, key, (uint32_t)hash);

    if (brief && e && brief->version == e->version && e->queue != COPIES)
        tombstones_remove(&s->brief, brief);
    store_delete(s, key);
    forget_lasting(s, hash, UINT64_MAX);
}

uint64_t store_last_buried(const struct store *s) { return s->last_buried; }

bool store_bury(struct store *s, const struct tombstone *t, bool lasting, uint64_t now_ms)
{
    uint64_t hash = siphash_span(&s->hash_key, t->name), before = s->keys.items;
    struct entry *e = store_find(s, t->name, (uint32_t)hash);   /* a channel's only key may have its name */

    s->last_buried = max_u64(s->last_buried, t->version);
    if (e && e->version < t->version) {
        manifests_note(s, e, NULL);
        traces_note_deleted(s, e);
        store_remove(s, e);
    }
    if (t->of_channel) {
        store_delete_channel(s, t->channel_hash, t->version);
        hash = hash_of_channel(s, t->channel_hash);
    }
    if (!lasting)
        forget_lasting(s, hash, t->version);
    tombstones_put(store_tombstones(s, lasting), hash, t, now_ms);
    chores_report(s);
    return s->keys.items < before;
}

void store_unbury(struct store *s, const struct tombstone *t)
{
    uint64_t hash = t->of_channel ? hash_of_channel(s, t->channel_hash) : siphash_span(&s->hash_key, t->name);
    const struct tombstone *kept = tombstones_find(&s->brief, hash, 0);

    if (kept && kept->version == t->version)
        tombstones_remove(&s->brief, kept);
}

void store_watch_evictions(struct store *s, store_evicted *call, void *context)
{
    s->on_eviction = call;
    s->eviction_context = context;
}

void store_keep_floors(struct store *s, uint64_t since_ms, uint64_t until_ms)
{
    s->floors_since_ms = since_ms;
    s->floors_until_ms = until_ms;
}

void store_leave_floor(struct store *s, const struct entry *e, uint64_t now_ms)
{
    struct tombstone floor = {key_of(e), e->channel_hash, e->version, now_ms, false};

    tombstones_put(&s->lasting, siphash_span(&s->hash_key, floor.name), &floor, now_ms);
    chores_report(s);
}

void store_delete_with_floor(struct store *s, struct span key, uint64_t now_ms)
{
    struct entry *e = store_find(s, key, (uint32_t)siphash_span(&s->hash_key, key));

    if (e && tombstones_have_room(&s->lasting, now_ms))
        store_leave_floor(s, e, now_ms);
    if (e)
        store_remove(s, e);
}

void store_outdate_floor(struct store *s, struct span key, uint64_t version)
{
    struct tombstone *t = (struct tombstone *)tombstones_find(&s->lasting, siphash_span(&s->hash_key, key), 0);

    if (t && t->version + 2 <= version)     /* versions are even */
        t->version += 2;
}

void store_retire(struct store *s, struct entry *e, uint64_t now_ms)
{
    if (e->version && e->queue != COPIES && now_ms < s->floors_until_ms &&
        (e->stored_ms >= s->floors_since_ms || e->updated))
        store_leave_floor(s, e, now_ms);
    traces_note_retired(s, e, now_ms);
    store_remove(s, e);
}
