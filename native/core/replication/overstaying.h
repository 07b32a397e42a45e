/* A worker *overstays* if it is stopping, but may be killed before its requests end. It announces SWIM_OVERSTAYS until
 * it closes, and owns keys only while no other worker stays:
 *
 *     drained -- the last worker that stays closes, or overstays too --> an owner that saves its entries
 *        ^                                                                |
 *        +------------------- a new worker owns keys ---------------------+
 *
 * It moves between these states by SWIM_DRAINING alone, so all releases agree on the owners. A closing worker waits for
 * a drained one that overstays, as for one that joins. The overstaying worker opens its log before it owns keys again,
 * and appends each set value before it confirms the handoff. So a kill at any moment loses none.
 *
 * Releases up to 0.9.0 don't wait like that. So if only their workers stay, one overstaying worker remains an owner.
 * Its kill takes just one replica of a key.
 *
 * Call these functions under the node's lock.
 */
#ifndef PEERAGE_REPLICATION_OVERSTAYING_H
#define PEERAGE_REPLICATION_OVERSTAYING_H

#include "core/replication/replication.h"

enum overstaying_duty {
    OVERSTAYING_DRAINS,
    OVERSTAYING_OWNS,     /* beside workers of an earlier release */
    OVERSTAYING_SAVES,    /* it owns keys, and keeps a snapshot and a log */
};

/* Return what this node must do among its present members, if it overstays. */
enum overstaying_duty overstaying_duty_of(const struct replication *);

#endif
