/* See patterns.h. */
#include "core/http/patterns.h"

#include "core/http/text.h"

/* Return the length of the set in brackets that begins a pattern, or 0 if it is not closed. Its first member may be `]`. */
static size_t set_bytes(struct span pattern)
{
    size_t first = text_starts(pattern, TEXT("[!")) ? 2 : 1;
    size_t end = text_find(text_from(pattern, first + 1), TEXT("]"));

    return end == TEXT_NOWHERE ? 0 : first + end + 2;
}

static bool is_in_set(struct span set, uint8_t c)
{
    struct span members = span_of(set.at + 1, set.bytes - 2);
    bool is_negated = text_cut_start(&members, TEXT("!"));

    for (size_t at = 0; at < members.bytes; at++) {
        uint8_t low = members.at[at], high = low;
        if (at + 2 < members.bytes && members.at[at + 1] == '-') {
            at += 2;
            high = members.at[at];
        }
        if (c >= low && c <= high)
            return !is_negated;
    }
    return is_negated;
}

/* Return the length of a pattern's first item if that matches a character, and otherwise 0. */
static size_t match_item(struct span pattern, uint8_t c, bool is_of_shell)
{
    if (!pattern.bytes)
        return 0;
    size_t set = is_of_shell && pattern.at[0] == '[' ? set_bytes(pattern) : 0;
    if (set)
        return is_in_set(text_until(pattern, set), c) ? set : 0;
    return pattern.at[0] == c || (is_of_shell && pattern.at[0] == '?');
}

/* Match a glob. Only the last `*` ever backtracks, so the time is at most the product of the two lengths. */
static bool match(struct span pattern, struct span text, bool is_of_shell)
{
    size_t at = 0, after_star = TEXT_NOWHERE, star_end = 0;

    for (size_t read = 0; read < text.bytes;) {
        size_t item;
        if (at < pattern.bytes && pattern.at[at] == '*') {
            after_star = ++at;
            star_end = read;
            if (at == pattern.bytes)
                return true;
        } else if ((item = match_item(text_from(pattern, at), text.at[read], is_of_shell))) {
            at += item;
            read++;
        } else if (after_star != TEXT_NOWHERE) {
            at = after_star;
            read = ++star_end;
        } else {
            return false;
        }
    }
    while (at < pattern.bytes && pattern.at[at] == '*')
        at++;
    return at == pattern.bytes;
}

bool http_path_fits(struct span pattern, struct span text) { return match(pattern, text, false); }
bool http_name_fits(struct span pattern, struct span name) { return match(pattern, name, true); }
