/* What one process knows about the health of one *kind* of request: those to one model of an origin, or else those
 * with one method. The streamed bodies of a kind are a kind of their own, because they may stall while heads still come.
 *
 * A process sees only its share of the traffic. So it keeps facts, and a monitor judges those of all workers together
 * (health.h).
 *
 * A hang must be detected before requests time out. So a kind lists its open fetches, and reports how long the upstream
 * has been silent: since the oldest wait began, or since the first of a series of fetches that gave up waiting.
 *
 * All times are the seconds of one monotonic clock. Nothing here has a path, a query or the value of a header.
 */
#ifndef PEERAGE_HTTP_KINDS_H
#define PEERAGE_HTTP_KINDS_H

#include "core/base/base.h"

#define HTTP_KIND_NAME_BYTES 100u
#define HTTP_CAUSE_BYTES 128u
#define HTTP_SAMPLES 24u
#define HTTP_OVERDUE_S 4.0

/* How a fetch has ended. */
enum http_fate {
    HTTP_FATE_GOOD,
    HTTP_FATE_DECLINED,         /* a 4xx that concerns only this request */
    HTTP_FATE_REJECTED,         /* a 4xx that concerns its credentials */
    HTTP_FATE_FAILED,
    HTTP_FATE_ABANDONED,        /* its caller has left, so it says nothing of the upstream's answers */
};

struct http_sample {
    double ended_s;
    float wait_s;               /* its longest wait for the head or for a part */
    enum http_fate fate;
};

/* How many fetches have ended and failed in one short time window. */
struct http_share {
    double began_s;
    uint64_t ended, failed;
};

/* A time is -INFINITY until its event has happened. */
struct http_kind {
    uint8_t name[HTTP_KIND_NAME_BYTES];
    size_t name_bytes;          /* 0: the catch-all kind, for the kinds that have found no room */
    bool is_model, is_stream;
    struct list open;

    double used_s, heard_s;     /* `heard_s`: when a fetch with any response last ended */
    uint64_t totals[HTTP_FATE_ABANDONED];
    struct http_sample samples[HTTP_SAMPLES];   /* the latest fetches that were not abandoned, as a ring */
    float good_waits_s[HTTP_SAMPLES];           /* the waits of the latest good fetches, which no outage displaces */
    struct http_share shares[2];                /* the present one first */
    struct {
        double began_s, wait_s;
    } slowest[2];                               /* of the good fetches, the present period first */
    struct {
        double since_s, until_s;
        uint64_t count;
    } given_up;                 /* fetches that have waited in vain, with no response between them */

    uint64_t failed_in_a_row, refused_in_a_row;
    double failed_s, refused_s, succeeded_s;    /* a success is any response that is no failure */
    char failure[HTTP_CAUSE_BYTES], refusal[HTTP_CAUSE_BYTES];
    int rejection;              /* the HTTP status of the last rejection */
};

/* A fetch or a stream that has not ended. It lives in its caller's memory. */
struct http_open {
    struct list link;
    struct http_kind *kind;
    double began_s;
    bool is_waiting;
    double waiting_since_s;
    double unanswered_s;        /* the earlier waits since the upstream has last sent anything */
    double longest_wait_s;
};

void http_kind_init(struct http_kind *, struct span name, bool is_model, bool is_stream);
/* Reset the kind's statistics, but keep its open fetches. */
void http_kind_reset(struct http_kind *);
static inline struct span http_kind_name(const struct http_kind *kind) { return span_of(kind->name, kind->name_bytes); }

void http_open_begin(struct http_open *, struct http_kind *, double now_s);
/* Note that the caller begins to wait for the upstream, or stops. A throttle's queue is no such wait. */
void http_open_wait(struct http_open *, bool is_waiting, double now_s);
/* Note that the upstream has sent something. */
void http_open_hear(struct http_open *, double now_s);
/* Return how long the caller has waited since the upstream last sent anything. */
double http_open_unanswered_s(const struct http_open *, double now_s);

/* Each of these three takes a fetch off its list. `cause` names a failure or a refusal. */
void http_open_end(struct http_open *, enum http_fate, bool has_response, struct span cause, double now_s);
void http_open_refuse(struct http_open *, struct span cause, double now_s);
static inline void http_open_drop(struct http_open *open) { list_remove(&open->link); }

/* Return whether a monitor should count a fetch as waiting. */
bool http_open_counts_as_waiting(const struct http_open *, double now_s);

/* Return the fate of a response that is no failure. */
enum http_fate http_fate_of(int status);

struct http_kind_report {
    uint64_t waiting, overdue, given_up;
    double oldest_s, silent_s;
    double usual_s, slowest_s;  /* the median of the latest good waits, and the longest of the last five to ten minutes */
    struct http_share latest;   /* at least the last 20 fetches, but none older than a minute */
    size_t sample_count;
};

struct http_kind_report http_kind_report(const struct http_kind *, double now_s);

#endif
