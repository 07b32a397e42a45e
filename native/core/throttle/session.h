/* What a reporter tells the decider. This is the lower half of the reporter: it only adds records to the feed, so
 * admission and charges may call it. reporter.h sends the feed, and takes the verdicts.
 *
 * The first record begins a session, which starts with all that this node knows, wants and holds.
 */
#ifndef PEERAGE_THROTTLE_SESSION_H
#define PEERAGE_THROTTLE_SESSION_H

#include "core/throttle/feed.h"
#include "core/throttle/tickets.h"

/* Add a record to the feed, if this node is a reporter. */
void session_tell(struct throttles *, const struct throttle_record *);
/* Add a WANT or HOLD record. The node must report. */
void session_tell_ticket(struct throttles *, const struct throttle_ticket *);
/* Add a CHARGE record. The node must report. */
void session_charge(struct throttles *, const struct throttle_gate *, const struct gate_charges *);
/* Return whether this node is a reporter, and knows each pause whose call has returned in any member. */
bool session_has_all_pauses(const struct throttles *);
/* Return the node to which this one reports, or tries to. */
uint64_t session_decider_id(const struct throttles *);
/* Add the charges that no decider has confirmed to a feed. */
void session_list_charges(const struct throttles *, struct throttle_feed *out);
/* Return the charges that wait for this node's next session. */
struct throttle_feed *session_kept_charges(struct throttles *);

/* Return the length of the feed so far. */
uint64_t session_told_bytes(const struct throttles *);
/* Return whether the feed is in force in all members up to this length, or there is no session that could deliver
 * it. */
bool session_has_delivered(const struct throttles *, uint64_t bytes);
/* Return whether the decider has yet to acknowledge a record. */
bool session_has_unsent(const struct throttles *);

#endif
