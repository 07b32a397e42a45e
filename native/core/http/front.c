/* See front.h. */
#include "core/http/front.h"

#include "core/http/patterns.h"

/* Terms. */

const struct http_pattern *http_first_fitting(const struct http_lifetimes *lifetimes, bool is_post, struct span path)
{
    for (size_t i = 0; i < lifetimes->count; i++) {
        const struct http_pattern *pattern = &lifetimes->patterns[i];
        if (pattern->is_for_posts == is_post && http_path_fits(pattern->path, path))
            return pattern;
    }
    return NULL;
}

struct http_terms http_terms_of(const struct http_lifetimes *lifetimes, const struct http_pattern *pattern)
{
    struct http_terms terms = {.stale_s = lifetimes->stale_s, .force = lifetimes->force};

    if (pattern && pattern->has_ttl) {
        terms.has_ttl = true;
        terms.ttl_s = pattern->ttl_s;
        terms.is_named = !span_equal(pattern->path, TEXT("*"));
    }
    return terms;
}

bool http_may_cache_get(const struct http_lifetimes *lifetimes, struct span path)
{
    const struct http_pattern *pattern = http_first_fitting(lifetimes, false, path);

    return pattern && !(pattern->has_ttl && pattern->ttl_s == 0);
}

/* Triggers. */

static bool starts_in_any_case(struct span s, struct span start) { return text_is(text_until(s, start.bytes), start); }
static bool has(struct span s, struct span part) { return text_find(s, part) != TEXT_NOWHERE; }

bool http_is_login(const struct http_head *request)
{
    struct span authorization = request->value[HTTP_AUTHORIZATION];

    return starts_in_any_case(authorization, TEXT("ntlm ")) || starts_in_any_case(authorization, TEXT("negotiate "));
}

static struct span query_of(struct span url)
{
    text_take(&url, '?');
    return url;
}

static bool may_escape_letter(struct span query)
{
    for (size_t i = 1; i < query.bytes; i++) {
        if (query.at[i - 1] == '%' && query.at[i] >= '4' && query.at[i] <= '7')
            return true;
    }
    return false;
}

bool http_url_may_write(struct span url)
{
    struct span query = query_of(url);

    return query.bytes && (has(query, TEXT("Action")) || has(query, TEXT("_method")) || has(query, TEXT("query")) || may_escape_letter(query));
}

static bool has_header(const struct http_head *head, struct span name)
{
    for (size_t i = 0; i < head->headers.count; i++) {
        if (text_is(head->headers.at[i].name, name))
            return true;
    }
    return false;
}

static bool mentions_aws(struct span s)
{
    for (size_t i = 2; i < s.bytes; i++) {
        if (text_lower(s.at[i - 1]) == 'w' && text_lower(s.at[i - 2]) == 'a' && text_lower(s.at[i]) == 's')
            return true;
    }
    return false;
}

bool http_write_may_reach_further(struct span url, const struct http_head *request, const struct http_head *response)
{
    struct span query = query_of(url);

    if (query.bytes && (has(query, TEXT("delete")) || may_escape_letter(query) || has_header(request, TEXT("x-amz-rename-source"))))
        return true;
    return mentions_aws(url) || mentions_aws(request->value[HTTP_AUTHORIZATION]) || has_header(response, TEXT("location")) ||
           has_header(response, TEXT("content-location"));
}

/* Return whether a library generates this header from parts of the request that are in the key already. */
static bool is_automatic(struct span name)
{
    return text_is(name, TEXT("host")) || text_is(name, TEXT("accept-encoding")) || text_is(name, TEXT("user-agent")) ||
           text_is(name, TEXT("content-length")) || text_is(name, TEXT("transfer-encoding"));
}

struct http_headers http_unmatched_lines(struct http_headers given, const struct span *lines, size_t count, struct arena *arena)
{
    struct http_headers unmatched = http_headers_new(count, arena);
    size_t next = 0;

    for (size_t i = 0; i < count; i++) {
        struct span rest = lines[i], name = text_take(&rest, ':'), value = text_trim(rest);
        if (is_automatic(name))
            continue;
        while (next < given.count && is_automatic(given.at[next].name))
            next++;
        if (next < given.count && text_is(name, given.at[next].name) && span_equal(value, text_trim(given.at[next].value)))
            next++;
        else
            http_headers_append(&unmatched, (struct http_header){name, value, NULL});
    }
    return unmatched;
}
