/* See tombstones.h. */
#include "core/store/tombstones.h"

#include <limits.h>

#include "core/base/memory.h"

#define SWEEP_STEPS 4u          /* expired ones freed per put */
#define OVERDRAFT 4u
#define OVERHEAD_BYTES 32u      /* of the heap and the map's buckets */

struct kept_tombstone {
    struct map_link link;
    struct tombstone it;        /* its name follows */
};

static uint64_t bytes_of(const struct tombstone *t)
{
    return sizeof(struct kept_tombstone) + t->name.bytes + OVERHEAD_BYTES;
}

static const struct tombstone *at_link(struct list *l)
{
    return &MAP_ELEMENT(l, struct kept_tombstone, link)->it;
}

void tombstones_init(struct tombstones *d, uint64_t kept_ms, uint64_t bytes_max)
{
    *d = (struct tombstones){.kept_ms = kept_ms, .bytes_max = bytes_max};
    map_init(&d->all);
    for (unsigned i = 0; i < TOMBSTONES_WALKS; i++)
        d->visited[i] = &d->all.all;
}

void tombstones_deinit(struct tombstones *d)
{
    tombstones_sweep(d, NEVER_MS, UINT_MAX);
    map_deinit(&d->all);
}

void tombstones_remove(struct tombstones *d, const struct tombstone *t)
{
    struct kept_tombstone *k = CONTAINER_OF(t, struct kept_tombstone, it);

    for (unsigned i = 0; i < TOMBSTONES_WALKS; i++) {
        if (d->visited[i] == &k->link.of)
            d->visited[i] = k->link.of.prev;
    }
    d->bytes -= bytes_of(t);
    d->channels -= t->of_channel;
    map_remove(&d->all, &k->link);
    mem_free(k);
}

void tombstones_sweep(struct tombstones *d, uint64_t now_ms, unsigned steps)
{
    for (unsigned i = 0; i < steps && d->all.count; i++) {
        const struct tombstone *oldest = at_link(d->all.all.next);
        if (now_ms < oldest->at_ms + d->kept_ms)
            return;
        tombstones_remove(d, oldest);
    }
}

const struct tombstone *tombstones_find(const struct tombstones *d, uint64_t hash, uint64_t now_ms)
{
    struct map_link *l = d->all.count ? map_find(&d->all, hash) : NULL;

    return l && now_ms < at_link(&l->of)->at_ms + d->kept_ms ? at_link(&l->of) : NULL;
}

static bool is_full(const struct tombstones *d, uint64_t now_ms)
{
    return d->all.count && d->bytes / (now_ms < d->overdraft_until_ms ? OVERDRAFT : 1) > d->bytes_max;
}

bool tombstones_have_room(const struct tombstones *d, uint64_t now_ms)
{
    return d->bytes / (now_ms < d->overdraft_until_ms ? OVERDRAFT : 1) < d->bytes_max / 8 * 7;
}

static void forget_oldest(struct tombstones *d)
{
    const struct tombstone *oldest = at_link(d->all.all.next);

    d->forgotten_ms = max_u64(d->forgotten_ms, oldest->at_ms);
    d->forgotten++;
    tombstones_remove(d, oldest);
}

void tombstones_trim(struct tombstones *d, uint64_t now_ms, unsigned steps)
{
    for (unsigned i = 0; d->is_overfull && i < steps && is_full(d, now_ms); i++)
        forget_oldest(d);
    d->is_overfull &= is_full(d, now_ms);
}

void tombstones_move_all(struct tombstones *d, struct list *to)
{
    map_move_all(&d->all, to);
    d->bytes = d->channels = 0;
    d->is_overfull = false;
    for (unsigned i = 0; i < TOMBSTONES_WALKS; i++)
        d->visited[i] = &d->all.all;
}

void tombstones_put(struct tombstones *d, uint64_t hash, const struct tombstone *t, uint64_t now_ms)
{
    tombstones_sweep(d, now_ms, SWEEP_STEPS);
    const struct tombstone *old = tombstones_find(d, hash, 0);     /* also an expired one */
    if ((old && old->version >= t->version && now_ms < old->at_ms + d->kept_ms) ||
        now_ms >= t->at_ms + d->kept_ms)
        return;
    struct kept_tombstone *k = mem_alloc(sizeof *k + t->name.bytes);
    if (!k) {
        d->forgotten_ms = max_u64(d->forgotten_ms, t->at_ms);
        d->forgotten++;
        return;
    }
    uint8_t *at = (uint8_t *)(k + 1);
    *k = (struct kept_tombstone){.it = *t};
    k->it.name = span_copy(t->name, &at);
    if (old)
        tombstones_remove(d, old);
    uint64_t bytes_before = d->bytes;
    d->bytes += bytes_of(t);
    d->channels += t->of_channel;
    while (d->bytes > bytes_before && is_full(d, now_ms))
        forget_oldest(d);
    d->is_overfull = is_full(d, now_ms);
    map_add(&d->all, &k->link, hash);
}

const struct tombstone *tombstones_after(const struct tombstones *d, const struct tombstone *t)
{
    struct list *next = t ? CONTAINER_OF(t, struct kept_tombstone, it)->link.of.next : d->all.all.next;

    return next == &d->all.all ? NULL : at_link(next);
}

void tombstones_rewind(struct tombstones *d, enum tombstones_walk walk)
{
    d->visited[walk] = &d->all.all;
}

const struct tombstone *tombstones_next(struct tombstones *d, enum tombstones_walk walk)
{
    struct list *next = d->visited[walk]->next;

    if (next == &d->all.all)
        return NULL;
    d->visited[walk] = next;
    return at_link(next);
}
