/* Lets the simulator see the attempts of an atomic write (invariants.c). */
#ifndef PEERAGE_REPLICATION_ATTEMPTS_H
#define PEERAGE_REPLICATION_ATTEMPTS_H

#include "core/replication/replication.h"

/* Return whether this node has the receipt of a successful attempt at the atomic write for which the waiter waits at
 * `caller`, and put its sum into `sum`. */
bool replication_has_attempt(const struct replication *, const struct replication *caller, const struct waiter *, int64_t *sum);

#endif
