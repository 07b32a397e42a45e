/* Snapshots of a fleet's nodes (fleet_gossip.h), as the pages that a file would hold. */
#ifndef PEERAGE_SIM_FLEET_SNAPSHOT_H
#define PEERAGE_SIM_FLEET_SNAPSHOT_H

#include "sim/fleet.h"

struct fleet_snapshot {
    struct blob **pages;
    size_t count;
    uint64_t saved_ms;
};

struct fleet_snapshot fleet_snapshot_save(struct fleet *, unsigned i);
/* Node i merges it. Frees its pages. */
void fleet_snapshot_restore(struct fleet *, unsigned i, struct fleet_snapshot *);

#endif
