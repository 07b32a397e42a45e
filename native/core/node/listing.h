/* Listing keys: the request for one page, and which entries of this node belong on it.
 * docs/dev/PROTOCOL.md has the format. A node compares only a prefix and leaves patterns to the caller,
 * so no request can make its work per entry expensive. */
#ifndef PEERAGE_NODE_LISTING_H
#define PEERAGE_NODE_LISTING_H

#include "core/base/bytes.h"
#include "core/node/node.h"

#define STATS_KEYS "keys"

struct listing {
    uint64_t cursor;            /* 0: the first page */
    bool owned_only;            /* false: also backups, copies, stale values and cached errors */
    struct span channel;        /* empty: keys that are their own channel */
    bool any_channel;
    bool when_settled;          /* no page while keys are still on their way to this node */
    struct span prefix;
};

/* Borrows from the request. False: malformed. */
bool listing_read(struct listing *, struct span request);
void listing_put_key(struct writer *page, struct span key);

/* Call these two under the node's lock. */
bool listing_must_wait(struct node *, const struct listing *);
/* Append the next entry's key if it is listed, and move the cursor. False: the end. */
bool listing_step(struct node *, struct listing *, uint64_t now_ms, struct writer *page);

#endif
