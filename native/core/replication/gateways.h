/* Gateways: a write sends one notice to each other host, and the receiver posts it on that host (cache/posts.h).
 *
 *     writer -- REPLICATE, FOR_HOST --> gateway -- posts --> the other candidates of its host
 *            <- DONE, FOR_HOST -------                       the flag says that the post has told them all
 *
 * 1. A host is an IP address. Its *gateway* is its candidate that ranks highest for the write's channel. So the backup
 *    is a gateway, and posts the notice when it has the value (rule 1 of torn_writes.h). A call for several owners
 *    ranks by its node's id instead. A host with one candidate has no gateway. Nor does an address that shares memory
 *    with the writer.
 *
 * 2. A request has the flag FOR_HOST only if it carries all keys of the write. The answer has the flag only if the
 *    gateway has the writer's member list, and its post has told all other candidates of its host. So writer and
 *    gateway mean the same members, and the same replicas. Replicas ignore a posted notice, so they get a message. So
 *    do stand-ins, and members that own no keys.
 *
 * 3. A writer *relies* on a gateway, and sends the members *behind* it nothing, only if the gateway's last answer had the
 *    flag. So an older release, or a host without shared memory, costs no further message or round trip.
 *
 * 4. Only the flag confirms a notice. If a gateway on which the writer relies answers without it, fails or is slow, a
 *    new round begins at once. It uses no gateways, and waits for each member as long as any write does (waking.h).
 *
 * 5. A tag invalidation first asks all members for their clocks. A gateway answers that COLLECT for its host too, with a
 *    clock beyond the versions on all boards there (rule 6 of cache/posts.h).
 *
 * 6. The deletes of an HTTP write skip their owners, if there is no Redis and the caller can rely on a gateway of each
 *    other host. The caller collects their clocks, and then each host's post tells the replicas too (FOR_REPLICAS). If
 *    anything fails, the caller repeats the write at the owners. Such a notice may reach a node before either replica
 *    has the delete. That is wrong for a set value, so only the keys of responses go this way. Nobody sets those keys.
 *
 * 7. That caller may die after telling only some hosts, and its death need not move these keys. So after each move of
 *    any keys, replicas on different hosts hand each other the recent tombstones of responses.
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

/* Return whether a rule is in force. Only the tests turn rules off. */
bool gateways_keep_rule(const struct replication *, enum posts_rule);

/* At the writer. */

/* Return whether any other host has a gateway. */
bool gateways_exist(const struct replication *);
/* Return a member's role in a run. The next function returns its role in a call for several owners. */
enum gateway_role gateways_role_in_run(const struct replication *, const struct run *, const struct listed_member *);
enum gateway_role gateways_role_in_call(const struct replication *, const struct listed_member *);
/* Return how many gateways this node needs to tell all members that may hold entries by posts (rule 6). Returns 0 if
 * posts can't tell them all. */
unsigned gateways_to_tell_all(const struct replication *);
/* Add the flag FOR_HOST to a request if its receiver is a gateway. */
void gateways_prepare_request(struct replication *, const struct request_sent *, struct message *);
/* Return whether the answer shows that a gateway has acted for its host. The answer is NULL if the request failed. */
bool gateways_has_acted(const struct request_sent *, const struct message *);
/* Return whether the writer has relied on the request's receiver, and that gateway has not acted (rule 4). */
bool gateways_has_failed(const struct request_sent *, const struct message *);
/* Remember whether to rely on the request's receiver next time (rule 3). */
void gateways_note_answer(struct replication *, const struct request_sent *, const struct message *);
/* Note in a report that the candidates of this host have the write, because its gateway has acted. */
void gateways_report(const struct replication *, const struct addr *host, struct report *);
/* Return whether a gateway on which the run relies is slow, and stop relying on each slow one (rule 4). */
bool gateways_are_slow(struct replication *, const struct run *);
/* Stop relying on the gateways whose answers the run still awaits. */
void gateways_give_up(struct run *);

/* At the gateway. These two functions return the answer's flags, and do nothing unless the request has FOR_HOST. */

/* Post the notices of a REPLICATE whose records this node has merged. */
uint8_t gateways_post(struct replication *, const struct message *, struct span records);
/* Advance the clock beyond the versions of this host's candidates, before a COLLECT is answered. */
uint8_t gateways_collect(struct replication *, const struct message *);

/* At a replica. */

/* Return whether the partner may lack this state of a key that has not moved (rule 7). */
bool gateways_may_have_missed(const struct replication *, const struct partner *, const struct replica *);

#endif
