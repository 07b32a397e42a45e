/* See rules.h. */
#include "core/http/rules.h"

#include <math.h>

#include "core/http/dates.h"

/* Statuses. */

static bool is_refusal(int status) { return status == 401 || status == 407 || status == 408 || status == 412 || status == 416; }

/* These concern one request: partial content, 304, and two of RFC 6585. */
static bool is_for_one_request(int status) { return status == 206 || status == 304 || status == 428 || status == 431; }

/* A server ignores the conditions of a request that would get any other status. */
static bool can_be_validated(int status) { return status == 200 || status == 203 || status == 204; }

static bool takes_ttl(int status)
{
    return can_be_validated(status) || status == 206 || status == 301 || status == 308 || status == 404 || status == 410;
}

/* Return whether the cache understands a status, for `must-understand` (5.2.2.3). */
static bool is_understood(int status)
{
    return takes_ttl(status) || status == 300 || status == 302 || status == 303 || status == 307 || status == 400 || status == 405 ||
           status == 414;
}

bool http_is_storable(int status, bool stores_refusals)
{
    return status >= 200 && !is_for_one_request(status) && !http_is_failure(status) && (stores_refusals || !is_refusal(status));
}

/* Bodies. */

int64_t http_stated_length(const struct http_head *head)
{
    return head->value[HTTP_TRANSFER_ENCODING].bytes ? HTTP_NO_NUMBER : http_number(head->value[HTTP_CONTENT_LENGTH]);
}

bool http_is_event_stream(const struct http_head *head) { return text_mentions(head->value[HTTP_CONTENT_TYPE], TEXT("event-stream")); }

/* Storing. */

enum http_detail http_why_unstored(const struct http_response *response, const struct http_terms *terms, bool has_authorization)
{
    if (response->status == 206 ? !terms->has_ttl : !http_is_storable(response->status, false))
        return HTTP_DETAIL_STATUS;
    struct http_directives said = http_directives_in(response->head.value[HTTP_CACHE_CONTROL]);
    bool is_forced = terms->force && terms->has_ttl && takes_ttl(response->status);
    if (http_says(&said, HTTP_MUST_UNDERSTAND)) {
        if (!is_understood(response->status))
            return HTTP_DETAIL_STATUS;
    } else if (http_says(&said, HTTP_NO_STORE) && !is_forced) {
        return HTTP_DETAIL_NO_STORE;
    }
    if (http_says(&said, HTTP_PRIVATE) && !has_authorization && !(is_forced && terms->is_named))
        return HTTP_DETAIL_PRIVATE;
    return HTTP_DETAIL_NONE;
}

bool http_varies_beyond_key(const struct http_head *head, const struct http_ignored *ignored, struct arena *arena)
{
    struct span given = head->value[HTTP_VARY];
    uint8_t *lowered = given.bytes ? arena_take(arena, given.bytes, 1) : NULL;

    if (!lowered)
        return false;
    for (size_t i = 0; i < given.bytes; i++)
        lowered[i] = text_lower(given.at[i]);
    for (struct span rest = span_of(lowered, given.bytes); rest.bytes;) {
        struct span name = text_trim(text_take(&rest, ','));
        if (name.bytes && (span_equal(name, TEXT("*")) || http_is_unkeyed(ignored, name)))
            return true;
    }
    return false;
}

enum http_detail http_why_personal(const struct http_head *head, const struct http_ignored *ignored, struct arena *arena)
{
    for (size_t i = 0; http_has(head, HTTP_SET_COOKIE) && i < head->headers.count; i++) {
        struct http_header header = head->headers.at[i];
        if (text_is(header.name, TEXT("set-cookie")) && !http_ignores_cookie(ignored, text_trim(text_take(&header.value, '='))))
            return HTTP_DETAIL_SET_COOKIE;
    }
    return http_varies_beyond_key(head, ignored, arena) ? HTTP_DETAIL_VARY : HTTP_DETAIL_NONE;
}

struct http_headers http_for_others(const struct http_head *head, struct arena *arena)
{
    static const struct span of_caller[] = {TEXT_ITEM("set-cookie"), TEXT_ITEM("age")};

    return http_headers_without(http_end_to_end(head, arena), of_caller, ARRAY_COUNT(of_caller), arena);
}

/* Lifetimes. */

int64_t http_stated_lifetime_s(const struct http_directives *said)
{
    if (http_says(said, HTTP_NO_CACHE))
        return HTTP_NO_NUMBER;
    return http_seconds(said, http_says(said, HTTP_S_MAXAGE) ? HTTP_S_MAXAGE : HTTP_MAX_AGE);
}

bool http_must_revalidate(const struct http_directives *said)
{
    return http_says(said, HTTP_MUST_REVALIDATE) || http_says(said, HTTP_PROXY_REVALIDATE);
}

int64_t http_stated_age_s(const struct http_head *head)
{
    struct span ages = head->value[HTTP_AGE];
    int64_t age_s = http_number(text_take(&ages, ','));

    return age_s == HTTP_NO_NUMBER ? 0 : age_s;
}

double http_initial_age_s(const struct http_head *head, int64_t date, struct http_trip trip)
{
    double age_s = (double)http_stated_age_s(head) + fmax(trip.arrived_at - trip.sent_at, 0);

    return date == HTTP_NO_DATE ? age_s : fmax(age_s, trip.arrived_at - (double)date);
}

/* Return for how long the upstream calls a response fresh, or a negative number. `Expires` counts from `date`. */
static double stated_fresh_s(const struct http_head *head, const struct http_directives *said, double date)
{
    if (http_says(said, HTTP_NO_CACHE) || http_says(said, HTTP_S_MAXAGE) || http_says(said, HTTP_MAX_AGE))
        return (double)http_stated_lifetime_s(said);
    int64_t expires = http_strict_date(head->value[HTTP_EXPIRES]);
    return expires == HTTP_NO_DATE ? -1 : fmin(fmax((double)expires - date, 0), (double)HTTP_NUMBER_MAX);
}

static struct http_lifetime with_windows(double age_s, double fresh_s, const struct http_directives *said, const struct http_terms *terms)
{
    return (struct http_lifetime){
        .age_s = age_s,
        .fresh_s = fresh_s,
        .loading_s = fresh_s + fmax(terms->stale_s, (double)http_seconds(said, HTTP_STALE_WHILE_REVALIDATE)),
        .failing_s = fresh_s + fmax(terms->stale_s, (double)http_seconds(said, HTTP_STALE_IF_ERROR)),
    };
}

struct http_lifetime http_lifetime_of(const struct http_response *response, const struct http_terms *terms, struct http_trip trip)
{
    const struct http_head *head = &response->head;
    struct http_directives said = http_directives_in(head->value[HTTP_CACHE_CONTROL]);
    struct http_lifetime none = {0};

    if (terms->has_ttl && response->status == 404) {
        struct http_lifetime missing = with_windows(0, fmin(terms->ttl_s, HTTP_MISSING_S_MAX), &said, terms);
        missing.loading_s = fmin(missing.loading_s, HTTP_MISSING_S_MAX);
        return missing;
    }
    if (terms->has_ttl && takes_ttl(response->status))
        return with_windows(0, terms->ttl_s, &said, terms);
    int64_t date = http_strict_date(head->value[HTTP_DATE]);
    double fresh_s = stated_fresh_s(head, &said, date == HTTP_NO_DATE ? trip.arrived_at : (double)date);
    if (fresh_s < 0)
        return none;
    double age_s = http_initial_age_s(head, date == HTTP_NO_DATE ? date : date + 1, trip);     /* a date is rounded down */
    if (http_must_revalidate(&said))
        return fresh_s > 0 ? (struct http_lifetime){age_s, fresh_s, fresh_s, fresh_s} : none;
    if (fresh_s > 0)
        return with_windows(age_s, fresh_s, &said, terms);
    /* The response may be a newly issued token, so only the upstream's own `stale-if-error` lets us serve it stale. */
    int64_t failing_s = http_seconds(&said, HTTP_STALE_IF_ERROR);
    return failing_s > 0 ? (struct http_lifetime){.age_s = age_s, .failing_s = (double)failing_s} : none;
}

/* Revalidation. */

static struct span without_weakness(struct span validator)
{
    text_cut_start(&validator, TEXT("W/"));
    return validator;
}

bool http_is_unmodified(const struct http_head *request, const struct http_head *response)
{
    struct span etags = request->value[HTTP_IF_NONE_MATCH];

    if (!etags.bytes) {
        int64_t since = http_date(request->value[HTTP_IF_MODIFIED_SINCE]), modified = http_date(response->value[HTTP_LAST_MODIFIED]);
        return since != HTTP_NO_DATE && modified != HTTP_NO_DATE && modified <= since;
    }
    struct span own = without_weakness(response->value[HTTP_ETAG]);
    while (etags.bytes) {
        struct span known = without_weakness(text_trim(text_take(&etags, ',')));
        if (span_equal(known, TEXT("*")) || (own.bytes && span_equal(known, own)))
            return true;
    }
    return false;
}

/* Return a validator, or nothing if it has a control character, which a client refuses to send. */
static struct span sendable(struct span validator)
{
    validator = text_trim(validator);
    for (size_t i = 0; i < validator.bytes; i++) {
        if (validator.at[i] < ' ' || validator.at[i] == 0x7f)
            return SPAN_NONE;
    }
    return validator;
}

struct http_conditions http_conditions_for(const struct http_response *stored)
{
    struct http_conditions conditions = {SPAN_NONE, SPAN_NONE};

    if (!can_be_validated(stored->status))
        return conditions;
    conditions.etag = sendable(stored->head.value[HTTP_ETAG]);
    struct span modified = sendable(stored->head.value[HTTP_LAST_MODIFIED]);
    if (!span_equal(modified, stored->head.value[HTTP_DATE]))   /* the resource may change again within that second */
        conditions.modified = modified;
    return conditions;
}

struct http_headers http_headers_of_conditions(struct http_conditions conditions, struct arena *arena)
{
    struct http_headers headers = http_headers_new(2, arena);

    if (conditions.etag.bytes)
        http_headers_append(&headers, (struct http_header){TEXT("If-None-Match"), conditions.etag, NULL});
    if (conditions.modified.bytes)
        http_headers_append(&headers, (struct http_header){TEXT("If-Modified-Since"), conditions.modified, NULL});
    return headers;
}

static bool differs(const struct http_head *a, const struct http_head *b, enum http_field validator)
{
    struct span of_a = without_weakness(text_trim(a->value[validator])), of_b = without_weakness(text_trim(b->value[validator]));

    return of_a.bytes && of_b.bytes && !span_equal(of_a, of_b);
}

bool http_confirms(const struct http_head *not_modified, const struct http_head *stored)
{
    return !differs(not_modified, stored, HTTP_ETAG) && !differs(not_modified, stored, HTTP_LAST_MODIFIED);
}

struct http_headers http_revalidated(struct http_headers stored, struct http_headers not_modified, struct arena *arena)
{
    /* A 304 does not change these, since they describe the stored bytes (3.2). */
    static const struct span of_body[] = {
        TEXT_ITEM("content-length"), TEXT_ITEM("content-encoding"), TEXT_ITEM("content-range"), TEXT_ITEM("content-md5"), TEXT_ITEM("etag"),
    };
    struct http_headers news = http_headers_without(not_modified, of_body, ARRAY_COUNT(of_body), arena);
    struct http_names replaced = http_names_of(news, arena);
    struct http_headers merged = http_headers_new(stored.count + news.count, arena);

    for (size_t i = 0; i < stored.count; i++) {
        if (!text_is(stored.at[i].name, TEXT("date")) && !http_names_have(replaced, stored.at[i].name))
            http_headers_append(&merged, stored.at[i]);
    }
    for (size_t i = 0; i < news.count; i++)
        http_headers_append(&merged, news.at[i]);
    return merged;
}

/* Requests. */

bool http_accepts(const struct http_directives *asked, const struct http_lifetime *lifetime)
{
    int64_t max_age_s = http_seconds(asked, HTTP_MAX_AGE), min_fresh_s = http_seconds(asked, HTTP_MIN_FRESH);

    if (http_says(asked, HTTP_NO_CACHE) || (max_age_s != HTTP_NO_NUMBER && lifetime->age_s >= (double)max_age_s))
        return false;
    return min_fresh_s <= 0 || lifetime->age_s + (double)min_fresh_s < lifetime->fresh_s;
}

enum http_plan http_plan_for(const struct http_lifetime *stored, const struct http_directives *asked)
{
    if (!stored)
        return http_says(asked, HTTP_NO_CACHE) ? HTTP_PLAN_REFRESH : HTTP_PLAN_FETCH;
    if (!http_accepts(asked, &(struct http_lifetime){.fresh_s = INFINITY}))
        return HTTP_PLAN_REFRESH;
    if (stored->loading_s <= 0)
        return HTTP_PLAN_FETCH_ALONE;
    if (stored->age_s >= stored->loading_s || !http_accepts(asked, stored))
        return HTTP_PLAN_REVALIDATE;
    return stored->age_s < stored->fresh_s ? HTTP_PLAN_HIT : HTTP_PLAN_SERVE_STALE;
}
