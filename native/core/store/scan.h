/* A scan of the store's keys that can pause for any time, and keeps no state in the store.
 *
 * The table splits and merges buckets by the low bits of the hash. So if hashes are ordered with
 * their bits reversed, as in Redis' SCAN, each bucket is one interval at any size of the table. The
 * cursor is a position in that order. A scan meets no key twice, and meets every key that stays in
 * the store from its start to its end.
 */
#ifndef PEERAGE_STORE_SCAN_H
#define PEERAGE_STORE_SCAN_H

#include "core/store/store.h"

struct scanned_entry {
    struct span key;            /* borrowed under the lock */
    uint64_t channel_hash;
    uint8_t value_type;
    bool stale;
};

typedef void store_scan_visitor(void *context, const struct scanned_entry *);

/* Visit the live entries of one bucket. Start with cursor 0. Returns the next one; 0: the end. */
uint32_t store_scan(struct store *, uint32_t cursor, uint64_t now_ms, store_scan_visitor *,
                    void *context);

#endif
