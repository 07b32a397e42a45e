/* See paths.h. */
#include "core/http/paths.h"

#include <sodium.h>

#include "core/base/bytes.h"

#define NUMBERS_PER_DEPTH 4096u
#define CRC_32_POLYNOMIAL 0xedb88320u
#define TAG_END_BYTES_MAX (sizeof ".5.4095," - 1)

static bool is_of_plain_host(uint8_t c) { return (c >= 'a' && c <= 'z') || text_is_digit(c) || c == '.' || c == ':' || c == '-'; }
static bool is_of_plain_path(uint8_t c) { return c > ' ' && c <= '~' && c != '"' && c != '#' && c != '%' && c != '?'; }

bool http_split_plain_url(struct span url, struct http_target *out)
{
    struct span rest = url;
    bool is_secure = text_cut_start(&rest, TEXT("https://"));

    if (!is_secure && !text_cut_start(&rest, TEXT("http://")))
        return false;
    size_t host = url.bytes - rest.bytes, path = host;
    while (path < url.bytes && is_of_plain_host(url.at[path]))
        path++;
    size_t end = path;
    while (end < url.bytes && is_of_plain_path(url.at[end]))
        end++;
    if (path == host || end == path || url.at[path] != '/' || (end < url.bytes && url.at[end] != '?'))
        return false;
    *out = (struct http_target){text_until(url, path), span_of(url.at + path, end - path)};
    text_cut_end(&out->origin, is_secure ? TEXT(":443") : TEXT(":80"));
    return true;
}

void http_target_digest(struct span spelled, uint8_t out[HTTP_DIGEST_BYTES])
{
    uint8_t digest[HTTP_DIGEST_BYTES / 2];

    crypto_generichash(digest, sizeof digest, spelled.at, spelled.bytes, NULL, 0);      /* BLAKE2b */
    text_write_hex(span_of(digest, sizeof digest), out);
}

/* Spellings. Each is a prefix of the path with a further slash. */

struct listing {
    struct span slashed;
    struct span *found;
    size_t count;
};

static void add(struct listing *l, size_t bytes)
{
    for (size_t i = 0; i < l->count; i++) {
        if (l->found[i].bytes == bytes)
            return;
    }
    if (bytes)
        l->found[l->count++] = text_until(l->slashed, bytes);
}

/* Add a prefix with and without a final slash. The root has only one spelling. */
static void add_both(struct listing *l, size_t bytes)
{
    add(l, bytes);
    add(l, bytes && l->slashed.at[bytes - 1] == '/' ? bytes - 1 : bytes + 1);
}

size_t http_spellings(struct span path, bool with_above, struct span out[HTTP_SPELLINGS_MAX], struct arena *arena)
{
    uint8_t *slashed = arena_take(arena, path.bytes + 1, 1), *end = slashed;
    struct listing l = {span_of(slashed, path.bytes + 1), out, 0};

    if (!slashed)
        return 0;
    span_copy(path, &end);
    *end = '/';
    add_both(&l, path.bytes);
    text_cut_end(&path, TEXT("/"));
    size_t nearest = text_find_last(path, '/'), above = 0;
    if (!with_above || nearest == TEXT_NOWHERE)
        return l.count;
    for (size_t at = 0; at < nearest && above < HTTP_ABOVE_MAX; at++) {
        if (path.at[at] == '/') {
            add_both(&l, at);
            above++;
        }
    }
    add_both(&l, nearest);
    return l.count;
}

/* Tags. */

static uint32_t extend_crc(uint32_t crc, uint8_t byte)
{
    crc ^= byte;
    for (unsigned bit = 0; bit < 8; bit++)
        crc = crc >> 1 ^ (crc & 1 ? CRC_32_POLYNOMIAL : 0);
    return crc;
}

static void put_tag_number(struct writer *w, unsigned number)
{
    put_u8(w, '.');
    for (unsigned unit = 1000; unit; unit /= 10) {
        if (number >= unit || unit == 1)
            put_u8(w, (uint8_t)('0' + number / unit % 10));
    }
}

/* A folder's tag has its depth, and a number from the CRC-32 of the path up to its final slash. */
struct span http_generation_tags(struct span of_origin, struct span path, bool with_origin, struct arena *arena)
{
    size_t bytes = (HTTP_FOLDERS_MAX + 1) * (of_origin.bytes + TAG_END_BYTES_MAX);
    uint8_t *room = arena_take(arena, bytes, 1);
    uint32_t crc = UINT32_MAX;
    unsigned depth = 0;

    if (!room)
        return SPAN_NONE;
    struct writer w = writer_of(room, bytes);
    put_span(&w, with_origin ? of_origin : SPAN_NONE);
    for (size_t at = 0; at <= path.bytes && depth < HTTP_FOLDERS_MAX; at++) {
        if (at == path.bytes || path.at[at] == '/') {
            put_span(&w, with_origin || depth ? TEXT(",") : SPAN_NONE);
            put_span(&w, of_origin);
            put_tag_number(&w, depth++);
            put_tag_number(&w, ~crc % NUMBERS_PER_DEPTH);
        }
        if (at < path.bytes)
            crc = extend_crc(crc, path.at[at]);
    }
    assert(!w.failed);
    return span_of(room, writer_bytes(&w));
}
