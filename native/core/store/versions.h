/* What the store knows of the last write of a key: from its entry, or from a tombstone.
 *
 * There are two tables of tombstones. A replica keeps *lasting* ones for the horizon, and hands them
 * off like entries. Any node keeps *brief* ones for the writes that it is told of, until copies that
 * were on their way must have arrived.
 *
 * An entry that expires or is evicted takes its version with it. That is safe while no other node can
 * have an older value. Otherwise it leaves a lasting tombstone, a *floor*.
 *
 * Call these functions under the node's lock.
 */
#ifndef PEERAGE_STORE_VERSIONS_H
#define PEERAGE_STORE_VERSIONS_H

#include "core/store/store.h"
#include "core/store/tombstones.h"

struct last_write {
    uint64_t version;           /* the greater of the next two; 0: none is known */
    uint64_t of_key, of_channel;
    uint64_t at_ms;
    bool buried;                /* a lasting tombstone has this version */
};

/* Return the last known write of a key or its channel. Copies don't count: their owner may have forgotten the version,
 * and loaded the key again. */
struct last_write store_last_write(const struct store *, struct span key, uint64_t channel_hash,
                                   uint64_t now_ms);
/* Do store_last_write and store_peek at once, for the key and channel of `name`. False: there is no entry, or it is gone. */
bool store_look_up(struct store *, const struct store_item *name, uint64_t now_ms, struct store_hit *,
                   struct last_write *);

/* Remove the older entries of the key or channel, and remember the tombstone. True: there were some. */
bool store_bury(struct store *, const struct tombstone *, bool lasting, uint64_t now_ms);
/* Forget this brief tombstone, so that older values pass again. One of another version stays. */
void store_unbury(struct store *, const struct tombstone *);
/* Return the version of the key's lasting tombstone, also if a later entry hides it, or 0. */
uint64_t store_buried_version(const struct store *, struct span key, uint64_t now_ms);
/* Return the greatest version that store_bury has been given. */
uint64_t store_last_buried(const struct store *);
/* Remove the key's entry, any brief tombstone of that entry's version, and its lasting tombstone. */
void store_forget(struct store *, struct span key);
struct tombstones *store_tombstones(struct store *, bool lasting);

/* Set the function that gets the key, version and time of a set value just before its eviction. NULL removes it. */
typedef void store_evicted(void *context, const struct tombstone *);
void store_watch_evictions(struct store *, store_evicted *, void *context);

/* Put a floor for an entry that is about to go. */
void store_leave_floor(struct store *, const struct entry *, uint64_t now_ms);
/* Delete an entry, and leave a floor if there is room for one. */
void store_delete_with_floor(struct store *, struct span key, uint64_t now_ms);
/* Raise the key's lasting tombstone by one step, because a value of the later `version` is about to hide it. If it is a
 * floor, it then no longer lets its own value pass, even when the later one has gone without a trace. */
void store_outdate_floor(struct store *, struct span key, uint64_t version);

/* Make the entries that were written since since_ms leave a floor, if they go before until_ms. */
void store_keep_floors(struct store *, uint64_t since_ms, uint64_t until_ms);

#endif
