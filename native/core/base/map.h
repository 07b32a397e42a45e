/* A hash map of the caller's structs, which contain its links. It never fails: without memory for
 * more buckets, the chains only get longer. It grows in steps, so no call takes long.
 *
 * Several elements may have the same hash, so the caller compares their keys. One list holds all
 * elements, in the order in which they were added.
 */
#ifndef PEERAGE_BASE_MAP_H
#define PEERAGE_BASE_MAP_H

#include "core/base/base.h"

/* All zero: in no map. */
struct map_link {
    struct list of;             /* in map.all */
    struct map_link *next;      /* in its bucket */
    uint64_t hash;
};

struct map {
    struct list all;            /* struct map_link by `of` */
    size_t count;
    unsigned bits;              /* there are 1 << bits buckets */
    struct map_link **buckets, *first[8];   /* `first` until there are more */
    struct map_link **former;   /* half as many, while it grows; else NULL */
    size_t moved;               /* so many of these have been split into `buckets` */
};

void map_init(struct map *);        /* don't move it afterwards */
void map_deinit(struct map *);      /* the caller frees the elements */

/* `hash` may be any number, such as an id. Of equal ones, map_find finds the last added first. */
void map_add(struct map *, struct map_link *, uint64_t hash);
/* Harmless if it is in no map. */
void map_remove(struct map *, struct map_link *);

/* Empty it at once, for the caller to free in steps. The list gets the elements by their `of`, and the
 * arrays of buckets, which are blocks of mem_alloc, by their first bytes. */
void map_move_all(struct map *, struct list *to);

/* The first with this hash, and the next after `link`. NULL: none. */
struct map_link *map_find(const struct map *, uint64_t hash);
struct map_link *map_next(const struct map_link *link);

#define MAP_FOREACH(map, hash, link) \
    for (struct map_link *link = map_find(map, hash); link; link = map_next(link))

/* The struct whose map_link `field` is at `l` in map.all. */
#define MAP_ELEMENT(l, type, field) CONTAINER_OF(l, type, field.of)

#endif
