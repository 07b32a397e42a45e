/* The keys of one connection (see exchange.h). */
#include "core/protocol/exchange.h"

#include <sodium.h>

#include "core/base/memory.h"
#include "core/protocol/hmac.h"

static_assert(EXCHANGE_BYTES == crypto_scalarmult_curve25519_BYTES, "a share");

/* This does no arithmetic yet, so a client without the secret costs a server none. */
void exchange_arm(struct exchange *x, const uint8_t scalar[EXCHANGE_BYTES])
{
    assert(x->state == EXCHANGE_NONE);
    memcpy(x->scalar, scalar, sizeof x->scalar);
    x->state = EXCHANGE_ARMED;
}

void exchange_offer(struct exchange *x)
{
    assert(x->state == EXCHANGE_ARMED);
    crypto_scalarmult_curve25519_base(x->share, x->scalar);
    x->state = EXCHANGE_OFFERED;
}

bool exchange_agree(struct exchange *x, struct span peer_share, struct span salt)
{
    enum { RESULT, CLIENT_SHARE, SERVER_SHARE, PARTS };
    uint8_t input[PARTS][EXCHANGE_BYTES];
    bool is_server = x->state == EXCHANGE_ARMED;

    assert(is_server || x->state == EXCHANGE_OFFERED);
    /* libsodium refuses a result of zero. */
    if (peer_share.bytes != EXCHANGE_BYTES || crypto_scalarmult_curve25519(input[RESULT], x->scalar, peer_share.at) != 0)
        return false;
    if (is_server)
        crypto_scalarmult_curve25519_base(x->share, x->scalar);
    memcpy(input[CLIENT_SHARE], is_server ? peer_share.at : x->share, EXCHANGE_BYTES);
    memcpy(input[SERVER_SHARE], is_server ? x->share : peer_share.at, EXCHANGE_BYTES);
    hmac_derive(span_of(input, sizeof input), salt, span_text("peerage v1 exchange"), (uint8_t *)x->keys, sizeof x->keys);
    mem_wipe(input, sizeof input);
    mem_wipe(x->scalar, sizeof x->scalar);
    x->state = EXCHANGE_AGREED;
    return true;
}

void exchange_end(struct exchange *x, enum exchange_state state)
{
    mem_wipe(x, sizeof *x);
    x->state = state;
}
