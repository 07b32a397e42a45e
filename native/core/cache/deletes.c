/* What a load must know of the writes before it (store/versions.h). */
#include "core/cache/cache_state.h"

uint64_t cache_last_mark(struct cache *s) { return store_marks(s->store)->last_id; }

uint64_t cache_last_delete(struct cache *s, struct span key, struct span channel,
                           uint64_t now_ms)
{
    return store_last_write(s->store, key, cache_channel_hash(s, channel), now_ms).version;
}

/* Deletes in the second half of their time don't count: others may have applied them earlier, and
 * have forgotten them by now. They must not seem to be nodes that never knew the delete. */
uint64_t deleted_ms(struct cache *s, struct span key, uint64_t channel_hash, uint64_t now_ms)
{
    uint64_t at_ms = store_last_write(s->store, key, channel_hash, now_ms).at_ms;

    return now_ms < at_ms + deletes_remembered_ms(s) / 2 ? at_ms : 0;
}
