/* Gateways: a write sends one notice to each other host, whose receiver posts it there (cache/posts.h).
 *
 *     writer -- REPLICATE, FOR_HOST --> gateway -- posts --> the other candidates of its host
 *            <- DONE, FOR_HOST -------                       the flag says that the post has told them all
 *
 * 1. A host is an IP address. Its *gateway* is its candidate that ranks highest for the write's channel. So the backup is
 *    a gateway, and posts the notice when it has the value (rule 1 of torn_writes.h). A call for several owners ranks by
 *    its node's id instead. A host with one candidate has no gateway. Nor has an address that shares the writer's memory.
 *
 * 2. A request has the flag only if it has all keys of the write. The answer has it only if the gateway has the writer's
 *    member list, and its post has told all other candidates of its host. So both mean the same members, and the same
 *    replicas. Replicas ignore a posted notice, so they get a message. So do stand-ins, and members that own no keys.
 *
 * 3. A writer *relies* on a gateway, and sends the members *behind* it nothing, only if the gateway's last answer had the
 *    flag. So an older release, or a host without shared memory, costs no further message or round trip.
 *
 * 4. Only the flag confirms a notice. If a gateway on which the writer relies answers without it, fails or is slow, a new
 *    round begins at once. That uses no gateways, and waits for each member as long as any write does (waking.h).
 *
 * 5. A tag invalidation first asks all members for their clocks. A gateway answers that COLLECT for its host too, with a
 *    clock beyond the versions on all boards there (rule 6 of cache/posts.h).
 *
 * 6. The deletes of an HTTP write skip their owners, if there is no Redis and the caller can rely on a gateway of each
 *    other host. The caller collects their clocks, and then each host's post tells the replicas too (FOR_REPLICAS). If
 *    anything fails, the caller repeats the write at the owners. Such a notice may reach a node before either replica has
 *    the delete. That is wrong for a set value, so only the keys of responses go this way. Nobody sets those.
 *
 * 7. That caller may die between two hosts, and the keys need not move then. So after each move of any keys, replicas on
 *    different hosts hand each other the recent tombstones of responses.
 *
 * 8. No owner records such a write in the journal, and a replica may die before it has read the post. So the caller records
 *    it before it tells anybody, and each gateway records it for its own host. A node that is saving a snapshot shows no
 *    accord, so it gets the write by message.
 *
 * Atomic writes use no gateways. Call these functions under the node's lock.
 */
#ifndef PEERAGE_REPLICATION_GATEWAYS_H
#define PEERAGE_REPLICATION_GATEWAYS_H

#include "core/replication/replication_state.h"

/* Return whether a rule holds. Only the tests take one out. */
bool gateways_keep_rule(const struct replication *, enum posts_rule);

/* At the writer. */

/* Return whether any other host has a gateway. */
bool gateways_exist(const struct replication *);
/* Return a member's role in a run. The next function returns its role in a call for several owners. */
enum gateway_role gateways_role_in_run(const struct replication *, const struct run *, const struct listed_member *);
enum gateway_role gateways_role_in_call(const struct replication *, const struct listed_member *);
/* Return through how many gateways a post of this node would tell all members that may hold entries, or 0 if it would
 * not (rule 6). */
unsigned gateways_to_tell_all(const struct replication *);
/* Add the flag to a request whose receiver is a gateway. */
void gateways_prepare_request(struct replication *, const struct request_sent *, struct message *);
/* Return whether a gateway has acted for its host, by its answer to this request. The answer is NULL after a failure. */
bool gateways_has_acted(const struct request_sent *, const struct message *);
/* Return whether the writer has relied on the request's receiver in vain (rule 4). */
bool gateways_has_failed(const struct request_sent *, const struct message *);
/* Remember whether to rely on the request's receiver next time (rule 3). */
void gateways_note_answer(struct replication *, const struct request_sent *, const struct message *);
/* Note in a report that the candidates of this host have the write, because its gateway has acted. */
void gateways_report(const struct replication *, const struct addr *host, struct report *);
/* Return whether a gateway on which the run relies is slow, and rely on none that is (rule 4). */
bool gateways_are_slow(struct replication *, const struct run *);
/* Let the run rely on none of the gateways whose answers it awaits. */
void gateways_give_up(struct run *);

/* At the gateway. The first two return the flags of the answer, and do nothing unless the request has FOR_HOST. */

/* Post the notices of a REPLICATE whose records this node has merged. */
uint8_t gateways_post(struct replication *, const struct message *, struct span records);
/* Advance the clock beyond the versions of this host's candidates, before a COLLECT is answered. */
uint8_t gateways_collect(struct replication *, const struct message *);

/* At a replica. */

/* Return whether the partner may lack this state of a key that has not moved (rule 7). */
bool gateways_may_have_missed(const struct replication *, const struct partner *, const struct replica *);

#endif
