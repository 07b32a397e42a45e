/* Which set values were read here, so that their other replica can be told (replication/reads.c).
 *
 * Their queue is in the order of use, so it is also the list of reads, without duplicates:
 *
 *     oldest  o - o - o - o - r - w - r - r  newest         r: read    w: written, or kept
 *                         ^ taken up to here
 *
 * A read only sets a bit. Call these functions under the node's lock.
 */
#ifndef PEERAGE_STORE_READS_H
#define PEERAGE_STORE_READS_H

#include "core/store/store.h"

bool store_has_reads(const struct store *);
/* Pass the next entry. True: it was read, and `key` is borrowed under the lock. Only if store_has_reads. */
bool store_take_read(struct store *, struct span *key, uint64_t *channel_hash);
/* It was read elsewhere. This makes a set value the newest of its queue, but is no read here. */
void store_keep(struct store *, struct span key);
/* How often set values have been written over the whole bound, in units of 1 / `parts`. */
uint64_t store_turnover(const struct store *, unsigned parts);

#endif
