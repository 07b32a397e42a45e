/* See reads.h. eviction.c moves `reads_taken` along with the queue. */
#include "core/store/reads.h"

#include "core/store/store_state.h"

bool store_has_reads(const struct store *s) { return s->reads_taken->next != &s->queues[SETS].entries; }

bool store_take_read(struct store *s, struct span *key, uint64_t *channel_hash)
{
    assert(store_has_reads(s));
    s->reads_taken = s->reads_taken->next;
    struct entry *e = entry_of_link(s->reads_taken);
    bool was_read = e->was_read;

    e->was_read = 0;
    *key = key_of(e);
    *channel_hash = e->channel_hash;
    return was_read;
}

void store_keep(struct store *s, struct span key)
{
    struct entry *e = store_find(s, key, (uint32_t)siphash_span(&s->hash_key, key));

    if (e && e->queue == SETS) {
        store_leave(s, e);
        store_enter(s, e, SETS, &s->queues[SETS].entries);
    }
}

uint64_t store_turnover(const struct store *s, unsigned parts)
{
    return s->set_bytes_written / max_u64(s->bytes_max / parts, 1);
}
