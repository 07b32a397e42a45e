/* Keeps atomic writes that were rolled back from returning in a recovery.
 *
 * An owner that was declared dead rolls back its unconfirmed atomic writes (retraction.c), but the journal may have
 * them already. Usually that is harmless: the write got its version before the owner stalled, so it loses against
 * all that the next owner has confirmed. But an owner that was only partitioned may have issued a greater version.
 * So after the repair, the owner records the key's real state with a version above the retracted one.
 */
#include "core/replication/replication_state.h"

#define LOOK_EVERY_MS 20u

/* An atomic write that was rolled back. It is remembered until its key's real state has been recorded in the
 * journal. */
struct retracted {
    struct list of;
    uint64_t version, channel_hash;
    bool alone;
    size_t key_bytes;
    uint8_t key[];
};

#define retracted_at(l) CONTAINER_OF(l, struct retracted, of)

void wal_retract(struct replication *r, const struct store_item *item)
{
    struct retracted *write = r->wal.mode ? mem_alloc(sizeof *write + item->key.bytes) : NULL;

    if (!write) {
        wal_note_trouble(r, WAL_NO_MEMORY);     /* this does nothing if the log is off */
        return;
    }
    *write = (struct retracted){.version = item->version, .channel_hash = item->channel_hash, .alone = item->alone,
                                .key_bytes = item->key.bytes};
    memcpy(write->key, item->key.at, item->key.bytes);
    list_add_tail(&r->wal.retracted, &write->of);
    tick_by(r, r->now_ms + LOOK_EVERY_MS);
}

/* Write the key's real state again, under a version above that of the retracted write. */
static void outrank(struct replication *r, const struct retracted *write)
{
    struct replica name = {.item = {.key = span_of(write->key, write->key_bytes), .channel_hash = write->channel_hash,
                                    .alone = write->alone}};
    struct replica state = replica_here(r, &name);
    /* `state` points into the store entry that the merge will replace, so it is copied to this page first. */
    struct page copy = {.blob = NULL};

    if (!state.item.version || state.item.version >= write->version || !partners_is_owner(r, write->channel_hash) ||
        (state.has_value && !state.item.is_set))
        return;
    state.item.version = versions_successor(r, write->version, 0);
    state.item.stored_ms = r->now_ms;
    page_put_replica(&copy, &state, r->now_ms);
    struct blob *bytes = page_take(&copy);
    struct reader in = reader_of(blob_span(bytes));
    if (replica_decode(&in, r->now_ms, 0, &state) && replica_merge(r, &state, FROM_WRITE)) {
        wal_record(r, &state);
        r->wal.status.is_awaited |= wal_is_awaited(r);
        FOREACH_PARTNER(r, p) {
            if (member_list_is_replica(r->view->list, write->channel_hash, p->member->node_id))
                partners_owe(r, p, (struct hint){false, r->now_ms});
        }
    }
    blob_unref(bytes);
}

void wal_outrank_retracted(struct replication *r)
{
    if (list_empty(&r->wal.retracted))
        return;
    if (!r->view->settled || r->view->doubts || r->view->waits) {
        tick_by(r, r->now_ms + LOOK_EVERY_MS);
        return;
    }
    LIST_FOREACH(&r->wal.retracted, l)
        outrank(r, retracted_at(l));
    wal_forget_retracted(r);
}

void wal_forget_retracted(struct replication *r)
{
    LIST_FOREACH_SAFE(&r->wal.retracted, l)
        mem_free(retracted_at(l));
    list_init(&r->wal.retracted);
}
