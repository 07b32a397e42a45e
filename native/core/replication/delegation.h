/* Delegation: the caller of a write tells the backups in place of the owners.
 *
 *     caller -- WRITE, DELEGATE ----> each owner      gives the version, stores
 *            <- WRITTEN, DELEGATE --
 *            -- REPLICATE ----------> each backup     (each candidate, if a key has copies)
 *            appends to the journal                   unless the owner has (MESSAGE_APPEND)
 *            <- DONE ---------------                  the call returns
 *            -- HANDBACK, DELEGATE -> each owner      later, for many calls at once: they are finished
 *
 * So each node gets one REPLICATE of a batch, and not one from every owner. And a single write wakes its
 * owner once, not twice, while its caller is awake anyway. The caller's one append replaces those of all other
 * owners, and runs while the backups work.
 *
 * The owner stays responsible, and keeps its run. If anything fails, takes long, or the members change,
 * the caller sends a plain HANDBACK, and the owner spreads the write as usual. So it does as soon as the caller
 * is no member any more, or if it hears nothing. An owner may also decline, as release 0.2.0 always does: it then
 * answers when all are told.
 *
 * call_state.h draws the caller's states, and run_state.h the owner's.
 */
#ifndef PEERAGE_REPLICATION_DELEGATION_H
#define PEERAGE_REPLICATION_DELEGATION_H

#include "core/replication/replication_state.h"

/* delegation_owner.c */
/* Return whether the owner can leave the other nodes to the caller of this run. */
bool delegation_is_possible(const struct replication *, const struct run *);
/* Return whether the write with this version is surely in a file. Only then may a caller append an atomic write that
 * builds on it. Otherwise the base could die with the replicas, and the caller's late record would outrank what their
 * successors have confirmed. */
bool delegation_is_recorded(const struct replication *, uint64_t version);
/* Answer the caller that it must tell the backups, and wait for it. This takes the place of spread_confirm. */
void delegation_offer(struct replication *, struct run *);
/* Keep the result of a run that the owner has taken over and finished, until its caller asks. Returns false if the
 * run was never delegated, or the caller is waiting already. */
bool delegation_keeps_result(struct replication *, struct run *);
/* Return whether the run waits for a caller that is no member any more. */
bool delegation_has_lost_caller(const struct replication *, const struct run *);
/* Take a delegated run over, or end an unclaimed one, if its time is up or its caller has gone. */
void delegation_tick_run(struct replication *, struct run *);
/* End a delegated run that its caller has finished. */
void delegation_release(struct replication *, uint64_t run_id);
/* Handle a HANDBACK. */
void delegation_frame(struct replication *, struct asker, const struct message *, struct blob *);

/* delegation_caller.c */
struct write_call;
/* Let the call offer delegation to the owners, if that is possible and saves time. */
void delegation_begin(struct replication *, struct write_call *, bool caller_blocks);
/* Read the value of a WRITTEN that has the flag DELEGATE. Returns false if it is malformed. */
bool delegation_accept(struct write_call *, struct blob *, uint64_t *run_id, int64_t *existed);
/* Go on with a call whose append has ended. If the append does not count, the owners must append after all. */
void delegation_recorded(struct replication *, struct wal_waiter *, bool counts);
/* Give up the call's delegation. Its delegated items go back to their owners at the next delegation_go_on. */
void delegation_stop(struct replication *, struct write_call *);
/* Tell the other nodes once all owners have answered, or hand the delegated items back. */
void delegation_go_on(struct replication *, struct write_call *);
/* Tell the owners which of their runs are finished, if that is due. */
void delegation_tick(struct replication *);

#endif
