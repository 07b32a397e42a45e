/* Limits a node to LANES concurrent atomic writes of one key. Each write takes a numbered slot, its *lane*, and
 * further writes wait in a queue.
 *
 * To recognize retries, an owner remembers the last result of each caller id (receipts.c). Concurrent writes
 * therefore need different caller ids, and each lane provides one.
 */
#ifndef PEERAGE_REPLICATION_LANES_H
#define PEERAGE_REPLICATION_LANES_H

#include "core/base/map.h"

#define LANES 16u

/* One atomic write's lane, or its place in the queue for a lane. It is all zero before lanes_join. */
struct lane {
    struct key_lanes *key;
    struct list of_line;
    unsigned number;            /* the write's lane, from 1 to LANES, or 0 if it has none yet */
    bool is_first;              /* the write was woken from the queue, and returns to the front if no lane is free */
};

/* Register an atomic write for the key, without taking a lane yet. Returns false if memory is short. */
bool lanes_join(struct map *keys, struct lane *, uint64_t key_hash);
/* Take a free lane with a number of at most `most`. If there is none, queue the write and return false. */
bool lanes_take(struct lane *, unsigned most);
/* Unregister a write, and release its lane. Returns the queued write that should now call lanes_take, or NULL. */
struct lane *lanes_leave(struct map *keys, struct lane *);

#endif
