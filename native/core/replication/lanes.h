/* Lanes: a caller has at most LANES atomic writes of one key under way, and the others wait in line.
 *
 * An owner remembers one result for each caller (receipts.c), so each lane counts as a caller of its own.
 */
#ifndef PEERAGE_REPLICATION_LANES_H
#define PEERAGE_REPLICATION_LANES_H

#include "core/base/map.h"

#define LANES 16u

/* Part of a write. All zero: it has joined no key. */
struct lane {
    struct key_lanes *key;
    struct list of_line;
    unsigned number;            /* 1..LANES; 0: none yet */
    bool is_first;              /* it has been called from the line, and keeps that place if it comes too late */
};

/* False: out of memory. */
bool lanes_join(struct map *keys, struct lane *, uint64_t key_hash);
/* Take a free lane among the first `most`. False: it waits in line. */
bool lanes_take(struct lane *, unsigned most);
/* Returns the first in line, which should now try lanes_take, or NULL. */
struct lane *lanes_leave(struct map *keys, struct lane *);

#endif
