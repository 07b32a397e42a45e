/* A side in a file. Without it, a restart would make a long partition look new (sides.c).
 *
 * The record is the notice of a delete of the key "\0side", which is all that older releases see. In place
 * of receipts it has
 *
 *     version 1 (=1) | the side, as in SYNC | the age of its origin 6
 *
 * Losses don't age while the file rests, or hosts that stopped together would seem to have been apart.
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
/* Continue the side that a file had `age_ms` ago. Returns false if this node's side has been apart from it beyond the
 * horizon. A file without a readable side is accepted. */
bool side_record_restore(struct replication *, struct span side, uint64_t age_ms, bool may_be_apart);

#endif
