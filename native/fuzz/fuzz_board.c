/* Fuzzes a node that reads a board (a shared ring buffer) with arbitrary bytes (core/cache/posts.h).
 *
 * Each edit of the input has five bytes:
 *
 *     the part of the board 1 | the offset in that 2 | how many bytes 1 | the byte to write there 1
 *
 * Before each edit, the neighbour posts a delete, a mark, a result and two values, which makes its ring wrap. After
 * each edit, the node runs a write that reads the board within its step. It then reads the board as usual, deletes a
 * key of its own, and asks for the result. The board is a heap block, so the sanitizer sees any read beyond it. An edit
 * may also hit the bells.
 */
#include <stdio.h>
#include <stdlib.h>

#include "core/base/bytes.h"
#include "core/cache/claims.h"
#include "core/cache/windows.h"
#include "core/node/node.h"
#include "core/replication/posting.h"
#include "core/replication/replica.h"

#define START_MS 1000000u
#define NOW_MS (START_MS + 100u)
#define WALL_MS 1700000000000u
#define RING_BYTES 2048u
#define BOARD_BYTES (sizeof(struct board_head) + RING_BYTES)
#define SESSION "(sessions=ann"
#define EDIT_BYTES 5u
#define EDITS_MAX 64u
#define CLEAN_ROUNDS 4u         /* rounds without an edit; in some, the node does not own the result */

enum { READER, WRITER, NODES };
enum part { PART_HEAD, PART_CLAIM, PART_RING, PART_GATE, PART_LATCHES, PARTS };

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes);

struct party {
    struct node *node;
    struct windows windows;
    struct window_head window;
    struct bell bell;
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
    node_set_members(p->node, list, START_MS, fx);
}

/* Show an accord, as if the node had heard from the other one. */
static void settle(struct party *p)
{
    struct view *view = cache_view(node_cache(p->node));

    view->settled = true;
    view->doubts = false;
    posting_follow(node_replication(p->node), START_MS);
}

static void start(struct party *p, unsigned self, struct effects *fx)
{
    struct node_config config = {
        .cache = {.label = span_text("x"), .cache_bytes = 1u << 16, .timeout_ms = 250, .load_timeout_ms = 10000},
        .seed = self, .node_id = self + 1u, .wall_ms = WALL_MS};

    p->window.node_id = config.node_id;
    p->memory = (struct posts_memory){&p->window, calloc(1, BOARD_BYTES), BOARD_BYTES, &p->bell};
    if (!p->memory.board || node_new(&p->node, &config, START_MS) != 0)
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

/* Post a value with a receipt for a replica, and commit it as a latched write does. */
static void post_value(struct party *writer, enum post_kind kind)
{
    struct posts *posts = &writer->windows.posts;
    struct replica e = {.has_value = true, .receipts = span_text("a receipt of 25 bytes ...")};
    struct page page = {.blob = NULL};

    e.item = (struct store_item){.key = span_text(SESSION), .bytes = span_text("in"), .is_set = true, .alone = true,
                                 .channel_hash = cache_channel_hash(node_cache(writer->node), span_text(SESSION)),
                                 .version = cache_clock(node_cache(writer->node), NOW_MS), .stored_ms = NOW_MS,
                                 .expires_ms = NEVER_MS, .stale_until_ms = NEVER_MS};
    page_put_replica(&page, &e, NOW_MS);
    posts_open_gate(posts);
    if (page.bytes && sizeof(struct post) + page.bytes <= posts_room_for_replicas(posts))
        posts_stage(posts, (struct post){.made_ms = NOW_MS, .to = {READER + 1}, .kind = kind}, page_span(&page));
    posts_commit(posts);
    blob_unref(page_take(&page));
}

/* Only the board's writer may trust it. So the neighbour writes a board of its own, and the node maps a copy. */
static void post_all(struct party *writer, struct span key, uint8_t *copy, struct effects *fx)
{
    struct cache *cache = node_cache(writer->node);
    struct message push = {.kind = MESSAGE_PUSH, .key = key, .channel_hash = cache_channel_hash(cache, key), .ttl_ms = 60000};

    node_read_posts(writer->node, NOW_MS, fx);
    settle(writer);
    delete(writer, "pages=home", SPAN_NONE, fx);
    delete(writer, "pages:news", MARKS_CHANNEL, fx);
    push.clock = push.delete_id = cache_clock(cache, NOW_MS);
    claims_post_result(cache, &push, span_text("a result"), NOW_MS);
    post_value(writer, POST_REPLICAS);
    post_value(writer, POST_LATCHED);
    memcpy(copy, writer->memory.board, BOARD_BYTES);
}

static void ask(struct party *p, struct span key, struct effects *fx)
{
    struct question question = {.ask = {.kind = MESSAGE_ASK, .key = key, .channel = key}};
    struct waiter waiter = {.client = p};
    struct failover_rank ranks[RANKS_MAX];
    struct answer answer;
    unsigned count;

    cache_ask(node_cache(p->node), &question, &waiter, NOW_MS, &answer, ranks, &count, fx);
    blob_unref(answer.blob);
    if (waiter.flight)
        cache_leave(node_cache(p->node), &waiter, fx);
}

/* Delete keys without copies, of which this node owns some, while their latches say that posts are due. */
static void write_as_owner(struct party *p, struct effects *fx)
{
    char key[] = "(sessions=0";

    for (char *digit = &key[sizeof key - 2]; *digit < '4'; ++*digit) {
        p->bell.latches[cache_channel_hash(node_cache(p->node), span_text(key)) % BELL_LATCHES] |= UINT32_MAX;
        delete(p, key, SPAN_NONE, fx);
    }
}

static void read_and_write(struct party *reader, struct span key, struct effects *fx)
{
    write_as_owner(reader, fx);
    node_read_posts(reader->node, NOW_MS, fx);
    settle(reader);
    delete(reader, "pages=other", SPAN_NONE, fx);
    ask(reader, key, fx);
    posts_detach_next(&reader->windows.posts);
}

static void edit(struct party *parties, struct board_head *board, uint64_t key_hash, struct reader *edits)
{
    enum part part = take_u8(edits) % PARTS;
    uint8_t *at = part == PART_RING ? (uint8_t *)(board + 1) : (uint8_t *)board;
    size_t bytes = part == PART_RING ? RING_BYTES : offsetof(struct board_head, slots[2]);

    if (part == PART_GATE || part == PART_LATCHES) {
        at = part == PART_GATE ? (uint8_t *)&parties[WRITER].bell : (uint8_t *)parties[READER].bell.latches;
        bytes = part == PART_GATE ? offsetof(struct bell, latches) : sizeof parties->bell.latches;
    }
    for (unsigned i = 0; part == PART_CLAIM && i < BOARD_CLAIMS; i++) {
        if (board->claims[i].key_hash == key_hash) {
            at = (uint8_t *)&board->claims[i];
            bytes = sizeof board->claims[i];
        }
    }
    size_t offset = take_u16(edits) % bytes, count = min_size(take_u8(edits), bytes - offset);
    memset(at + offset, take_u8(edits), count);
}

static void run_rounds(struct party *parties, void *copy, struct reader edits, struct effects *fx)
{
    const struct posts *of_reader = &parties[READER].windows.posts;
    bool has_session = false;
    struct store_hit hit;
    char text[32];

    for (unsigned round = 0; round < CLEAN_ROUNDS || reader_left(&edits) >= EDIT_BYTES; round++) {
        struct span key = span_of(text, (size_t)snprintf(text, sizeof text, "pages:peerage.http:=%u", round));
        post_all(&parties[WRITER], key, copy, fx);
        if (round >= CLEAN_ROUNDS)
            edit(parties, copy, cache_channel_hash(node_cache(parties[READER].node), key), &edits);
        read_and_write(&parties[READER], key, fx);
        has_session |= store_peek(cache_store(node_cache(parties[READER].node)), span_text(SESSION), NOW_MS, &hit);
    }
    if (!has_session || !of_reader->results_taken || !store_marks(cache_store(node_cache(parties[READER].node)))->last_id)
        abort();        /* the fuzz target would prove nothing */
}

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes)
{
    struct reader edits = reader_of(span_of(in, min_size(bytes, EDIT_BYTES * EDITS_MAX)));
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
    run_rounds(parties, copy, edits, &fx);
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
