/* Counters summed over all nodes, in fixed windows of wall time: how often a client asked in this
 * minute, how popular a page is in this hour.
 *
 * Each (counter, key, window) is a grow-only counter (Shapiro et al., "Conflict-free Replicated
 * Data Types", SSS 2011). A node counts only its own adds and tells others the absolute number. Of
 * two numbers for one node, the higher is right. So messages may be lost, repeated and reordered,
 * and a dead node's count stays until the window ends. The window's number, wall ms / window,
 * travels in the message, so a clock that is a little off misplaces a little.
 *
 * Up to COUNTER_DIRECT_MEMBERS_MAX members, each node tells all others what changed. Above that:
 *   - A node tells each key's owner and its backup, and asks them with the same message about the
 *     keys that it counted or read.
 *   - They answer with the sum of all other nodes. It only grows, too, so the highest is right.
 *   - If the owner or the backup changes, each node tells the new one its own count. The former
 *     owner and backup also tell it the counts of the others, even of dead nodes.
 * If a node dies while only some know its count, they don't pass it on.
 *
 * docs/dev/PROTOCOL.md has the layout of a page ("The value of COUNTER").
 *
 * Call these functions under the node's lock.
 */
#ifndef PEERAGE_COUNTERS_COUNTERS_H
#define PEERAGE_COUNTERS_COUNTERS_H

#include "core/base/base.h"
#include "core/base/bytes.h"
#include "core/base/limits.h"

/* A page's room: any record fits in one. */
#define COUNTER_PAGE_BYTES \
    (1u + 17u + COUNTER_NAME_BYTES_MAX + KEY_BYTES_MAX + 16u * COUNTER_NODES_MAX)

struct counter_table;

/* hash_key: random, against chosen collisions. NULL: out of memory. */
struct counter_table *counter_new(uint64_t node_id, const uint8_t hash_key[16]);
void counter_free(struct counter_table *);

/* One name with two windows is two counters. */
struct counter_name {
    struct span name, key;
    uint32_t window_ms;             /* > 0 */
};

/* The same name with its texts copied to `to`, which has room for both. */
struct counter_name counter_name_copy(const struct counter_name *, uint8_t *to);

/* The number of the window at this time. */
static inline uint64_t counter_window(const struct counter_name *n, uint64_t wall_ms)
{
    return wall_ms / n->window_ms;
}

/* Add to this window's count, unless the sum of all nodes would then be above `limit` (UINT64_MAX:
 * no limit). *added says whether it did, *total is the sum now. ERR_TOO_BIG (a length), ERR_NOMEM:
 * nothing was added, *total is 0.
 * Keys beyond COUNTER_KEYS_MAX share counts. These may be too high, never too
 * low, and are not told to others. */
int counter_add(struct counter_table *, const struct counter_name *, uint64_t amount,
                uint64_t limit, uint64_t wall_ms, uint64_t *total, bool *added);

/* The known sum of a window; 0 if it has ended. With more than COUNTER_DIRECT_MEMBERS_MAX members,
 * the next message asks the key's owner for it. */
uint64_t counter_total(struct counter_table *, const struct counter_name *, uint64_t window,
                       uint64_t wall_ms);

/* Call `visit` with each key of a counter's window that has a record, and with its known sum. The
 * name's own key is ignored. A visited key lives until the table changes. */
typedef void counter_visitor(void *context, struct span key, uint64_t total);
void counter_visit(const struct counter_table *, const struct counter_name *, uint64_t window,
                   counter_visitor *visit, void *context);

/* Write the node ids of a key's owner and its backup, 0 for none. */
typedef void counter_owners_of(void *context, struct span key, uint64_t owners[2]);

/* Tell counts to the owners of their keys from now on, or, with NULL, to everyone. Call it before
 * encoding. It asks for the owners of new keys, and if members_version has changed, of all keys, of
 * `steps` at a time. True: there are more. */
bool counter_route(struct counter_table *, uint64_t members_version, counter_owners_of *,
                   void *context, unsigned steps);

struct counter_page {
    uint64_t since;     /* what counter_encode returned for this receiver, 0 at first */
    uint64_t receiver;  /* its node id */
    bool of_all;        /* the counts of all nodes, for one that joins */
};

/* Write what changed since: one page into `w`, which is empty and has COUNTER_PAGE_BYTES. It writes
 * nothing if there is nothing to tell. Returns the next `since`, for use when the receiver has
 * acknowledged the page; *more: there is another page from there. */
uint64_t counter_encode(struct counter_table *, const struct counter_page *, uint64_t wall_ms,
                        struct writer *w, bool *more);

/* Take in a page. False: malformed, and nothing has changed. Counts beyond a bound, or for another
 * time, are skipped and counted. */
bool counter_merge(struct counter_table *, struct span page, uint64_t wall_ms);

/* Does this page ask for sums? If so, write them after its merge, as many as fit. */
bool counter_wants_answer(struct span page);
void counter_answer(const struct counter_table *, struct span page, uint64_t sender_id,
                    struct writer *w);

/* Remove some of the windows that have ended; call it about once a second. */
void counter_tick(struct counter_table *, uint64_t wall_ms);

struct counter_stats {
    uint64_t keys;          /* records held */
    uint64_t refused;       /* others' counts for which there was no room */
    uint64_t misplaced;     /* counts of windows that have ended, or lie too far ahead */
    uint64_t shared;        /* adds to keys that share counts, for want of room */
};
void counter_stats(const struct counter_table *, struct counter_stats *out);

#endif
