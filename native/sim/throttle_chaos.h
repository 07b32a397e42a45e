/* Random callers of three throttles, while nodes join, leave and crash, and messages get lost. The checks see only
 * what callers see:
 *
 *   concurrency   no more blocks run than the limit, counting those that outlast their node's close
 *   rate          no period has more entries than the rate and the burst allow
 *   pause         nobody enters once a pause has returned, and somebody does after a resume
 *   progress      no slot stays free for two seconds beside a waiter, also after a crash, and every wait ends
 *   silence       idle nodes send nothing, and have no timer in the end
 *
 * The rate and the pause allow for the time of one grant on its way. After a lost message or a change of members, the
 * pause allows for a retry and for gossip. A crash may take along what its node has just decided. A quarter of the runs
 * have a partition, and all checks must hold again after it.
 */
#ifndef PEERAGE_SIM_THROTTLE_CHAOS_H
#define PEERAGE_SIM_THROTTLE_CHAOS_H

#include <stdint.h>
#include <stdio.h>

/* Run so many seeds without the given `enum throttle_rule`s, and return how many have failed. `out` may be NULL. */
uint64_t throttle_chaos(uint64_t seed, uint64_t seeds, unsigned broken_rules, FILE *out);

#endif
