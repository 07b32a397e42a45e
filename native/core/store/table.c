/* See table.h. */
#include "core/store/table.h"

#include "core/base/memory.h"

#define BUCKETS_MIN (TABLE_BYTES_MIN / sizeof(struct table_link *))

bool table_init(struct table *t,
                uint32_t (*hash_of)(const void *context, const struct table_link *),
                const void *context)
{
    *t = (struct table){.hash_of = hash_of, .context = context, .mask = BUCKETS_MIN - 1};
    t->buckets = mem_zalloc(TABLE_BYTES_MIN);
    t->count = t->buckets ? BUCKETS_MIN : 0;
    return t->buckets;
}

void table_deinit(struct table *t) { mem_free(t->buckets); }

void *table_clear(struct table *t)
{
    if (!t->buckets)
        return NULL;
    struct table_link **former = t->buckets, **less = t->mask >= BUCKETS_MIN ? mem_alloc(TABLE_BYTES_MIN) : NULL;
    t->buckets = less ? less : former;
    memset(t->buckets, 0, TABLE_BYTES_MIN);
    t->count = BUCKETS_MIN;
    t->mask = BUCKETS_MIN - 1;
    t->items = 0;
    return less ? former : NULL;
}

uint64_t table_bytes(const struct table *t) { return (uint64_t)t->count * sizeof *t->buckets; }

static struct table_link **end_of(struct table_link **at)
{
    while (*at)
        at = &(*at)->next;
    return at;
}

/* Use one bucket more, and move the links there that belong there. */
static void split(struct table *t)
{
    if (t->count > t->mask) {
        struct table_link **more =
            t->mask < UINT32_MAX / 2 ? mem_resize(t->buckets, 2 * table_bytes(t)) : NULL;
        if (!more)
            return;
        t->buckets = more;
        t->mask = t->mask << 1 | 1;
    }
    uint32_t fresh = t->count++;
    struct table_link **from = &t->buckets[fresh & t->mask >> 1], **to = &t->buckets[fresh];
    while (*from) {
        struct table_link *l = *from;
        if ((t->hash_of(t->context, l) & t->mask) == fresh) {
            *from = l->next;
            *to = l;
            to = &l->next;
        } else {
            from = &l->next;
        }
    }
    *to = NULL;
}

/* Give the last bucket back. Its links go where they came from. */
static void merge(struct table *t)
{
    uint32_t last = --t->count;

    *end_of(&t->buckets[last & t->mask >> 1]) = t->buckets[last];
    if (last > (t->mask >> 1) + 1)
        return;
    t->mask >>= 1;
    struct table_link **less = mem_resize(t->buckets, table_bytes(t));
    t->buckets = less ? less : t->buckets;
}

void table_insert(struct table *t, uint32_t hash, struct table_link *l)
{
    l->next = NULL;
    *end_of(table_bucket(t, hash)) = l;
    if (++t->items > t->count)
        split(t);
}

static struct table_link **place_of(struct table *t, uint32_t hash, const struct table_link *l)
{
    struct table_link **at = table_bucket(t, hash);

    while (*at != l)
        at = &(*at)->next;
    return at;
}

void table_remove(struct table *t, uint32_t hash, struct table_link *l)
{
    *place_of(t, hash, l) = l->next;
    t->items--;
    while (t->count > BUCKETS_MIN && t->items < t->count / 2)
        merge(t);
}

void table_replace(struct table *t, uint32_t hash, struct table_link *old, struct table_link *fresh)
{
    fresh->next = old->next;
    *place_of(t, hash, old) = fresh;
}

unsigned table_bits(const struct table *t, uint32_t hash)
{
    uint32_t half = (t->mask >> 1) + 1;

    return (unsigned)__builtin_ctz(half) + (((hash & t->mask) | half) < t->count);
}
