/* A side: the nodes whose entries have been merged, as one of them describes it in SYNC. When two sides
 * can't merge, their descriptions decide which one empties itself (sides.c).
 *
 *                     the view settles with workers               the process stalls
 *     UNCOUNTED -------------------------------------> COUNTED ------------------------> STALLED
 *        |  ^                                           |  ^                               |
 *        |  +-------- this node empties itself, --------+  +------ the view settles -------+
 *        |            from any state
 *        +-- it meets a node, and takes over that one's size and state; or it stalls
 */
#ifndef PEERAGE_REPLICATION_SIDE_STATE_H
#define PEERAGE_REPLICATION_SIDE_STATE_H

#include "core/base/address.h"
#include "core/replication/lifetime.h"

#define LOSSES_MAX 64u
#define LIFETIME_BYTES 16u      /* the size of a lifetime in a SYNC */
#define ORIGIN_BYTES 6u

enum side_state {
    SIDE_UNCOUNTED,             /* no worker has settled on it, so it loses against any other */
    SIDE_COUNTED,               /* `workers` and `lowest` are from the last settled view, or have shrunk */
    SIDE_STALLED,               /* they are from before a stall, and so is all that this node knows */
};

/* The description of a side that nodes exchange. The signed times may lie before the clock's zero. */
struct side {
    enum side_state state;
    int64_t born_ms;            /* since when its processes, or those that they replaced, have held entries */
    int64_t origin_ms;          /* the same across restarts; the side knows all losses since then */
    bool tells_origin;          /* origin_ms was sent; with release 0.3.0 both nodes go by `born_ms` */
    struct lifetime lifetime;
    bool tells_lifetime;        /* the lifetime was sent; with release 0.2.0 both nodes go by `away_ms` */
    uint64_t away_ms;           /* how long it was down, if it has just been restored; else 0 */
    uint32_t horizon_ms;
    uint16_t workers;
    struct addr lowest;         /* the lowest address of those workers, which breaks ties */
    uint8_t loss_count;
    struct loss {               /* a member that vanished without a goodbye */
        uint64_t node_id, stamp;
        int64_t at_ms;
        bool beyond;            /* the loss is older than the horizon */
    } losses[LOSSES_MAX];
};

/* What this node knows about its side, and does not tell others. */
struct side_notes {
    uint64_t verdict_until_ms;  /* some node has emptied itself, so until then the side does not grow */
    uint64_t record_due_ms;     /* the first write after this time also gets a side record in the journal */
    uint64_t listed_ms;         /* from then on, the member list shows the other hosts of the side that this node has joined */
    uint64_t woke_ms;           /* when the last stall ended */
    uint64_t before_stall;      /* the clock of versions before that stall; 0 once the view has settled */
    struct growth {             /* the size that counts from at_ms on; workers 0: none */
        uint16_t workers;
        struct addr lowest;
        uint64_t at_ms;
    } growth;
};

#endif
