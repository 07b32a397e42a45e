/* Simulates random callers of six throttles, while workers and guests join, leave and crash, and messages get lost.
 *
 * Most runs also have one large fault (throttle_faults.c): a partition, a stalled decider, a stalled reporter, a stuck
 * event loop, or a reporter that takes no calls. In two thirds of those runs the fault is *alone*: around it no member
 * changes and no message is lost. All limits must then hold through any fault that leaves the decider in charge.
 * Otherwise they must hold again three seconds after the fault.
 *
 * The checks see only what callers see. Each throttle has a file:
 *
 *   throttle_slots.c     No more blocks run than the limit, counting those that outlast their node's close.
 *                        No slot stays free for two seconds beside a waiter, and stuck callers cost two seconds in all.
 *                        A node that takes no calls gets its grants within the timeout.
 *                        Beside a stalled decider, each process has a slot, and the shares add up to no more than the
 *                        limit, or one for each process.
 *   throttle_rate.c      No period has more entries than the rate and the burst allow. Beside a stalled decider, each
 *                        process gets its share of what is left, and those entries count once, afterwards too.
 *                        After a partition, the entries of both sides count.
 *   throttle_pause.c     Nobody enters once a pause has returned, and somebody does after a resume. No pause outlasts
 *                        its end, wherever a message has lain. For a worker, no time on the way is allowed.
 *   throttle_breaker.c   Failures in a row open it, a trial closes it, and no other block does. Of outcomes that were
 *                        counted apart, the later one wins. While nothing fails, a worker that has had a grant needs
 *                        the decider neither for an entry nor for an exit.
 *   throttle_quota.c     The bucket covers each entry, settled costs included, and callers enter in order. Nobody is
 *                        refused while enough is left, or early while refunds could help. A node that starts beside a
 *                        stalled decider does not find the bucket refilled.
 *   throttle_account.c   After all stalls, crashes and partitions, a quota's count is the sum of its blocks' real costs.
 *
 * In the end every wait must be over, and idle nodes must send nothing and have no timer.
 *
 * The checks allow for the time of one grant on its way. After a lost message or a change of members, they allow for a
 * retry and for gossip. The decider's crash may forget a burst, a count below the breaker's limit, and a tenth of the
 * quota or one second's refill. When the decider changes, an estimate that it has granted may count twice. A grant counts
 * as a running block if its reporter stalls just as it arrives, and its estimate may stay paid.
 */
#ifndef PEERAGE_SIM_THROTTLE_CHAOS_H
#define PEERAGE_SIM_THROTTLE_CHAOS_H

#include <stdint.h>
#include <stdio.h>

/* Run `seeds` seeds without the given `enum throttle_rule`s, and return how many have failed. `out` may be NULL. */
uint64_t throttle_chaos(uint64_t seed, uint64_t seeds, unsigned broken_rules, FILE *out);

#endif
