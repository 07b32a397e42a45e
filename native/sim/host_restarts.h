/* Whole hosts stop and start, in drawn order and with drawn delays, while clients use sessions. This checks the rules of
 * core/replication/restarts.h: no read misses a set value or sees a former one, and none is lost.
 *
 * In half of the seeds the caches are full. Sessions then take 42% of the memory, and results the rest.
 */
#ifndef PEERAGE_SIM_HOST_RESTARTS_H
#define PEERAGE_SIM_HOST_RESTARTS_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

/* Run so many seeds without these rules of `enum replication_rule`, and return how many have failed. The reasons go to
 * `out`, unless that is NULL. */
unsigned host_restarts(uint64_t first_seed, uint64_t seeds, uint32_t broken_rules, FILE *out);

#endif
