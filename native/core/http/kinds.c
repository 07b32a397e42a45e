/* See kinds.h. */
#include "core/http/kinds.h"

#include <math.h>

#define GIVEN_UP_S 0.5          /* a fetch without a response counts as having given up after this wait */
#define STREAM_GAP_S 1.0        /* a flowing stream nearly always waits, but for less than this */
#define SERIES_GAP_S 6.0        /* a series of fetches that have given up ends after this long without one */
#define SHARE_FETCHES 20u
#define SHARE_LEAST_S 2.0
#define SHARE_MOST_S 30.0
#define SLOWEST_PERIOD_S 300.0

void http_kind_init(struct http_kind *kind, struct span name, bool is_model, bool is_stream)
{
    uint8_t *at = kind->name;

    assert(name.bytes <= sizeof kind->name);
    kind->name_bytes = span_copy(name, &at).bytes;
    kind->is_model = is_model;
    kind->is_stream = is_stream;
    list_init(&kind->open);
    http_kind_reset(kind);
}

static void end_series(struct http_kind *kind)
{
    kind->given_up.since_s = INFINITY;
    kind->given_up.until_s = -INFINITY;
    kind->given_up.count = 0;
}

void http_kind_reset(struct http_kind *kind)
{
    memset(&kind->used_s, 0, sizeof *kind - offsetof(struct http_kind, used_s));
    kind->used_s = kind->heard_s = kind->failed_s = kind->refused_s = kind->succeeded_s = -INFINITY;
    for (size_t i = 0; i < 2; i++)
        kind->shares[i].began_s = kind->slowest[i].began_s = -INFINITY;
    end_series(kind);
}

/* Open fetches. */

void http_open_begin(struct http_open *open, struct http_kind *kind, double now_s)
{
    *open = (struct http_open){.kind = kind, .began_s = now_s};
    list_add_tail(&kind->open, &open->link);
    kind->used_s = now_s;
}

double http_open_unanswered_s(const struct http_open *open, double now_s)
{
    return open->unanswered_s + (open->is_waiting ? now_s - open->waiting_since_s : 0);
}

void http_open_wait(struct http_open *open, bool is_waiting, double now_s)
{
    open->unanswered_s = http_open_unanswered_s(open, now_s);
    open->waiting_since_s = now_s;
    open->is_waiting = is_waiting;
}

void http_open_hear(struct http_open *open, double now_s)
{
    open->longest_wait_s = fmax(open->longest_wait_s, http_open_unanswered_s(open, now_s));
    open->unanswered_s = 0;
    open->waiting_since_s = now_s;
}

/* A subscription may be silent for hours. So a stream is expected to flow only if it comes from a model, or if other
 * streams of its kind have ended well. */
static bool may_be_silent(const struct http_kind *kind) { return kind->is_stream && !kind->is_model && !kind->totals[HTTP_FATE_GOOD]; }

bool http_open_counts_as_waiting(const struct http_open *open, double now_s)
{
    if (!open->is_waiting || may_be_silent(open->kind))
        return false;
    return !open->kind->is_stream || http_open_unanswered_s(open, now_s) >= STREAM_GAP_S;
}

/* The end of a fetch. */

enum http_fate http_fate_of(int status)
{
    if (status == 401 || status == 402 || status == 403 || status == 407)
        return HTTP_FATE_REJECTED;
    return status >= 400 ? HTTP_FATE_DECLINED : HTTP_FATE_GOOD;
}

static void copy_cause(char out[HTTP_CAUSE_BYTES], struct span cause)
{
    uint8_t *at = (uint8_t *)out;

    span_copy(span_of(cause.at, min_size(cause.bytes, HTTP_CAUSE_BYTES - 1)), &at);
    *at = 0;
}

static uint64_t count_ended(const struct http_kind *kind)
{
    uint64_t count = 0;

    for (size_t i = 0; i < ARRAY_COUNT(kind->totals); i++)
        count += kind->totals[i];
    return count;
}

static bool continues_series(const struct http_kind *kind, double began_s) { return began_s <= kind->given_up.until_s + SERIES_GAP_S; }

static void give_up(struct http_kind *kind, double began_s, double now_s)
{
    if (!continues_series(kind, began_s))
        end_series(kind);
    kind->given_up.since_s = fmin(kind->given_up.since_s, began_s);
    kind->given_up.until_s = now_s;
    kind->given_up.count++;
}

static void add_to_share(struct http_kind *kind, bool has_failed, double now_s)
{
    struct http_share *share = &kind->shares[0];
    double age_s = now_s - share->began_s;

    if (age_s >= (share->ended >= SHARE_FETCHES ? SHARE_LEAST_S : SHARE_MOST_S)) {
        kind->shares[1] = *share;
        *share = (struct http_share){.began_s = now_s};
    }
    share->ended++;
    share->failed += has_failed;
}

static void add_good_wait(struct http_kind *kind, double wait_s, double now_s)
{
    kind->good_waits_s[kind->totals[HTTP_FATE_GOOD] % HTTP_SAMPLES] = (float)wait_s;
    if (now_s >= kind->slowest[0].began_s + SLOWEST_PERIOD_S) {
        kind->slowest[1] = kind->slowest[0];
        kind->slowest[0].began_s = now_s;
        kind->slowest[0].wait_s = 0;
    }
    kind->slowest[0].wait_s = fmax(kind->slowest[0].wait_s, wait_s);
}

void http_open_end(struct http_open *open, enum http_fate fate, bool has_response, struct span cause, double now_s)
{
    struct http_kind *kind = open->kind;
    double unanswered_s = http_open_unanswered_s(open, now_s), wait_s = fmax(open->longest_wait_s, unanswered_s);

    http_open_drop(open);
    kind->used_s = now_s;
    if (has_response) {
        kind->heard_s = now_s;
        end_series(kind);
    } else if (unanswered_s >= (kind->is_stream ? STREAM_GAP_S : GIVEN_UP_S) && !may_be_silent(kind)) {
        give_up(kind, now_s - unanswered_s, now_s);
    }
    if (fate == HTTP_FATE_ABANDONED)
        return;
    kind->samples[count_ended(kind) % HTTP_SAMPLES] = (struct http_sample){now_s, (float)wait_s, fate};
    add_to_share(kind, fate == HTTP_FATE_FAILED, now_s);
    if (fate == HTTP_FATE_GOOD)
        add_good_wait(kind, wait_s, now_s);
    kind->totals[fate]++;
    if (fate == HTTP_FATE_FAILED) {
        kind->failed_in_a_row++;
        kind->failed_s = now_s;
        copy_cause(kind->failure, cause);
    } else {
        kind->failed_in_a_row = kind->refused_in_a_row = 0;
        kind->succeeded_s = now_s;
    }
}

void http_open_refuse(struct http_open *open, struct span cause, double now_s)
{
    struct http_kind *kind = open->kind;

    http_open_drop(open);
    kind->refused_in_a_row++;
    kind->refused_s = kind->used_s = now_s;
    copy_cause(kind->refusal, cause);
}

/* The report. */

static double usual_wait_s(const struct http_kind *kind)
{
    size_t count = (size_t)min_u64(kind->totals[HTTP_FATE_GOOD], HTTP_SAMPLES);
    float sorted[HTTP_SAMPLES] = {0};

    for (size_t i = 0; i < count; i++) {
        size_t at = i;
        for (; at && sorted[at - 1] > kind->good_waits_s[i]; at--)
            sorted[at] = sorted[at - 1];
        sorted[at] = kind->good_waits_s[i];
    }
    return sorted[count / 2];
}

struct http_kind_report http_kind_report(const struct http_kind *kind, double now_s)
{
    struct http_kind_report report = {.usual_s = usual_wait_s(kind), .sample_count = (size_t)min_u64(count_ended(kind), HTTP_SAMPLES)};

    LIST_FOREACH(&kind->open, link) {
        const struct http_open *open = CONTAINER_OF(link, struct http_open, link);
        if (http_open_counts_as_waiting(open, now_s)) {
            double unanswered_s = http_open_unanswered_s(open, now_s);
            report.waiting++;
            report.overdue += unanswered_s >= HTTP_OVERDUE_S;
            report.oldest_s = fmax(report.oldest_s, unanswered_s);
        }
    }
    report.silent_s = report.oldest_s;
    if (continues_series(kind, now_s - report.oldest_s)) {
        report.given_up = kind->given_up.count;
        report.silent_s = fmax(report.oldest_s, (report.waiting ? now_s : kind->given_up.until_s) - kind->given_up.since_s);
    }
    for (size_t i = 0; i < 2; i++) {
        if (now_s < kind->slowest[i].began_s + 2 * SLOWEST_PERIOD_S)
            report.slowest_s = fmax(report.slowest_s, kind->slowest[i].wait_s);
        if (now_s < kind->shares[i].began_s + 2 * SHARE_MOST_S) {
            report.latest.ended += kind->shares[i].ended;
            report.latest.failed += kind->shares[i].failed;
        }
    }
    return report;
}
