/* The format of a bell (a doorbell): the only memory of a node that its neighbours can write. cache/posts.h says what
 * it is for.
 *
 * It has only counters, so whatever another process writes there, no reader leaves its mappings. A change of the
 * format needs a new BOARD_FORMAT.
 */
#ifndef PEERAGE_STORE_BELL_H
#define PEERAGE_STORE_BELL_H

#include <stdatomic.h>

#include "core/base/base.h"

struct bell {
    _Atomic uint64_t rung;          /* how often the bell has rung */
    _Atomic uint64_t answered;      /* the node has applied all posts that were made before this ring */
};

/* Ring the bell, and return the number of this ring. */
static inline uint64_t bell_ring(struct bell *bell)
{
    return atomic_fetch_add_explicit(&bell->rung, 1, memory_order_seq_cst) + 1;
}

/* Return whether the bell's node has applied the posts that were made before this ring. If so, the caller also sees
 * what they have changed in that node's window. */
static inline bool bell_has_answered(const struct bell *bell, uint64_t ring)
{
    return atomic_load_explicit(&bell->answered, memory_order_acquire) >= ring;
}

#endif
