/* A response as the fleet stores it. docs/dev/HTTP.md describes the format, which binding/http_entries.c reads and writes.
 *
 * An entry that is not *shareable* tells the callers of its key to fetch for themselves, without waiting for each other.
 * It may still have a response, for its validator or for failures. A zeroed entry has none, and its status is 0.
 */
#ifndef PEERAGE_HTTP_ENTRIES_H
#define PEERAGE_HTTP_ENTRIES_H

#include "core/http/rules.h"

#define HTTP_KEPT_S 3600.0      /* lifetime of an entry kept only for its validator, or without a response */
#define HTTP_STORED_S_MAX (30 * 86400.0)

/* A whole response. Its body is still compressed. The pointers refer to the caller's own objects. If they are NULL, the
 * reason is `http_made_reason`, the version is HTTP/1.1, and the body is empty. */
struct http_reply {
    struct http_response response;
    struct span body;
    void *reason_source, *version_source, *body_source;
};

/* Return the reason phrase of a response that peerage generates itself. */
static inline const char *http_made_reason(int status)
{
    return status == 304 ? "Not Modified" : status == 412 ? "Precondition Failed" : status == 504 ? "Gateway Timeout" : "";
}

/* The inputs of a lifetime besides options and stored headers. A client with other options recomputes it from them. */
struct http_arrival {
    struct http_trip trip;
    struct span stated_age;     /* the header `Age` */
    bool has_authorization, has_signing_keys;
};

struct http_entry {
    struct http_reply reply;
    struct http_lifetime lifetime;
    struct span token;          /* random; it tells this entry from its successors (core/cache/conditional.h) */
    bool needs_token;           /* the entry is new, and the exchange can't draw a random token itself */

    /* The *basis*: the inputs from which the lifetime was computed. Only an entry with a response has a basis. */
    struct http_terms terms;
    struct http_arrival arrival;
    double first_age_s;

    /* These fields let clients with different options share an entry. They are not stored. */
    bool goes_early;            /* the store would drop the entry while our terms can still use it */
    double kept_s;              /* its minimum time in the store since its arrival, for other clients' sake */
    bool has_other_terms;       /* only the terms under which it was stored allow serving it after a failure */
    struct http_terms other_terms;

    void *source;               /* the caller's object from which it was read */
};

/* The store's metadata about the value that holds an entry. */
struct http_residence {
    double stored_s;            /* for how long it was stored */
    double counted_s, left_s;   /* its age and its remaining lifetime there */
    bool has_terms;             /* the entry's `terms` are known */
};

/* Make the entry of a storable response. If the response has expired, the entry keeps only what is still useful. */
void http_entry_make(struct http_entry *, const struct http_reply *, const struct http_terms *, const struct http_arrival *,
                     struct arena *);

/* Give an entry that was just read its present age, and the lifetime that it would have got under these terms. */
void http_entry_update(struct http_entry *, const struct http_residence *, const struct http_terms *, struct arena *);

/* Return for how many seconds the store keeps an entry. */
double http_entry_stored_s(const struct http_entry *);

/* Return whether storing an entry changes anything. Entries with no lifetime often match. `earlier` may be NULL. */
bool http_entry_replaces(const struct http_entry *, const struct http_entry *earlier);

static inline bool http_entry_has_reply(const struct http_entry *e) { return e->reply.response.status != 0; }
static inline bool http_entry_is_fresh(const struct http_entry *e) { return e->lifetime.age_s < e->lifetime.fresh_s; }
/* Return whether the entry is fresh, or may be served stale while somebody revalidates it. */
static inline bool http_entry_is_servable(const struct http_entry *e) { return e->lifetime.age_s < e->lifetime.loading_s; }
static inline bool http_entry_hides_failure(const struct http_entry *e) { return e->lifetime.age_s < e->lifetime.failing_s; }
/* Return whether the entry was servable when it arrived. If so, its successor is worth waiting for. */
static inline bool http_entry_is_shareable(const struct http_entry *e) { return e->lifetime.loading_s > 0; }

#endif
