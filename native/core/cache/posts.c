/* Delivers posts (invalidation records) through shared memory. The rule numbers refer to posts.h. */
#include "core/cache/posts.h"

#include "core/base/memory.h"

#define RING_PARTS 8u           /* rule 4 divides the ring into eighths */

/* The board and the bell of another node. */
struct neighbour_board {
    struct map_link of_node;
    const struct window_head *window;
    struct board board;
    struct bell *bell;
    uint64_t writes_read;               /* this node has applied the neighbour's write posts up to this position */
    uint64_t woken_for;                 /* the bell's count for which the neighbour was, or will be, last woken */
    struct board_slot *ours;            /* the neighbour's slot on this node's board */
    const struct board_slot *theirs;    /* this node's slot on the neighbour's board; NULL until it is found */
};

#define neighbour_at(l) MAP_ELEMENT(l, struct neighbour_board, of_node)

static uint64_t load_relaxed(const _Atomic uint64_t *word) { return atomic_load_explicit(word, memory_order_relaxed); }
static uint64_t load_acquire(const _Atomic uint64_t *word) { return atomic_load_explicit(word, memory_order_acquire); }

static struct neighbour_board *find_neighbour(const struct posts *all, uint64_t node_id)
{
    struct map_link *link = map_find(&all->neighbours, node_id);

    return link ? neighbour_at(&link->of) : NULL;
}

static bool has_ended(const struct neighbour_board *n)
{
    return atomic_load_explicit(&n->window->life, memory_order_seq_cst) & WINDOW_ENDED;
}

/* Return the position after the neighbour's last post, even if that post is committed but not yet published. */
static uint64_t end_of(const struct neighbour_board *n)
{
    uint64_t prepared = atomic_load_explicit(&n->board.head->prepared, memory_order_seq_cst);
    bool is_committed = prepared > board_end(&n->board) && prepared == atomic_load_explicit(&n->bell->gate, memory_order_seq_cst);

    return is_committed ? prepared : board_end(&n->board);
}

/* Return whether the neighbour has mapped this node's board too. */
static bool is_mutual(const struct posts *all, struct neighbour_board *n)
{
    if (!n->theirs)
        n->theirs = board_find_slot(&n->board, all->own.head->id);
    return n->theirs;
}

void posts_init(struct posts *all)
{
    *all = (struct posts){.own.head = NULL};
    atomic_init(&all->rung, &all->answered);
    map_init(&all->neighbours);
}

void posts_deinit(struct posts *all)
{
    posts_end_own(all);
    while (posts_detach_next(all))
        ;
    map_deinit(&all->neighbours);
}

/* This node's board. */

void posts_create_own(struct posts *all, const struct posts_memory *memory, uint64_t board_id)
{
    assert(!all->own.head && !all->neighbours.count);
    board_create(&all->own, memory->board, memory->board_bytes, board_id);
    all->node_id = memory->window->node_id;
    all->bell = memory->bell;
    atomic_store_explicit(&all->rung, &all->bell->rung, memory_order_release);
}

/* Stop watching the bell too, because a neighbour may still ring it, and nobody would answer. */
void posts_end_own(struct posts *all)
{
    all->own.head = NULL;
    atomic_store_explicit(&all->rung, &all->answered, memory_order_release);
}

uint64_t posts_accord(const struct posts *all) { return all->own.head ? load_relaxed(&all->own.head->accord) : 0; }

void posts_show_accord(struct posts *all, uint64_t accord, bool is_ahead, uint64_t now_ms)
{
    uint64_t former = posts_accord(all);

    if (all->own.head && is_ahead != load_relaxed(&all->own.head->is_ahead))
        atomic_store_explicit(&all->own.head->is_ahead, is_ahead, memory_order_seq_cst);
    if (!all->own.head || accord == former)
        return;
    atomic_store_explicit(&all->own.head->accord, accord, memory_order_seq_cst);
    all->accord_since_ms = now_ms;
    if (former)
        posts_revoke(all, 0);
}

void posts_show_version(struct posts *all, uint64_t version)
{
    if (all->own.head && version > load_relaxed(&all->own.head->version))
        atomic_store_explicit(&all->own.head->version, version, memory_order_seq_cst);
}

/* The neighbours. */

bool posts_has_neighbour(const struct posts *all, uint64_t node_id) { return map_find(&all->neighbours, node_id); }

const struct board *posts_board_of(const struct posts *all, uint64_t node_id)
{
    const struct neighbour_board *n = find_neighbour(all, node_id);

    return n && !has_ended(n) ? &n->board : NULL;
}

struct bell *posts_bell_of(const struct posts *all, uint64_t node_id)
{
    const struct neighbour_board *n = find_neighbour(all, node_id);

    return n ? n->bell : NULL;
}

bool posts_attach(struct posts *all, const struct posts_memory *memory, uint64_t node_id)
{
    struct board board;

    if (!all->own.head || posts_has_neighbour(all, node_id) || !board_open(&board, memory->board, memory->board_bytes))
        return false;
    uint64_t board_id = board.head->id;
    struct neighbour_board *n = board_id ? mem_alloc(sizeof *n) : NULL;
    struct board_slot *slot = n ? board_take_slot(&all->own, board_id) : NULL;
    if (!slot) {
        mem_free(n);
        return false;
    }
    *n = (struct neighbour_board){.window = memory->window, .board = board, .bell = memory->bell, .ours = slot};
    map_add(&all->neighbours, &n->of_node, node_id);
    return true;
}

/* Return the position of the neighbour's first post that this node has yet to apply, or UINT64_MAX if the neighbour
 * keeps no posts for this node. Load the board's end first: the neighbour sets `kept_from` before it posts. */
static uint64_t first_unread(const struct posts *all, struct neighbour_board *n)
{
    uint64_t kept_from = is_mutual(all, n) ? load_acquire(&n->theirs->kept_from) : 0;

    return kept_from ? max_u64(kept_from, load_relaxed(&n->ours->read)) : UINT64_MAX;
}

/* Return whether a neighbour has ended, and all its posts are read (rule 4). The neighbour may have died before ringing
 * the bell, so this node rings its own bell if posts are left. */
static bool may_forget(struct posts *all, struct neighbour_board *n)
{
    if (!has_ended(n))
        return false;
    uint64_t end = end_of(n);
    if (first_unread(all, n) >= end)
        return true;
    bell_ring(all->bell);
    return false;
}

bool posts_detach_next(struct posts *all)
{
    LIST_FOREACH(&all->neighbours.all, l) {
        struct neighbour_board *n = neighbour_at(l);
        if (all->own.head && !may_forget(all, n))
            continue;
        if (all->own.head)
            board_free_slot(n->ours);
        map_remove(&all->neighbours, &n->of_node);
        mem_free(n);
        return true;
    }
    return false;
}

void posts_want_awake(struct posts *all, uint64_t node_id)
{
    struct neighbour_board *n = all->sleeper_count < BOARD_SLOTS ? find_neighbour(all, node_id) : NULL;
    uint64_t rung = n ? load_relaxed(&n->bell->rung) : 0;

    if (!n || bell_has_answered(n->bell, rung) || !bell_has_answered(n->bell, n->woken_for))
        return;
    n->woken_for = rung;
    all->sleepers[all->sleeper_count++] = node_id;
}

/* Writing. */

static bool is_reader(const struct neighbour_board *n) { return load_relaxed(&n->ours->kept_from) && !has_ended(n); }

static uint64_t read_by(const struct neighbour_board *n)
{
    return max_u64(load_relaxed(&n->ours->kept_from), load_acquire(&n->theirs->read));
}

/* This also registers as readers the neighbours that have mapped this node's board since the last call (rule 4). */
uint64_t posts_oldest_unread(struct posts *all)
{
    uint64_t end = board_end(&all->own), oldest = end;

    LIST_FOREACH(&all->neighbours.all, l) {
        struct neighbour_board *n = neighbour_at(l);
        if (!load_relaxed(&n->ours->kept_from) && is_mutual(all, n))
            atomic_store_explicit(&n->ours->kept_from, end, memory_order_release);
        if (is_reader(n))
            oldest = min_u64(oldest, read_by(n));
    }
    return posts_apply_rule(all, POSTS_RULE_ROOM) ? oldest : end;
}

bool posts_have_room(struct posts *all, size_t payload_bytes)
{
    return all->own.head && payload_bytes <= POST_BYTES_MAX &&
           sizeof(struct post) + payload_bytes <= board_room(&all->own, posts_oldest_unread(all));
}

uint64_t posts_room_for_replicas(struct posts *all)
{
    uint64_t room = board_room(&all->own, posts_oldest_unread(all));

    return room - min_u64(all->own.ring_bytes / RING_PARTS, room);
}

static bool is_addressed(const struct post *post, uint64_t node_id)
{
    return !post->to[0] || post->to[0] == node_id || post->to[1] == node_id;
}

/* Keep idle readers from blocking the ring, now that the posts from `position` on have been added (rule 4). */
static void urge_readers(struct posts *all, uint64_t position)
{
    uint64_t end = board_end(&all->own), part = all->own.ring_bytes / RING_PARTS;

    if (position / part == end / part)
        return;
    bool waking_pays = all->posts_in_part >= all->neighbours.count;
    all->posts_in_part = 0;
    LIST_FOREACH(&all->neighbours.all, l) {
        struct neighbour_board *n = neighbour_at(l);
        if (!is_reader(n) || !posts_apply_rule(all, POSTS_RULE_BELL))
            continue;
        bell_ring(n->bell);
        if (waking_pays && read_by(n) + all->own.ring_bytes / 2 <= end)
            posts_want_awake(all, n->of_node.hash);
    }
}

static uint64_t write_post(struct posts *all, uint64_t position, struct post post, struct span payload)
{
    post.placement = all->placement;
    post.writer = all->node_id;
    all->posts_in_part++;
    return board_write(&all->own, position, post, payload);
}

bool posts_add(struct posts *all, struct post post, struct span payload)
{
    if (!posts_have_room(all, payload.bytes)) {
        all->refused++;
        return false;
    }
    uint64_t position = board_end(&all->own);
    board_publish(&all->own, write_post(all, position, post, payload));
    all->added++;
    LIST_FOREACH(&all->neighbours.all, l) {
        struct neighbour_board *n = neighbour_at(l);
        if (is_addressed(&post, n->of_node.hash) && is_reader(n) && posts_apply_rule(all, POSTS_RULE_BELL))
            bell_ring(n->bell);
    }
    urge_readers(all, position);
    return true;
}

static bool shows_accord(const struct posts *all, const struct neighbour_board *n, uint64_t accord)
{
    return atomic_load_explicit(&n->board.head->accord, memory_order_seq_cst) == accord ||
           !posts_apply_rule(all, POSTS_RULE_ACCORD);
}

bool posts_reach(const struct posts *all, uint64_t node_id, uint64_t accord)
{
    const struct neighbour_board *n = all->own.head && accord ? find_neighbour(all, node_id) : NULL;

    return n && is_reader(n) && shows_accord(all, n, accord);
}

/* Every board counts, because a neighbour may withdraw its accord for just the moment at which this node looks. */
uint64_t posts_greatest_version(const struct posts *all)
{
    uint64_t greatest = 0;

    LIST_FOREACH(&all->neighbours.all, l) {
        if (posts_apply_rule(all, POSTS_RULE_VERSIONS))
            greatest = max_u64(greatest, atomic_load_explicit(&neighbour_at(l)->board.head->version, memory_order_seq_cst));
    }
    return greatest;
}

uint64_t posts_least_version(const struct posts *all)
{
    uint64_t least = load_relaxed(&all->own.head->version);

    LIST_FOREACH(&all->neighbours.all, l) {
        if (!has_ended(neighbour_at(l)))
            least = min_u64(least, load_acquire(&neighbour_at(l)->board.head->version));
    }
    return least;
}

/* The gate (latches.h). */

void posts_open_gate(struct posts *all)
{
    all->staged_end = board_end(&all->own);
    atomic_store_explicit(&all->bell->gate, GATE_OPEN, memory_order_seq_cst);
    posts_step(all);
}

void posts_stage(struct posts *all, struct post post, struct span payload)
{
    all->staged_end = write_post(all, all->staged_end, post, payload);
    posts_step(all);
}

bool posts_commit(struct posts *all)
{
    uint64_t position = board_end(&all->own), open = GATE_OPEN;

    if (all->staged_end == position)
        return false;
    atomic_store_explicit(&all->own.head->prepared, all->staged_end, memory_order_seq_cst);
    posts_step(all);
    if (!atomic_compare_exchange_strong(&all->bell->gate, &open, all->staged_end)) {
        atomic_store_explicit(&all->own.head->prepared, 0, memory_order_seq_cst);
        all->revoked++;
        return false;
    }
    posts_step(all);
    board_publish(&all->own, all->staged_end);
    posts_step(all);
    urge_readers(all, position);
    return true;
}

/* A writer that has committed may have yet to ring the replicas, so this rings all bells in its place. */
void posts_revoke(struct posts *all, uint64_t latch)
{
    LIST_FOREACH(&all->neighbours.all, l) {
        struct neighbour_board *n = neighbour_at(l);
        if ((!latch || latch == (LATCH_HELD | n->board.head->id)) && posts_apply_rule(all, LATCHES_RULE_REVOKE))
            atomic_compare_exchange_strong(&n->bell->gate, &(uint64_t){GATE_OPEN}, GATE_SHUT);
    }
    LIST_FOREACH(&all->neighbours.all, l)
        bell_ring(neighbour_at(l)->bell);
    bell_ring(all->bell);
}

/* Reading. */

/* Return whether a post was made under this node's member list (rule 3), and is addressed to this node or to all. */
static bool is_for_this_node(const struct posts *all, const struct post *post)
{
    return post->placement == all->placement && is_addressed(post, all->node_id);
}

/* What to do with the new posts of a board. */
struct reading {
    posts_reader *apply;
    void *context;
    bool skips_results;
};

static bool read_posts(struct posts *all, struct neighbour_board *n, uint64_t position, uint64_t end, struct reading how)
{
    for (struct post post; position < end; position += sizeof post + post.bytes) {
        if (!board_copy_post(&n->board, position, end, &post))
            return false;
        bool is_skipped = post.kind == POST_RESULT ? how.skips_results : position < n->writes_read;
        n->writes_read = max_u64(n->writes_read, position + sizeof post + post.bytes);
        if (is_skipped || !is_for_this_node(all, &post))
            continue;
        board_copy_payload(&n->board, position, &post, all->payload);
        if (!how.apply(how.context, &post, span_of(all->payload, post.bytes)))
            return false;
    }
    return true;
}

static bool read_board(struct posts *all, struct neighbour_board *n, posts_reader *apply, void *context)
{
    uint64_t end = end_of(n), position = first_unread(all, n);

    if (position >= end)
        return true;
    bool is_intact = read_posts(all, n, position, end, (struct reading){apply, context, false});
    atomic_store_explicit(&n->ours->read, end, memory_order_release);
    return is_intact;
}

/* A malformed post is left for posts_read to report. */
void posts_read_writes(struct posts *all, posts_reader *apply, void *context)
{
    LIST_FOREACH(&all->neighbours.all, l) {
        struct neighbour_board *n = neighbour_at(l);
        uint64_t end = end_of(n), position = max_u64(first_unread(all, n), n->writes_read);
        if (!read_posts(all, n, position, end, (struct reading){apply, context, true}))
            n->writes_read = position;
    }
}

bool posts_read(struct posts *all, posts_reader *apply, void *context)
{
    uint64_t rung = atomic_load_explicit(&all->bell->rung, memory_order_seq_cst);
    bool is_intact = true;

    LIST_FOREACH(&all->neighbours.all, l)
        is_intact &= read_board(all, neighbour_at(l), apply, context);
    atomic_store_explicit(&all->answered, rung, memory_order_release);
    atomic_store_explicit(&all->bell->answered, rung, memory_order_release);
    return is_intact;
}
