/* Torn writes: the node that runs a write ends when it has told only some of the others.
 *
 * Nobody has confirmed such a write, so it may count or not. But the survivors must agree on which.
 *
 *   1. The backup hears of a write before any node gets a notice (spread.c). A node with a notice refuses the older
 *      value, so it would destroy a confirmed value for the sake of one that nobody has.
 *   2. When a member vanishes, the survivors drop their copies. The replicas have the write or lack it, and the handoff
 *      makes them agree. But a copy may be older than what they have, or newer.
 *   3. They do so only when the view has settled. Until then the handoff uses copies of results that have lost their
 *      owner, and a new copy could come from a replica that has yet to hear of the write.
 *   4. A load or a lookup that is under way meanwhile leaves no copy either (cache/flight.h).
 *   5. A guest's view never settles, so the workers warn the guests when theirs has. They also warn the workers of
 *      releases up to 0.7.0, which then drop their copies and fetch the marks, as after any missed write.
 *   6. The survivors exchange their marks, which all nodes get at once and no handoff carries.
 *   7. A write that arrives after the news of its sender's end may have missed all that. Its receiver passes it on.
 *   8. A copy has no receipts. Those that its node still keeps belong to an older value, and must not travel with it.
 *
 * With the journal, a write is in a file before anybody hears of it, and the recovery warns all members if it finds a
 * recent one (wal_recovery.c). So notices don't wait, and workers keep their copies.
 *
 * No message is needed beyond those of the repair. A writer of an older release still breaks step 1 for a delete.
 *
 *     CALM -- a member vanishes --> SETTLING -- the view settles --> CLEANING -- the cleanup ends --> CALM
 *                                      ^                                |
 *                                      +------ a member vanishes -------+
 */
#ifndef PEERAGE_REPLICATION_TORN_WRITES_H
#define PEERAGE_REPLICATION_TORN_WRITES_H

#include "core/replication/partner_state.h"
#include "core/replication/replication.h"

/* How far this node has come in making up for the members that have vanished. */
struct torn_writes {
    enum { TORN_CALM, TORN_SETTLING, TORN_CLEANING } state;
    bool may_be_unfiled;        /* no journal has the last writes of one of those members */
    unsigned broken_rules;      /* enum torn_rule */
};

/* Note that the partner has ended without a goodbye. The caller begins a new round. */
void torn_note_vanished(struct replication *, const struct partner *);
/* Drop the copies that may be wrong, because the view has settled. */
void torn_settle(struct replication *);
/* Note that a cleanup has ended. */
void torn_note_cleaned(struct replication *);
/* Return whether each SYNC must ask for the marks. */
bool torn_wants_marks(const struct replication *);
/* Return whether an entry of which this node has ceased to be a replica must go, and not become a copy. */
bool torn_doubts_former_entries(const struct replication *);
/* Pass a merged write on if its sender is no member any more. */
void torn_pass_on(struct replication *, const struct replica *, uint64_t sender_id);

#endif
