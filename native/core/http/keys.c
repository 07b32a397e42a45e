/* See keys.h. */
#include "core/http/keys.h"

#include <sodium.h>

#include "core/base/bytes.h"
#include "core/http/order.h"
#include "core/http/patterns.h"

/* The cache handles these headers itself. */
static const struct span for_the_cache[] = {
    TEXT_ITEM("cache-control"), TEXT_ITEM("pragma"), TEXT_ITEM("if-none-match"), TEXT_ITEM("if-modified-since"),
};

/* These differ in each request, connection or machine, and change no response. */
static const struct span ignored_headers[] = {
    TEXT_ITEM("amz-sdk-invocation-id"),
    TEXT_ITEM("amz-sdk-request"),
    TEXT_ITEM("b3"),
    TEXT_ITEM("cf-ray"),
    TEXT_ITEM("client-request-id"),
    TEXT_ITEM("connection"),
    TEXT_ITEM("correlation-id"),
    TEXT_ITEM("elastic-apm-traceparent"),
    TEXT_ITEM("grpc-trace-bin"),
    TEXT_ITEM("keep-alive"),
    TEXT_ITEM("newrelic"),
    TEXT_ITEM("ot-tracer-*"),
    TEXT_ITEM("request-id"),
    TEXT_ITEM("sentry-trace"),
    TEXT_ITEM("sw8"),
    TEXT_ITEM("traceparent"),
    TEXT_ITEM("tracestate"),
    TEXT_ITEM("uber-trace-id"),
    TEXT_ITEM("x-amzn-requestid"),
    TEXT_ITEM("x-amzn-trace-id"),
    TEXT_ITEM("x-appgw-trace-id"),
    TEXT_ITEM("x-azure-ref"),
    TEXT_ITEM("x-b3-*"),
    TEXT_ITEM("x-cloud-trace-context"),
    TEXT_ITEM("x-correlation-id"),
    TEXT_ITEM("x-datadog-*"),
    TEXT_ITEM("x-dynatrace"),
    TEXT_ITEM("x-instana-*"),
    TEXT_ITEM("x-ms-client-request-id"),
    TEXT_ITEM("x-ms-correlation-request-id"),
    TEXT_ITEM("x-ms-request-id"),
    TEXT_ITEM("x-newrelic-transaction"),
    TEXT_ITEM("x-ot-span-context"),
    TEXT_ITEM("x-request-id"),
    TEXT_ITEM("x-request-start"),
    TEXT_ITEM("x-stainless-read-timeout"),
    TEXT_ITEM("x-stainless-retry-count"),
    TEXT_ITEM("x-stripe-client-telemetry"),
    TEXT_ITEM("x-stripe-client-user-agent"),
};

/* A header with one of these words in its name usually identifies the user. No wildcard pattern can ignore it. */
static const struct span credential_words[] = {
    TEXT_ITEM("auth"),   TEXT_ITEM("baggage"), TEXT_ITEM("cookie"), TEXT_ITEM("credential"), TEXT_ITEM("jwt"),
    TEXT_ITEM("key"),    TEXT_ITEM("passw"),   TEXT_ITEM("secret"), TEXT_ITEM("session"),    TEXT_ITEM("signature"),
    TEXT_ITEM("tenant"), TEXT_ITEM("token"),
};

#define COOKIES_OF_BALANCERS TEXT("__cf_bm,__cflb,_cfuvid,ARRAffinity*,AWSALB*,GCLB")

static bool names_credentials(struct span name)
{
    for (size_t i = 0; i < ARRAY_COUNT(credential_words); i++) {
        if (text_find(name, credential_words[i]) != TEXT_NOWHERE)
            return true;
    }
    for (size_t at; (at = text_find(name, TEXT("user"))) != TEXT_NOWHERE; name = text_from(name, at + 1)) {
        if (!text_starts(text_from(name, at), TEXT("user-agent")))
            return true;
    }
    return false;
}

static bool drops_header(struct span pattern, struct span name)
{
    return span_equal(pattern, name) || (http_name_fits(pattern, name) && !names_credentials(name));
}

bool http_is_unkeyed(const struct http_ignored *ignored, struct span name)
{
    for (size_t i = 0; i < ARRAY_COUNT(for_the_cache); i++) {
        if (span_equal(name, for_the_cache[i]))
            return true;
    }
    for (size_t i = 0; name.bytes && i < ARRAY_COUNT(ignored_headers); i++) {
        if (ignored_headers[i].at[0] == name.at[0] && drops_header(ignored_headers[i], name))
            return true;
    }
    for (struct span patterns = ignored->headers; patterns.bytes;) {
        if (drops_header(text_take(&patterns, ','), name))
            return true;
    }
    return false;
}

static bool fits_any(struct span patterns, struct span name)
{
    while (patterns.bytes) {
        if (http_name_fits(text_take(&patterns, ','), name))
            return true;
    }
    return false;
}

bool http_ignores_cookie(const struct http_ignored *ignored, struct span name)
{
    return fits_any(COOKIES_OF_BALANCERS, name) || fits_any(ignored->cookies, name);
}

/* Return a `Cookie` without the ignored cookies, or a `baggage` without Sentry's members, which describe a trace. Any
 * other member may name a user. */
static struct span keyed_members(const struct http_ignored *ignored, struct span value, bool is_cookie, struct arena *arena)
{
    struct span separator = is_cookie ? TEXT(";") : TEXT(",");
    uint8_t *kept = arena_take(arena, value.bytes + 1, 1), *end = kept;

    for (bool has_more = kept != NULL; has_more;) {
        has_more = text_find(value, separator) != TEXT_NOWHERE;
        struct span member = text_trim(text_take(&value, separator.at[0])), rest = member;
        if (is_cookie ? !http_ignores_cookie(ignored, text_take(&rest, '=')) : !text_starts(member, TEXT("sentry-"))) {
            span_copy(member, &end);
            span_copy(separator, &end);
        }
    }
    return end == kept ? SPAN_NONE : span_of(kept, (size_t)(end - kept) - 1);
}

/* Headers with the same name keep their order, because that may matter to the upstream. */
struct http_headers http_keyed_headers(const struct http_ignored *ignored, struct http_headers headers, struct arena *arena)
{
    const struct span **sorted = arena_take(arena, headers.count, sizeof *sorted);
    struct http_headers keyed = http_headers_new(headers.count, arena);

    if (!sorted)
        return keyed;
    for (size_t i = 0; i < headers.count; i++)
        sorted[i] = &headers.at[i].name;
    http_order(sorted, headers.count, arena);
    for (size_t i = 0; i < headers.count; i++) {
        struct http_header header = *CONTAINER_OF(sorted[i], struct http_header, name);
        if (http_is_unkeyed(ignored, header.name))
            continue;
        bool is_cookie = span_equal(header.name, TEXT("cookie"));
        if (is_cookie || span_equal(header.name, TEXT("baggage"))) {
            header = (struct http_header){header.name, keyed_members(ignored, header.value, is_cookie, arena), NULL};
            if (!header.value.bytes)
                continue;
        }
        http_headers_append(&keyed, header);
    }
    return keyed;
}

static void feed(crypto_generichash_state *hash, struct span text)
{
    if (text.bytes)
        crypto_generichash_update(hash, text.at, text.bytes);
}

/* Feed a part's length and then the part, so that no two requests give the same bytes. */
static void feed_part(crypto_generichash_state *hash, struct span part)
{
    uint64_t length = wire_swap(part.bytes);

    feed(hash, span_of(&length, sizeof length));
    feed(hash, part);
}

void http_digest(const struct http_key_parts *parts, uint8_t out[HTTP_DIGEST_BYTES])
{
    crypto_generichash_state hash;      /* BLAKE2b */
    uint8_t digest[HTTP_DIGEST_BYTES / 2];

    crypto_generichash_init(&hash, parts->secret, HTTP_SECRET_BYTES, sizeof digest);
    feed(&hash, parts->context);
    feed_part(&hash, parts->method);
    feed_part(&hash, parts->url);
    feed_part(&hash, parts->body_digest);
    feed_part(&hash, parts->tenant);
    for (size_t i = 0; i < parts->keyed.count; i++) {
        feed_part(&hash, parts->keyed.at[i].name);
        feed_part(&hash, parts->keyed.at[i].value);
    }
    crypto_generichash_final(&hash, digest, sizeof digest);
    text_write_hex(span_of(digest, sizeof digest), out);
}
