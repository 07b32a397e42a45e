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

/* List a copy as read, so that its replicas hear of the hit. A copy is listed once in a *round*, which lasts until a pass
 * finds the list not full. So the hottest copies can't crowd out the others. */
void store_note_copy_read(struct store *s, const struct store_hit *hit)
{
    struct copy_reads *reads = &s->copy_reads;
    struct entry *e = (struct entry *)hit->entry;
    bool is_round_on = store_has_copy_reads(s);

    if ((is_round_on && e->was_read && e->read_round == reads->round) || reads->count == COPY_READS_MAX)
        return;
    if (!is_round_on && s->chores.due_ms)
        *s->chores.due_ms = 0;      /* the next tick plans a pass, so an idle node needs no timer */
    e->was_read = 1;
    e->read_round = reads->round;
    reads->hashes[reads->count++] = e->hash;
}

bool store_has_copy_reads(const struct store *s) { return s->copy_reads.count || s->copy_reads.is_crowded; }

void store_take_copy_reads(struct store *s, void (*tell)(void *, struct span, const struct store_hit *), void *context,
                           uint64_t now_ms)
{
    struct copy_reads *reads = &s->copy_reads;
    bool ends_round = reads->count < COPY_READS_MAX;
    struct store_hit hit;

    if (!store_has_copy_reads(s))
        return;
    change(s);
    for (unsigned i = 0; i < reads->count; i++) {
        TABLE_FOREACH(&s->keys, reads->hashes[i], l) {
            struct entry *e = CONTAINER_OF(l, struct entry, of_key);
            if (e->hash != reads->hashes[i] || e->queue != COPIES || !e->was_read)
                continue;
            e->was_read = !ends_round;
            store_fill_hit(s, e, now_ms, &hit);
            tell(context, key_of(e), &hit);
        }
    }
    reads->count = 0;
    reads->round ^= ends_round;
    reads->is_crowded = !ends_round;
}

void store_keep(struct store *s, struct span key)
{
    struct entry *e = store_find(s, key, (uint32_t)siphash_span(&s->hash_key, key));

    if (!e)
        return;
    e->was_hit = 1;
    if (e->queue == SETS) {
        store_leave(s, e);
        store_enter(s, e, SETS, &s->queues[SETS].entries);
        mirror_show_version(s, e);
    } else {
        store_note_use(s, e);
    }
}

uint64_t store_turnover(const struct store *s, unsigned parts)
{
    return s->set_bytes_written / max_u64(s->bytes_max / parts, 1);
}
