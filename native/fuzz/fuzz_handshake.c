/* Fuzzes a whole handshake. The first byte has the settings of the client (bits 0-1) and of the server (bits 2-3).
 * The rest is XORed into the bytes on the wire. With bit 4 it is instead the share of an end that knows the secret,
 * but not the exchange. */
#include <sodium.h>

#include "fuzz/handshake.h"

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes);

static void require(bool condition)
{
    if (!condition)
        abort();
}

static bool exchanges(enum end_setting setting) { return setting == END_PREFER || setting == END_TRUE; }

static void check_end(const struct handshake_end *e, enum end_setting own, enum end_setting peer)
{
    if (exchanges(own) && (exchanges(peer) || (peer == END_OLD_TRUE && e->key.bytes)))
        require(handshake_end_is_safe(e));
    if (e->records.proven) {
        require((e->records.mode == FRAME_HMAC) == (own == END_FALSE || peer == END_FALSE));
        require(own < END_TRUE || peer != END_FALSE);
        require(sodium_is_zero(e->records.exchange.scalar, EXCHANGE_BYTES));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes)
{
    struct handshake h;

    if (bytes == 0 || sodium_init() < 0)
        return 0;
    enum end_setting client = in[0] & 3u, server = in[0] >> 2 & 3u;
    struct span rest = span_of(in + 1, min_size(bytes - 1, KEY_BYTES_MAX));
    handshake_init(&h, client, server);
    if (in[0] & 16)
        h.client.key = h.server.key = rest;
    else
        h.flips = rest;
    enum verdict v = handshake_run(&h);
    check_end(&h.client, client, server);
    check_end(&h.server, server, client);
    if (v == VERDICT_OK && !h.client.key.bytes)
        require(handshake_carries_requests(&h));
    handshake_deinit(&h);
    return 0;
}
