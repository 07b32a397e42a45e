/* What the decider tells the other members, its *partners*. This is the lower half of the decider: it only adds records
 * to feeds, so tickets and admission may call it. decider.h sends the feeds, and takes the answers.
 */
#ifndef PEERAGE_THROTTLE_PARTNERS_H
#define PEERAGE_THROTTLE_PARTNERS_H

#include "core/throttle/gates.h"

struct map *partners_tickets(struct throttle_partner *);
bool partners_exist(const struct throttles *);
/* Return whether all partners have been told everything, so that none needs a further call. */
bool partners_are_told(const struct throttles *);
bool partners_roll_call_has_ended(const struct throttles *);
/* Return whether the roll call has ended, and no partner's new session is incomplete. */
bool partners_allow_grants(const struct throttles *);

/* Add a record to the partner's session, if it has one. */
void partners_tell(struct throttles *, struct throttle_partner *, const struct throttle_record *);
/* Add a GRANT, and watch its delivery (recalls.c). Returns where it ends in the feed. */
uint64_t partners_tell_grant(struct throttles *, struct throttle_partner *, const struct throttle_record *);
/* Send a gate's memo to all partners, if there are any. */
void partners_spread(struct throttles *, const struct throttle_gate *);

#endif
