/* Posts: invalidation records in shared memory. A worker tells its *neighbours*, the other workers of its host, of a
 * write without waking them.
 *
 * A message costs a wake-up at both ends. But a worker need not know of a write when the write returns, only before the
 * worker next answers anything. So the writer appends a *post* to its *board*, a ring buffer that only it can write
 * (store/board.h), and rings each neighbour's *bell*, a doorbell counter in a separate shared mapping.
 *
 *     writer --- appends ---> its board <--- reads --- neighbour, when it next takes its lock
 *            `-- rings -----> the neighbour's bell
 *
 * A post stands for a REPLICATE that arrives just after the reader's current step, and is answered with DONE. Versions,
 * tombstones, marks and the journal keep their meaning. These rules make that true:
 *
 * 1. A node compares its bell with the count that it has answered whenever it takes its lock, and before each hit that
 *    takes none (shell/runtime/runtime.h). If they differ, it first applies all new posts, and only then counts the
 *    bell as answered. Its loop thread takes the lock once in each PEER_TIMEOUT, so an idle node reads too.
 *
 * 2. A member counts as *told* only if it reads this board, has not ended, and shows the writer's *accord* after the
 *    post. Every other member gets the usual message, or is told through a post on its own host
 *    (replication/gateways.h). The accord is a digest of the member list, and of the use of the journal and Redis. A
 *    node shows its accord only while it would do nothing but merge a write: the node is a settled worker that has
 *    missed nothing, and awaits or saves no file.
 *
 * 3. Before its member list changes, a node withdraws its accord, and then reads all boards. So a post that has counted
 *    as told is applied under the writer's placement. That also brings all survivors the last post of a writer that was
 *    killed before it had rung all bells.
 *
 *    A reader ignores only the posts of another placement. The reader can't count as told of those: to show the
 *    writer's accord it must first settle, which needs the writer's answer, and the writer holds its lock from the post
 *    until it has read the accords. A guest comes and goes without that wait, so a post must be applied whichever
 *    guests the reader lists.
 *
 * 4. A writer overwrites no post that a living reader has yet to apply. Without room it sends messages, which make the
 *    readers take their locks. So a stalled worker loses nothing, and applies all when it resumes. A node unmaps a
 *    board only once it has read it. If a board is malformed, its reader acts as if it had missed writes.
 *
 *    A post for a key's replicas rings only their bells, and leaves the last eighth of the ring to other posts. After
 *    each eighth of the ring, the writer rings all bells. It also wakes the readers that are half a ring behind, unless
 *    that eighth had fewer posts than there are readers. Messages are cheaper than such large posts.
 *
 * 5. A replica takes a post only if the post is the whole write, and Redis is not in use. A post for all has only
 *    marks, or deletes of keys with copies. Any other write is stored by the owner, and then posted for the backup
 *    alone:
 *
 *      a. The backup's window lags until it has applied the post. That is safe, because the owner's window has changed
 *         (windows.h, rule 1b). A reader whom the lag sends to the owner wakes the backup.
 *      b. The backup must have run within two PEER_TIMEOUTs. So a stalled backup gets a stand-in, as without posts.
 *      c. The backup can't refuse a posted atomic write. The accord shows that it agrees on the owner. Its board must
 *         also show that it is not *ahead*: it has no write that has bypassed the owner, and has yet to arrive there.
 *      d. A value's ttl counts from its post, so both nodes must have one clock.
 *
 *    A write under a latch is posted for both replicas. latches.h has its further rules.
 *
 * 6. A mark, or a delete that needs no report, may skip its owner if all workers are told. Each board shows the
 *    greatest version that its node knows of, before the node acts on it. So the caller can choose a version above
 *    those of all writes that have returned, and of all loads that have begun. If a worker then turns out not to be
 *    told, the owner may know a member that the caller does not, so the caller repeats the write there.
 *
 * Rules 2 and 3 race as in Dekker's algorithm. The writer stores `end` and the bells, and then loads the accords. The
 * reader stores its accord, and then loads its bell or `end`. All these accesses are sequentially consistent, so one of
 * the two sees the other's store. Nobody waits for anybody.
 *
 * This file has the delivery, and replication/posting.c says what is posted. Call these functions under the node's lock.
 */
#ifndef PEERAGE_CACHE_POSTS_H
#define PEERAGE_CACHE_POSTS_H

#include "core/base/map.h"
#include "core/store/bell.h"
#include "core/store/board.h"
#include "core/store/window.h"

/* The kinds of posts. The payload of a posted write is a page of replica records (replication/replica.h). */
enum post_kind {
    POST_NONE,
    POST_NOTICES,               /* only notices; a key's replicas get a message, and ignore its notice */
    POST_DELETES,               /* deletes, for which the replicas keep a tombstone (rule 5) */
    POST_RESULT,                /* a result, in place of its PUSH (claims.h) */
    POST_REPLICAS,              /* whole writes, for their replicas (rule 5) */
    POST_LATCHED,               /* a write that its caller has made under a latch (latches.h) */
};

/* The tests turn these rules off, one at a time, to show that each is needed. */
enum posts_rule {
    POSTS_RULE_BELL = 1,        /* rule 1 */
    POSTS_RULE_ACCORD = 2,      /* rule 2 */
    POSTS_RULE_READ_FIRST = 4,  /* rule 3 */
    POSTS_RULE_ROOM = 8,        /* rule 4 */
    POSTS_RULE_VERSIONS = 16,   /* rule 6 */
    CLAIMS_RULE_BOARDS = 32,    /* rule 2 of claims.h */
    CLAIMS_RULE_WINDOWS = 64,   /* rule 2 of claims.h */
    CLAIMS_RULE_FOLLOW = 128,   /* rule 3 of claims.h */
    CLAIMS_RULE_PENDING = 256,  /* rule 4 of claims.h */
    CLAIMS_RULE_VERSION = 512,  /* rule 5 of claims.h */
    CLAIMS_RULE_MEMORY = 1024,  /* rule 6 of claims.h */
    LATCHES_RULE_READERS = 2048,    /* rule 1 of latches.h */
    LATCHES_RULE_WRITERS = 4096,    /* rule 2 of latches.h */
    LATCHES_RULE_OWNER = 8192,      /* rule 3 of latches.h */
    LATCHES_RULE_REVOKE = 16384,    /* rules 3 and 4 of latches.h */
    GATEWAYS_RULE_ALL_KEYS = 1 << 15,   /* rule 2 of replication/gateways.h */
    GATEWAYS_RULE_MEMBERS = 1 << 16,    /* rule 2 of replication/gateways.h */
    GATEWAYS_RULE_HANDOFF = 1 << 17,    /* rule 7 of replication/gateways.h */
};

/* The shared memory of one node, as this process has mapped it. */
struct posts_memory {
    const struct window_head *window;       /* has the node's id, and says whether the node has ended */
    void *board;
    size_t board_bytes;
    struct bell *bell;
};

/* One node's own board and bell, and those of its neighbours. The caller owns this struct and all shared memory. */
struct posts {
    _Atomic(_Atomic uint64_t *) rung;       /* points into the bell, or to `answered` while this node has none */
    _Atomic uint64_t answered;
    struct bell *bell;
    struct board own;           /* own.head is NULL while this node has none */
    struct map neighbours;      /* by node id */
    uint64_t node_id;
    uint64_t placement;         /* the placement of this node's member list */
    uint64_t accord_since_ms;   /* when this node's accord last changed */
    uint64_t sleepers[BOARD_SLOTS];         /* the ids of the neighbours to wake (windows_wake_sleepers) */
    uint16_t seized[BELL_LATCHES];          /* the latches that this node has seized in this step (latches.h) */
    unsigned sleeper_count, seized_count;
    unsigned posts_in_part;     /* how many posts this node has written into the current eighth of its ring */
    unsigned broken_rules;      /* the bits of enum posts_rule that a test has turned off */
    uint64_t added, refused;    /* how many posts this node has made, and for how many it had no room */
    uint64_t latched, revoked;  /* how many keys this node has written under a latch, and how many commits failed */
    uint64_t notices_passed_on, deletes_passed_on;      /* how many posts of each kind this node made as a gateway */
    uint64_t staged_end;        /* the position after the posts that wait for their commit */
    /* The simulator's hook, which stops this node between two steps of a latched write; else NULL. */
    void (*at_step)(void *context);
    void *step_context;
    /* How many loads this node has claimed, and how many results it has copied (claims.h). */
    uint64_t loads_claimed, results_taken;
    uint8_t payload[POST_BYTES_MAX];        /* room for the post that is being made or applied */
};

/* Return whether a neighbour may have posted something that this node has yet to apply. This needs no lock. */
static inline bool posts_are_due(const struct posts *all)
{
    _Atomic uint64_t *counter = atomic_load_explicit(&all->rung, memory_order_acquire);
    uint64_t rung = atomic_load_explicit(counter, memory_order_seq_cst);

    return rung != atomic_load_explicit(&all->answered, memory_order_acquire);
}

static inline bool posts_apply_rule(const struct posts *all, enum posts_rule rule) { return !(all->broken_rules & rule); }

static inline void posts_step(const struct posts *all)
{
    if (all->at_step)
        all->at_step(all->step_context);
}

/* Initialize the struct, without a board or neighbours. Don't move the struct afterwards. */
void posts_init(struct posts *);
void posts_deinit(struct posts *);

/* Make this node's board in zeroed memory (see board_create). Its bell must stay mapped until posts_deinit. */
void posts_create_own(struct posts *, const struct posts_memory *, uint64_t board_id);
/* Stop writing this node's board. Call it once the node has read all posts without an accord, and its window has ended. */
void posts_end_own(struct posts *);
/* Publish this node's accord (0 withdraws it), and whether the node is ahead (rule 5c). Withdrawing or changing an
 * accord revokes all writers. */
void posts_show_accord(struct posts *, uint64_t accord, bool is_ahead, uint64_t now_ms);
uint64_t posts_accord(const struct posts *);
/* Raise the version that this node's board shows. */
void posts_show_version(struct posts *, uint64_t version);

/* Start exchanging posts with `node_id`. Returns false if either node has no board, or this node has no room. */
bool posts_attach(struct posts *, const struct posts_memory *, uint64_t node_id);
bool posts_has_neighbour(const struct posts *, uint64_t node_id);
/* Return the board of a neighbour that has not ended, or NULL. */
const struct board *posts_board_of(const struct posts *, uint64_t node_id);
/* Return the bell of a neighbour, or NULL. */
struct bell *posts_bell_of(const struct posts *, uint64_t node_id);
/* Forget a neighbour that has ended and whose posts are read, or any neighbour once this node's own board has ended.
 * Returns false if there is no such neighbour. */
bool posts_detach_next(struct posts *);

/* Return the position of the first post that a reader has yet to apply. */
uint64_t posts_oldest_unread(struct posts *);
/* Return whether a post with a payload of this size would overwrite nothing that is unread. */
bool posts_have_room(struct posts *, size_t payload_bytes);
/* Return how many bytes of posts for replicas, with their heads, the ring can take (rule 4). */
uint64_t posts_room_for_replicas(struct posts *);
/* Append a post with this node's id and `placement`, and ring the bells. Returns false if there is no room. */
bool posts_add(struct posts *, struct post, struct span payload);
/* Return whether the last post has told `node_id` (rule 2). Before a post, return whether the next one would. */
bool posts_reach(const struct posts *, uint64_t node_id, uint64_t accord);
/* Return the greatest version that a neighbour shows. */
uint64_t posts_greatest_version(const struct posts *);
/* Return the lowest version that the board of this node or of a living neighbour shows. */
uint64_t posts_least_version(const struct posts *);

/* These functions post a latched write (latches.h). Open the gate, stage posts that fit into posts_room_for_replicas,
 * and commit them in the same locked section. The commit returns false if nothing is staged, or the write was revoked.
 * The caller rings the replicas. */
void posts_open_gate(struct posts *);
void posts_stage(struct posts *, struct post, struct span payload);
bool posts_commit(struct posts *);
/* Revoke the write of the neighbour that `latch` names as its holder, or those of all neighbours if `latch` is 0. */
void posts_revoke(struct posts *, uint64_t latch);

/* Ask to wake a neighbour if it has posts to apply. It is not woken again until it has answered its bell. */
void posts_want_awake(struct posts *, uint64_t node_id);

/* Apply a post, and return false if its payload is malformed. */
typedef bool posts_reader(void *context, const struct post *, struct span payload);
/* Pass each new post that is for this node to `apply`, and answer the bell. Returns false if a board was malformed, so
 * that posts may be lost. */
bool posts_read(struct posts *, posts_reader *apply, void *context);
/* Pass only the new posts of writes to `apply`, during a step of the node. The next posts_read does the rest. */
void posts_read_writes(struct posts *, posts_reader *apply, void *context);

#endif
