/* ChaCha20-Poly1305 in parts, built from libsodium's primitives (see chacha_sodium.h). */
#include "core/protocol/chacha_sodium.h"

#include <sodium.h>

#include "core/base/memory.h"

#define BLOCK_BYTES 64u         /* a block of ChaCha20; block 0 keys Poly1305, and the text begins at block 1 */
#define PAD_BYTES 16u

struct chacha_sodium {
    crypto_onetimeauth_poly1305_state mac;
    uint8_t key[crypto_stream_chacha20_ietf_KEYBYTES], nonce[crypto_stream_chacha20_ietf_NONCEBYTES];
    uint64_t bound_bytes, text_bytes;
    bool encrypts;
};

struct chacha_sodium *chacha_sodium_new(void) { return mem_zalloc(sizeof(struct chacha_sodium)); }

void chacha_sodium_free(struct chacha_sodium *c)
{
    if (c)
        mem_wipe(c, sizeof *c);
    mem_free(c);
}

void chacha_sodium_begin(struct chacha_sodium *c, const uint8_t *key, const uint8_t *nonce, bool encrypt)
{
    uint8_t mac_key[crypto_onetimeauth_poly1305_KEYBYTES];

    if (key)
        memcpy(c->key, key, sizeof c->key);
    memcpy(c->nonce, nonce, sizeof c->nonce);
    c->text_bytes = 0;
    c->encrypts = encrypt;
    crypto_stream_chacha20_ietf(mac_key, sizeof mac_key, c->nonce, c->key);
    crypto_onetimeauth_poly1305_init(&c->mac, mac_key);
    mem_wipe(mac_key, sizeof mac_key);
}

static void authenticate(struct chacha_sodium *c, struct span s)
{
    if (s.bytes)
        crypto_onetimeauth_poly1305_update(&c->mac, s.at, s.bytes);
}

static void pad(struct chacha_sodium *c, uint64_t bytes)
{
    static const uint8_t zeros[PAD_BYTES];

    authenticate(c, span_of(zeros, (PAD_BYTES - bytes % PAD_BYTES) % PAD_BYTES));
}

void chacha_sodium_bind(struct chacha_sodium *c, struct span a, struct span b)
{
    c->bound_bytes = (uint64_t)a.bytes + b.bytes;
    authenticate(c, a);
    authenticate(c, b);
    pad(c, c->bound_bytes);
}

/* XOR `in` with the key stream, from the start of the block that the text has reached. */
static void apply_stream(const struct chacha_sodium *c, struct span in, uint8_t *out)
{
    uint32_t block = (uint32_t)(1 + c->text_bytes / BLOCK_BYTES);

    crypto_stream_chacha20_ietf_xor_ic(out, in.at, in.bytes, c->nonce, block, c->key);
}

/* Process the bytes that complete a block, if the last part has ended within one. Returns how many bytes of `in` that
 * took. */
static size_t finish_block(struct chacha_sodium *c, struct span in, uint8_t *out)
{
    size_t used = c->text_bytes % BLOCK_BYTES, bytes = min_size(in.bytes, BLOCK_BYTES - used);
    uint8_t block[BLOCK_BYTES] = {0};

    if (!used)
        return 0;
    memcpy(block + used, in.at, bytes);
    apply_stream(c, span_of(block, sizeof block), block);
    memcpy(out, block + used, bytes);
    mem_wipe(block, sizeof block);
    c->text_bytes += bytes;
    return bytes;
}

void chacha_sodium_run(struct chacha_sodium *c, struct span in, uint8_t *out)
{
    if (!in.bytes)
        return;
    if (!c->encrypts)
        authenticate(c, in);
    size_t done = finish_block(c, in, out);
    apply_stream(c, span_of(in.at + done, in.bytes - done), out + done);
    c->text_bytes += in.bytes - done;
    if (c->encrypts)
        authenticate(c, span_of(out, in.bytes));
}

void chacha_sodium_tag(struct chacha_sodium *c, uint8_t out[16])
{
    uint8_t lengths[16];        /* little-endian */

    for (unsigned i = 0; i < 8; i++) {
        lengths[i] = (uint8_t)(c->bound_bytes >> 8 * i);
        lengths[8 + i] = (uint8_t)(c->text_bytes >> 8 * i);
    }
    pad(c, c->text_bytes);
    authenticate(c, span_of(lengths, sizeof lengths));
    crypto_onetimeauth_poly1305_final(&c->mac, out);
}
