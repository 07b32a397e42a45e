/* See listing.h. */
#include "core/node/listing.h"

#include "core/store/scan.h"

enum { OWNED_ONLY = 1, ANY_CHANNEL = 2 };

struct listing_walk {
    struct cache *cache;
    const struct listing *listing;
    struct writer *page;
};

bool listing_read(struct listing *out, struct span request)
{
    struct reader r = reader_of(request);

    out->cursor = take_u64(&r);
    uint8_t flags = take_u8(&r);
    out->owned_only = flags & OWNED_ONLY;
    out->any_channel = flags & ANY_CHANNEL;
    out->channel = take_span(&r, take_u8(&r));
    out->prefix = take_span(&r, reader_left(&r));
    return !r.failed;
}

void listing_put_key(struct writer *page, struct span key)
{
    put_u16(page, (uint16_t)key.bytes);
    put_span(page, key);
}

static bool is_owned_value(struct cache *cache, const struct scanned_entry *e)
{
    const struct listed_member *owner = member_list_owner(cache_members(cache), e->channel_hash);

    return (!owner || owner->self) && !e->stale && e->value_type != VALUE_ERROR &&
           e->value_type != VALUE_PASS;
}

static void list_entry(void *context, const struct scanned_entry *e)
{
    const struct listing_walk *walk = context;
    const struct listing *l = walk->listing;
    struct span channel = l->channel.bytes ? l->channel : e->key;

    if (span_equal(l->prefix, span_of(e->key.at, min_size(e->key.bytes, l->prefix.bytes))) &&
        (l->any_channel || e->channel_hash == cache_channel_hash(walk->cache, channel)) &&
        (!l->owned_only || is_owned_value(walk->cache, e)))
        listing_put_key(walk->page, e->key);
}

bool listing_step(struct node *n, struct listing *l, uint64_t now_ms, struct writer *page)
{
    struct listing_walk walk = {node_cache(n), l, page};

    l->cursor = store_scan(cache_store(walk.cache), (uint32_t)l->cursor, now_ms, list_entry, &walk);
    return l->cursor != 0;
}
