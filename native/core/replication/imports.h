/* Reading a page of entries that go into the store, from a recovery or a handoff. The store is told of the keys ahead
 * of time (store/prefetch.h). Call it under the node's lock. */
#ifndef PEERAGE_REPLICATION_IMPORTS_H
#define PEERAGE_REPLICATION_IMPORTS_H

#include "core/replication/replica.h"

/* A page on its way into the store. */
struct import {
    struct reader in;
    uint64_t now_ms, elapsed_ms;    /* as for replica_decode */
    unsigned announced;             /* the store has been told of so many of the next keys; 0 at first */
};

/* Decode the page's next entry. Returns false at its end, or if it is malformed. */
bool imports_next(struct import *, const struct store *, struct replica *out);

#endif
