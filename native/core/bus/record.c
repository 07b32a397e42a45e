/* Records on the wire and in memory (see record.h). */
#include "core/bus/record.h"

#include "core/base/bytes.h"
#include "core/base/memory.h"

static size_t value_bytes_max(unsigned kind)
{
    return kind == RECORD_EVENT ? BUS_LARGE_BYTES_MAX : BUS_MESSAGE_BYTES_MAX;
}

static void write_record(struct record *r, struct span topic, struct span value)
{
    struct writer w = writer_of(r->wire, r->bytes);

    put_u8(&w, r->kind);
    put_u8(&w, r->type);
    put_u16(&w, (uint16_t)topic.bytes);
    put_u32(&w, (uint32_t)value.bytes);
    put_u64(&w, r->number);
    r->topic = span_of(w.at, topic.bytes);
    put_span(&w, topic);
    r->value = span_of(w.at, value.bytes);
    put_span(&w, value);
    assert(!w.failed && w.at == w.end);
}

struct record *record_new(struct record_pool *pool, enum record_kind kind, uint64_t number,
                          struct span topic, uint8_t type, struct span value)
{
    size_t bytes = RECORD_HEAD_BYTES + topic.bytes + value.bytes;
    struct record *r = mem_alloc(sizeof *r + bytes);

    assert(topic.bytes <= KEY_BYTES_MAX && value.bytes <= value_bytes_max(kind));
    if (!r)
        return NULL;
    *r = (struct record){.pool = pool, .refs = 1, .kind = (uint8_t)kind, .type = type,
                         .number = number, .bytes = bytes};
    write_record(r, topic, value);
    pool->bytes += sizeof *r + bytes;
    pool->had_large |= value.bytes > BUS_MESSAGE_BYTES_MAX;
    return r;
}

void record_set_number(struct record *r, uint64_t number)
{
    struct writer w = writer_of(r->wire + RECORD_HEAD_BYTES - 8, 8);

    r->number = number;
    put_u64(&w, number);
}

void record_unref(struct record *r)
{
    if (!r || --r->refs)
        return;
    r->pool->bytes -= sizeof *r + r->bytes;
    if (r->object)
        r->pool->release(r->object);
    mem_free(r);
}

bool record_read(struct reader *from, struct record *out)
{
    *out = (struct record){.kind = take_u8(from), .type = take_u8(from)};
    size_t topic_bytes = take_u16(from), value_bytes = take_u32(from);

    out->number = take_u64(from);
    if (topic_bytes > KEY_BYTES_MAX || value_bytes > value_bytes_max(out->kind))
        return false;
    out->topic = take_span(from, topic_bytes);
    out->value = take_span(from, value_bytes);
    return !from->failed;
}
