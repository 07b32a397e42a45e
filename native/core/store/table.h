/* The store's hash tables: chains of links by a 32-bit hash. The caller's structs contain the
 * links.
 *
 * This is linear hashing (Litwin, VLDB 1980): the table grows and shrinks by one bucket at a time.
 * So there is no long rehash under the node's lock, and an insertion never fails: without memory
 * for more buckets, the chains only get longer.
 *
 * Part of the store; nobody else includes it.
 */
#ifndef PEERAGE_STORE_TABLE_H
#define PEERAGE_STORE_TABLE_H

#include "core/base/base.h"

struct table_link {
    struct table_link *next;
};

struct table {
    struct table_link **buckets;    /* room for mask + 1 */
    uint32_t count;                 /* buckets in use: more than half of them */
    uint32_t mask;                  /* 2^n - 1 */
    uint64_t items;
    uint32_t (*hash_of)(const void *context, const struct table_link *);
    const void *context;
};

/* False: out of memory; deinit all the same. */
bool table_init(struct table *, uint32_t (*hash_of)(const void *context, const struct table_link *),
                const void *context);
void table_deinit(struct table *);
/* Forget all links at once. Returns the former buckets for mem_free, or NULL if they are still in use. */
void *table_clear(struct table *);

/* Bytes in use. An insertion adds one bucket at most. */
uint64_t table_bytes(const struct table *);
#define TABLE_BYTES_MIN (8 * sizeof(struct table_link *))
#define TABLE_BYTES_STEP sizeof(struct table_link *)

/* `hash` is always that of the link. */
void table_insert(struct table *, uint32_t hash, struct table_link *);
void table_remove(struct table *, uint32_t hash, struct table_link *);
/* `fresh` takes the place of `old`. */
void table_replace(struct table *, uint32_t hash, struct table_link *old, struct table_link *fresh);

/* How many of the hash's lowest bits choose its bucket. */
unsigned table_bits(const struct table *, uint32_t hash);

static inline struct table_link **table_bucket(const struct table *t, uint32_t hash)
{
    uint32_t at = hash & t->mask;
    return &t->buckets[at < t->count ? at : at & t->mask >> 1];
}

/* Visit the links that may have this hash. */
#define TABLE_FOREACH(t, hash, link) \
    for (struct table_link *link = *table_bucket(t, hash); link; link = link->next)

#endif
