/* The binding's calls for a stopping worker whose requests don't end (core/replication/overstaying.h). */
#ifndef PEERAGE_SHELL_API_EARLY_LEAVE_H
#define PEERAGE_SHELL_API_EARLY_LEAVE_H

#include <stdint.h>

struct peerage;

/* Announce that this node overstays. Hand its entries off within `drain_ms`, or own keys with files if that is 0.
 * Returns whether other nodes have the entries, or ERR_FORKED. */
int early_leave_overstay(struct peerage *, uint32_t drain_ms);
/* Announce that this node overstays, and owns keys without files. Returns whether the workers that stay have their
 * replicas, or ERR_FORKED. */
int early_leave_keep_replicas(struct peerage *);
/* Announce that this node is an ordinary worker again, because its process has outlived the stop. */
void early_leave_stay(struct peerage *);
/* Let this drained node drop the values that it has kept for its file of spares. */
void early_leave_release_spares(struct peerage *);

#endif
