/* Lanes: a caller has at most LANES atomic writes of one key under way, and the others wait in line.
 *
 * An owner remembers one result for each caller (receipts.c), so each lane counts as a caller of its own.
 */
#ifndef PEERAGE_REPLICATION_LANES_H
#define PEERAGE_REPLICATION_LANES_H

#include "core/base/map.h"

#define LANES 16u

/* The place of one atomic write among those of its key. All zero means that it has joined no key. */
struct lane {
    struct key_lanes *key;
    struct list of_line;
    unsigned number;            /* the lane that it has, from 1 to LANES; 0: none yet */
    bool is_first;              /* it was called from the line, and goes back to its front if no lane is free */
};

/* Add a write to those of its key, without a lane yet. Returns false if memory is short. */
bool lanes_join(struct map *keys, struct lane *, uint64_t key_hash);
/* Take a free lane among the first `most`. Returns false if there is none, and the write waits in line. */
bool lanes_take(struct lane *, unsigned most);
/* Remove a write from its key. Returns the first write in line, which should now try lanes_take, or NULL. */
struct lane *lanes_leave(struct map *keys, struct lane *);

#endif
