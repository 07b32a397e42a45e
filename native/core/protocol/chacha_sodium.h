/* ChaCha20-Poly1305 (RFC 8439, section 2.8) in parts, from libsodium's ChaCha20 and Poly1305.
 * libsodium's own AEAD takes only whole messages. xchacha.c uses this where OpenSSL lacks the cipher.
 *
 * For each message: begin, bind, run for each part, tag.
 */
#ifndef PEERAGE_PROTOCOL_CHACHA_SODIUM_H
#define PEERAGE_PROTOCOL_CHACHA_SODIUM_H

#include "core/base/base.h"

struct chacha_sodium;

/* Create a cipher. Returns NULL if memory is short. */
struct chacha_sodium *chacha_sodium_new(void);
/* Wipe and free a cipher. NULL is fine. */
void chacha_sodium_free(struct chacha_sodium *);

/* Begin a message with a key of 32 bytes and a nonce of 12, which are copied. A NULL key means the last one. */
void chacha_sodium_begin(struct chacha_sodium *, const uint8_t *key, const uint8_t *nonce, bool encrypt);
/* Authenticate the message's additional data, which is `a` followed by `b`. */
void chacha_sodium_bind(struct chacha_sodium *, struct span a, struct span b);
/* Encrypt or decrypt the next part of the message. `out` takes in.bytes, and may be the same as in.at. */
void chacha_sodium_run(struct chacha_sodium *, struct span in, uint8_t *out);
/* End the message, and write its authentication tag. */
void chacha_sodium_tag(struct chacha_sodium *, uint8_t out[16]);

#endif
