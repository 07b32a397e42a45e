/* The writes that this node has stored, and has not confirmed yet. A crash or a stall may still lose them.
 *
 * An atomic write is refused only by a confirmed state. If it finds another, it spreads that state unchanged, as a
 * retry does that finds its receipt, and answers afterwards (write.c). Waiting for the other run would not do: a busy
 * key always has one, and an owner hears late that a delegated run is finished.
 *
 * A note outlasts a run that ends unconfirmed, because the store keeps that attempt while its caller tries again.
 */
#include "core/replication/replication_state.h"

#define SWEEP_STEP 2u           /* each new note frees up to so many that are out of date */

struct note {
    struct map_link link;       /* in replication.unconfirmed, the oldest first */
    uint64_t until_ms;          /* by then the caller has given up, and the write is left to the repair */
};

static uint64_t id_of_key(const struct replication *r, struct span key, uint64_t version)
{
    return siphash_span(&r->hash_key, key) ^ version;
}

/* A write of several keys has one note, under the version that they share. */
static uint64_t id_of_run(const struct replication *r, const struct run *w)
{
    const struct replica *e = &w->items[0].it;

    return w->count > 1 || e->of_channel ? w->version : id_of_key(r, e->item.key, w->version);
}

static struct note *find(const struct replication *r, uint64_t id)
{
    struct map_link *l = map_find(&r->unconfirmed, id);

    return l ? CONTAINER_OF(l, struct note, link) : NULL;
}

static bool is_current(const struct replication *r, const struct note *n) { return n && r->now_ms < n->until_ms; }

static void forget(struct replication *r, struct note *n)
{
    if (n)
        map_remove(&r->unconfirmed, &n->link);
    mem_free(n);
}

static struct note *oldest(const struct replication *r)
{
    return r->unconfirmed.count ? MAP_ELEMENT(r->unconfirmed.all.next, struct note, link) : NULL;
}

void unconfirmed_add(struct replication *r, const struct run *w)
{
    uint64_t id = id_of_run(r, w);
    struct note *n = mem_alloc(sizeof *n);

    for (unsigned i = 0; i < SWEEP_STEP && !is_current(r, oldest(r)); i++)
        forget(r, oldest(r));
    if (!n)
        return;
    forget(r, find(r, id));
    *n = (struct note){.until_ms = r->now_ms + 2 * (uint64_t)r->config.patience_ms};
    map_add(&r->unconfirmed, &n->link, id);
}

void unconfirmed_remove(struct replication *r, const struct run *w)
{
    forget(r, find(r, id_of_run(r, w)));
    if (run_is_atomic(w))
        retraction_release(r, w->given.item.key, w->version);
}

bool unconfirmed_has(const struct replication *r, const struct replica *e)
{
    bool is_write = e->item.is_set || !e->has_value;    /* a load has the version of the write before it */

    return r->unconfirmed.count && is_write &&
           (is_current(r, find(r, e->item.version)) || is_current(r, find(r, id_of_key(r, e->item.key, e->item.version))));
}

void unconfirmed_free_all(struct replication *r)
{
    while (r->unconfirmed.count)
        forget(r, oldest(r));
}
