/* Delegation: the caller of a write sends it to the backups, which is otherwise the job of the keys' owners.
 *
 *     caller -- WRITE, DELEGATE ----> each owner      gives the version, stores
 *            <- WRITTEN, DELEGATE --
 *            -- REPLICATE ----------> each backup     (each candidate, if a key has copies)
 *            appends to the journal                   unless the owner has (MESSAGE_APPEND)
 *            <- DONE ---------------                  the call returns
 *            -- HANDBACK, DELEGATE -> each owner      later, for many calls at once: they are finished
 *
 * This saves work in three ways. For a batch, each node gets one REPLICATE instead of one from every owner. A single
 * write wakes its owner once instead of twice. And the caller appends to the journal once for all other owners,
 * while the backups work.
 *
 * Within a host, a post usually takes the place of the REPLICATE and its DONE (cache/posts.h). Each other host
 * needs only one REPLICATE for all notices (gateways.h).
 *
 * The owner stays responsible, and keeps its state of the write (the *run*). If anything fails or takes long, or the
 * members change, the caller sends a HANDBACK without DELEGATE, and the owner replicates the write as usual. The
 * owner also does so if the caller stops being a member or stays silent. An owner may decline to delegate.
 * It then answers after it has replicated the write.
 *
 * call_state.h draws the caller's states, and run_state.h the owner's.
 */
#ifndef PEERAGE_REPLICATION_DELEGATION_H
#define PEERAGE_REPLICATION_DELEGATION_H

#include "core/replication/replication_state.h"

/* delegation_owner.c */
/* Return whether the owner may leave the replication of this write to its caller. */
bool delegation_is_possible(const struct replication *, const struct run *);
/* Return whether the write that has produced this state of a key is certainly in the journal's files.
 *
 * Only then may a caller append an atomic write that builds on that write. Otherwise the earlier write could be lost
 * with both replicas, and the caller's late record would replace values that the new replicas have confirmed. */
bool delegation_is_recorded(const struct replication *, const struct store_item *);
/* Answer the caller that it must send the write to the backups, and keep the run until the caller reports back. A
 * delegated write calls this function instead of spread_confirm. */
void delegation_offer(struct replication *, struct run *);
/* Keep the result of a delegated write that the owner has finished itself, until the caller asks for it by HANDBACK.
 * Returns false, and keeps nothing, if the write was never delegated or the caller has asked already. */
bool delegation_keeps_result(struct replication *, struct run *);
/* Return whether the run waits for a caller that has left the member list. */
bool delegation_has_lost_caller(const struct replication *, const struct run *);
/* Check a run that waits for its caller. If the wait has timed out or the caller has gone, the owner replicates the
 * write itself. If the owner has done that already and only keeps the result, the timeout frees the run. */
void delegation_tick_run(struct replication *, struct run *);
/* Free the owner's state of a delegated write, because the caller has finished replicating it. */
void delegation_release(struct replication *, uint64_t run_id);
/* Handle a HANDBACK. With the flag DELEGATE, it lists writes that the caller has finished. Without the flag, it asks
 * this owner to finish one write itself. */
void delegation_frame(struct replication *, struct asker, const struct message *, struct blob *);

/* delegation_caller.c */
struct write_call;
/* Decide whether a new call offers the owners to replicate the write for them. It does if that is possible and saves
 * time. */
void delegation_begin(struct replication *, struct write_call *, bool caller_blocks);
/* Read the value of a WRITTEN that has the flag DELEGATE. Returns false if it is malformed. */
bool delegation_accept(struct write_call *, struct blob *, uint64_t *run_id, int64_t *existed);
/* Give up the call's delegation. Its delegated items go back to their owners at the next delegation_go_on. */
void delegation_stop(struct replication *, struct write_call *);
/* Advance the call's delegation. Once all owners have answered, send the items to the other nodes. Once those have
 * answered, mark the items as written. If the delegation has stopped or timed out, return the items to their owners. */
void delegation_go_on(struct replication *, struct write_call *);
/* Tell the owners which delegated writes this node has finished, if that report is due. */
void delegation_tick(struct replication *);

#endif
