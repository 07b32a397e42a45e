/* Ghosts: what the store remembers of keys that it has evicted or refused. eviction.c says why.
 *
 * A ghost takes 4 bytes. The key's hash chooses one cache line, in which each kind of ghost has its own
 * seats, so that a scan can't push out the ghosts of the main queue:
 *
 *     | w w w w w w w w w w | m m m m | c c |       window, main, copy; each newest first
 *
 * A new ghost pushes out the oldest of its kind. So a ghost's seat tells about how many of its kind have
 * come after it. Two keys may have the same fingerprint, which costs at most a hit.
 *
 * Part of the store; nobody else includes it.
 */
#ifndef PEERAGE_STORE_GHOSTS_H
#define PEERAGE_STORE_GHOSTS_H

#include "core/base/base.h"

#define TICK_BITS 13u
#define GHOSTS_BYTES_MIN (64u + 16u)    /* of the smallest table, with the heap's share */

enum ghost_kind { GHOST_OF_WINDOW, GHOST_OF_MAIN, GHOST_OF_COPY };

struct ghost {
    enum ghost_kind kind;
    unsigned used_tick;         /* the time of the key's last use that counted */
    bool on_probation;
    uint64_t later;             /* set by ghosts_find: about how many of its kind have come after it */
};

struct ghosts {                 /* all zero is a table that remembers nothing */
    struct ghost_line *lines;
    uint32_t count;
};

static inline uint64_t ghosts_bytes(const struct ghosts *g) { return g->lines ? g->count * UINT64_C(64) + 16 : 0; }

/* If the table's size is far from right for a store of so many entries, replace it by an empty one. It
 * grows by `bytes_free` at most. Returns the bytes that it lacks, or 0. */
uint64_t ghosts_fit(struct ghosts *, uint64_t entries, uint64_t bytes_free);
void ghosts_add(struct ghosts *, uint32_t hash, struct ghost);
/* Find the key's ghost of this kind. Returns false if it has none. */
bool ghosts_find(const struct ghosts *, uint32_t hash, enum ghost_kind, struct ghost *out);
void ghosts_forget(struct ghosts *, uint32_t hash, enum ghost_kind);

#endif
