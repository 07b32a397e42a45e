/* Lists the set values and copies that were read here, so that their replicas can be told (replication/reads.c).
 *
 * The queue of set values is in the order of use, so it is also the list of reads, without duplicates:
 *
 *     oldest  o - o - o - o - r - w - r - r  newest         r: read    w: written, or kept
 *                         ^ taken up to here
 *
 * A read only sets a bit. Copies are noted in a list of up to 256, from one pass to the next. If more are
 * hit, they take turns. Call these functions under the node's lock.
 */
#ifndef PEERAGE_STORE_READS_H
#define PEERAGE_STORE_READS_H

#include "core/store/store.h"

bool store_has_reads(const struct store *);
/* Step to the next set value, and return whether it was read. `key` is borrowed under the lock. Call it only if
 * store_has_reads. */
bool store_take_read(struct store *, struct span *key, uint64_t *channel_hash);
/* Note that a caller has read this copy. The node's own lookups are no reads, or they would keep a value alive. */
void store_note_copy_read(struct store *, const struct store_hit *);
bool store_has_copy_reads(const struct store *);
/* Call `tell` for each copy that is noted, and empty the list. `key` is borrowed for that call. */
void store_take_copy_reads(struct store *, void (*tell)(void *context, struct span key, const struct store_hit *),
                           void *context, uint64_t now_ms);
/* Note that another node has read the key. That counts as a hit, for eviction and for store_was_hit, but is no read here. */
void store_keep(struct store *, struct span key);
/* Return the bytes of all set values that were ever written here, in units of 1 / `parts` of the bound. */
uint64_t store_turnover(const struct store *, unsigned parts);

#endif
