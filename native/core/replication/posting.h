/* Writes as posts: which writes go on the board, and what their readers do. core/cache/posts.h has the rules.
 *
 * Call these functions under the node's lock.
 */
#ifndef PEERAGE_REPLICATION_POSTING_H
#define PEERAGE_REPLICATION_POSTING_H

#include "core/cache/posts.h"
#include "core/replication/replication.h"

/* Apply a neighbour's post of a write. Returns false if it is malformed. */
bool posting_take(struct replication *, const struct post *, struct span payload, uint64_t now_ms, struct effects *);
/* Bring this node's accord and version up to date. Call it after each step, before the step's effects are carried out. */
void posting_follow(struct replication *, uint64_t now_ms);

#endif
