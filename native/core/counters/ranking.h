/* Ranking: the most counted keys of one counter's window.
 *
 * A node already has the other nodes' counts (counters.h), so a ranking is one pass over its own table, with a heap of
 * the best keys so far. Nothing is kept between two rankings.
 *
 * peerage_list_counts in peerage.h has the layouts of a request and of a page. Members exchange them too.
 */
#ifndef PEERAGE_COUNTERS_RANKING_H
#define PEERAGE_COUNTERS_RANKING_H

#include "core/base/blob.h"
#include "core/counters/counters.h"

struct ranking_request {
    struct counter_name counter;    /* without a key */
    uint64_t window;
    uint16_t keys_max;              /* for a node: how many keys to rank; at least 1 */
    uint64_t count_min;             /* for Redis: leave out lower counts */
    uint64_t cursor;                /* for Redis: where the page begins; 0: the first page */
};

struct ranked_key {
    struct span key;
    uint64_t count;
};

/* Decode a request, which then borrows from `encoded`. Returns false if it is malformed. */
bool ranking_read(struct ranking_request *, struct span encoded);

/* Return a page of those keys whose count is not 0. NULL: out of memory. */
struct blob *ranking_page(const struct ranked_key *, size_t key_count, uint64_t next_cursor);

/* Return a page of the table's most counted keys, in no order. Of keys with equal counts, the lower ones are chosen, so
 * that all nodes agree. Call it under the node's lock. NULL: out of memory. */
struct blob *ranking_of_table(const struct counter_table *, const struct ranking_request *);

#endif
