/* ChaCha20-Poly1305 (RFC 8439, section 2.8) in parts, from libsodium's ChaCha20 and Poly1305.
 * libsodium's own AEAD takes only whole messages. xchacha.c uses this where OpenSSL lacks the cipher.
 *
 * For each message: begin, bind, run for each part, tag.
 */
#ifndef PEERAGE_PROTOCOL_CHACHA_SODIUM_H
#define PEERAGE_PROTOCOL_CHACHA_SODIUM_H

#include "core/base/base.h"

struct chacha_sodium;

struct chacha_sodium *chacha_sodium_new(void);      /* NULL: out of memory */
void chacha_sodium_free(struct chacha_sodium *);    /* wipes; NULL is fine */

/* A key of 32 bytes, or NULL for the last one, and a nonce of 12. Copies both. */
void chacha_sodium_begin(struct chacha_sodium *, const uint8_t *key, const uint8_t *nonce, bool encrypt);
/* The additional data: `a` and `b` as one string. */
void chacha_sodium_bind(struct chacha_sodium *, struct span a, struct span b);
/* `out` takes in.bytes and may be in.at. */
void chacha_sodium_run(struct chacha_sodium *, struct span in, uint8_t *out);
void chacha_sodium_tag(struct chacha_sodium *, uint8_t out[16]);

#endif
