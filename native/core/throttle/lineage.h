/* The lineage of a quota's bucket: which writes a copy contains, so that two copies merge without losing any.
 *
 * Each decider counts the units that it has written in a *subtotal*. The subtotals are a version vector (Parker et al., 1983),
 * with the sums of a counter beside it:
 *
 *   1. A copy that has seen all subtotals of another one replaces it. So a refund outdates a greater count.
 *   2. Otherwise two deciders have written concurrently, as in a partition. Each copy then lacks the difference in the
 *      other's subtotals, except what the other's own refill has made up for. The greater of the two sums wins.
 *
 * A *receipt* is the subtotal of a reporter, without a sum: it names the reporter's last charge that the copy contains.
 * From the receipt, a new decider tells whether a charge that its predecessor never acknowledged has been counted. If
 * the predecessor is only cut off, both deciders may count the charge. So a receipt's `first_version` and `units` name
 * its last repeated refund, and a merge counts that once.
 *
 * A rate has subtotals of its turns, which add up by the second rule. Otherwise the greater debt wins, even against a
 * copy that release 0.13.0 has saved, which has no subtotals.
 *
 * Only the latest SUBTOTALS_MAX subtotals of each kind are kept, and anything older counts as seen. A copy that release
 * 0.12.0 has saved has no lineage. It replaces an earlier copy by the same author. Otherwise the greater count wins.
 */
#ifndef PEERAGE_THROTTLE_LINEAGE_H
#define PEERAGE_THROTTLE_LINEAGE_H

#include "core/throttle/quota.h"
#include "core/throttle/rate.h"

#define SUBTOTALS_MAX 6u

struct subtotal {
    uint64_t node_id;
    uint64_t version;           /* the version of the node's last write */
    uint64_t first_version;     /* a node begins a new sum once it has forgotten the bucket */
    uint64_t units;             /* modulo 2^64, since only differences count */
};

struct subtotals {
    uint64_t dropped_version;   /* the latest version among the subtotals that were dropped for lack of room */
    unsigned count;
    struct subtotal at[SUBTOTALS_MAX];
};

/* A lineage is all zero if nobody has written its bucket, or if 0.12.0 has saved that bucket. */
struct quota_lineage {
    struct subtotals writes, receipts;
};

/* Identifies a charge in the whole fleet. It is all zero outside a session. */
struct charge_stamp {
    uint64_t node_id, version;
};

enum charge_fate { CHARGE_IS_NEW, CHARGE_IS_COUNTED, CHARGE_MAY_BE_COUNTED };

/* Record that a node has changed the bucket by `units`, and make that node the bucket's author. */
void lineage_note_write(struct quota_lineage *, struct throttle_quota *, uint64_t node_id, uint64_t version, int64_t units);
void lineage_note_charge(struct quota_lineage *, struct charge_stamp, int64_t repeated_refund);
enum charge_fate lineage_fate_of(const struct quota_lineage *, const struct throttle_quota *, struct charge_stamp);
/* Merge a copy of a bucket and its lineage into this node's. */
void lineage_merge(struct quota_lineage *, struct throttle_quota *, const struct quota_lineage *copy_lineage,
                   const struct throttle_quota *copy, int64_t now_ms);

/* Record that a node has counted `turns` more turns of a rate. */
void lineage_note_turns(struct subtotals *, uint64_t node_id, uint64_t version, uint32_t turns);
/* Merge a copy of a rate and its subtotals into this node's. */
void lineage_merge_rate(struct subtotals *, struct throttle_rate *, const struct subtotals *copy_turns,
                        const struct throttle_rate *copy);

#endif
