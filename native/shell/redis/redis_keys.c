/* Lists the keys that have a value in Redis, a page at a time, in the format of a node's listing
 * (core/node/listing.h). Keys are filtered only by prefix, because Redis knows neither owners nor channels. */
#include <stdlib.h>

#include "core/node/listing.h"
#include "shell/redis/redis_state.h"

/* The script that lists one page of keys. ARGV has the SCAN cursor, the prefix that all values have in Redis, and
 * the prefix of the wanted cache keys. Returns {next cursor, {key ...}}, with the first prefix removed from each
 * key. */
static const char scan_script[] =
    "local names = " GLOB_ESCAPED("(ARGV[2] .. ARGV[3])") " .. '*' "
    "local page = redis.call('SCAN', ARGV[1], 'MATCH', names, 'COUNT', 1000) "
    "for i, name in ipairs(page[2]) do page[2][i] = name:sub(#ARGV[2] + 1) end "
    "return page";

static struct blob *page_of(const redisReply *a)
{
    if (!a || a->elements != 2 || a->element[0]->type != REDIS_REPLY_STRING)
        return NULL;
    const redisReply *keys = a->element[1];
    size_t room_bytes = sizeof(uint64_t);
    for (size_t i = 0; i < keys->elements; i++)
        room_bytes += keys->element[i]->len <= KEY_BYTES_MAX ? 2 + keys->element[i]->len : 0;
    struct blob *page = blob_new(room_bytes);
    if (!page)
        return NULL;
    struct writer w = writer_of(blob_fill(page), room_bytes);
    for (size_t i = 0; i < keys->elements; i++) {
        if (keys->element[i]->len <= KEY_BYTES_MAX)
            listing_put_key(&w, span_of(keys->element[i]->str, keys->element[i]->len));
    }
    put_u64(&w, strtoull(a->element[0]->str, NULL, 10));
    return page;
}

static void keys_scanned(struct redis *r, uint64_t token, const redisReply *a)
{
    struct redis_listing *l = (void *)(uintptr_t)token;     /* NOLINT(performance-no-int-to-ptr) */

    (void)r;
    l->done(l, page_of(a));
}

bool redis_list_keys(struct redis *r, struct redis_listing *l)
{
    struct listing asked;

    return r && redis_is_up(r) && listing_read(&asked, blob_span(l->request)) &&
           redis_send_in_order(r, keys_scanned, (uintptr_t)l, "EVAL %s 0 %" PRIu64 " %s:value:%s: %b",
                               scan_script, asked.cursor, r->settings->redis_prefix, r->settings->label,
                               asked.prefix.at, asked.prefix.bytes);
}
