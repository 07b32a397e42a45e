/* Decodes a page of entries, and prefetches their keys in the store (see imports.h). */
#include "core/replication/imports.h"

#include "core/store/prefetch.h"

static void announce(struct import *page, const struct store *store)
{
    struct span keys[STORE_PREFETCH_KEYS];
    struct reader ahead = page->in;
    struct replica e;

    while (page->announced < STORE_PREFETCH_KEYS && replica_decode(&ahead, page->now_ms, 0, &e))
        keys[page->announced++] = e.item.key;
    store_prefetch_keys(store, keys, page->announced);
}

bool imports_next(struct import *page, const struct store *store, struct replica *out)
{
    if (!page->announced)
        announce(page, store);
    if (!replica_decode(&page->in, page->now_ms, page->elapsed_ms, out))
        return false;
    page->announced--;
    out->item.is_imported = true;
    return true;
}
