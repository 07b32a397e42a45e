/* Lets the simulator see the attempts of an atomic write (invariants.c). */
#ifndef PEERAGE_REPLICATION_ATTEMPTS_H
#define PEERAGE_REPLICATION_ATTEMPTS_H

#include "core/replication/replication.h"

/* Return whether this node has applied an atomic write successfully, according to its receipts (receipts.c). If so,
 * `sum` gets the write's numeric result. The write is identified by its waiter on the node `caller`. */
bool replication_has_attempt(const struct replication *, const struct replication *caller, const struct waiter *, int64_t *sum);

#endif
