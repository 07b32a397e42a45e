/* Listing keys: the request for one page, and which entries of this node belong on it.
 * docs/dev/PROTOCOL.md has the format. A node compares only a prefix and leaves patterns to the caller,
 * so no request can make its work per entry expensive. */
#ifndef PEERAGE_NODE_LISTING_H
#define PEERAGE_NODE_LISTING_H

#include "core/base/bytes.h"
#include "core/node/node.h"

#define STATS_KEYS "keys"

/* A request for one page of keys. */
struct listing {
    uint64_t cursor;            /* where the page begins; 0: the first page */
    bool owned_only;            /* false: also list backups, copies, stale values and cached errors */
    struct span channel;        /* list only this channel; empty: the keys that are their own channel */
    bool any_channel;
    bool when_settled;          /* give no page while keys are still on their way to this node */
    bool for_delete;            /* the caller deletes the keys that match its pattern */
    struct span prefix;
};

/* Decode a request into a listing, which borrows from it. Returns false if it is malformed. */
bool listing_read(struct listing *, struct span request);
/* Append a key to a page of keys. */
void listing_put_key(struct writer *page, struct span key);

/* Return whether the request must wait until this node has all of its keys. Call it under the node's lock. */
bool listing_must_wait(struct node *, const struct listing *);
/* Move the cursor to the next entry, and append its key to the page if the request asks for it. Returns false at the
 * end of the store. Call it under the node's lock. */
bool listing_step(struct node *, struct listing *, uint64_t now_ms, struct writer *page);

#endif
