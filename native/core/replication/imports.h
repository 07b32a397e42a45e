/* An iterator over a page of entries that a recovery or a handoff puts into the store. It reads ahead, so that the
 * store can prefetch its memory for the next keys (store/prefetch.h). Use it under the node's lock. */
#ifndef PEERAGE_REPLICATION_IMPORTS_H
#define PEERAGE_REPLICATION_IMPORTS_H

#include "core/replication/replica.h"

/* The state of an iteration over one page of encoded entries. */
struct import {
    struct reader in;
    uint64_t now_ms, elapsed_ms;    /* the current time, and how long ago the page was written */
    unsigned announced;             /* how many of the next keys have been prefetched; initialize it to 0 */
};

/* Decode the page's next entry. Returns false at its end, or if it is malformed. */
bool imports_next(struct import *, const struct store *, struct replica *out);

#endif
