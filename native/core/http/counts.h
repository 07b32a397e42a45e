/* Counts the requests of one process to one origin, for the monitors. One thread at a time may use the counts.
 *
 * A *request* is what a caller makes, and has one outcome. Unless it is a hit, it also has one reason: the `detail` of
 * its `Cache-Status`, or a reason in _monitoring/diagnosis/origins.py. A *fetch* goes to the upstream. It counts as a
 * *run*, like a cached function's call, unless a throttle refuses it. Each fetch belongs to a kind (kinds.h).
 *
 * Visitors may choose the names of models, so the number of kinds is bounded. A new kind replaces one that never had a
 * good response, or has long been idle. If no kind can be replaced, the fetch counts under the nameless kind.
 */
#ifndef PEERAGE_HTTP_COUNTS_H
#define PEERAGE_HTTP_COUNTS_H

#include "core/http/exchange.h"
#include "core/http/kinds.h"

#define HTTP_KINDS_MAX 40u
#define HTTP_TALLIES_MAX 96u
#define HTTP_REASON_BYTES 23u
#define HTTP_MISSED_URLS 32u
#define HTTP_HINT_EVERY 5u      /* LIFELESS_MIN in http/_caching/miss_hints.py */
#define HTTP_PASSED_EVERY 20u   /* PASSED_MIN there */

/* The requests with one outcome and one reason. */
struct http_tally {
    enum http_outcome outcome;
    uint8_t reason[HTTP_REASON_BYTES], reason_bytes;
    uint64_t total;
    double last_s;
};

struct http_totals {
    uint64_t hits, waited;
    uint64_t returned, raised;  /* the other requests */
    uint64_t runs, failed, failed_in_a_row;
    uint64_t broken;            /* streams that broke off after a good run. `failed` includes them */
    double seconds, longest_s;
    bool has_succeeded, has_stored;
    double succeeded_s;
    struct {
        uint64_t runs, failed;
        double seconds;
    } passed;                   /* the runs that were not for the cache */
    uint64_t causes[HTTP_CAUSE_NOT_SHARED + 1];
    uint64_t unstored[HTTP_DETAIL_COUNT];
    size_t tally_count;
    struct http_tally tallies[HTTP_TALLIES_MAX];
    size_t missed_count;
    uint64_t missed_urls[HTTP_MISSED_URLS];     /* a ring buffer of the hashes of the latest missed URLs */
};

struct http_counts {
    struct http_totals totals;
    size_t kind_count;
    struct http_kind *kinds[HTTP_KINDS_MAX + 2];        /* the first two point to `nameless` */
    struct http_kind nameless[2];                       /* indexed by `is_stream` */
};

/* The counts must not move, and must outlast their fetches. */
void http_counts_init(struct http_counts *);
void http_counts_deinit(struct http_counts *);
/* Reset all counts, but keep the open fetches. */
void http_counts_reset(struct http_counts *);
/* Reset the counts after a fork, and drop the open fetches too: the parent's threads never end them in the child. */
void http_counts_reset_in_child(struct http_counts *);

/* Count a request. Returns its tally if it is time to log that callers make their reads bypass the cache, or NULL. */
const struct http_tally *http_counts_add_request(struct http_counts *, const struct http_ending *, double now_s);

struct http_counted {
    struct http_open open;
    int status;                 /* 0 until the head has come */
    bool is_for_cache, is_sent, is_stream;
};

struct http_counted_end {
    struct http_fetched fetched;
    bool is_refused;
    struct span cause;          /* of a failure or a refusal */
    struct span url;            /* only for `fetched.is_new` */
};

void http_counts_begin(struct http_counts *, struct http_counted *, struct span method, struct span model, const struct http_step *send,
                       double now_s);
void http_counted_send(struct http_counted *, double now_s);
void http_counted_take_head(struct http_counted *, int status, bool is_stream, double now_s);
/* Note that the caller begins a read of the body, or that the read is over. */
void http_counted_read(struct http_counted *, bool is_reading, double now_s);
/* Count a fetch. Returns whether it may be time to log why the origin gets no hits. */
bool http_counts_end(struct http_counts *, struct http_counted *, const struct http_counted_end *, double now_s);

/* Return whether to track the unfinished body of a good fetch: it is a stream, or is tracked anyway. */
static inline bool http_counted_needs_following(const struct http_counted *fetch, bool is_flowing, bool is_followed)
{
    return fetch->is_sent && is_flowing && (is_followed || (fetch->is_stream && fetch->status == 200));
}

/* Reopen a fetch whose body is still arriving when its caller gets it. Only a stream is listed as open again. */
void http_counts_follow(struct http_counts *, struct http_counted *, double now_s);
/* Count the end of that body. `failure` is empty unless the upstream has broken it off. */
void http_counts_end_body(struct http_counts *, struct http_counted *, bool is_whole, struct span failure, double now_s);

#endif
