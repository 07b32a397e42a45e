/* Pages, and the encoding of replicas in them (see replica.h). */
#include "core/replication/replica.h"

#include "core/base/limits.h"

#define FIXED_BYTES 60u
#define AGE_MS_MAX UINT32_MAX
#define LIFE_MS_MAX (UINT64_C(1) << 48)     /* a longer lifetime on the wire means for ever */

enum replica_flags {
    HAS_VALUE = 1, OF_CHANNEL = 2, IS_MARK = 4, BUNDLED = 8, IS_SET = 16, UPDATED = 32, ALONE = 64,
    IS_COPY = 128,
};

static bool make_room(struct page *p, size_t bytes)
{
    if (p->failed || (p->blob && p->bytes + bytes <= p->blob->bytes))
        return !p->failed;
    struct blob *grown = blob_new(p->bytes + max_u64(bytes, min_size(3 * p->bytes, 1u << 20)));
    p->failed = !grown;
    if (grown && p->blob)
        memcpy(blob_fill(grown), p->blob->at, p->bytes);
    blob_unref(p->blob);
    p->blob = grown;
    return grown;
}

void page_reserve(struct page *p, size_t bytes)
{
    if (bytes)
        make_room(p, bytes);
}

void page_put(struct page *p, struct span s)
{
    if (s.bytes && make_room(p, s.bytes)) {
        memcpy(blob_fill(p->blob) + p->bytes, s.at, s.bytes);
        p->bytes += s.bytes;
    }
}

void page_put_u64(struct page *p, uint64_t number)
{
    uint8_t bytes[sizeof number];
    struct writer w = writer_of(bytes, sizeof bytes);

    put_u64(&w, number);
    page_put(p, span_of(bytes, sizeof bytes));
}

struct blob *page_take(struct page *p)
{
    struct blob *b = p->blob;

    if (b)
        b->bytes = p->bytes;
    *p = (struct page){.blob = NULL};
    return b;
}

size_t replica_bytes(const struct replica *e)
{
    return FIXED_BYTES + e->item.key.bytes + e->channel.bytes + e->receipts.bytes +
           (e->has_value ? 8 * (size_t)e->item.tags.count + e->item.bytes.bytes : 0);
}

static uint64_t left_ms(uint64_t until_ms, uint64_t now_ms)
{
    return until_ms == NEVER_MS ? NEVER_MS : until_ms - min_u64(now_ms, until_ms);
}

static uint64_t until_ms(uint64_t left, uint64_t now_ms, uint64_t elapsed_ms)
{
    return left > LIFE_MS_MAX ? NEVER_MS : now_ms + left - min_u64(elapsed_ms, left);
}

void page_put_replica(struct page *p, const struct replica *e, uint64_t now_ms)
{
    const struct store_item *item = &e->item;
    size_t bytes = replica_bytes(e);

    if (!make_room(p, bytes))
        return;
    struct writer w = writer_of(blob_fill(p->blob) + p->bytes, bytes);
    put_u8(&w, (uint8_t)(e->has_value * HAS_VALUE + e->of_channel * OF_CHANNEL + e->is_mark * IS_MARK +
                         e->bundled * BUNDLED + item->is_set * IS_SET + item->updated * UPDATED +
                         item->alone * ALONE + item->is_copy * IS_COPY));
    put_u64(&w, item->version);
    put_u64(&w, item->channel_hash);
    put_u32(&w, (uint32_t)min_u64(left_ms(now_ms, item->stored_ms), AGE_MS_MAX));
    put_u16(&w, (uint16_t)item->key.bytes);
    put_span(&w, item->key);
    put_u8(&w, (uint8_t)e->channel.bytes);
    put_span(&w, e->channel);
    put_u16(&w, (uint16_t)e->receipts.bytes);
    put_span(&w, e->receipts);
    if (e->has_value) {
        put_u8(&w, item->value_type);
        put_u64(&w, item->is_prolonged ? 0 : left_ms(item->expires_ms, now_ms));    /* or it would arrive as fresh */
        put_u64(&w, left_ms(item->stale_until_ms, now_ms));
        put_u64(&w, item->tags.mark_id);
        put_u8(&w, item->tags.count);
        for (unsigned i = 0; i < item->tags.count; i++)
            put_u64(&w, item->tags.at[i]);
        put_u32(&w, (uint32_t)item->bytes.bytes);
        put_span(&w, item->bytes);
    }
    assert(!w.failed);
    p->bytes += writer_bytes(&w);
}

static void decode_value(struct reader *r, uint64_t now_ms, uint64_t elapsed_ms, struct store_item *out)
{
    out->value_type = take_u8(r);
    out->expires_ms = until_ms(take_u64(r), now_ms, elapsed_ms);
    out->stale_until_ms = max_u64(out->expires_ms, until_ms(take_u64(r), now_ms, elapsed_ms));
    out->tags.mark_id = take_u64(r);
    out->tags.count = take_u8(r);
    r->failed |= out->value_type >= VALUE_TYPE_COUNT || out->tags.count > TAGS_MAX;
    for (unsigned i = 0; !r->failed && i < out->tags.count; i++)
        out->tags.at[i] = take_u64(r);
    out->bytes = take_span(r, take_u32(r));
}

bool replica_decode(struct reader *r, uint64_t now_ms, uint64_t elapsed_ms, struct replica *out)
{
    if (r->failed || !reader_left(r))
        return false;
    unsigned flags = take_u8(r);
    *out = (struct replica){
        .item = {.is_set = flags & IS_SET, .updated = flags & UPDATED, .alone = flags & ALONE,
                 .is_copy = flags & IS_COPY},
        .has_value = flags & HAS_VALUE, .of_channel = flags & OF_CHANNEL, .is_mark = flags & IS_MARK,
        .bundled = flags & BUNDLED,
    };
    out->item.version = take_u64(r);
    out->item.channel_hash = take_u64(r);
    out->item.stored_ms = left_ms(now_ms, take_u32(r) + elapsed_ms);
    out->item.key = take_span(r, take_u16(r));
    out->channel = take_span(r, take_u8(r));
    out->receipts = take_span(r, take_u16(r));
    if (out->has_value)
        decode_value(r, now_ms, elapsed_ms, &out->item);
    r->failed |= !out->item.key.bytes || out->item.key.bytes > KEY_BYTES_MAX;
    return !r->failed;
}
