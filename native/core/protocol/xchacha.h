/* XChaCha20-Poly1305 (draft-irtf-cfrg-xchacha-03) with a nonce of 16 random bytes and a
 * big-endian 64-bit counter.
 *
 * libsodium's HChaCha20 makes a subkey of key and random, once for each connection. OpenSSL's
 * ChaCha20-Poly1305 (RFC 8439) does the rest, with the nonce 00000000 || counter. The bytes are the
 * same as from libsodium's own AEAD, which takes three times as long at 56 KB (`make bench`).
 *
 * In FIPS mode OpenSSL has no such cipher. Then libsodium does all of it (chacha_sodium.h).
 */
#ifndef PEERAGE_PROTOCOL_XCHACHA_H
#define PEERAGE_PROTOCOL_XCHACHA_H

#include "core/base/base.h"

#define XCHACHA_RANDOM_BYTES 16u
#define XCHACHA_TAG_BYTES 16u

struct xchacha {
    struct evp_cipher_ctx_st *cipher;
    struct chacha_sodium *fallback;         /* instead of `cipher` */
    size_t part_bytes;                      /* `fallback` gets so many at once; 0: all */
    const uint8_t *key;                     /* `cipher` has the subkey of these; NULL: none */
    uint8_t random[XCHACHA_RANDOM_BYTES];
};

/* `key` must live as long as the struct xchacha, which recognises it by its address. */
struct xchacha_nonce {
    const uint8_t *key;
    const uint8_t *random;
    uint64_t counter;
};

/* False: out of memory. */
bool xchacha_init(struct xchacha *);
/* For short texts that come one at a time. It avoids wide vectors, which some CPUs take over 10 us to power up.
 * The benchmark's row `journal_set` depends on this. */
#define XCHACHA_SHORT_BYTES_MAX 4096u
bool xchacha_init_short(struct xchacha *);
void xchacha_deinit(struct xchacha *);      /* wipes; fine after a failed init */

/* In parts: begin, run for each part, then tag or verify. `out` takes in.bytes and may be in.at.
 * The tag also covers `a` and `b`, as one string. False: out of memory, or, from xchacha_verify, a
 * wrong tag: don't use what was decrypted. */
bool xchacha_begin(struct xchacha *, struct xchacha_nonce, struct span a, struct span b,
                   bool encrypt);
bool xchacha_run(struct xchacha *, struct span in, uint8_t *out);
bool xchacha_tag(struct xchacha *, uint8_t out[XCHACHA_TAG_BYTES]);             /* encrypting */
bool xchacha_verify(struct xchacha *, const uint8_t tag[XCHACHA_TAG_BYTES]);    /* decrypting */

/* All at once: `out` takes in.bytes + XCHACHA_TAG_BYTES and may be in.at. */
bool xchacha_encrypt(struct xchacha *, struct xchacha_nonce, struct span a, struct span b,
                     struct span in, uint8_t *out);

/* `in` ends with the tag; `out` takes in.bytes - XCHACHA_TAG_BYTES and may be in.at.
 * False: it does not verify; don't use `out`. */
bool xchacha_decrypt(struct xchacha *, struct xchacha_nonce, struct span a, struct span b,
                     struct span in, uint8_t *out);

#endif
