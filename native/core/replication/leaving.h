/* The checks that a node makes before it shuts down. Call them under the node's lock. */
#ifndef PEERAGE_REPLICATION_LEAVING_H
#define PEERAGE_REPLICATION_LEAVING_H

#include "core/replication/replication.h"

/* Return whether another node waits for the result of a write that has taken effect here. If this node left now, the
 * other would send the write to the next owner, where a delete finds its own tombstone and reports that there was no
 * value. */
bool replication_owes_result(const struct replication *);

/* Return how many set values this leaving node has not handed off, because none of their new replicas has confirmed
 * them. Returns 0 if no member owns keys. This scans the whole store, unless all set values have been delivered. */
uint64_t handoff_count_stranded_sets(struct replication *);

#endif
