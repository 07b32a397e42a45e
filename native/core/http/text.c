/* See text.h. */
#include "core/http/text.h"

bool text_cut_start(struct span *s, struct span start)
{
    if (!text_starts(*s, start))
        return false;
    *s = text_from(*s, start.bytes);
    return true;
}

bool text_cut_end(struct span *s, struct span end)
{
    if (!text_ends(*s, end))
        return false;
    s->bytes -= end.bytes;
    return true;
}

struct span text_take(struct span *s, uint8_t separator)
{
    const uint8_t *found = s->bytes ? memchr(s->at, separator, s->bytes) : NULL;
    struct span taken = found ? span_of(s->at, (size_t)(found - s->at)) : *s;

    *s = text_from(*s, taken.bytes + 1);
    return taken;
}

struct span text_trim(struct span s)
{
    while (s.bytes && text_is_space(s.at[s.bytes - 1]))
        s.bytes--;
    while (s.bytes && text_is_space(s.at[0]))
        s = text_from(s, 1);
    return s;
}

struct span text_unquote(struct span s)
{
    while (text_cut_start(&s, TEXT("\"")) || text_cut_end(&s, TEXT("\"")))
        continue;
    return s;
}

size_t text_find(struct span s, struct span part)
{
    if (!part.bytes)
        return 0;
    const uint8_t *found = s.bytes ? memmem(s.at, s.bytes, part.at, part.bytes) : NULL;
    return found ? (size_t)(found - s.at) : TEXT_NOWHERE;
}

size_t text_find_last(struct span s, uint8_t c)
{
    for (size_t end = s.bytes; end > 0; end--) {
        if (s.at[end - 1] == c)
            return end - 1;
    }
    return TEXT_NOWHERE;
}

void text_write_hex(struct span s, uint8_t *out)
{
    for (size_t i = 0; i < s.bytes; i++) {
        out[2 * i] = (uint8_t)"0123456789abcdef"[s.at[i] >> 4];
        out[2 * i + 1] = (uint8_t)"0123456789abcdef"[s.at[i] & 15];
    }
}

int text_compare(struct span a, struct span b)
{
    for (size_t i = 0; i < a.bytes && i < b.bytes; i++) {
        int order = text_lower(a.at[i]) - text_lower(b.at[i]);
        if (order)
            return order;
    }
    return (a.bytes > b.bytes) - (a.bytes < b.bytes);
}

bool text_mentions(struct span s, struct span part)
{
    for (size_t at = 0; at + part.bytes <= s.bytes; at++) {
        if (text_is(text_until(text_from(s, at), part.bytes), part))
            return true;
    }
    return false;
}
