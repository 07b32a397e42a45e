/* Keys, heads and values (see seal.h). */
#include "core/protocol/seal.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <sodium.h>

#include "core/base/bytes.h"
#include "core/base/errors.h"
#include "core/base/memory.h"
#include "core/protocol/openssl_guard.h"
#include "core/protocol/xchacha.h"

#define SECRET_BYTES 32u

/* Frames carry the cipher's random and tag as they are. */
static_assert(FRAME_RANDOM_BYTES == XCHACHA_RANDOM_BYTES, "the random");
static_assert(SEAL_TAG_AEAD_BYTES == XCHACHA_TAG_BYTES, "the tag");

#define PLAIN_HASH_BYTES_MAX 1536u      /* up to this, OpenSSL's layers cost more than its speed gains */

struct seal_session {
    const struct seal *seal;
    const struct seal_key *keys;        /* the seal's, or `own_key` */
    unsigned key_count;
    struct seal_key own_key;
    struct xchacha cipher;              /* zeroed in the clear mode */
    /* Poly1305 for the clear mode: OpenSSL's, which is the fastest. NULL: it has none, as on a host in
     * FIPS mode, and libsodium's `plain_hash` takes its place. */
    EVP_MAC_CTX *hash;
    bool uses_plain_hash;               /* for this value */
    /* The last head, for the value behind it. */
    enum { NOTHING_DUE, VALUE_DUE, VALUE_BEGUN } stage;
    enum frame_mode value_mode;
    const struct seal_key *value_key;
    uint8_t value_random[FRAME_RANDOM_BYTES];
    uint64_t value_counter;
    size_t value_bytes;
    uint8_t value_bound[SEAL_TAG_AEAD_BYTES];   /* the end of the head's tag */
    uint8_t value_mask[DIGEST_BYTES];           /* clear mode: the same without the value's hash */
    crypto_onetimeauth_state plain_hash;
};

static bool read_secret(struct span hex, uint8_t out[SECRET_BYTES])
{
    size_t bytes;

    return hex.bytes == 2 * SECRET_BYTES &&
           sodium_hex2bin(out, SECRET_BYTES, (const char *)hex.at, hex.bytes, NULL, &bytes,
                          NULL) == 0 &&
           bytes == SECRET_BYTES;
}

static void derive(struct seal_key *k, const uint8_t secret[SECRET_BYTES])
{
    struct span from = span_of(secret, SECRET_BYTES);
    uint8_t hmac[HMAC_BYTES];

    hmac_derive(from, SPAN_NONE, span_text("peerage v1 hmac"), hmac, sizeof hmac);
    hmac_init(&k->hmac, span_of(hmac, sizeof hmac));
    hmac_derive(from, SPAN_NONE, span_text("peerage v1 aead"), k->aead, sizeof k->aead);
    hmac_derive(from, SPAN_NONE, span_text("peerage v1 redis"), k->redis, sizeof k->redis);
    hmac_derive(from, SPAN_NONE, span_text("peerage v1 hash"), k->hash, DIGEST_BYTES);
    hmac_derive(from, SPAN_NONE, span_text("peerage v1 id"), &k->id, sizeof k->id);
    mem_wipe(hmac, sizeof hmac);
}

const char *seal_init(struct seal *s, struct span secret, struct span label, enum frame_mode mode)
{
    uint8_t bytes[SECRET_BYTES], hash[crypto_generichash_BYTES_MAX];

    memset(s, 0, sizeof *s);
    s->mode = mode;
    crypto_generichash(hash, sizeof hash, label.at, label.bytes, NULL, 0);
    memcpy(s->label, hash, sizeof s->label);

    for (;;) {
        const uint8_t *comma = secret.bytes ? memchr(secret.at, ',', secret.bytes) : NULL;
        size_t chars = comma ? (size_t)(comma - secret.at) : secret.bytes;

        if (s->key_count == SECRETS_MAX || !read_secret(span_of(secret.at, chars), bytes)) {
            seal_deinit(s);
            mem_wipe(bytes, sizeof bytes);
            return "takes 64 hexadecimal characters, or two such secrets joined by a comma";
        }
        derive(&s->keys[s->key_count++], bytes);
        if (!comma)
            break;
        secret = span_of(comma + 1, secret.bytes - chars - 1);
    }
    mem_wipe(bytes, sizeof bytes);
    return NULL;
}

void seal_deinit(struct seal *s)
{
    mem_wipe(s, sizeof *s);
}

static EVP_MAC_CTX *new_hash(void)
{
    const struct openssl_guard *guard = openssl_enter();
    EVP_MAC *poly1305 = EVP_MAC_fetch(NULL, "POLY1305", NULL);
    EVP_MAC_CTX *hash = poly1305 ? EVP_MAC_CTX_new(poly1305) : NULL;

    EVP_MAC_free(poly1305);
    openssl_leave(guard);
    return hash;
}

struct seal_session *seal_session_new(const struct seal *seal)
{
    struct seal_session *s = mem_zalloc(sizeof *s);

    if (!s)
        return NULL;
    s->seal = seal;
    s->keys = seal->keys;
    s->key_count = seal->key_count;
    if (seal_mode_towards(seal, FRAME_HMAC) == FRAME_HMAC)
        s->hash = new_hash();
    if (seal->mode == FRAME_AEAD && !xchacha_init(&s->cipher)) {
        seal_session_free(s);
        return NULL;
    }
    return s;
}

void seal_session_free(struct seal_session *s)
{
    if (!s)
        return;
    xchacha_deinit(&s->cipher);
    EVP_MAC_CTX_free(s->hash);
    mem_wipe(s, sizeof *s);
    mem_free(s);
}

const struct seal_key *seal_session_key(const struct seal_session *s) { return s->keys; }
const struct seal_key *seal_session_opener(const struct seal_session *s) { return s->value_key; }

/* The cipher knows a key by its address, so it would not notice a second one here. */
void seal_session_rekey(struct seal_session *s, const uint8_t aead[32], uint8_t id)
{
    assert(s->keys != &s->own_key);
    memcpy(s->own_key.aead, aead, sizeof s->own_key.aead);
    s->own_key.id = id;
    s->keys = &s->own_key;
    s->key_count = 1;
}

static bool has_mode(const struct seal_session *s, enum frame_mode mode)
{
    return mode == (s->keys == &s->own_key ? FRAME_AEAD : seal_mode_towards(s->seal, mode));
}

static void expect_value(struct seal_session *s, const struct frame *f, const struct seal_key *key,
                         const uint8_t *head)
{
    s->stage = VALUE_DUE;
    s->value_mode = f->mode;
    s->value_key = key;
    memcpy(s->value_random, f->random, sizeof s->value_random);
    s->value_counter = f->counter + 1;
    s->value_bytes = f->value_bytes;
    memcpy(s->value_bound, head + f->head_bytes - SEAL_TAG_AEAD_BYTES, SEAL_TAG_AEAD_BYTES);
}

/* A value's part of the tag, in the clear mode.
 *
 * Poly1305 with a key that stays the same is a hash: without the key, nobody can find two values with
 * the same hash. But anybody who sees hashes can work out the key. So a hash is only sent as a sum with
 * bytes that nobody else knows, and that are used once: the second half of the head's HMAC. The first
 * half proves the head before the value has come. (Wegman and Carter, "New hash functions and their use
 * in authentication and set equality", 1981; Bernstein, "The Poly1305-AES message-authentication code",
 * 2005.) */

static bool begin_hash(struct seal_session *s, const struct seal_key *key, size_t bytes)
{
    s->uses_plain_hash = !s->hash || bytes <= PLAIN_HASH_BYTES_MAX;
    return s->uses_plain_hash ? crypto_onetimeauth_init(&s->plain_hash, key->hash) == 0
                              : EVP_MAC_init(s->hash, key->hash, sizeof key->hash, NULL);
}

static bool add_to_hash(struct seal_session *s, struct span part)
{
    return s->uses_plain_hash ? crypto_onetimeauth_update(&s->plain_hash, part.at, part.bytes) == 0
                              : EVP_MAC_update(s->hash, part.at, part.bytes);
}

static bool end_hash(struct seal_session *s, uint8_t hash[DIGEST_BYTES])
{
    size_t bytes;

    return s->uses_plain_hash ? crypto_onetimeauth_final(&s->plain_hash, hash) == 0
                              : EVP_MAC_final(s->hash, hash, &bytes, DIGEST_BYTES);
}

/* Little-endian numbers, modulo 2^128, like Poly1305's own. */
static void add_number(uint8_t to[DIGEST_BYTES], const uint8_t more[DIGEST_BYTES])
{
    unsigned sum = 0;

    for (size_t i = 0; i < DIGEST_BYTES; i++) {
        sum += (unsigned)to[i] + more[i];
        to[i] = (uint8_t)sum;
        sum >>= 8;
    }
}

/* Add the value's hash to the end of the head's tag. */
static int add_value(struct seal_session *s, const struct seal_key *key, struct blob *value,
                     uint8_t end[DIGEST_BYTES])
{
    uint8_t hash[DIGEST_BYTES];

    if (atomic_load_explicit(&value->digested, memory_order_acquire)) {
        memcpy(hash, value->digest, sizeof hash);
    } else {
        if (!begin_hash(s, key, value->bytes) || !add_to_hash(s, blob_span(value)) || !end_hash(s, hash))
            return ERR_NOMEM;
        blob_remember(value, hash);
    }
    add_number(end, hash);
    return 0;
}

/* Heads. */

int seal_head(struct seal_session *s, const struct frame *f, uint8_t *head, struct span bound,
              struct blob *value)
{
    const struct seal_key *key = &s->keys[0];
    size_t clear = f->head_bytes - seal_tag_bytes(f->mode);

    assert(has_mode(s, f->mode) && f->key_id == key->id);
    assert(f->head_bytes <= HEAD_BYTES_MAX && clear >= FRAME_FIXED_BYTES);
    s->stage = NOTHING_DUE;
    if (f->mode == FRAME_HMAC) {
        hmac_sign(&key->hmac, span_of(head, clear), bound, head + clear);
        return value ? add_value(s, key, value, head + f->head_bytes - DIGEST_BYTES) : 0;
    }
    struct xchacha_nonce nonce = {key->aead, f->random, f->counter};
    struct span fields = span_of(head + FRAME_FIXED_BYTES, clear - FRAME_FIXED_BYTES);
    if (!xchacha_encrypt(&s->cipher, nonce, span_of(head, FRAME_FIXED_BYTES), bound, fields,
                         head + FRAME_FIXED_BYTES))
        return ERR_NOMEM;
    expect_value(s, f, key, head);
    return 0;
}

static bool open_with(struct seal_session *s, const struct seal_key *key, const struct frame *f,
                      uint8_t *head, struct span bound)
{
    size_t clear = f->head_bytes - seal_tag_bytes(f->mode);
    uint8_t fields[HEAD_BYTES_MAX];

    if (f->mode == FRAME_HMAC) {
        uint8_t tag[HMAC_BYTES];
        hmac_sign(&key->hmac, span_of(head, clear), bound, tag);
        memcpy(s->value_mask, tag + sizeof tag - DIGEST_BYTES, DIGEST_BYTES);
        return seal_equal(tag, head + clear, f->value_bytes ? sizeof tag - DIGEST_BYTES : sizeof tag);
    }
    /* Decrypt into another buffer: if it fails, the next key needs the bytes as they came. */
    struct xchacha_nonce nonce = {key->aead, f->random, f->counter};
    struct span sealed = span_of(head + FRAME_FIXED_BYTES, f->head_bytes - FRAME_FIXED_BYTES);
    if (!xchacha_decrypt(&s->cipher, nonce, span_of(head, FRAME_FIXED_BYTES), bound, sealed,
                         fields))
        return false;
    memcpy(head + FRAME_FIXED_BYTES, fields, clear - FRAME_FIXED_BYTES);
    return true;
}

enum verdict seal_open_head(struct seal_session *s, const struct frame *f, uint8_t *head,
                            struct span bound)
{
    s->stage = NOTHING_DUE;
    if (!has_mode(s, f->mode) || f->head_bytes > HEAD_BYTES_MAX ||
        f->head_bytes < FRAME_FIXED_BYTES + seal_tag_bytes(f->mode))
        return VERDICT_TAG;
    for (unsigned i = 0; i < s->key_count; i++) {
        const struct seal_key *key = &s->keys[i];
        if (key->id == f->key_id && open_with(s, key, f, head, bound)) {
            expect_value(s, f, key, head);
            return VERDICT_OK;
        }
    }
    return VERDICT_TAG;
}

/* Values, in parts. */

/* The next part of the value. A nonce is used once, so a failed value is not tried again. */
static bool run_value(struct seal_session *s, struct span in, uint8_t *out, bool encrypt)
{
    bool begun = s->stage == VALUE_BEGUN;

    if (s->stage == VALUE_DUE) {
        struct xchacha_nonce nonce = {s->value_key->aead, s->value_random, s->value_counter};
        begun = xchacha_begin(&s->cipher, nonce, span_of(s->value_bound, sizeof s->value_bound),
                              SPAN_NONE, encrypt);
    }
    s->stage = begun && xchacha_run(&s->cipher, in, out) ? VALUE_BEGUN : NOTHING_DUE;
    return s->stage == VALUE_BEGUN;
}

static bool end_value(struct seal_session *s)
{
    bool begun = s->stage == VALUE_BEGUN;

    s->stage = NOTHING_DUE;
    return begun;
}

int seal_part(struct seal_session *s, struct span in, uint8_t *out)
{
    assert(s->stage != NOTHING_DUE && in.bytes <= FRAME_BYTES_MAX);
    return run_value(s, in, out, true) ? 0 : ERR_NOMEM;
}

int seal_end(struct seal_session *s, uint8_t tag[SEAL_TAG_AEAD_BYTES])
{
    return end_value(s) && xchacha_tag(&s->cipher, tag) ? 0 : ERR_NOMEM;
}

void seal_open_part(struct seal_session *s, uint8_t *at, size_t bytes)
{
    assert(bytes <= FRAME_BYTES_MAX);
    /* The end tells if a part has failed. */
    if (s->value_mode == FRAME_AEAD)
        (void)run_value(s, span_of(at, bytes), at, false);
    else if (s->stage == VALUE_BEGUN || (s->stage == VALUE_DUE && begin_hash(s, s->value_key, s->value_bytes)))
        s->stage = add_to_hash(s, span_of(at, bytes)) ? VALUE_BEGUN : NOTHING_DUE;
}

enum verdict seal_open_end(struct seal_session *s, const uint8_t tag[SEAL_TAG_AEAD_BYTES])
{
    uint8_t hash[DIGEST_BYTES];

    if (!end_value(s))
        return VERDICT_VALUE;
    if (s->value_mode == FRAME_AEAD)
        return xchacha_verify(&s->cipher, tag) ? VERDICT_OK : VERDICT_VALUE;
    if (!end_hash(s, hash))
        return VERDICT_VALUE;
    add_number(hash, s->value_mask);
    return seal_equal(hash, s->value_bound, sizeof hash) ? VERDICT_OK : VERDICT_VALUE;
}

bool seal_equal(const void *a, const void *b, size_t bytes)
{
    return CRYPTO_memcmp(a, b, bytes) == 0;
}

#define REST_VERSION 1u

void seal_rest(const struct seal *s, struct span name, const uint8_t nonce[24], struct span in,
               uint8_t *out)
{
    out[0] = REST_VERSION;
    memcpy(out + 1, nonce, SEAL_REST_FRONT_BYTES - 1);
    crypto_aead_xchacha20poly1305_ietf_encrypt(out + SEAL_REST_FRONT_BYTES, NULL, in.at, in.bytes,
                                               name.at, name.bytes, NULL, nonce, s->keys[0].redis);
}

long seal_rest_open(const struct seal *s, struct span name, struct span in, uint8_t *out)
{
    if (in.bytes < SEAL_REST_BYTES || in.bytes > FRAME_BYTES_MAX + SEAL_REST_BYTES ||
        in.at[0] != REST_VERSION)
        return -1;
    for (unsigned i = 0; i < s->key_count; i++) {
        if (crypto_aead_xchacha20poly1305_ietf_decrypt(
                out, NULL, NULL, in.at + SEAL_REST_FRONT_BYTES, in.bytes - SEAL_REST_FRONT_BYTES,
                name.at, name.bytes, in.at + 1, s->keys[i].redis) == 0)
            return (long)(in.bytes - SEAL_REST_BYTES);
    }
    return -1;
}
