/* Choosing the most counted keys, and encoding them (see ranking.h). */
#include "core/counters/ranking.h"

#include "core/base/memory.h"

/* The best keys so far, as a binary heap with the worst one first. A free place has the count 0. */
struct best_keys {
    struct ranked_key *heap;
    size_t places;
};

bool ranking_read(struct ranking_request *out, struct span encoded)
{
    struct reader r = reader_of(encoded);

    out->cursor = take_u64(&r);
    out->count_min = take_u64(&r);
    out->keys_max = take_u16(&r);
    out->window = take_u64(&r);
    out->counter.window_ms = take_u32(&r);
    out->counter.name = take_span(&r, reader_left(&r));
    out->counter.key = SPAN_NONE;
    return !r.failed && out->keys_max > 0;
}

struct blob *ranking_page(const struct ranked_key *keys, size_t key_count, uint64_t next_cursor)
{
    size_t bytes = sizeof next_cursor;

    for (size_t i = 0; i < key_count; i++) {
        if (keys[i].count > 0)
            bytes += sizeof(uint64_t) + sizeof(uint16_t) + keys[i].key.bytes;
    }
    struct blob *page = blob_new(bytes);
    if (!page)
        return NULL;
    struct writer w = writer_of(blob_fill(page), bytes);
    put_u64(&w, next_cursor);
    for (size_t i = 0; i < key_count; i++) {
        if (keys[i].count == 0)
            continue;
        put_u64(&w, keys[i].count);
        put_u16(&w, (uint16_t)keys[i].key.bytes);
        put_span(&w, keys[i].key);
    }
    return page;
}

static bool ranks_below(const struct ranked_key *a, const struct ranked_key *b)
{
    if (a->count != b->count)
        return a->count < b->count;
    size_t common_bytes = min_size(a->key.bytes, b->key.bytes);
    int order = common_bytes ? memcmp(a->key.at, b->key.at, common_bytes) : 0;
    return order ? order > 0 : a->key.bytes > b->key.bytes;
}

/* Put a key in the place of the worst one, if it is better. */
static void offer_key(void *context, struct span key, uint64_t count)
{
    struct best_keys *best = context;
    struct ranked_key offered = {key, count};
    size_t at = 0;

    if (!ranks_below(&best->heap[0], &offered))
        return;
    for (size_t child = 1; child < best->places; child = 2 * at + 1) {
        if (child + 1 < best->places && ranks_below(&best->heap[child + 1], &best->heap[child]))
            child++;
        if (!ranks_below(&best->heap[child], &offered))
            break;
        best->heap[at] = best->heap[child];
        at = child;
    }
    best->heap[at] = offered;
}

struct blob *ranking_of_table(const struct counter_table *table, const struct ranking_request *request)
{
    struct best_keys best = {mem_zalloc(request->keys_max * sizeof(struct ranked_key)), request->keys_max};

    if (!best.heap)
        return NULL;
    counter_visit(table, &request->counter, request->window, offer_key, &best);
    struct blob *page = ranking_page(best.heap, best.places, 0);
    mem_free(best.heap);
    return page;
}
