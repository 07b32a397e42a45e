/* Prefetching for bulk work. In a store that exceeds the CPU's caches, each new key and each step of a walk would wait
 * for memory several times. These hints let the waits overlap, and change nothing else. */
#ifndef PEERAGE_STORE_PREFETCH_H
#define PEERAGE_STORE_PREFETCH_H

#include "core/store/store.h"

#define STORE_PREFETCH_KEYS 32u

/* Fetch the places of at most STORE_PREFETCH_KEYS keys that are about to be put into the store. */
void store_prefetch_keys(const struct store *, const struct span *keys, unsigned count);
/* Fetch what a walk will visit a few buckets after `place`. */
void store_prefetch_walk(const struct store *, uint64_t place);

#endif
