/* A table of buckets, each with a chain of links (see map.h). */
#include "core/base/map.h"

#include "core/base/memory.h"

#define SPLITS_PER_ADD 4u

void map_init(struct map *m)
{
    memset(m, 0, sizeof *m);
    list_init(&m->all);
    m->bits = 3;
    m->buckets = m->first;
}

static void free_buckets(struct map *m, struct map_link **buckets)
{
    if (buckets != m->first)
        mem_free(buckets);
}

void map_deinit(struct map *m)
{
    free_buckets(m, m->buckets);
    free_buckets(m, m->former);
}

void map_move_all(struct map *m, struct list *to)
{
    list_move_all(to, &m->all);
    struct map_link **arrays[] = {m->buckets, m->former};
    for (size_t i = 0; i < ARRAY_COUNT(arrays); i++) {
        if (arrays[i] && arrays[i] != m->first)
            list_add_tail(to, (struct list *)arrays[i]);
    }
    map_init(m);
}

/* Fibonacci hashing (Knuth, TAOCP 3, 6.4) spreads consecutive ids and aligned pointers well. */
static size_t index_of(const struct map *m, uint64_t hash)
{
    return (size_t)(hash * UINT64_C(0x9e3779b97f4a7c15) >> (64 - m->bits));
}

/* The index is the top bits, so former bucket i splits into 2i and 2i + 1. */
static struct map_link **bucket(const struct map *m, uint64_t hash)
{
    size_t i = index_of(m, hash);

    return m->former && i / 2 >= m->moved ? &m->former[i / 2] : &m->buckets[i];
}

static void push(struct map *m, struct map_link *l)
{
    struct map_link **b = bucket(m, l->hash);

    l->next = *b;
    *b = l;
}

/* The new buckets are first written when their turn comes. */
static void begin_growing(struct map *m)
{
    struct map_link **more = mem_alloc((sizeof *more * 2) << m->bits);

    if (!more)
        return;
    m->former = m->buckets;
    m->buckets = more;
    m->moved = 0;
    m->bits++;
}

/* Each chain keeps its order. */
static void split_next(struct map *m)
{
    struct map_link **ends[2] = {&m->buckets[2 * m->moved], &m->buckets[2 * m->moved + 1]};

    for (struct map_link *l = m->former[m->moved]; l; l = l->next) {
        size_t half = index_of(m, l->hash) % 2;
        *ends[half] = l;
        ends[half] = &l->next;
    }
    *ends[0] = *ends[1] = NULL;
    if (++m->moved >> (m->bits - 1)) {
        free_buckets(m, m->former);
        m->former = NULL;
    }
}

void map_add(struct map *m, struct map_link *l, uint64_t hash)
{
    if (m->count >> m->bits && !m->former)
        begin_growing(m);
    for (unsigned n = 0; n < SPLITS_PER_ADD && m->former; n++)
        split_next(m);
    l->hash = hash;
    push(m, l);
    list_add_tail(&m->all, &l->of);
    m->count++;
}

void map_remove(struct map *m, struct map_link *l)
{
    if (!l->of.next)
        return;
    struct map_link **at = bucket(m, l->hash);
    while (*at != l)
        at = &(*at)->next;
    *at = l->next;
    list_remove(&l->of);
    memset(l, 0, sizeof *l);
    m->count--;
}

static struct map_link *first_of(struct map_link *l, uint64_t hash)
{
    while (l && l->hash != hash)
        l = l->next;
    return l;
}

struct map_link *map_find(const struct map *m, uint64_t hash)
{
    return first_of(*bucket(m, hash), hash);
}

struct map_link *map_next(const struct map_link *l)
{
    return first_of(l->next, l->hash);
}
