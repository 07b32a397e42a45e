/* The side record, which saves this node's partition history (`struct side`) in a snapshot or the journal. Without
 * it, a restart would make a long partition look new (sides.c).
 *
 * The record is the notice of a delete of the key "\0side", which is all that older releases see. In place
 * of receipts it has
 *
 *     version 1 (=1) | the side, as in SYNC | the age of its origin 6
 *     | since 0.11.0: version of the extension 1 (=1) | a bit for each loss whose member has returned 8
 *
 * The extension has a version of its own, because earlier releases would skip the whole record if the first one
 * changed. They ignore the extension, and its later versions may only append fields.
 *
 * The recorded ages of losses (vanished members) don't grow while the file is on disk. Otherwise hosts that stopped
 * together would seem to have been partitioned.
 */
#ifndef PEERAGE_REPLICATION_SIDE_RECORD_H
#define PEERAGE_REPLICATION_SIDE_RECORD_H

#include "core/replication/replica.h"
#include "core/replication/replication.h"

#define SIDE_RECORD_KEY span_of("\0side", 5)

/* Return whether a record of a file is a side record. */
static inline bool side_record_is(const struct replica *e)
{
    return !e->has_value && span_equal(e->item.key, SIDE_RECORD_KEY);
}

/* Append this node's side record to a page whose times count from `at_ms`. */
void side_record_put(struct replication *, struct page *, uint64_t at_ms);
/* Decode a side record that was written `age_ms` ago, and merge it into this node's side. Returns false if the file
 * must not be restored, because the two sides have been apart for longer than tombstones last. A missing or
 * unreadable record is accepted. */
bool side_record_restore(struct replication *, struct span side, uint64_t age_ms, bool may_be_apart);

#endif
