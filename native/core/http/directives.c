/* See directives.h. */
#include "core/http/directives.h"

static const struct span names[HTTP_DIRECTIVE_COUNT] = {
    [HTTP_MAX_AGE] = TEXT_ITEM("max-age"),
    [HTTP_MIN_FRESH] = TEXT_ITEM("min-fresh"),
    [HTTP_MUST_REVALIDATE] = TEXT_ITEM("must-revalidate"),
    [HTTP_MUST_UNDERSTAND] = TEXT_ITEM("must-understand"),
    [HTTP_NO_CACHE] = TEXT_ITEM("no-cache"),
    [HTTP_NO_STORE] = TEXT_ITEM("no-store"),
    [HTTP_ONLY_IF_CACHED] = TEXT_ITEM("only-if-cached"),
    [HTTP_PRIVATE] = TEXT_ITEM("private"),
    [HTTP_PROXY_REVALIDATE] = TEXT_ITEM("proxy-revalidate"),
    [HTTP_PUBLIC] = TEXT_ITEM("public"),
    [HTTP_S_MAXAGE] = TEXT_ITEM("s-maxage"),
    [HTTP_STALE_IF_ERROR] = TEXT_ITEM("stale-if-error"),
    [HTTP_STALE_WHILE_REVALIDATE] = TEXT_ITEM("stale-while-revalidate"),
    [HTTP_OTHER_DIRECTIVE] = TEXT_ITEM(""),
};

static bool is_separator(uint8_t c) { return text_is_space(c) || c == ',' || c == ';'; }

/* Return the length of the quoted string that begins a text, with its quotes, or 0 if there is none. */
static size_t quoted_bytes(struct span text)
{
    if (!text_starts(text, TEXT("\"")))
        return 0;
    for (size_t at = 1; at < text.bytes; at++) {
        if (text.at[at] == '"')
            return at + 1;
        if (text.at[at] == '\\' && ++at < text.bytes && text.at[at] == '\n')
            return 0;
    }
    return 0;
}

static struct span take_name(struct span *rest)
{
    size_t end = 0;

    while (end < rest->bytes && !is_separator(rest->at[end]) && rest->at[end] != '=')
        end++;
    struct span name = text_until(*rest, end);
    *rest = text_from(*rest, end ? end : 1);
    return name;
}

static struct span take_argument(struct span *rest)
{
    if (!text_cut_start(rest, TEXT("=")))
        return SPAN_NONE;
    size_t end = quoted_bytes(*rest);
    if (!end) {
        while (end < rest->bytes && !is_separator(rest->at[end]))
            end++;
    }
    struct span argument = text_until(*rest, end);
    *rest = text_from(*rest, end);
    return text_unquote(argument);
}

struct http_directives http_directives_in(struct span header)
{
    struct http_directives said = {0};

    while (header.bytes) {
        struct span name = take_name(&header);
        if (!name.bytes)
            continue;
        struct span argument = take_argument(&header);
        enum http_directive which = 0;
        while (which < HTTP_OTHER_DIRECTIVE && !text_is(name, names[which]))
            which++;
        if (!http_says(&said, which))
            said.argument[which] = http_number(argument);
        said.present |= 1u << which;
    }
    return said;
}

struct span http_directive_name(enum http_directive which) { return names[which]; }
