/* The slots and the ring of a board (see board.h). */
#include "core/store/board.h"

static_assert(sizeof(struct board_head) == 40 + 24 * BOARD_SLOTS && sizeof(struct post) == 24, "the format has no padding");

static void lay_out(struct board *board, uint8_t *memory, size_t bytes)
{
    *board = (struct board){
        .head = (void *)memory,
        .ring = memory + sizeof(struct board_head),
        .ring_bytes = bytes - sizeof(struct board_head),
    };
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

bool board_has_room(const struct board *board, uint64_t position, size_t payload_bytes)
{
    uint64_t unread = board_end(board) - position;

    return payload_bytes <= POST_BYTES_MAX && unread <= board->ring_bytes &&
           sizeof(struct post) + payload_bytes <= board->ring_bytes - unread;
}

static void write_ring(struct board *board, uint64_t position, struct span from)
{
    size_t offset = position % board->ring_bytes, first = min_size(from.bytes, board->ring_bytes - offset);

    memcpy(board->ring + offset, from.at, first);
    memcpy(board->ring, from.at + first, from.bytes - first);
}

void board_append(struct board *board, struct post post, struct span payload)
{
    uint64_t position = board_end(board);

    assert(payload.bytes && board_has_room(board, position, payload.bytes));
    post.bytes = (uint32_t)payload.bytes;
    write_ring(board, position, span_of(&post, sizeof post));
    write_ring(board, position + sizeof post, payload);
    atomic_store_explicit(&board->head->end, position + sizeof post + payload.bytes, memory_order_seq_cst);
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

bool board_copy(const struct board *board, uint64_t *position, uint64_t end, struct post *out, uint8_t payload[POST_BYTES_MAX])
{
    uint64_t unread = end - *position;

    if (unread < sizeof *out || unread > board->ring_bytes)
        return false;
    read_ring(board, *position, out, sizeof *out);
    if (out->bytes > POST_BYTES_MAX || out->bytes > unread - sizeof *out)
        return false;
    read_ring(board, *position + sizeof *out, payload, out->bytes);
    *position += sizeof *out + out->bytes;
    return true;
}
