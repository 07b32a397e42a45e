/* A handshake between two record layers, whose bytes may be changed on the way. For its test and its fuzzer. */
#ifndef PEERAGE_FUZZ_HANDSHAKE_H
#define PEERAGE_FUZZ_HANDSHAKE_H

#include <stdlib.h>

#include "core/protocol/record_layer.h"

#define SECRET_A "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define SECRET_B "100102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define HANDSHAKE_MS UINT64_C(1700000000000)

/* An end's setting of PEER_ENCRYPTION. An OLD end knows no key exchange. */
enum end_setting { END_FALSE, END_PREFER, END_TRUE, END_OLD_TRUE, END_SETTINGS };

struct handshake_end {
    struct seal seal;
    struct record_layer records;
    struct span key;            /* the key field of its greeting, unless that has a share */
};

struct handshake {
    struct handshake_end client, server;
    struct span flips;          /* XORed into challenge, HELLO and WELCOME, as one string */
    size_t bytes;               /* how many bytes of that string were sent so far */
};

static inline void handshake_end_init(struct handshake_end *e, enum end_setting setting, const char *secrets,
                                      bool is_server)
{
    uint8_t random[FRAME_RANDOM_BYTES] = {1, is_server}, scalar[EXCHANGE_BYTES] = {8, is_server};

    if (seal_init(&e->seal, span_text(secrets), span_text("x"), setting == END_FALSE ? FRAME_HMAC : FRAME_AEAD))
        abort();
    e->seal.accepts_clear = setting == END_PREFER;
    if (record_layer_init(&e->records, &e->seal, is_server ? 2 : 1, is_server, random) != 0)
        abort();
    if (setting != END_OLD_TRUE)
        exchange_arm(&e->records.exchange, scalar);
    if (setting == END_PREFER && is_server)
        e->records.mode = FRAME_HMAC;       /* the challenge that is easiest to lower */
}

/* Set up a client and a server that are in different steps of a rotation of the secret. */
static inline void handshake_init(struct handshake *h, enum end_setting client, enum end_setting server)
{
    *h = (struct handshake){.bytes = 0};
    handshake_end_init(&h->client, client, SECRET_A "," SECRET_B, false);
    handshake_end_init(&h->server, server, SECRET_B "," SECRET_A, true);
}

static inline void handshake_deinit(struct handshake *h)
{
    record_layer_deinit(&h->client.records);
    record_layer_deinit(&h->server.records);
}

static inline void handshake_flip(struct handshake *h, uint8_t *at, size_t bytes)
{
    for (size_t i = 0; i < bytes && h->bytes + i < h->flips.bytes; i++)
        at[i] ^= h->flips.at[h->bytes + i];
    h->bytes += bytes;
}

static inline enum verdict handshake_send(struct handshake *h, struct handshake_end *from, uint8_t kind)
{
    struct handshake_end *to = from == &h->client ? &h->server : &h->client;
    struct message m = {.kind = kind, .key = from->key};
    uint8_t head[HEAD_BYTES_MAX];
    size_t head_bytes, wire_bytes;
    int bytes = record_seal_head(&from->records, &m, NULL, HANDSHAKE_MS, head);

    if (bytes < 0)
        abort();
    if (kind == MESSAGE_HELLO || kind == MESSAGE_WELCOME)
        handshake_flip(h, head, (size_t)bytes);
    return record_open(&to->records, head, (size_t)bytes, HANDSHAKE_MS, &m, &head_bytes, &wire_bytes);
}

static inline enum verdict handshake_challenge(struct handshake *h)
{
    uint8_t challenge[RECORD_CHALLENGE_BYTES];

    record_challenge(&h->server.records, challenge);
    handshake_flip(h, challenge, sizeof challenge);
    return record_challenged(&h->client.records, challenge);
}

/* Run the whole handshake, and return the first verdict that is not OK, if there is one. */
static inline enum verdict handshake_run(struct handshake *h)
{
    enum verdict v = handshake_challenge(h);

    if (v == VERDICT_OK)
        v = handshake_send(h, &h->client, MESSAGE_HELLO);
    return v == VERDICT_OK ? handshake_send(h, &h->server, MESSAGE_WELCOME) : v;
}

static inline bool handshake_carries_requests(struct handshake *h)
{
    return handshake_send(h, &h->client, MESSAGE_ASK) == VERDICT_OK &&
           handshake_send(h, &h->server, MESSAGE_MISS) == VERDICT_OK;
}

/* Return whether this end has keys of its own for the connection, or has not accepted the other end. */
static inline bool handshake_end_is_safe(const struct handshake_end *e)
{
    return !e->records.proven || (e->records.mode == FRAME_AEAD && e->records.exchange.state == EXCHANGE_DONE);
}

#endif
