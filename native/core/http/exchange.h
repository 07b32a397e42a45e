/* The exchange: a state machine that decides one HTTP request, for every library and for `shield`.
 *
 * It has no I/O and no clock. It returns a step, and its caller carries the step out and passes the result back, until
 * HTTP_STEP_END. The exchange's state is the step whose result it waits for. A *load* is the right to fetch for all
 * callers of a key (request coalescing). The main paths are:
 *
 *   a read --> LOOK --> fresh -----------------------------------------------------------------------> END   a hit
 *               |
 *               +--> (NAME) --> ASK --> another caller's entry ----------------------------------------> END   collapsed
 *                                |  \--> its failure --> JUDGE_FAILURE --> (FIND_ANEW) ----------------> END   shared, stale
 *                                |                            |
 *                            the load is ours                 | it may not be ours
 *                                v                            v
 *   any other request -------> SEND <-------------------------+
 *                                |
 *                                +--> (HEED_HEAD) --> (READ) --> (HEED_BODY) --> LEAVE or FOLLOW
 *                                                                                  |
 *       a miss:    (ASK_FAILED) --> CHECK --> COUNT_FETCH --> FINISH or FAIL <-----+
 *                                                               \--> (FIND_ANEW) --|-------------------> END   stored, stale
 *       a write:   INVALIDATE --> COUNT_FETCH <------------------------------------+
 *                                      \---------------------------------------------------------------> END   passed on
 *
 * Any step may end in *trouble*: an exception in the caller. Trouble of the cache fails no request, since the exchange
 * goes on without the cache. After other trouble, it only cleans up, and ends without a reply. These invariants hold:
 *
 *   1. Each SEND is followed by a LEAVE or a FOLLOW, and by one COUNT_FETCH, before the next SEND and before the END.
 *   2. Each load that is ours ends with FINISH, FAIL or RELEASE.
 *   3. A write is sent once. If it may have been applied, INVALIDATE comes before the END.
 *   4. The END comes after a bounded number of steps.
 *   5. A 206 is stored only for a request that has pinned its ETag, and a range is answered from the store only then.
 */
#ifndef PEERAGE_HTTP_EXCHANGE_H
#define PEERAGE_HTTP_EXCHANGE_H

#include "core/http/entries.h"
#include "core/http/served_heads.h"

/* The request. */

enum http_role {
    HTTP_ROLE_UNCACHED,         /* its client has no cache */
    HTTP_ROLE_OTHER,            /* the request is not a read, so the cache can't answer it */
    HTTP_ROLE_READ,
    HTTP_ROLE_UNSEEN,           /* it revalidates in the background, and nobody gets its response */
};

enum http_method { HTTP_GET, HTTP_HEAD, HTTP_POST, HTTP_OTHER_METHOD };

struct http_options {
    struct http_ignored ignored;
    int64_t max_body;
    bool obeys_callers;         /* the cache obeys a request's own `Cache-Control` */
    bool background;
    bool has_failed_function;
};

struct http_request {
    enum http_role role;
    enum http_method method;
    bool invalidates;           /* it is a write, and a cache may have its path */

    /* Only reads have these. */
    struct http_head head;
    struct http_options options;
    struct http_terms terms;
    bool is_bypassing;          /* it is sent inside `peerage.bypass()` */
    bool is_streamed;           /* its body is a stream */
    bool is_hidden;             /* foreign code sends it, and may add credentials */
    enum http_detail unshared;  /* why no response from its origin is shared, if none is */
    struct http_address address;
    struct http_served_heads *served_heads;     /* the HEADs that this process has served from the cache */
};

/* The steps. Each comment lists the step's fields in `struct http_step`, and after an arrow those of its result. */

enum http_step_kind {
    /* The store. */
    HTTP_STEP_LOOK,             /* look in this process, without waiting -> found, yes: it knows the key, has_authorization */
    HTTP_STEP_NAME,             /* complete the key with the generations of its paths (paths.h) */
    HTTP_STEP_FIND,             /* token: find any worker's entry with another token; await no fetch -> found */
    HTTP_STEP_FIND_ANEW,        /* like FIND, but with the current generations in the key -> found */
    HTTP_STEP_ASK,              /* plan, token, purpose: wait for an entry -> found, yes: the load is ours, is_repeat, may_adopt */
    HTTP_STEP_ADOPT,            /* find the entry of an earlier format -> found */
    HTTP_STEP_AWAIT_LATE,       /* token: wait while a late fetch receives bytes -> found */
    HTTP_STEP_FINISH,           /* entry, seconds, etag to note: end the innermost load */
    HTTP_STEP_FAIL,             /* reply, is_shareable: end the innermost load with the fetch's failure */
    HTTP_STEP_RELEASE,          /* release all open loads, so that other callers can take them */
    HTTP_STEP_DROP_COPIES,      /* drop the other workers' copies of the entry */
    HTTP_STEP_PREFER_REDIS,     /* drop this process's copies, if others write to Redis */
    HTTP_STEP_DETACH,           /* entry: revalidate it in the background -> yes: this caller need not wait */
    HTTP_STEP_JUDGE_FAILURE,    /* -> yes: another caller's failure would be ours too, may_repeat, reply, refusal */
    HTTP_STEP_GIVE_WAY,         /* let the waiters with more time left ask first */

    /* The upstream. */
    HTTP_STEP_SEND,             /* conditions, cause, is_for_cache, is_awaited: enter the throttles, and send
                                   -> reply, trip, sending; or error; or refusal and reply */
    HTTP_STEP_HEED_HEAD,        /* start any pause that the headers demand -> yes: a rate limit, may_state_limit */
    HTTP_STEP_READ,             /* reading -> yes: the body has ended, reply with the content, bytes_ahead, error */
    HTTP_STEP_HEED_BODY,        /* may_be_declared: start any pause that the body demands -> yes: a rate limit */
    HTTP_STEP_LEAVE,            /* leaving: release the throttles' slots */
    HTTP_STEP_FOLLOW,           /* release the slots only when the body, which is still arriving, has ended */
    HTTP_STEP_HANG_UP,          /* release the connection of a 304 */
    HTTP_STEP_CLOSE,            /* drop the upstream's response */
    HTTP_STEP_ASK_FAILED,       /* ask the option `failed` -> yes, has_raised */
    HTTP_STEP_CHECK,            /* reply, if it may have signing keys -> yes: it was sent as keyed, has_signing_keys, trip */
    HTTP_STEP_INVALIDATE,       /* has_succeeded, is_flowing: invalidate the path, again at a flowing body's end */
    HTTP_STEP_CONTRADICT,       /* etag: invalidate the path if another ETag is stored, or if `etag` is empty */

    /* The caller and the monitors. */
    HTTP_STEP_COUNT_FETCH,      /* fetched */
    HTTP_STEP_NOTE_HIDDEN,      /* log that the request's route is hidden */
    HTTP_STEP_NOTE_STALE,       /* seconds, is_shared: note that a response of this age is served after a failure */
    HTTP_STEP_KEEP_COOKIES,     /* give the client the cookies of a response that it does not get */
    HTTP_STEP_INFLATE,          /* reply -> reply, perhaps without its gzip */
    HTTP_STEP_RAISE,            /* is_shared: raise the library's error, which is this step's trouble */
    HTTP_STEP_END,              /* reply, ending */
    HTTP_STEP_COUNT
};

/* Which key's load a caller asks for, and why. */
enum http_purpose {
    HTTP_FOR_FETCH,             /* the entry's key, to fetch the response */
    HTTP_FOR_KEEPING,           /* the entry's key, to store the entry for longer */
    HTTP_FOR_SUCCESSOR,         /* a separate key for the entry's successor (see load_successor in loads.c) */
};

/* Why a fetch is made, in the cases that the key's owner does not count. */
enum http_cause { HTTP_CAUSE_NONE, HTTP_CAUSE_EXPIRED, HTTP_CAUSE_NOT_SHARED };

struct http_reading {
    int64_t length;             /* or HTTP_NO_NUMBER */
    int64_t bytes_max;          /* the read-ahead limit if the caller may be streaming. HTTP_NO_NUMBER: read nothing */
    bool needs_content;         /* otherwise only the end matters */
    bool is_short;              /* the body may end soon, and fit into one read */
};

enum http_verdict { HTTP_NEITHER, HTTP_SUCCEEDED, HTTP_FAILED };        /* for the circuit breaker */

struct http_leaving {
    enum http_verdict verdict;
    bool is_aborted;            /* the socket must close before the slots are free */
    bool refunds, settles;      /* refund the request's cost; settle it at what the option `used` returns */
};

struct http_fetched {
    bool is_abandoned, has_failed;
    bool is_stored, is_new;     /* `is_new`: the key had no entry before */
    enum http_detail unstored;  /* why the response was not stored; set only if the log should explain that */
};

/* How the monitors count a request. */
enum http_outcome {
    HTTP_UNCOUNTED,
    HTTP_OUTCOME_HIT,
    HTTP_OUTCOME_WAITED,
    HTTP_OUTCOME_ANSWERED,
    HTTP_OUTCOME_FAILED,
    HTTP_OUTCOME_HIDDEN,
    HTTP_OUTCOME_REFUSED,
    HTTP_OUTCOME_CANCELLED,
};

enum http_source {
    HTTP_FROM_CACHE,            /* peerage has made the reply */
    HTTP_FROM_UPSTREAM,         /* the reply is the caller's own response, and we add only its last header */
    HTTP_FROM_FAILURE,          /* the reply is another caller's failed response */
    HTTP_FROM_TROUBLE,          /* there is no reply, and the caller raises its last exception */
};

struct http_ending {
    enum http_source source;
    enum http_outcome outcome;
    /* The reason under which the request is counted. A failed read has none, unless it bypassed the cache. */
    enum http_forward forward;
    enum http_detail detail;
    struct span refusal;
};

struct http_step {
    enum http_step_kind kind;
    const struct http_entry *entry;
    const struct http_reply *reply;
    struct span token, etag;
    struct http_headers conditions;
    double seconds;
    enum http_plan plan;
    enum http_purpose purpose;
    enum http_cause cause;
    bool is_for_cache, is_awaited, is_shareable, is_shared, may_be_declared, has_succeeded, is_flowing;
    union {
        struct http_reading reading;
        struct http_leaving leaving;
        struct http_fetched fetched;
        struct http_ending ending;
    };
};

/* The results. */

enum http_trouble {
    HTTP_NO_TROUBLE,
    HTTP_TROUBLE_OF_CACHE,      /* also a timeout while waiting, and another caller's failed fetch */
    HTTP_TROUBLE_ERROR,
    HTTP_TROUBLE_CANCELLED,     /* also an interruption */
};

enum http_tier { HTTP_TIER_OTHER, HTTP_TIER_LOCAL, HTTP_TIER_LOAD };    /* LOAD: the entry was just fetched */

struct http_found {
    const struct http_entry *entry;     /* or NULL. It must last as long as the exchange */
    enum http_tier tier;
};

/* An exception of the library. */
enum http_fault {
    HTTP_NO_FAULT,
    HTTP_FAULT_UPSTREAM,        /* a transport error, which the circuit breaker counts */
    HTTP_FAULT_LOCAL,           /* a transport error of this process, such as a full pool */
    HTTP_FAULT_OTHER,           /* not a transport error, so no stale response is served in its place */
};

struct http_error {
    enum http_fault fault;
    bool is_unsent;             /* it proves that the request has not reached the upstream */
    bool is_cut_short;          /* a wait has left the request too little time */
};

/* What a request's library and throttles can do, and need. */
struct http_sending {
    bool can_read_ahead, can_flow;
    bool has_limits, settles, has_predicate;
    bool is_graphql;            /* its 200 may be a rate limit */
};

struct http_result {
    enum http_trouble trouble;  /* with trouble, only `was_sent` counts */
    bool was_sent;
    bool yes;
    bool has_authorization, is_repeat, may_adopt, may_repeat, may_state_limit, has_raised, has_signing_keys;
    bool has_only_redis;        /* of LOOK */
    struct http_found found;
    const struct http_reply *reply;     /* it is copied, but what it points to must last as long as the exchange */
    struct span refusal;
    struct http_trip trip;
    struct http_sending sending;
    struct http_error error;
    int64_t bytes_ahead;
};

/* The machine. One thread at a time may use it. */

struct http_exchange;

/* Return an exchange that lives in an arena, or NULL. The request must last as long. */
struct http_exchange *http_exchange_new(const struct http_request *, struct arena *);

/* Take the result of the last step, and return the next one, which is valid until the next call. The first call takes an
 * empty result, or for HTTP_ROLE_UNSEEN one with `found` and the other fields of LOOK.
 *
 * If the arena has failed, the step must not be carried out, but be answered with trouble. */
const struct http_step *http_exchange_next(struct http_exchange *, const struct http_result *);

#endif
