/* Judges whether one kind of request (kinds.h) has trouble, from what all workers know of it.
 *
 *   It *fails* by the same rule as a cached function. Either three runs have failed in a row, and none has succeeded since
 *   in any worker. Or more than a tenth of the latest runs have failed, and the last of them a moment ago. So a recovery
 *   shows within seconds, however long the outage has lasted.
 *
 *   It is *rejected* or *refused* if that has happened to three requests in a row, and none was accepted for some seconds.
 *
 *   It *hangs* if several requests wait far longer than usual, and no worker has got a response meanwhile.
 *
 * Healthy traffic has some slow answers and some 401s too. If the latest fetches include such outliers, more must come
 * in a row than chance explains. Three or more in a row among those fetches were an outage, and are not outliers.
 *
 * All times are ages in seconds, so no worker's clock matters. INFINITY stands for never.
 */
#ifndef PEERAGE_HTTP_HEALTH_H
#define PEERAGE_HTTP_HEALTH_H

#include "core/http/arena.h"
#include "core/http/kinds.h"

/* The latest runs of a function or a kind in one worker. */
struct health_runs {
    double runs, failed, failed_in_a_row;
    double failed_ago_s, succeeded_ago_s;
};

struct health_failing {
    double share;               /* the failed share of the latest runs, or 0 if they don't count as failing */
    double ago_s;               /* the time since the last failure */
};

struct health_failing health_judge_runs(const struct health_runs *, size_t workers);

struct health_sample {
    double ago_s, wait_s;
    enum http_fate fate;
    size_t worker;
};

/* What one worker knows besides its runs and samples. */
struct health_view {
    double waiting, overdue, given_up;
    double oldest_s, silent_s, heard_ago_s, usual_s, slowest_s;
    double refused_in_a_row, refused_ago_s;
    bool has_had_good;
};

struct health_facts {
    size_t workers, sample_count;
    const struct health_runs *runs;
    const struct health_view *views;
    struct health_sample *samples;      /* of all workers, in any order. They get sorted */
    bool is_model;
    double hang_s;                      /* the shortest wait that is a hang */
};

struct health_hang {
    double seconds;             /* 0: it does not hang */
    double waiting;
    bool is_total;              /* no other request was answered meanwhile */
    bool is_serious;
};

enum health_cause { HEALTH_FAILURE, HEALTH_REJECTION, HEALTH_REFUSAL };

struct health_verdict {
    struct health_hang hang;
    struct health_failing failing;
    enum health_cause cause;
    size_t witness;             /* the worker that has seen the cause last */
    bool is_lasting;            /* the failures continue, and are not just one burst of concurrent requests */
    double waiting, silent_s, refused_ago_s;
};

/* Judge one kind of request. The verdict is invalid if the arena has failed. */
struct health_verdict health_judge_kind(const struct health_facts *, struct arena *);

#endif
