/* Lets callers wait until their pause, resume or exit is in force in all members. */
#ifndef PEERAGE_THROTTLE_CONFIRMING_H
#define PEERAGE_THROTTLE_CONFIRMING_H

#include "core/throttle/gates.h"

/* Send a gate's new pause or resume to all members. */
void confirming_announce(struct throttles *, const struct throttle_gate *);
/* Count the end of a CALL_ANNOUNCEMENT, whether it was answered or not. */
void confirming_end_call(struct throttles *, uint64_t call_id);
/* Let the waiter wait for all that this node has recorded so far. */
void confirming_await(struct throttles *, struct waiter *);
/* Complete the waiters whose records have arrived. */
void confirming_complete_waiters(struct throttles *);
void confirming_deinit(struct throttles *);

#endif
