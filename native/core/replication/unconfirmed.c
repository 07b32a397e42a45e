/* Tracks the writes that this node has stored, but not confirmed yet. A crash or a stall may still lose them.
 *
 * An atomic write, such as an add, must not be refused because of a value that may still be lost. So if it finds an
 * unconfirmed state, it first replicates that state unchanged, and answers afterwards (write.c). Waiting for the
 * earlier write would not work: a busy key always has one under way, and an owner learns late that a delegated write
 * has finished.
 *
 * Each write has a *note* here. The note stays if the attempt ends unconfirmed, because the value remains in the
 * store while the caller retries.
 */
#include "core/replication/replication_state.h"

#define SWEEP_STEP 2u           /* The most expired notes that one insertion frees. */

struct note {
    struct map_link link;       /* in replication.unconfirmed, the oldest first */
    /* When the note expires. The caller has given up by then, and the background repair delivers the write. */
    uint64_t until_ms;
};

static uint64_t id_of_key(const struct replication *r, struct span key, uint64_t version)
{
    return siphash_span(&r->hash_key, key) ^ version;
}

/* Return the id of the run's note in r->unconfirmed. For a single key, it combines the key and the version. A batch
 * or a write of a whole channel has one note for all keys, whose id is their shared version. */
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
    /* A loaded result is no write, although it carries the version of the preceding one. */
    bool is_write = e->item.is_set || !e->has_value;

    return r->unconfirmed.count && is_write &&
           (is_current(r, find(r, e->item.version)) || is_current(r, find(r, id_of_key(r, e->item.key, e->item.version))));
}

void unconfirmed_free_all(struct replication *r)
{
    while (r->unconfirmed.count)
        forget(r, oldest(r));
}
