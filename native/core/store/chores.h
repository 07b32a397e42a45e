/* Chores: work in proportion to the size of the store, which must not hold the node's lock for long.
 *
 * The function that causes one takes a first step, which is all that a small store needs. Callers see the
 * whole result at once, except where this table says otherwise. store_do_chores does the rest.
 *
 *     cause                      until the last step
 *     store_drop_copies          no new copy is stored
 *     store_clear                the old entries count as used memory, and are the first to be evicted
 *     store_discard              the blocks wait, outside of any bound
 *     store_set_bound            the bound is as low as the entries have come
 *     too many tombstones        they exceed their bound, but don't grow
 *
 * Call these functions under the node's lock.
 */
#ifndef PEERAGE_STORE_CHORES_H
#define PEERAGE_STORE_CHORES_H

#include "core/base/map.h"
#include "core/store/store.h"

#define CHORE_STEP 1024u        /* entries, for each kind of chore */

/* Make each new chore set *due_ms to 0, so that the node's next tick comes at once. The store borrows the pointer. */
void store_report_chores(struct store *, uint64_t *due_ms);
/* Take one step of each chore, and return whether more steps are needed. */
bool store_do_chores(struct store *, uint64_t now_ms);

/* Empty the map. Each element must be a block of mem_alloc that begins with its link, and is no smaller
 * than a struct blob. */
void store_discard(struct store *, struct map *);
/* Forget all tombstones. That does not count as a full table. */
void store_clear_tombstones(struct store *);

#endif
