/* Writes as posts: which writes go on the board, and what their readers do. core/cache/posts.h has the rules.
 *
 * Call these functions under the node's lock. They do nothing on a node without a board.
 */
#ifndef PEERAGE_REPLICATION_POSTING_H
#define PEERAGE_REPLICATION_POSTING_H

#include "core/replication/replication.h"

/* Apply all that the neighbours have posted. Call this first in each step, if posts_are_due. */
void posting_read(struct replication *, uint64_t now_ms, struct effects *);
/* Withdraw this node's accord, and then apply all posts (rule 3). The next posting_follow may show it again. */
void posting_withdraw(struct replication *, uint64_t now_ms, struct effects *);
/* Bring this node's accord and version up to date. Call it after each step, before the step's effects are carried out. */
void posting_follow(struct replication *, uint64_t now_ms);

#endif
