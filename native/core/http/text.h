/* Small functions on the text of headers and paths. Case and white space are those of ASCII. */
#ifndef PEERAGE_HTTP_TEXT_H
#define PEERAGE_HTTP_TEXT_H

#include "core/base/base.h"

#define TEXT(literal) ((struct span){(const uint8_t *)"" literal, sizeof literal - 1})
#define TEXT_ITEM(literal) {(const uint8_t *)"" literal, sizeof literal - 1}    /* the same for a static table */
#define TEXT_NOWHERE SIZE_MAX

static inline uint8_t text_lower(uint8_t c) { return c >= 'A' && c <= 'Z' ? (uint8_t)(c + 'a' - 'A') : c; }
static inline bool text_is_space(uint8_t c) { return c == ' ' || (c >= '\t' && c <= '\r'); }
static inline bool text_is_digit(uint8_t c) { return c >= '0' && c <= '9'; }
static inline bool text_is_letter(uint8_t c) { return text_lower(c) >= 'a' && text_lower(c) <= 'z'; }
static inline bool text_is_word(uint8_t c) { return text_is_letter(c) || text_is_digit(c) || c == '_'; }

/* The text before an index, and the text from it on. */
static inline struct span text_until(struct span s, size_t end) { return span_of(s.at, min_size(end, s.bytes)); }
static inline struct span text_from(struct span s, size_t start)
{
    return start < s.bytes ? span_of(s.at + start, s.bytes - start) : SPAN_NONE;
}

static inline bool text_starts(struct span s, struct span start) { return span_equal(text_until(s, start.bytes), start); }
static inline bool text_ends(struct span s, struct span end)
{
    return s.bytes >= end.bytes && span_equal(text_from(s, s.bytes - end.bytes), end);
}

/* Remove a prefix or a suffix, and return whether the text had it. */
bool text_cut_start(struct span *, struct span start);
bool text_cut_end(struct span *, struct span end);

/* Remove and return the text before the first separator, and drop that separator. If there is none, take all text. */
struct span text_take(struct span *, uint8_t separator);

struct span text_trim(struct span);             /* without white space at its ends */
struct span text_unquote(struct span);          /* without double quotes at its ends */
size_t text_find(struct span, struct span part);        /* or TEXT_NOWHERE */
size_t text_find_last(struct span, uint8_t);            /* or TEXT_NOWHERE */

/* Write two lower-case hex digits for each byte. */
void text_write_hex(struct span, uint8_t *out);

/* These three ignore case. */
int text_compare(struct span a, struct span b);
static inline bool text_is(struct span a, struct span b) { return a.bytes == b.bytes && text_compare(a, b) == 0; }
bool text_mentions(struct span, struct span part);

#endif
