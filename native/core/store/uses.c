/* Encodes and decodes the header of a dependent result (see uses.h). */
#include "core/store/uses.h"

bool uses_decode(struct span value, struct uses *out)
{
    struct reader in = reader_of(value);
    unsigned tag = take_u8(&in), format = take_u8(&in);

    out->value_type = take_u8(&in);
    out->bytes = take_u32(&in);
    out->count = take_u32(&in);
    out->moment = take_u64(&in);
    out->excused = take_u64(&in);
    out->epoch = take_u64(&in);
    if (in.failed || tag != USES_TAG || format != USES_FORMAT || out->value_type > VALUE_ERROR || out->count > USES_MAX)
        return false;
    size_t listed_end = USES_FIXED_BYTES + (size_t)out->count * USE_BYTES;
    if (listed_end > out->bytes || out->bytes > value.bytes)
        return false;
    out->listed = in.at;
    out->sources = span_of(value.at + listed_end, out->bytes - listed_end);
    return true;
}

uint32_t uses_skip(uint8_t *value_type, struct span *value)
{
    struct uses uses;

    if (!uses_are_in(*value_type, *value) || !uses_decode(*value, &uses) ||
        (uses.value_type == VALUE_ERROR) != (*value_type == VALUE_ERROR))
        return 0;
    *value_type = uses.value_type;
    *value = span_of(value->at + uses.bytes, value->bytes - uses.bytes);
    return uses.bytes;
}

struct use uses_at(const struct uses *uses, uint32_t index)
{
    struct reader in = reader_of(span_of(uses->listed + (size_t)index * USE_BYTES, USE_BYTES));
    struct use use = {.name = take_u64(&in)};

    use.version = take_u64(&in);
    use.source = take_u16(&in);
    return use;
}

long uses_find(const struct uses *uses, uint64_t name)
{
    for (uint32_t low = 0, high = uses->count; low < high;) {
        uint32_t middle = low + (high - low) / 2;
        uint64_t found = uses_at(uses, middle).name;
        if (found == name)
            return middle;
        if (found < name)
            low = middle + 1;
        else
            high = middle;
    }
    return -1;
}

bool uses_next_source(struct reader *in, struct use_source *out)
{
    out->stamp = take_u64(in);
    out->label = take_span(in, take_u16(in));
    return !in->failed;
}

struct span uses_label_of(const struct uses *uses, uint32_t index)
{
    struct reader in = reader_of(uses->sources);
    struct use_source source;

    for (unsigned skipped = uses_at(uses, index).source; uses_next_source(&in, &source); skipped--) {
        if (!skipped)
            return source.label;
    }
    return SPAN_NONE;
}

void uses_put_fixed(struct writer *w, const struct uses *uses)
{
    put_u8(w, USES_TAG);
    put_u8(w, USES_FORMAT);
    put_u8(w, uses->value_type);
    put_u32(w, uses->bytes);
    put_u32(w, uses->count);
    put_u64(w, uses->moment);
    put_u64(w, uses->excused);
    put_u64(w, uses->epoch);
}

void uses_put_use(struct writer *w, struct use use)
{
    put_u64(w, use.name);
    put_u64(w, use.version);
    put_u16(w, use.source);
}

void uses_put_source(struct writer *w, struct use_source source)
{
    put_u64(w, source.stamp);
    put_u16(w, (uint16_t)source.label.bytes);
    put_span(w, source.label);
}
