/* The check that a node makes before it shuts down with no other worker to take over its entries. Call it under the
 * node's lock. */
#ifndef PEERAGE_REPLICATION_LEAVING_H
#define PEERAGE_REPLICATION_LEAVING_H

#include "core/replication/replication.h"

/* Return whether another node waits for the result of a write that has taken effect here. If this node left now, the
 * other would send the write to the next owner, where a delete finds its own tombstone and reports that there was no
 * value. */
bool replication_owes_result(const struct replication *);

#endif
