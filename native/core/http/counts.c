/* See counts.h. */
#include "core/http/counts.h"

#include <math.h>

#include "core/base/memory.h"

#define IDLE_S 300.0            /* a kind with good responses may be replaced after this idle time */
#define LEFT_WAITING_S 1.0      /* a caller who closes a stream after such a wait has given up on it */
#define CACHE_CONTROL TEXT("cache-control")
#define UPLOAD TEXT("upload")

void http_counts_init(struct http_counts *counts)
{
    counts->totals = (struct http_totals){0};
    counts->kind_count = ARRAY_COUNT(counts->nameless);
    for (size_t i = 0; i < counts->kind_count; i++) {
        counts->kinds[i] = &counts->nameless[i];
        http_kind_init(counts->kinds[i], SPAN_NONE, false, i);
    }
}

void http_counts_deinit(struct http_counts *counts)
{
    for (size_t i = ARRAY_COUNT(counts->nameless); i < counts->kind_count; i++)
        mem_free(counts->kinds[i]);
}

void http_counts_reset(struct http_counts *counts)
{
    counts->totals = (struct http_totals){0};
    for (size_t i = 0; i < counts->kind_count; i++)
        http_kind_reset(counts->kinds[i]);
}

void http_counts_reset_in_child(struct http_counts *counts)
{
    http_counts_reset(counts);
    for (size_t i = 0; i < counts->kind_count; i++) {
        LIST_FOREACH_SAFE(&counts->kinds[i]->open, link)
            list_remove(link);
    }
}

/* Requests. */

/* Return the parameters of a `Cache-Status` as the reason that the monitors show. */
static struct span reason_of(const struct http_ending *ending)
{
    bool is_bypass = ending->forward == HTTP_FORWARD_BYPASS;

    if (ending->refusal.bytes)
        return text_until(ending->refusal, HTTP_REASON_BYTES);
    if (is_bypass && ending->detail == HTTP_DETAIL_NO_STORE)
        return CACHE_CONTROL;
    if (is_bypass && ending->detail == HTTP_DETAIL_STREAM)
        return UPLOAD;
    if (ending->detail)
        return span_text(http_detail_name(ending->detail));
    if (ending->forward == HTTP_FORWARD_REQUEST)
        return CACHE_CONTROL;
    if (ending->forward == HTTP_FORWARD_STALE)
        return TEXT("outdated");
    return ending->forward == HTTP_FORWARD_URI_MISS || ending->outcome == HTTP_OUTCOME_CANCELLED ? TEXT("miss") : TEXT("failure");
}

/* Find or add a tally. There are enough for all pairs of outcome and reason. Any more would share the last tally. */
static struct http_tally *tally_for(struct http_totals *totals, enum http_outcome outcome, struct span reason)
{
    for (size_t i = 0; i < totals->tally_count; i++) {
        struct http_tally *tally = &totals->tallies[i];
        if (i + 1 == HTTP_TALLIES_MAX || (tally->outcome == outcome && span_equal(span_of(tally->reason, tally->reason_bytes), reason)))
            return tally;
    }
    struct http_tally *tally = &totals->tallies[totals->tally_count++];
    assert(reason.bytes <= sizeof tally->reason);
    *tally = (struct http_tally){.outcome = outcome, .reason_bytes = (uint8_t)reason.bytes};
    memcpy(tally->reason, reason.at, reason.bytes);
    return tally;
}

const struct http_tally *http_counts_add_request(struct http_counts *counts, const struct http_ending *ending, double now_s)
{
    struct http_totals *totals = &counts->totals;

    totals->hits += ending->outcome == HTTP_OUTCOME_HIT;
    totals->waited += ending->outcome == HTTP_OUTCOME_WAITED;
    if (ending->outcome < HTTP_OUTCOME_ANSWERED)
        return NULL;
    if (ending->source == HTTP_FROM_TROUBLE)
        totals->raised++;
    else
        totals->returned++;
    struct span reason = reason_of(ending);
    struct http_tally *tally = tally_for(totals, ending->outcome, reason);
    tally->total++;
    tally->last_s = now_s;
    if (ending->outcome != HTTP_OUTCOME_ANSWERED || tally->total % HTTP_PASSED_EVERY || tally->total <= totals->hits)
        return NULL;
    return span_equal(reason, CACHE_CONTROL) || span_equal(reason, UPLOAD) ? tally : NULL;
}

/* Kinds. */

/* Allocate or reuse a kind, or return NULL. No kind is freed, since a finished fetch may still point to it. */
static struct http_kind *find_room(struct http_counts *counts, double now_s)
{
    struct http_kind *oldest = NULL;

    if (counts->kind_count < ARRAY_COUNT(counts->kinds)) {
        struct http_kind *kind = mem_alloc(sizeof *kind);
        if (kind)
            counts->kinds[counts->kind_count++] = kind;
        return kind;
    }
    for (size_t i = ARRAY_COUNT(counts->nameless); i < counts->kind_count; i++) {
        struct http_kind *kind = counts->kinds[i];
        bool may_go = list_empty(&kind->open) && (!kind->totals[HTTP_FATE_GOOD] || now_s >= kind->used_s + IDLE_S);
        if (may_go && (!oldest || kind->used_s < oldest->used_s))
            oldest = kind;
    }
    return oldest;
}

static struct http_kind *kind_named(struct http_counts *counts, struct span name, bool is_model, bool is_stream, double now_s)
{
    if (!name.bytes || name.bytes > HTTP_KIND_NAME_BYTES)
        return &counts->nameless[is_stream];
    for (size_t i = ARRAY_COUNT(counts->nameless); i < counts->kind_count; i++) {
        struct http_kind *kind = counts->kinds[i];
        if (kind->is_model == is_model && kind->is_stream == is_stream && span_equal(http_kind_name(kind), name))
            return kind;
    }
    struct http_kind *kind = find_room(counts, now_s);
    if (!kind)
        return &counts->nameless[is_stream];
    http_kind_init(kind, name, is_model, is_stream);
    return kind;
}

/* Fetches. */

void http_counts_begin(struct http_counts *counts, struct http_counted *fetch, struct span method, struct span model,
                       const struct http_step *send, double now_s)
{
    *fetch = (struct http_counted){.is_for_cache = send->is_for_cache};
    counts->totals.causes[send->cause]++;
    http_open_begin(&fetch->open, kind_named(counts, model.bytes ? model : method, model.bytes, false, now_s), now_s);
}

void http_counted_send(struct http_counted *fetch, double now_s)
{
    fetch->is_sent = true;
    http_open_wait(&fetch->open, true, now_s);
}

void http_counted_take_head(struct http_counted *fetch, int status, bool is_stream, double now_s)
{
    fetch->status = status;
    fetch->is_stream = is_stream;
    http_open_wait(&fetch->open, false, now_s);
    http_open_hear(&fetch->open, now_s);
}

void http_counted_read(struct http_counted *fetch, bool is_reading, double now_s)
{
    if (!fetch->open.kind->is_stream)   /* a body that is read ahead reports no parts, but each read follows one */
        http_open_hear(&fetch->open, now_s);
    http_open_wait(&fetch->open, is_reading, now_s);
}

/* Record a URL's miss, and return whether it has missed lately. Most miss once, and need no comparison of headers. */
static bool has_missed_before(struct http_totals *totals, struct span url)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);       /* FNV-1a */

    for (size_t i = 0; i < url.bytes; i++)
        hash = (hash ^ url.at[i]) * UINT64_C(0x100000001b3);
    for (size_t i = 0; i < HTTP_MISSED_URLS; i++) {
        if (totals->missed_urls[i] == hash)
            return true;
    }
    totals->missed_urls[totals->missed_count++ % HTTP_MISSED_URLS] = hash;
    return false;
}

static bool count_storing(struct http_totals *totals, const struct http_counted_end *end)
{
    enum http_detail why = end->fetched.unstored;

    if (why)
        return ++totals->unstored[why] % HTTP_HINT_EVERY == 0;
    totals->has_stored |= end->fetched.is_stored;
    return end->fetched.is_stored && end->fetched.is_new && has_missed_before(totals, end->url);
}

static void count_run(struct http_totals *totals, const struct http_counted *fetch, enum http_fate fate, double now_s)
{
    double took_s = now_s - fetch->open.began_s;
    bool has_failed = fate == HTTP_FATE_FAILED;

    totals->runs++;
    totals->seconds += took_s;
    totals->longest_s = fmax(totals->longest_s, took_s);
    totals->failed += has_failed;
    totals->failed_in_a_row += has_failed;
    if (fate < HTTP_FATE_FAILED) {
        totals->failed_in_a_row = 0;
        totals->has_succeeded = true;
        totals->succeeded_s = now_s;
    }
    if (!fetch->is_for_cache) {
        totals->passed.runs++;
        totals->passed.failed += has_failed;
        totals->passed.seconds += took_s;
    }
}

bool http_counts_end(struct http_counts *counts, struct http_counted *fetch, const struct http_counted_end *end, double now_s)
{
    enum http_fate fate = end->fetched.is_abandoned ? HTTP_FATE_ABANDONED
                          : end->fetched.has_failed ? HTTP_FATE_FAILED
                                                    : http_fate_of(fetch->status);

    if (end->is_refused) {
        http_open_refuse(&fetch->open, end->cause, now_s);
    } else if (fetch->is_sent) {
        count_run(&counts->totals, fetch, fate, now_s);
        if (fate == HTTP_FATE_REJECTED)
            fetch->open.kind->rejection = fetch->status;
        http_open_end(&fetch->open, fate, fetch->status != 0, end->cause, now_s);
    } else {
        http_open_drop(&fetch->open);
    }
    return count_storing(&counts->totals, end);
}

void http_counts_follow(struct http_counts *counts, struct http_counted *fetch, double now_s)
{
    struct http_kind *kind = fetch->open.kind;
    uint8_t name[HTTP_KIND_NAME_BYTES], *at = name;     /* a copy, since the stream's kind may replace this kind */

    if (fetch->is_stream && list_empty(&fetch->open.link))
        http_open_begin(&fetch->open, kind_named(counts, span_copy(http_kind_name(kind), &at), kind->is_model, true, now_s), now_s);
}

void http_counts_end_body(struct http_counts *counts, struct http_counted *fetch, bool is_whole, struct span failure, double now_s)
{
    bool has_given_up = !is_whole && http_open_unanswered_s(&fetch->open, now_s) >= LEFT_WAITING_S;

    if (failure.bytes) {
        counts->totals.broken++;
        counts->totals.failed++;
        counts->totals.failed_in_a_row++;
        http_open_end(&fetch->open, HTTP_FATE_FAILED, !has_given_up, failure, now_s);
    } else if (fetch->is_stream) {      /* many clients close a stream at its last event, and never read its end */
        http_open_end(&fetch->open, has_given_up ? HTTP_FATE_ABANDONED : HTTP_FATE_GOOD, !has_given_up, SPAN_NONE, now_s);
    }
}
