/* A node that reads a board which holds arbitrary bytes (core/cache/posts.h).
 *
 * Each edit of the input has four bytes:
 *
 *     the offset in the board 2 | how many bytes 1 | the byte to write there 1
 *
 * Before each edit, the neighbour posts a delete and a mark, which makes its ring wrap. After each, the node reads the
 * board and deletes a key of its own. The board is a heap block, so the sanitizer sees any read beyond it.
 */
#include <stdlib.h>

#include "core/base/bytes.h"
#include "core/cache/windows.h"
#include "core/node/node.h"
#include "core/replication/posting.h"
#include "core/replication/replica.h"

#define NOW_MS 1000000u
#define WALL_MS 1700000000000u
#define RING_BYTES 512u
#define BOARD_BYTES (sizeof(struct board_head) + RING_BYTES)
#define EDITS_MAX 64u

enum { READER, WRITER, NODES };

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes);

struct party {
    struct node *node;
    struct windows windows;
    struct window_head window;
    _Atomic uint64_t bell;
    struct posts_memory memory;
};

static void set_members(struct party *p, unsigned self, struct effects *fx)
{
    struct member_list *list = member_list_new(NODES);

    if (!list)
        abort();
    for (unsigned i = 0; i < NODES; i++) {
        struct addr addr = {.port = (uint16_t)(i + 1)};
        list->members[list->count++] = (struct listed_member){
            .addr = addr, .node_id = i + 1u, .hash = cache_member_hash(node_cache(p->node), &addr), .self = i == self};
    }
    list->epoch = 1;
    list->phase = PHASE_READY;
    member_list_finish(list);
    node_set_members(p->node, list, NOW_MS, fx);
}

/* Show an accord, as if the node had heard from the other one. */
static void settle(struct party *p)
{
    struct view *view = cache_view(node_cache(p->node));

    view->settled = true;
    view->doubts = false;
    posting_follow(node_replication(p->node), NOW_MS);
}

static void start(struct party *p, unsigned self, struct effects *fx)
{
    struct node_config config = {
        .cache = {.label = span_text("x"), .cache_bytes = 1u << 16, .timeout_ms = 250, .load_timeout_ms = 10000},
        .seed = self, .node_id = self + 1u, .wall_ms = WALL_MS};

    p->memory = (struct posts_memory){&p->window, calloc(1, BOARD_BYTES), BOARD_BYTES, &p->bell};
    if (!p->memory.board || node_new(&p->node, &config, NOW_MS) != 0)
        abort();
    windows_init(&p->windows, node_cache(p->node));
    posts_create_own(&p->windows.posts, &p->memory, config.node_id);
    set_members(p, self, fx);
    settle(p);
}

static void delete(struct party *p, const char *key, struct span channel, struct effects *fx)
{
    struct write_item item = {.key = span_text(key), .channel = channel};
    struct write write = {.verb = WRITE_DELETE, .items = &item, .count = 1, .is_hasty = true, .needs_no_owner = true};
    struct waiter waiter = {.client = NULL};

    replication_write(node_replication(p->node), &write, &waiter, NOW_MS, fx);
    node_change_leave(p->node, &waiter, NOW_MS, fx);
}

/* Only the board's writer may trust it. So the neighbour writes a board of its own, and the node maps a copy. */
static void post_two(struct party *parties, uint8_t *copy, struct effects *fx)
{
    posting_read(node_replication(parties[WRITER].node), NOW_MS, fx);
    settle(&parties[WRITER]);
    delete(&parties[WRITER], "pages=home", SPAN_NONE, fx);
    delete(&parties[WRITER], "pages:news", MARKS_CHANNEL, fx);
    memcpy(copy, parties[WRITER].memory.board, BOARD_BYTES);
}

static void read_and_write(struct party *reader, struct effects *fx)
{
    posting_read(node_replication(reader->node), NOW_MS, fx);
    settle(reader);
    delete(reader, "pages=other", SPAN_NONE, fx);
    posts_detach_next(&reader->windows.posts);
}

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes)
{
    struct reader edits = reader_of(span_of(in, min_size(bytes, 4 * EDITS_MAX)));
    struct party *parties = calloc(NODES, sizeof *parties);
    uint8_t *copy = malloc(BOARD_BYTES);
    struct effects fx;

    if (!parties || !copy)
        abort();
    effects_init(&fx);
    for (unsigned i = 0; i < NODES; i++)
        start(&parties[i], i, &fx);
    struct posts_memory mapped = parties[WRITER].memory;
    mapped.board = memcpy(copy, mapped.board, BOARD_BYTES);
    posts_attach(&parties[READER].windows.posts, &mapped, WRITER + 1);
    posts_attach(&parties[WRITER].windows.posts, &parties[READER].memory, READER + 1);
    post_two(parties, copy, &fx);
    read_and_write(&parties[READER], &fx);
    if (parties[WRITER].windows.posts.added != 2 || !store_marks(cache_store(node_cache(parties[READER].node)))->last_id)
        abort();        /* the target would prove nothing */
    while (reader_left(&edits) >= 4) {
        post_two(parties, copy, &fx);
        size_t offset = take_u16(&edits) % BOARD_BYTES, count = min_size(take_u8(&edits), BOARD_BYTES - offset);
        memset(copy + offset, take_u8(&edits), count);
        read_and_write(&parties[READER], &fx);
    }
    effects_deinit(&fx);
    for (unsigned i = 0; i < NODES; i++) {
        windows_deinit(&parties[i].windows);
        node_free(parties[i].node);
        free(parties[i].memory.board);
    }
    free(parties);
    free(copy);
    return 0;
}
