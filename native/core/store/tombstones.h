/* Tombstones: the versions of writes whose value this node does not have.
 *
 * An older value may be on its way here, or wait on a node that was cut off. A tombstone keeps it
 * from coming back. It lets a value of its own version pass: that is the write's value, or the result
 * of a load that began after the write.
 *
 * A full table forgets its oldest tombstones, and says up to when it has.
 *
 * Part of the store. Call these functions under the node's lock.
 */
#ifndef PEERAGE_STORE_TOMBSTONES_H
#define PEERAGE_STORE_TOMBSTONES_H

#include "core/base/map.h"

struct tombstone {
    struct span name;           /* the key, or the channel */
    uint64_t channel_hash;
    uint64_t version;
    uint64_t at_ms;             /* when it was written, on this node's clock */
    bool of_channel;
};

/* Walks that may go on at the same time. */
enum tombstones_walk { TOMBSTONES_HANDOFF, TOMBSTONES_EXPORT, TOMBSTONES_WALKS };

struct tombstones {
    struct map all;             /* in the order of their arrival */
    struct list *visited[TOMBSTONES_WALKS];
    size_t channels;            /* how many are of channels */
    uint64_t kept_ms, bytes, bytes_max;
    uint64_t overdraft_until_ms;    /* until then it is full only at several times bytes_max */
    uint64_t forgotten_ms;      /* the time of the latest one that went early; 0: none did */
    uint64_t forgotten;         /* how many went early */
    bool is_overfull;           /* an overdraft has ended, and tombstones_trim has more to do */
};

void tombstones_init(struct tombstones *, uint64_t kept_ms, uint64_t bytes_max);
void tombstones_deinit(struct tombstones *);

/* `hash` stands for the name, and must be keyed and 64 bits wide. Copies. The greater version stays. */
void tombstones_put(struct tombstones *, uint64_t hash, const struct tombstone *, uint64_t now_ms);
/* Return whether over an eighth of the table is free. */
bool tombstones_have_room(const struct tombstones *, uint64_t now_ms);
/* Borrowed until the table changes. NULL: none. */
const struct tombstone *tombstones_find(const struct tombstones *, uint64_t hash, uint64_t now_ms);
void tombstones_remove(struct tombstones *, const struct tombstone *);
/* Free expired ones, the oldest first, up to `steps`. */
void tombstones_sweep(struct tombstones *, uint64_t now_ms, unsigned steps);

/* Forget the oldest of an overfull table, up to `steps`. */
void tombstones_trim(struct tombstones *, uint64_t now_ms, unsigned steps);
/* Empty the table at once. Each link of the list is then the start of a block for mem_free. */
void tombstones_move_all(struct tombstones *, struct list *to);

/* Return the tombstone that has arrived after `t`, or the first if that is NULL. NULL: there is none. */
const struct tombstone *tombstones_after(const struct tombstones *, const struct tombstone *t);

void tombstones_rewind(struct tombstones *, enum tombstones_walk);
/* NULL: none for now. The walk also meets those that arrive later. */
const struct tombstone *tombstones_next(struct tombstones *, enum tombstones_walk);

#endif
