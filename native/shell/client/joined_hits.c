/* The binding's access to the joined copies of large values (see joined_hits.h). */
#include "shell/client/joined_hits.h"

#include "shell/client/client.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"

/* Take the node's lock, and return its store. In a forked child, return NULL without locking. */
static struct store *lock_store(peerage *p)
{
    if (shell_is_foreign(p))
        return NULL;
    shell_lock(p);
    return cache_store(node_cache(p->node));
}

static void unlock_store(peerage *p, struct store *store)
{
    struct blob *dropped = store_take_dropped(store);

    pthread_mutex_unlock(&p->lock);
    blob_free_all(dropped);
}

struct joined_found joined_hits_find(peerage *p, const struct joined_name *name, void (*retain)(void *object))
{
    struct store *store = lock_store(p);

    if (!store)
        return (struct joined_found){.object = NULL};
    struct joined_found found = joined_find(store, name, clock_coarse_ms());
    if (found.object)
        retain(found.object);
    unlock_store(p, store);
    return found;
}

bool joined_hits_add(peerage *p, const struct joined_name *name, const struct joined_pieces *pieces, void *object,
                     size_t bytes)
{
    struct store *store = lock_store(p);

    if (!store)
        return false;
    bool is_taken = joined_add(store, name, pieces, &(struct kept_object){object, bytes, item_release}, clock_coarse_ms());
    while (kept_trim(store)) {
        unlock_store(p, store);
        shell_lock(p);
    }
    unlock_store(p, store);
    return is_taken;
}

bool joined_hits_replace(peerage *p, const struct joined_name *name, void *object, size_t bytes)
{
    struct store *store = lock_store(p);

    if (!store)
        return false;
    bool is_taken = joined_replace(store, name, &(struct kept_object){object, bytes, item_release});
    unlock_store(p, store);
    return is_taken;
}

size_t joined_hits_take_due(peerage *p, uint8_t manifest[STORE_INLINE_BYTES_MAX])
{
    struct store *store = lock_store(p);

    if (!store)
        return 0;
    size_t bytes = joined_take_due(store, clock_coarse_ms(), manifest);
    unlock_store(p, store);
    return bytes;
}
