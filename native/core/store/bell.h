/* The format of a bell (a doorbell): the only memory of a node that its neighbours can write. cache/posts.h says what
 * its counters are for, and cache/latches.h explains the other words.
 *
 * No word is used as a length or an index, so whatever another process writes there, no reader goes out of bounds. A
 * change of the format needs a new BOARD_FORMAT.
 */
#ifndef PEERAGE_STORE_BELL_H
#define PEERAGE_STORE_BELL_H

#include <stdatomic.h>

#include "core/base/base.h"

#define BELL_LATCHES 4096u
#define LATCH_HELD (UINT64_C(1) << 63)      /* the other bits of a held latch are the id of the holder's board */

enum { GATE_SHUT, GATE_OPEN };      /* a greater value is the position after the committed posts */

struct bell {
    _Atomic uint64_t rung;          /* how often the bell has rung */
    _Atomic uint64_t answered;      /* the node has applied all posts made before `rung` had this value */
    uint64_t reserved[6];           /* each hit reads the words above, so they have a cache line of their own */
    _Atomic uint64_t gate;          /* the state of the node's own latched write */
    _Atomic uint64_t latches[BELL_LATCHES];     /* the latches of the keys that the node owns */
    _Atomic uint64_t versions[BELL_LATCHES];    /* the versions of the last latched writes that it backs up */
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
