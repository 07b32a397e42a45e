/* Writes and reads the slots, the claims and the ring buffer of a board (see board.h). */
#include "core/store/board.h"

#define WAYS 4u                 /* how many claims a key's hash selects */

static_assert(sizeof(struct board_head) == 64 + 24 * (BOARD_SLOTS + BOARD_CLAIMS) && sizeof(struct post) == 56,
              "the format has no padding");

static void lay_out(struct board *board, uint8_t *memory, size_t bytes)
{
    *board = (struct board){
        .head = (void *)memory,
        .ring = memory + sizeof(struct board_head),
        .ring_bytes = bytes - sizeof(struct board_head),
    };
}

static struct board_claim *claims_of(const struct board *board, uint64_t key_hash)
{
    return board->head->claims + key_hash / 2 % (BOARD_CLAIMS / WAYS) * WAYS;
}

static struct board_claim *find_claim(const struct board *board, uint64_t key_hash)
{
    struct board_claim *claims = claims_of(board, key_hash);

    for (unsigned i = 0; i < WAYS; i++) {
        if (atomic_load_explicit(&claims[i].key_hash, memory_order_acquire) == key_hash)
            return &claims[i];
    }
    return NULL;
}

/* Read a claim from shared memory. The writer stores the position before it marks the load as ended, so the fields are
 * read in the opposite order. */
static struct claim load_claim(const struct board_claim *claim)
{
    uint64_t until_ms = atomic_load_explicit(&claim->until_ms, memory_order_acquire);

    return (struct claim){until_ms, atomic_load_explicit(&claim->position, memory_order_acquire)};
}

/* Writing. */

void board_create(struct board *board, void *memory, size_t bytes, uint64_t id)
{
    assert(bytes > sizeof(struct board_head) && id);
    lay_out(board, memory, bytes);
    board->head->format = BOARD_FORMAT;
    board->head->id = id;
    atomic_store_explicit(&board->head->end, board->ring_bytes, memory_order_release);      /* no post has the position 0 */
}

struct board_slot *board_take_slot(struct board *board, uint64_t board_id)
{
    struct board_slot *slot = (struct board_slot *)board_find_slot(board, 0);

    if (!slot)
        return NULL;
    atomic_store_explicit(&slot->read, 0, memory_order_relaxed);
    atomic_store_explicit(&slot->kept_from, 0, memory_order_relaxed);
    atomic_store_explicit(&slot->board_id, board_id, memory_order_release);
    return slot;
}

void board_free_slot(struct board_slot *slot) { atomic_store_explicit(&slot->board_id, 0, memory_order_release); }

uint64_t board_room(const struct board *board, uint64_t position)
{
    return board->ring_bytes - min_u64(board_end(board) - position, board->ring_bytes);
}

static void write_ring(struct board *board, uint64_t position, struct span from)
{
    size_t offset = position % board->ring_bytes, first = min_size(from.bytes, board->ring_bytes - offset);

    memcpy(board->ring + offset, from.at, first);
    memcpy(board->ring, from.at + first, from.bytes - first);
}

uint64_t board_write(struct board *board, uint64_t position, struct post post, struct span payload)
{
    uint64_t end = position + sizeof post + payload.bytes;

    assert(payload.bytes && payload.bytes <= POST_BYTES_MAX && end - board_end(board) <= board->ring_bytes);
    post.bytes = (uint32_t)payload.bytes;
    if (end > atomic_load_explicit(&board->head->reserved, memory_order_relaxed))       /* a revoked post went further */
        atomic_store_explicit(&board->head->reserved, end, memory_order_relaxed);
    atomic_thread_fence(memory_order_release);      /* a reader who sees a byte of this post sees `reserved` too */
    write_ring(board, position, span_of(&post, sizeof post));
    write_ring(board, position + sizeof post, payload);
    return end;
}

void board_publish(struct board *board, uint64_t end) { atomic_store_explicit(&board->head->end, end, memory_order_seq_cst); }

/* Return the claim with the oldest post among those that may be replaced, or NULL. */
static struct board_claim *oldest_claim(struct board *board, uint64_t key_hash, uint64_t unread, uint64_t now_ms)
{
    struct board_claim *claims = claims_of(board, key_hash), *oldest = NULL;

    for (unsigned i = 0; i < WAYS; i++) {
        struct claim claim = load_claim(&claims[i]);
        if (claim.until_ms <= now_ms && claim.position < unread) {
            oldest = &claims[i];
            unread = claim.position;
        }
    }
    return oldest;
}

bool board_put_claim(struct board *board, uint64_t key_hash, struct claim claim, uint64_t unread, uint64_t now_ms)
{
    struct board_claim *at = find_claim(board, key_hash);

    at = at ? at : oldest_claim(board, key_hash, unread, now_ms);
    if (!at)
        return false;
    atomic_store_explicit(&at->position, claim.position, memory_order_release);
    atomic_store_explicit(&at->until_ms, claim.until_ms, memory_order_release);
    atomic_store_explicit(&at->key_hash, key_hash, memory_order_release);
    return true;
}

void board_end_claim(struct board *board, uint64_t key_hash)
{
    struct board_claim *at = find_claim(board, key_hash);

    if (at && load_claim(at).until_ms == NEVER_MS)
        atomic_store_explicit(&at->until_ms, 0, memory_order_release);
}

/* Reading. */

bool board_open(struct board *board, const void *memory, size_t bytes)
{
    if (bytes <= sizeof(struct board_head))
        return false;
    lay_out(board, (uint8_t *)memory, bytes);
    return board->head->format == BOARD_FORMAT;
}

const struct board_slot *board_find_slot(const struct board *board, uint64_t board_id)
{
    for (const struct board_slot *slot = board->head->slots; slot < board->head->slots + BOARD_SLOTS; slot++) {
        if (atomic_load_explicit(&slot->board_id, memory_order_acquire) == board_id)
            return slot;
    }
    return NULL;
}

static void read_ring(const struct board *board, uint64_t position, void *to, size_t bytes)
{
    size_t offset = position % board->ring_bytes, first = min_size(bytes, board->ring_bytes - offset);

    memcpy(to, board->ring + offset, first);
    memcpy((uint8_t *)to + first, board->ring, bytes - first);
    atomic_signal_fence(memory_order_seq_cst);      /* the compiler must not read the ring again in place of the copy */
}

bool board_copy_post(const struct board *board, uint64_t position, uint64_t end, struct post *out)
{
    uint64_t unread = end - position;

    if (unread < sizeof *out || unread > board->ring_bytes)
        return false;
    read_ring(board, position, out, sizeof *out);
    return out->bytes <= POST_BYTES_MAX && out->bytes <= unread - sizeof *out;
}

void board_copy_payload(const struct board *board, uint64_t position, const struct post *post, uint8_t out[POST_BYTES_MAX])
{
    read_ring(board, position + sizeof *post, out, post->bytes);
}

bool board_copy_again(const struct board *board, uint64_t position, struct post *out, uint8_t payload[POST_BYTES_MAX])
{
    if (!board_copy_post(board, position, board_end(board), out))
        return false;
    board_copy_payload(board, position, out, payload);
    atomic_thread_fence(memory_order_acquire);
    return atomic_load_explicit(&board->head->reserved, memory_order_relaxed) - position <= board->ring_bytes;
}

bool board_has_read(const struct board *reader, const struct board *writer, uint64_t position)
{
    const struct board_slot *slot = board_find_slot(reader, writer->head->id);

    return slot && atomic_load_explicit(&slot->read, memory_order_acquire) > position;
}

bool board_find_claim(const struct board *board, uint64_t key_hash, struct claim *out)
{
    const struct board_claim *at = find_claim(board, key_hash);

    if (at)
        *out = load_claim(at);
    return at;
}
