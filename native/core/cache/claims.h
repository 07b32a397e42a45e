/* Claims: request coalescing through shared memory. On one host, a miss that nobody has claimed sends no request.
 *
 * A load costs five messages: the caller asks the owner, gets a permit (a fill lease) and sends the result, and the
 * owner pushes that to the backup. Yet all that a permit says is "nobody has this key, and nobody loads it". The
 * workers of one host can see that in each other's memory. This holds only for the keys of shielded HTTP clients
 * (mirror_is_claimable), which are results of plain loads, with no stale time, cached errors or registered loader.
 *
 *     caller -- claims the key on its board, and sees that nobody has it -- loads -- posts the result
 *     owner, backup                                                         store the result when they next read
 *
 * 1. A caller may claim a load only while a post would tell all workers (posts.h), and there is no Redis. So all
 *    workers can see the claim, and the caller hears of every write.
 *
 * 2. The caller enters the claim on its board, and then reads the other boards. The claim holds if no other board has a
 *    *pending* one, and both replicas vouch in their windows that they have no entry or flight of the key (rule 6 of
 *    windows.h). After keys have moved, all workers must vouch, because a former owner may still load. Otherwise the
 *    caller withdraws its claim, and asks the owner as usual.
 *
 * 3. A node that would load for others counts its flight first, and then looks at all boards. If one has a pending
 *    claim, the flight *follows* that claim: it sends the claimer a PEEK, and waits. So of two nodes that begin
 *    together, at least one sees the other. A fence stands between each store and the loads that follow it.
 *
 * 4. A claim is pending while its load runs, and then until the owner has the result. The result is a post for the
 *    replicas, or the usual PUSH if it is too large or the ring is crowded.
 *
 * 5. A claimed load must outrank the tombstones of all earlier writes, but its node remembers only the recent ones. So
 *    it gets the version of the key's last write, or else one from just after that memory begins. That is below what any
 *    worker gives a later write or renewal (replication/renewal.c), so these outdate the load as they do any other.
 *    While that memory reaches back to before the node's accord, it claims only if no board shows a greater version.
 *
 * 6. Any worker may copy a posted result from the ring, in place of asking the owner. It must have heard and still
 *    remember every write since that post, because the post stays as it is after a delete.
 *
 * 7. The first failure of a claimed load passes to a waiter, here or at the follower, and the second goes to all. A
 *    late load is left to the owner, like a late load under a permit (late_runs.c).
 *
 * Only rules 1, 5 and 6 prevent outdated results. A failure of any other rule costs only a message or a second load.
 *
 * Call these functions under the node's lock. cache_state.h declares those that only this folder calls.
 */
#ifndef PEERAGE_CACHE_CLAIMS_H
#define PEERAGE_CACHE_CLAIMS_H

#include "core/cache/cache.h"
#include "core/cache/posts.h"

/* Post a result for its replicas, and note it in the key's claim. Returns false if they need the PUSH. */
bool claims_post_result(struct cache *, const struct message *push, struct span value, uint64_t now_ms);
/* Post any result for its backup alone, without a claim. Returns false if the backup needs the PUSH. */
bool claims_post_for_backup(struct cache *, const struct message *push, struct span value,
                            const struct listed_member *backup, uint64_t now_ms);
/* Read the PUSH that a POST_RESULT stands for, with times that count from now. `push` and `value` borrow from the
 * payload. The PUSH's ttl is 0 if the result has expired. Returns false if the payload is malformed. */
bool claims_decode_result(const struct cache *, const struct post *, struct span payload, uint64_t now_ms,
                          struct message *push, struct span *value);

#endif
