/* Redis, the optional fallback: values, leases to load, counters, and markers by which nodes find
 * each other. Nothing blocks, and all but the reading of certificates runs on the loop thread.
 *
 *   redis_connection.c    the connection's life: greet, deadlines, backoff
 *   redis_eval.c          scripts by their hash
 *   redis_dial.c          connecting, with hiredis
 *   redis_tls.c           TLS for that: the session,
 *   redis_tunnel.c        and the bytes between it and hiredis
 *   redis_sentinel.c      which server is the primary
 *   redis_epoch.c         voids the values in Redis when it has missed writes
 *   redis_records.h       what holds when Redis evicts keys, or is full
 *   redis_writes.c        the queue of sets and deletes
 *   redis_values.c        values and leases (core's EFFECT_TIER_...)
 *   redis_scripts.h       what these run in the server
 *   redis_counters.c      sums of counters
 *   redis_updates.c       atomic changes of a key
 *   redis_keys.c          listing keys
 *   redis_discovery.c     the addresses of other nodes
 *   redis_absent.c        stands in for all of them in a build without hiredis
 */
#ifndef PEERAGE_SHELL_REDIS_REDIS_H
#define PEERAGE_SHELL_REDIS_REDIS_H

#include "core/cache/effects.h"
#include "peerage.h"

struct ev_loop;
struct redis;

/* Why this build can't use Redis, as a line for the log. NULL: it can. */
const char *redis_missing(void);

/* Under `life`, before the loop thread runs. It connects at the first redis_tick. NULL: REDIS_URL
 * is not set, or out of memory. The functions below accept NULL. */
struct redis *redis_start(struct peerage *, struct ev_loop *);
/* After the loop thread has ended. */
void redis_stop(struct redis *);

/* On the loop thread. */
void redis_carry(struct redis *, struct effect *);      /* EFFECT_TIER_...; takes its `text` */
uint64_t redis_due_ms(const struct redis *);
void redis_tick(struct redis *, uint64_t now_ms);
void redis_leave(struct redis *);           /* removes the marker, lets go of the leases */
bool redis_has_left(const struct redis *);  /* Redis has received everything that was written */

struct redis_listing {
    struct blob *request;       /* core/node/listing.h, or core/counters/ranking.h */
    void (*done)(struct redis_listing *, struct blob *page);    /* takes the page; NULL: none */
};
/* On the loop thread. False: not sent, and `done` is never called. */
bool redis_list_keys(struct redis *, struct redis_listing *);
bool redis_list_counts(struct redis *, struct redis_listing *);

/* Any thread: wait until Redis is up, or known to be away. False: it is away, and `line` says
 * so. */
bool redis_wait(struct peerage *, char line[PEERAGE_LINE_MAX]);

#endif
