/* The format of a board: a ring buffer of posts (invalidation records) in shared memory, which one node writes and its
 * neighbours read without a lock. cache/posts.h says what posts are for.
 *
 *     +------+---------------------------+--------+------------------------------------------+
 *     | head | a slot for each neighbour | claims | ring:  post, payload, post, payload, ... |
 *     +------+---------------------------+--------+------------------------------------------+
 *
 * A post's *position* is the number of bytes that came before it, so positions only grow, and the post stands at its
 * position modulo the ring's size. It may wrap around the end of the ring. The writer raises the head's `end` after it
 * has written a post, so a writer that is stopped or killed at any instruction leaves a valid board. The posts of
 * a latched write are published earlier, when the writer's gate takes the value of `prepared` (cache/latches.h).
 *
 * No process can write another's board. So two neighbours report their progress to each other in their slots:
 *
 *   1. Each takes a slot on its own board when it has mapped the other's.
 *   2. A writer that finds its id on the reader's board sets `kept_from`, before its next post.
 *   3. The reader reads from there on, and advances `read`. The writer overwrites nothing from there on.
 *
 * The *claims* say which keys the node loads, or has recently loaded (cache/claims.h). A key's hash selects four of
 * them. A claim may name a post that all readers have applied, and that the writer may therefore be overwriting. The
 * writer raises `reserved` first, and whoever copies such a post checks that afterwards, as with a seqlock.
 *
 * A reader treats the memory as untrusted bytes that may change at any moment. It computes the layout from the size
 * that it has mapped, and checks each length on its own copy of the post.
 *
 * Integers have the host's byte order. A change of the format needs a new BOARD_FORMAT.
 */
#ifndef PEERAGE_STORE_BOARD_H
#define PEERAGE_STORE_BOARD_H

#include <stdatomic.h>

#include "core/base/base.h"

#define BOARD_FORMAT UINT64_C(0x5047424f41524402)       /* "PGBOARD" and the version, 2 */
#define BOARD_SLOTS 128u
#define BOARD_CLAIMS 2048u
#define POST_BYTES_MAX (32u << 10)      /* the largest payload */

/* What a node tells one neighbour. */
struct board_slot {
    _Atomic uint64_t board_id;      /* the id of the neighbour's board; 0: the slot is free */
    _Atomic uint64_t read;          /* this node has applied the neighbour's posts up to this position */
    _Atomic uint64_t kept_from;     /* this node keeps its own posts for the neighbour from this position on; 0: not yet */
};

/* What a node says about its load of one key. */
struct claim {
    /* Until when the load's result is in transit, on the version clock. NEVER_MS while the load still runs. */
    uint64_t until_ms;
    uint64_t position;              /* the position of the post with the load's result, or 0 */
};

/* A claim as it stands in shared memory. */
struct board_claim {
    _Atomic uint64_t key_hash, until_ms, position;
};

/* The head of a board. The first two fields are constant, and cache/posts.c keeps the last three words up to date. */
struct board_head {
    uint64_t format, id;
    _Atomic uint64_t end;           /* the position of the next post */
    _Atomic uint64_t reserved;      /* the position after the post that is being written */
    _Atomic uint64_t prepared;      /* the position after the posts that are being committed */
    /* A digest of the state that a writer must share with this node. 0 means that this node takes no posts. */
    _Atomic uint64_t accord;
    _Atomic uint64_t version;       /* the greatest version that the board's node knows of */
    _Atomic uint64_t is_ahead;      /* 1: the node may have a write that the key's owner lacks */
    struct board_slot slots[BOARD_SLOTS];
    struct board_claim claims[BOARD_CLAIMS];
};

/* The head of a post. Its payload follows. */
struct post {
    uint64_t placement;             /* the writer's member_list.placement */
    uint64_t clock;                 /* the writer's version clock */
    uint64_t writer;                /* the writer's node id */
    uint64_t made_ms;               /* on the clock of the writer's window; set only in posts for replicas */
    uint64_t to[2];                 /* the ids of the only nodes that apply the post; both 0: all nodes do */
    uint32_t bytes;                 /* the length of the payload */
    uint32_t kind;                  /* enum post_kind (cache/posts.h) */
};

/* A board as one process has mapped it. This struct is in private memory, so its fields can be trusted. */
struct board {
    struct board_head *head;
    uint8_t *ring;
    uint64_t ring_bytes;
};

/* The writer's functions. Call them under the node's lock. */

/* Make an empty board in zeroed memory, which must be larger than the head. `id` must be unique, and not 0. */
void board_create(struct board *, void *memory, size_t bytes, uint64_t id);
/* Take a free slot for the neighbour whose board has this id. Returns NULL if there is none. */
struct board_slot *board_take_slot(struct board *, uint64_t board_id);
void board_free_slot(struct board_slot *);
/* Return how many bytes of posts can be appended without overwriting the posts from `position` on. */
uint64_t board_room(const struct board *, uint64_t position);
/* Write a post, whose `bytes` this function sets, at the board's end or behind other unpublished posts. Returns the
 * position after it. */
uint64_t board_write(struct board *, uint64_t position, struct post, struct span payload);
/* Publish the posts that stand before this position. */
void board_publish(struct board *, uint64_t end);
/* Enter a claim for the key. It replaces the key's earlier claim, or else a claim that has ended by `now_ms` and whose
 * post is below `unread`. Returns false if there is neither. */
bool board_put_claim(struct board *, uint64_t key_hash, struct claim, uint64_t unread, uint64_t now_ms);
/* End the key's claim, unless its load has ended already. */
void board_end_claim(struct board *, uint64_t key_hash);

/* The reader's functions. They write nothing to the shared memory. */

/* Prepare to read the memory. Returns false if it is no board in this format. */
bool board_open(struct board *, const void *memory, size_t bytes);
/* Return the slot that the board's node has taken for the board with this id, or NULL. */
const struct board_slot *board_find_slot(const struct board *, uint64_t board_id);
/* Copy the head of the post at `position`, which is below `end`. Returns false if it is malformed. */
bool board_copy_post(const struct board *, uint64_t position, uint64_t end, struct post *out);
/* Copy the payload of a post that board_copy_post has accepted. */
void board_copy_payload(const struct board *, uint64_t position, const struct post *, uint8_t out[POST_BYTES_MAX]);
/* Copy a whole post that the writer no longer keeps. Returns false if it is malformed, or may have been overwritten. */
bool board_copy_again(const struct board *, uint64_t position, struct post *out, uint8_t payload[POST_BYTES_MAX]);
/* Return whether the node of the board `reader` has applied the post at this position of the board `writer`. */
bool board_has_read(const struct board *reader, const struct board *writer, uint64_t position);
/* Find the key's claim. If the writer is just replacing that claim, the fields may be those of the new one. */
bool board_find_claim(const struct board *, uint64_t key_hash, struct claim *out);

static inline uint64_t board_end(const struct board *board)
{
    return atomic_load_explicit(&board->head->end, memory_order_seq_cst);
}

#endif
