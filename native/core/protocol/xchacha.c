/* XChaCha20-Poly1305 (see xchacha.h). */
#include "core/protocol/xchacha.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <sodium.h>

#include "core/base/bytes.h"
#include "core/base/memory.h"
#include "core/protocol/chacha_sodium.h"
#include "core/protocol/openssl_guard.h"

#define NARROW_BYTES 256u       /* libsodium takes AVX2 from twice as many on */

bool xchacha_init(struct xchacha *x)
{
    memset(x, 0, sizeof *x);
    const struct openssl_guard *guard = openssl_enter();
    ERR_set_mark();             /* the application shares this thread's queue of errors */
    x->cipher = EVP_CIPHER_CTX_new();
    if (!x->cipher || !EVP_CipherInit_ex(x->cipher, EVP_chacha20_poly1305(), NULL, NULL, NULL, 1)) {
        EVP_CIPHER_CTX_free(x->cipher);
        x->cipher = NULL;
        x->fallback = chacha_sodium_new();
    }
    ERR_pop_to_mark();
    openssl_leave(guard);
    return x->cipher || x->fallback;
}

bool xchacha_init_short(struct xchacha *x)
{
    *x = (struct xchacha){.fallback = chacha_sodium_new(), .part_bytes = NARROW_BYTES};
    return x->fallback;
}

void xchacha_deinit(struct xchacha *x)
{
    EVP_CIPHER_CTX_free(x->cipher);     /* wipes its own key */
    chacha_sodium_free(x->fallback);
    memset(x, 0, sizeof *x);
}

/* `subkey` NULL: the last one. */
static bool start(struct xchacha *x, const uint8_t *subkey, const uint8_t *nonce, bool encrypt)
{
    if (x->cipher)
        return EVP_CipherInit_ex(x->cipher, NULL, NULL, subkey, nonce, encrypt);
    chacha_sodium_begin(x->fallback, subkey, nonce, encrypt);
    return true;
}

static bool aim(struct xchacha *x, struct xchacha_nonce n, bool encrypt)
{
    uint8_t nonce[12], subkey[32];
    struct writer w = writer_of(nonce, sizeof nonce);

    put_u32(&w, 0);
    put_u64(&w, n.counter);
    if (x->key == n.key && memcmp(x->random, n.random, sizeof x->random) == 0)
        return start(x, NULL, nonce, encrypt);

    x->key = NULL;
    crypto_core_hchacha20(subkey, n.random, n.key, NULL);
    bool ok = start(x, subkey, nonce, encrypt);
    mem_wipe(subkey, sizeof subkey);
    if (ok) {
        x->key = n.key;
        memcpy(x->random, n.random, sizeof x->random);
    }
    return ok;
}

static bool bind(struct xchacha *x, struct span s)
{
    int n;
    return s.bytes == 0 || EVP_CipherUpdate(x->cipher, NULL, &n, s.at, (int)s.bytes);
}

bool xchacha_begin(struct xchacha *x, struct xchacha_nonce n, struct span a, struct span b,
                   bool encrypt)
{
    if (!aim(x, n, encrypt))
        return false;
    if (x->cipher)
        return bind(x, a) && bind(x, b);
    chacha_sodium_bind(x->fallback, a, b);
    return true;
}

bool xchacha_run(struct xchacha *x, struct span in, uint8_t *out)
{
    int n;

    if (x->cipher)
        return in.bytes == 0 || EVP_CipherUpdate(x->cipher, out, &n, in.at, (int)in.bytes);
    for (size_t at = 0, bytes; at < in.bytes; at += bytes) {
        bytes = x->part_bytes ? min_size(x->part_bytes, in.bytes - at) : in.bytes;
        chacha_sodium_run(x->fallback, span_of(in.at + at, bytes), out + at);
    }
    return true;
}

static bool finish(struct xchacha *x)
{
    uint8_t nothing[1];
    int n;
    return EVP_CipherFinal_ex(x->cipher, nothing, &n);
}

bool xchacha_tag(struct xchacha *x, uint8_t out[XCHACHA_TAG_BYTES])
{
    if (x->cipher)
        return finish(x) && EVP_CIPHER_CTX_ctrl(x->cipher, EVP_CTRL_AEAD_GET_TAG, XCHACHA_TAG_BYTES, out);
    chacha_sodium_tag(x->fallback, out);
    return true;
}

bool xchacha_verify(struct xchacha *x, const uint8_t tag[XCHACHA_TAG_BYTES])
{
    uint8_t copy[XCHACHA_TAG_BYTES];

    if (x->fallback) {
        chacha_sodium_tag(x->fallback, copy);
        bool matches = crypto_verify_16(copy, tag) == 0;
        mem_wipe(copy, sizeof copy);
        return matches;
    }
    memcpy(copy, tag, sizeof copy);
    return EVP_CIPHER_CTX_ctrl(x->cipher, EVP_CTRL_AEAD_SET_TAG, sizeof copy, copy) && finish(x);
}

bool xchacha_encrypt(struct xchacha *x, struct xchacha_nonce n, struct span a, struct span b,
                     struct span in, uint8_t *out)
{
    return xchacha_begin(x, n, a, b, true) && xchacha_run(x, in, out) &&
           xchacha_tag(x, out + in.bytes);
}

bool xchacha_decrypt(struct xchacha *x, struct xchacha_nonce n, struct span a, struct span b,
                     struct span in, uint8_t *out)
{
    if (in.bytes < XCHACHA_TAG_BYTES)
        return false;
    in.bytes -= XCHACHA_TAG_BYTES;
    return xchacha_begin(x, n, a, b, false) && xchacha_run(x, in, out) &&
           xchacha_verify(x, in.at + in.bytes);
}
