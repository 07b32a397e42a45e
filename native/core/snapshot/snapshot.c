/* Encrypts and decrypts the chunks of a snapshot (see snapshot.h). */
#include "core/snapshot/snapshot.h"

#include "core/base/bytes.h"
#include "core/base/memory.h"

#define MAGIC "PGS"

struct chunk_head {
    uint8_t wire[SNAPSHOT_HEAD_BYTES];
    uint8_t kind, key_id;
    uint32_t page_bytes;
    uint64_t index, wall_ms;
    uint8_t random[XCHACHA_RANDOM_BYTES];
};

bool snapshot_cipher_init(struct snapshot_cipher *c, const struct seal *seal)
{
    *c = (struct snapshot_cipher){.seal = seal};
    for (unsigned i = 0; i < seal->key_count; i++)
        hmac_derive(span_of(seal->keys[i].redis, sizeof seal->keys[i].redis),
                    span_of(seal->label, sizeof seal->label), span_text("peerage v1 snapshot"),
                    c->keys[i], sizeof c->keys[i]);
    return xchacha_init(&c->xchacha);
}

void snapshot_cipher_deinit(struct snapshot_cipher *c)
{
    xchacha_deinit(&c->xchacha);
    mem_wipe(c, sizeof *c);
}

struct blob *snapshot_seal(struct snapshot_cipher *c, const struct snapshot_chunk *chunk)
{
    if (chunk->page.bytes > SNAPSHOT_PAGE_BYTES_MAX)
        return NULL;
    struct blob *out = blob_new(SNAPSHOT_HEAD_BYTES + chunk->page.bytes + XCHACHA_TAG_BYTES);
    if (!out)
        return NULL;
    struct xchacha_nonce nonce = {c->keys[0], c->random, c->index++};
    struct writer w = writer_of(blob_fill(out), SNAPSHOT_HEAD_BYTES);
    put_span(&w, span_text(MAGIC));
    put_u8(&w, SNAPSHOT_VERSION);
    put_u8(&w, (uint8_t)chunk->kind);
    put_u8(&w, c->seal->keys[0].id);
    put_u32(&w, (uint32_t)chunk->page.bytes);
    put_u64(&w, nonce.counter);
    put_u64(&w, chunk->wall_ms);
    put_span(&w, span_of(c->random, sizeof c->random));
    if (xchacha_encrypt(&c->xchacha, nonce, span_of(out->at, SNAPSHOT_HEAD_BYTES), SPAN_NONE,
                        chunk->page, blob_fill(out) + SNAPSHOT_HEAD_BYTES))
        return out;
    blob_unref(out);
    return NULL;
}

static enum snapshot_verdict parse_head(struct chunk_head *h)
{
    struct reader r = reader_of(span_of(h->wire, sizeof h->wire));
    if (!span_equal(take_span(&r, strlen(MAGIC)), span_text(MAGIC)))
        return SNAPSHOT_DAMAGED;
    if (take_u8(&r) != SNAPSHOT_VERSION)
        return SNAPSHOT_OTHER_VERSION;
    h->kind = take_u8(&r);
    h->key_id = take_u8(&r);
    h->page_bytes = take_u32(&r);
    h->index = take_u64(&r);
    h->wall_ms = take_u64(&r);
    take_copy(&r, h->random, sizeof h->random);
    return h->page_bytes <= SNAPSHOT_PAGE_BYTES_MAX ? SNAPSHOT_OK : SNAPSHOT_DAMAGED;
}

static enum snapshot_verdict read_head(const struct snapshot_source *source, struct chunk_head *h)
{
    return source->read(source->context, h->wire, sizeof h->wire) < sizeof h->wire ? SNAPSHOT_TRUNCATED : parse_head(h);
}

static bool is_next_of_snapshot(struct snapshot_cipher *c, const struct chunk_head *h)
{
    if (c->index == 0)
        memcpy(c->random, h->random, sizeof c->random);
    return h->index == c->index++ && memcmp(h->random, c->random, sizeof c->random) == 0 &&
           h->kind >= SNAPSHOT_ENTRIES && h->kind <= SNAPSHOT_THROTTLES && h->kind != SNAPSHOT_JOURNAL;
}

/* Decrypt a chunk into `page` with the secret that its head names. This is not done in place, because two secrets may
 * have the same id, and each must be tried. */
static enum snapshot_verdict decrypt(struct snapshot_cipher *c, const struct chunk_head *h,
                                     struct span sealed, uint8_t *page)
{
    enum snapshot_verdict verdict = SNAPSHOT_OTHER_SECRET;

    for (unsigned i = 0; i < c->seal->key_count; i++) {
        if (c->seal->keys[i].id != h->key_id)
            continue;
        if (xchacha_decrypt(&c->xchacha, (struct xchacha_nonce){c->keys[i], h->random, h->index},
                            span_of(h->wire, sizeof h->wire), SPAN_NONE, sealed, page))
            return SNAPSHOT_OK;
        verdict = SNAPSHOT_DAMAGED;
    }
    return verdict;
}

static enum snapshot_verdict read_page(struct snapshot_cipher *c, const struct chunk_head *h,
                                       const struct snapshot_source *source)
{
    size_t sealed_bytes = (size_t)h->page_bytes + XCHACHA_TAG_BYTES;
    enum snapshot_verdict verdict = SNAPSHOT_TRUNCATED;

    if (source->is_journal ? h->kind != SNAPSHOT_JOURNAL : !is_next_of_snapshot(c, h))
        return SNAPSHOT_DAMAGED;
    uint8_t *sealed = mem_alloc(sealed_bytes + h->page_bytes);
    if (!sealed)
        return SNAPSHOT_NO_MEMORY;
    uint8_t *page = sealed + sealed_bytes;
    if (source->read(source->context, sealed, sealed_bytes) == sealed_bytes)
        verdict = decrypt(c, h, span_of(sealed, sealed_bytes), page);
    struct snapshot_chunk chunk = {h->kind, h->wall_ms, span_of(page, h->page_bytes)};
    if (verdict == SNAPSHOT_OK && h->kind != SNAPSHOT_END && source->take &&
        !source->take(source->context, &chunk))
        verdict = SNAPSHOT_DAMAGED;
    mem_free(sealed);
    return verdict;
}

enum snapshot_verdict snapshot_read(const struct seal *seal, const struct snapshot_source *source)
{
    struct snapshot_cipher c;
    struct chunk_head h = {.kind = 0};
    enum snapshot_verdict verdict = snapshot_cipher_init(&c, seal) ? SNAPSHOT_OK : SNAPSHOT_NO_MEMORY;

    while (verdict == SNAPSHOT_OK && h.kind != SNAPSHOT_END) {
        verdict = read_head(source, &h);
        if (verdict == SNAPSHOT_OK)
            verdict = read_page(&c, &h, source);
    }
    snapshot_cipher_deinit(&c);
    if (verdict == SNAPSHOT_OK && source->read(source->context, h.wire, 1) > 0)
        return SNAPSHOT_DAMAGED;
    return verdict == SNAPSHOT_TRUNCATED && source->is_journal ? SNAPSHOT_OK : verdict;
}

enum snapshot_verdict snapshot_try_secrets(const struct seal *seal, struct span first, struct span last)
{
    struct chunk_head h;
    struct snapshot_cipher c;
    uint8_t no_page[1];

    if (first.bytes < SNAPSHOT_END_BYTES || last.bytes != SNAPSHOT_END_BYTES)
        return SNAPSHOT_DAMAGED;
    memcpy(h.wire, first.at, sizeof h.wire);
    enum snapshot_verdict verdict = parse_head(&h);
    if (verdict != SNAPSHOT_OK)
        return verdict;
    memcpy(h.wire, last.at, sizeof h.wire);
    if (parse_head(&h) != SNAPSHOT_OK || h.kind != SNAPSHOT_END)
        return SNAPSHOT_DAMAGED;
    verdict = SNAPSHOT_NO_MEMORY;
    if (snapshot_cipher_init(&c, seal))
        verdict = decrypt(&c, &h, span_of(last.at + sizeof h.wire, XCHACHA_TAG_BYTES), no_page);
    snapshot_cipher_deinit(&c);
    return verdict == SNAPSHOT_DAMAGED ? SNAPSHOT_OTHER_SECRET : verdict;       /* secrets may have the same id */
}
