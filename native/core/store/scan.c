/* See scan.h. */
#include "core/store/scan.h"

#include "core/store/store_state.h"

static uint32_t reverse_bits(uint32_t x)
{
    x = (x & 0x55555555U) << 1 | (x >> 1 & 0x55555555U);
    x = (x & 0x33333333U) << 2 | (x >> 2 & 0x33333333U);
    x = (x & 0x0f0f0f0fU) << 4 | (x >> 4 & 0x0f0f0f0fU);
    return __builtin_bswap32(x);
}

uint32_t store_scan(struct store *s, uint32_t cursor, uint64_t now_ms, store_scan_visitor *visit,
                    void *context)
{
    uint32_t hash = reverse_bits(cursor), half = s->keys.mask >> 1;
    bool is_split = (hash & half) + half + 1 < s->keys.count;

    TABLE_FOREACH(&s->keys, hash, link) {
        struct entry *e = CONTAINER_OF(link, struct entry, of_key);
        /* After a merge, the cursor may stand in the middle of a bucket. */
        if (reverse_bits(e->hash) >= cursor && store_is_live(s, e, now_ms))
            visit(context, &(struct scanned_entry){key_of(e), e->channel_hash, e->value_type,
                                                   now_ms >= expires_of(e)});
    }
    return (cursor | ~reverse_bits(is_split ? s->keys.mask : half)) + 1;
}
