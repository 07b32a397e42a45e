/* A response as the fleet stores it. docs/dev/HTTP.md describes the format, which binding/http_entries.c reads and writes.
 *
 * An entry that is not *shareable* tells the callers of its key to fetch for themselves, without waiting for each other.
 * It may still have a response, for its validator or for failures. A zeroed entry has none, and its status is 0.
 */
#ifndef PEERAGE_HTTP_ENTRIES_H
#define PEERAGE_HTTP_ENTRIES_H

#include "core/http/rules.h"

#define HTTP_KEPT_S 3600.0      /* how long an expired response is kept for its validator, and so is an entry without one */
#define HTTP_STORED_S_MAX (30 * 86400.0)

/* A whole response. Its body is still compressed. The pointers are the caller's own objects, and NULL stands for
 * `http_made_reason`, for HTTP/1.1, and for an empty body. */
struct http_reply {
    struct http_response response;
    struct span body;
    void *reason_source, *version_source, *body_source;
};

/* Return the reason of a response that peerage makes itself. */
static inline const char *http_made_reason(int status)
{
    return status == 304 ? "Not Modified" : status == 412 ? "Precondition Failed" : status == 504 ? "Gateway Timeout" : "";
}

/* What a lifetime depends on besides the options and the stored headers, so that other options can judge it. */
struct http_arrival {
    struct http_trip trip;
    struct span stated_age;     /* the header `Age` */
    bool has_authorization, has_signing_keys;
};

struct http_entry {
    struct http_reply reply;
    struct http_lifetime lifetime;
    struct span token;          /* random; it tells this entry from its successors (core/cache/conditional.h) */
    bool needs_token;           /* the exchange has just made it, and has no random numbers */

    /* The *basis* of the lifetime. Only an entry with a response has one. */
    struct http_terms terms;
    struct http_arrival arrival;
    double first_age_s;

    /* What follows from clients with other options. None of it is stored. */
    bool goes_early;            /* the store would drop it while it is still of use under our terms */
    double kept_s;              /* the least time from its arrival for which it is stored, since others may need it */
    bool has_other_terms;       /* only those under which it was stored let it hide a failure */
    struct http_terms other_terms;

    void *source;               /* the caller's object from which it was read */
};

/* What the store says about a value. */
struct http_residence {
    double stored_s;            /* for how long it was stored */
    double counted_s, left_s;   /* its age and its remaining lifetime there */
    bool has_terms;             /* the entry's `terms` are known */
};

/* Make the entry of a response that may be stored. If that has expired already, the entry keeps what is still of use. */
void http_entry_make(struct http_entry *, const struct http_reply *, const struct http_terms *, const struct http_arrival *,
                     struct arena *);

/* Give an entry that was just read its present age, and the lifetime that it would have got under these terms. */
void http_entry_update(struct http_entry *, const struct http_residence *, const struct http_terms *, struct arena *);

/* Return for how many seconds the store keeps an entry. */
double http_entry_stored_s(const struct http_entry *);

/* Return whether storing an entry would change anything. Two without a lifetime are often equal. `earlier` may be NULL. */
bool http_entry_replaces(const struct http_entry *, const struct http_entry *earlier);

static inline bool http_entry_has_reply(const struct http_entry *e) { return e->reply.response.status != 0; }
static inline bool http_entry_is_fresh(const struct http_entry *e) { return e->lifetime.age_s < e->lifetime.fresh_s; }
/* It is fresh, or may be served while somebody revalidates it. */
static inline bool http_entry_is_servable(const struct http_entry *e) { return e->lifetime.age_s < e->lifetime.loading_s; }
static inline bool http_entry_hides_failure(const struct http_entry *e) { return e->lifetime.age_s < e->lifetime.failing_s; }
/* It was servable when it arrived, so its successor is worth waiting for. */
static inline bool http_entry_is_shareable(const struct http_entry *e) { return e->lifetime.loading_s > 0; }

#endif
