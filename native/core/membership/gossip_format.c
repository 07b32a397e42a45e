/* Payloads to bytes and back. */
#include "core/membership/gossip_format.h"

enum { BITS_STATE = 3, BITS_V6 = 4, BITS_DISPUTED = 8, BITS_ACCUSERS_SHIFT = 4, BITS_ZONE = 128 };

/* The fields of a head behind the sender's address, in this order. */
enum { SEQUENCE = 1, TABLE = 2, TARGET = 4, TOKEN = 8, COMPLETE = 16 };
static const uint8_t fields_of[UINT8_MAX + 1] = {
    [SWIM_PING] = SEQUENCE | TABLE,
    [SWIM_ACK] = SEQUENCE | TABLE,
    [SWIM_PING_REQ] = SEQUENCE | TARGET,
    [SWIM_REACHED] = SEQUENCE,
    [SWIM_NACK] = SEQUENCE,
    [SWIM_JOIN] = TABLE,
    [SWIM_CHALLENGE] = TOKEN,
    [SWIM_PROOF] = TOKEN,
    [SWIM_WELCOME] = COMPLETE,
};

static void put_ip(struct writer *w, const struct addr *a)
{
    put_span(w, addr_is_v4(a) ? span_of(a->ip + 12, 4) : span_of(a->ip, 16));
}

static void take_ip(struct reader *r, struct addr *a, size_t bytes)
{
    static const uint8_t v4_mapped[12] = {[10] = 0xff, [11] = 0xff};
    r->failed |= bytes != 4 && bytes != 16;
    if (bytes == 4)
        memcpy(a->ip, v4_mapped, sizeof v4_mapped);
    take_copy(r, a->ip + 16 - (bytes == 4 ? 4 : 16), bytes == 4 ? 4 : 16);
}

static void put_sized_addr(struct writer *w, const struct addr *a)
{
    put_u8(w, addr_is_v4(a) ? 6 : 18);
    put_ip(w, a);
    put_u16(w, a->port);
}

static void take_sized_addr(struct reader *r, struct addr *a)
{
    take_ip(r, a, take_u8(r) - 2u);
    a->port = take_u16(r);
}

void swim_message_put(struct writer *w, const struct swim_message *m)
{
    put_u8(w, SWIM_WIRE_VERSION);
    put_u8(w, m->kind);
    uint8_t *bytes = w->at;
    put_u8(w, 0);
    put_sized_addr(w, &m->sender);
    uint8_t fields = fields_of[m->kind];
    if (fields & SEQUENCE)
        put_u32(w, m->sequence);
    if (fields & TABLE) {
        put_u32(w, m->live);
        put_u64(w, m->digest);
    }
    if (fields & TARGET) {
        put_u64(w, m->target_id);
        put_sized_addr(w, &m->target);
    }
    if (fields & TOKEN)
        put_u64(w, m->token);
    if (fields & COMPLETE)
        put_u8(w, m->complete);
    if (!w->failed)
        *bytes = (uint8_t)(w->at - bytes - 1);
}

enum swim_verdict swim_message_take(struct span payload, struct swim_message *m)
{
    struct reader r = reader_of(payload);
    memset(m, 0, sizeof *m);
    m->version = take_u8(&r);
    m->kind = take_u8(&r);
    struct span head = take_span(&r, take_u8(&r));
    if (r.failed || m->version == 0)
        return SWIM_MALFORMED;
    m->updates = span_of(r.at, reader_left(&r));
    struct reader h = reader_of(head);
    take_sized_addr(&h, &m->sender);
    uint8_t fields = fields_of[m->kind];
    if (fields & SEQUENCE)
        m->sequence = take_u32(&h);
    if (fields & TABLE) {
        m->live = take_u32(&h);
        m->digest = take_u64(&h);
    }
    if (fields & TARGET) {
        m->target_id = take_u64(&h);
        take_sized_addr(&h, &m->target);
    }
    if (fields & TOKEN)
        m->token = take_u64(&h);
    if (fields & COMPLETE)
        m->complete = take_u8(&h) != 0;
    if (h.failed || m->sender.port == 0)
        return SWIM_MALFORMED;
    if (m->kind < SWIM_PING || m->kind >= SWIM_MESSAGE_KINDS)
        return SWIM_UNKNOWN_KIND;
    return reader_left(&h) > 0 && m->version == SWIM_WIRE_VERSION ? SWIM_MALFORMED : SWIM_OK;
}

bool member_update_put(struct writer *out, const struct member_update *u)
{
    uint8_t buffer[UPDATE_BYTES_MAX];
    struct writer w = writer_of(buffer, sizeof buffer);
    uint8_t accusers = u->m.state == SWIM_SUSPECT ? u->accuser_count : 0;
    put_u8(&w, (uint8_t)(u->m.state | (addr_is_v4(&u->m.addr) ? 0 : BITS_V6)
                         | (u->disputed ? BITS_DISPUTED : 0) | (u->m.zone ? BITS_ZONE : 0)
                         | (unsigned)accusers << BITS_ACCUSERS_SHIFT));
    put_ip(&w, &u->m.addr);
    put_u16(&w, u->m.addr.port);
    put_u64(&w, u->m.node_id);
    put_u64(&w, u->m.started_ms);
    put_u64(&w, u->m.version);
    put_u8(&w, (uint8_t)u->m.flags);
    put_u8(&w, u->m.speaks_min);
    put_u8(&w, u->m.speaks_max);
    if (u->m.state >= SWIM_DEAD)
        put_u32(&w, u->age_s);
    for (uint8_t k = 0; k < accusers; k++) {
        put_u8(&w, addr_is_v4(&u->accusers[k]) ? 4 : 16);
        put_ip(&w, &u->accusers[k]);
    }
    if (u->m.zone)
        put_u32(&w, u->m.zone);
    if (u->m.flags & SWIM_OVERSTAYS)
        put_u8(&w, SWIM_OVERSTAYS >> 8);
    assert(!w.failed);
    if (writer_room(out) < writer_bytes(&w) + 1)
        return false;
    put_u8(out, (uint8_t)writer_bytes(&w));
    put_span(out, span_of(buffer, writer_bytes(&w)));
    return true;
}

bool member_update_take(struct reader *r, struct member_update *u)
{
    if (reader_left(r) == 0)
        return false;
    uint8_t bytes = take_u8(r);
    if (bytes == 0)
        return false;
    struct reader in = reader_of(take_span(r, bytes));
    if (r->failed)
        return false;
    memset(u, 0, sizeof *u);
    uint8_t bits = take_u8(&in);
    u->m.state = bits & BITS_STATE;
    u->disputed = (bits & BITS_DISPUTED) != 0;
    take_ip(&in, &u->m.addr, bits & BITS_V6 ? 16 : 4);
    u->m.addr.port = take_u16(&in);
    u->m.node_id = take_u64(&in);
    u->m.started_ms = take_u64(&in);
    u->m.version = take_u64(&in);
    u->m.flags = take_u8(&in);
    u->m.speaks_min = take_u8(&in);
    u->m.speaks_max = take_u8(&in);
    if (u->m.state >= SWIM_DEAD)
        u->age_s = take_u32(&in);
    uint8_t accusers = (bits >> BITS_ACCUSERS_SHIFT) & 7;
    for (uint8_t k = 0; k < accusers && !in.failed; k++) {
        struct addr host = {.port = 0};
        take_ip(&in, &host, take_u8(&in));
        if (u->accuser_count < ACCUSERS_MAX)
            u->accusers[u->accuser_count++] = host;
    }
    if (bits & BITS_ZONE)
        u->m.zone = take_u32(&in);
    if (reader_left(&in) && take_u8(&in) & SWIM_OVERSTAYS >> 8)
        u->m.flags |= SWIM_OVERSTAYS;
    if (in.failed || u->m.addr.port == 0 || u->m.node_id == 0
        || (u->m.state == SWIM_SUSPECT && u->accuser_count == 0)) {
        r->failed = true;
        return false;
    }
    return true;
}
