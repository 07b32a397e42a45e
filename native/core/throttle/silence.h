/* Lets a reporter run blocks without a message to the decider. throttles.h says why pauses and breakers still hold. */
#ifndef PEERAGE_THROTTLE_SILENCE_H
#define PEERAGE_THROTTLE_SILENCE_H

#include "core/throttle/tickets.h"

/* Return whether this node may grant a ticket by its own copy of the memo. */
bool silence_admits(const struct throttles *, const struct throttle_ticket *);
/* Handle the outcome of a block that this reporter has granted itself. If the outcome may change the count of failures,
 * the ticket is reported now, and its EXIT must follow. */
void silence_end_block(struct throttles *, struct throttle_ticket *, enum throttle_outcome);
/* Report this node's last success if it has outdated the count of failures that the decider has just sent. */
void silence_correct_count(struct throttles *, const struct throttle_gate *, const struct throttle_breaker *sent);

#endif
