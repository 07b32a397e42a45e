/* Decides how long a request may wait for peerage. Its read timeout limits only waits that are safe to cut short.
 *
 *     the fleet       a quarter of the timeout, for all lookups. The request is then sent uncached
 *     a queue         until a quarter of the timeout is left. With less, an overloaded upstream would get only requests
 *                     that time out
 *     a pause         the whole timeout. Its end is known, so a longer one refuses at once
 *     another fetch   the whole timeout since that fetch has last received something, as on a connection of its own
 *
 * These waits have no limit: the node's start, an invalidation, and the start of a pause.
 *
 * When a fetch is *late*, the engine lets one waiter repeat it. If the read timeout is absent or over a minute, a fetch
 * is late after PEER_LOAD_TIMEOUT, or twice the slowest fetch from its origin. Otherwise, or if a repeat could be
 * refused and so fail all waiters, it is late only after the sum of its timeouts and the throttles' `wait`. That counts
 * as at least a minute, because a more patient waiter may have taken the fetch over.
 */
#ifndef PEERAGE_HTTP_WAITS_H
#define PEERAGE_HTTP_WAITS_H

#include "core/base/base.h"

#define HTTP_QUEUE_SHARE 0.75
#define HTTP_LOOKUP_S_MIN 0.1   /* a caller with little time left may still find what is stored */
#define HTTP_PROGRESS_EVERY_S 0.1       /* how often a slow fetch tells its waiters that it receives bytes */

/* The time budget of one request. A timeout of 0 means no timeout. */
struct http_patience {
    double read_s;              /* for how long its caller waits for the next bytes */
    double all_s;               /* the sum of its timeouts */
    double cap_s;               /* the option `timeout`, if the cache fetches with this request */
    double unlimited_s;         /* for how long a caller without a timeout waits for another caller's silent fetch */
    double waited_s;            /* the part of `read_s` that has gone to the fleet, a queue or another caller's fetch */
    bool has_awaited_fetch;     /* part of `waited_s` was spent on another caller's silent fetch */
};

/* What else decides when a fetch is late. */
struct http_lateness {
    double queues_s;            /* the `wait` of its throttles together */
    bool is_scarce;             /* a repeat would take a slot, a turn or a part of a quota */
    double load_timeout_s;
    double slowest_s;           /* of the successful fetches from its origin */
};

/* Return whether a wait is too short to count. The library then keeps its own timeouts. */
static inline bool http_is_brief(double took_s) { return took_s <= 0.01; }
void http_count_wait(struct http_patience *, double took_s);

/* Return a connect or read timeout, capped by the option `timeout`. */
double http_capped_s(const struct http_patience *, double timeout_s);

/* Return for how long a request may wait for a lookup. 0: without a limit. */
double http_fleet_s(const struct http_patience *);

/* Return how long a request may queue in a throttle: at most `left_s`, and until `share` of its timeout is used up. */
double http_queue_s(const struct http_patience *, double left_s, double share);

/* Return for how long another caller's fetch may be silent. */
double http_silence_s(const struct http_patience *);

/* Return for how long the request may wait for that fetch now. That is not positive once its time is over. */
double http_waiting_s(const struct http_patience *);

/* Return whether a caller who has waited for `total_s` must learn how much of that another caller's fetch was silent. */
bool http_has_unnoted_wait(const struct http_patience *, double total_s);

/* These return the longest time that a request's own fetch may take, the silence after which a fetch seems to hang, and
 * the time after which its own fetch is late. */
double http_fetch_s(const struct http_patience *, const struct http_lateness *);
double http_hang_s(const struct http_patience *, const struct http_lateness *);
double http_late_s(const struct http_patience *, const struct http_lateness *);

/* Convert a timeout to the engine's milliseconds, in which 0 means no limit too. */
uint32_t http_wait_ms(double wait_s);

#endif
