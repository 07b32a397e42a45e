/* Decodes a request to list keys, and fills the page of its answer (see listing.h). */
#include "core/node/listing.h"

#include "core/replication/restarts.h"

enum { OWNED_ONLY = 1, ANY_CHANNEL = 2, WHEN_SETTLED = 4, FOR_DELETE = 8 };

bool listing_read(struct listing *out, struct span request)
{
    struct reader r = reader_of(request);

    out->cursor = take_u64(&r);
    uint8_t flags = take_u8(&r);
    out->owned_only = flags & OWNED_ONLY;
    out->any_channel = flags & ANY_CHANNEL;
    out->when_settled = flags & WHEN_SETTLED;
    out->for_delete = flags & FOR_DELETE;
    out->channel = take_span(&r, take_u8(&r));
    out->prefix = take_span(&r, reader_left(&r));
    return !r.failed;
}

void listing_put_key(struct writer *page, struct span key)
{
    put_u16(page, (uint16_t)key.bytes);
    put_span(page, key);
}

bool listing_must_wait(struct node *n, const struct listing *l)
{
    const struct view *view = cache_view(node_cache(n));

    return view->is_provisional ||
           (l->when_settled && view->list && (!view->settled || view->awaits_hosts || view->waits == VIEW_ALL_WAIT));
}

static bool is_listed(struct cache *cache, const struct listing *l, struct span key,
                      const struct store_hit *hit)
{
    struct span channel = l->channel.bytes ? l->channel : key;
    bool is_value = !hit->stale && hit->value_type != VALUE_ERROR && hit->value_type != VALUE_PASS;

    return span_equal(l->prefix, span_of(key.at, min_size(key.bytes, l->prefix.bytes))) &&
           (l->any_channel || hit->channel_hash == cache_channel_hash(cache, channel)) &&
           (!l->owned_only || (is_value && view_keeps(cache_view(cache), hit->channel_hash, false)));
}

bool listing_step(struct node *n, struct listing *l, uint64_t now_ms, struct writer *page)
{
    struct cache *cache = node_cache(n);
    struct store_hit hit;
    struct span key;
    uint64_t channel_hash = 0;

    l->cursor = store_walk(cache_store(cache), l->cursor, now_ms, &key, &channel_hash, &hit);
    if (l->cursor && !hit.gone && is_listed(cache, l, key, &hit))
        listing_put_key(page, key);
    if (!l->cursor && l->for_delete)
        spares_revoke(node_replication(n), l->prefix, now_ms);
    return l->cursor != 0;
}
