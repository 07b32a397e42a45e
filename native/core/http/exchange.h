/* The exchange: a state machine that decides one HTTP request, for every library and for `shield`.
 *
 * It has no I/O and no clock. It names a step, its caller carries that out and brings the result, and so on until
 * HTTP_STEP_END. The state is the step that it waits for. These are the main ways:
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
 * Any step may end in *trouble*, which is an exception of the caller. No trouble of the cache fails a request: the
 * exchange goes on without the cache. After any other, it only cleans up, and then ends without a reply. Whatever happens:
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
    HTTP_ROLE_OTHER,            /* it is no read */
    HTTP_ROLE_READ,
    HTTP_ROLE_UNSEEN,           /* it revalidates in the background, and nobody gets its response */
};

enum http_method { HTTP_GET, HTTP_HEAD, HTTP_POST, HTTP_OTHER_METHOD };

struct http_options {
    struct http_ignored ignored;
    int64_t max_body;
    bool obeys_callers;         /* the directives of a request count */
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
    enum http_detail unshared;  /* why its origin shares nothing */
    struct http_address address;
    struct http_served_heads *served_heads;     /* those of the process */
};

/* The steps. Each names the fields of `struct http_step` that it has, and behind an arrow those of its result. */

enum http_step_kind {
    /* The store. */
    HTTP_STEP_LOOK,             /* look in this process, without waiting -> found, yes: it knows the key, has_authorization */
    HTTP_STEP_NAME,             /* get the generations that the key lacks */
    HTTP_STEP_FIND,             /* token: find any worker's entry but that one, and wait for no fetch -> found */
    HTTP_STEP_FIND_ANEW,        /* the same in the present generations -> found */
    HTTP_STEP_ASK,              /* plan, token, purpose: wait for an entry -> found, yes: the load is ours, is_repeat, may_adopt */
    HTTP_STEP_ADOPT,            /* find the entry of an earlier format -> found */
    HTTP_STEP_AWAIT_LATE,       /* token: wait while a late fetch receives bytes -> found */
    HTTP_STEP_FINISH,           /* entry, seconds, etag to note: end the innermost load */
    HTTP_STEP_FAIL,             /* reply, is_shareable: end it with the fetch's failure */
    HTTP_STEP_RELEASE,          /* pass all open loads on */
    HTTP_STEP_DROP_COPIES,      /* drop the other workers' copies of the entry */
    HTTP_STEP_PREFER_REDIS,     /* drop this process's copies, if others write to Redis */
    HTTP_STEP_DETACH,           /* entry: have it revalidated in the background -> yes: this caller need not */
    HTTP_STEP_JUDGE_FAILURE,    /* -> yes: another caller's failure would be ours too, may_repeat, reply, refusal */
    HTTP_STEP_GIVE_WAY,         /* let the waiters with more time left ask first */

    /* The upstream. */
    HTTP_STEP_SEND,             /* conditions, cause, is_for_cache, is_awaited: enter the throttles, and send
                                   -> reply, trip, sending; or error; or refusal and reply */
    HTTP_STEP_HEED_HEAD,        /* begin a pause that the headers ask for -> yes: it is a limit, may_state_limit */
    HTTP_STEP_READ,             /* reading -> yes: the body has ended, reply with the content, bytes_ahead, error */
    HTTP_STEP_HEED_BODY,        /* may_be_declared: begin a pause that the body asks for -> yes: it is a limit */
    HTTP_STEP_LEAVE,            /* leaving: give the slots back */
    HTTP_STEP_FOLLOW,           /* leave that to the end of the flowing body */
    HTTP_STEP_HANG_UP,          /* release the connection of a 304 */
    HTTP_STEP_CLOSE,            /* drop the upstream's response */
    HTTP_STEP_ASK_FAILED,       /* ask the option `failed` -> yes, has_raised */
    HTTP_STEP_CHECK,            /* reply, if it may have signing keys -> yes: it was sent as keyed, has_signing_keys, trip */
    HTTP_STEP_INVALIDATE,       /* has_succeeded, is_flowing: do it again at the body's end */
    HTTP_STEP_CONTRADICT,       /* etag: invalidate the path if another one is stored; without one, in any case */

    /* The caller and the monitors. */
    HTTP_STEP_COUNT_FETCH,      /* fetched */
    HTTP_STEP_NOTE_HIDDEN,      /* log that the request's route is hidden */
    HTTP_STEP_NOTE_STALE,       /* seconds, is_shared: note that a response of this age hides a failure */
    HTTP_STEP_KEEP_COOKIES,     /* give the client the cookies of a response that it does not get */
    HTTP_STEP_INFLATE,          /* reply -> reply, perhaps without its gzip */
    HTTP_STEP_RAISE,            /* is_shared: raise the library's error, which is this step's trouble */
    HTTP_STEP_END,              /* reply, ending */
    HTTP_STEP_COUNT
};

/* Whose load a caller asks for. */
enum http_purpose {
    HTTP_FOR_FETCH,             /* the entry's, to fetch it */
    HTTP_FOR_KEEPING,           /* the entry's, to store it for longer */
    HTTP_FOR_SUCCESSOR,         /* that of its successor's key */
};

/* The cause of a fetch that no key's owner has counted. */
enum http_cause { HTTP_CAUSE_NONE, HTTP_CAUSE_EXPIRED, HTTP_CAUSE_NOT_SHARED };

struct http_reading {
    int64_t length;             /* or HTTP_NO_NUMBER */
    int64_t bytes_max;          /* for a caller who may be streaming. HTTP_NO_NUMBER: its body is left alone */
    bool needs_content;         /* otherwise only the end matters */
    bool is_short;              /* it may end soon, and within one read */
};

enum http_verdict { HTTP_NEITHER, HTTP_SUCCEEDED, HTTP_FAILED };        /* for the circuit breaker */

struct http_leaving {
    enum http_verdict verdict;
    bool is_aborted;            /* the socket must close before the slots are free */
    bool refunds, settles;      /* the request has cost nothing; or what the option `used` says */
};

struct http_fetched {
    bool is_abandoned, has_failed;
    bool is_stored, is_new;     /* the latter: its key had no entry */
    enum http_detail unstored;  /* only if the log should explain it */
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
    HTTP_FROM_UPSTREAM,         /* it is the caller's own, and its last header is all that we add */
    HTTP_FROM_FAILURE,          /* it is another caller's failure */
    HTTP_FROM_TROUBLE,          /* there is none, and the caller raises its last exception */
};

struct http_ending {
    enum http_source source;
    enum http_outcome outcome;
    /* The reason to count. A failure of a read that has not bypassed the cache has none. */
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

enum http_tier { HTTP_TIER_OTHER, HTTP_TIER_LOCAL, HTTP_TIER_LOAD };    /* the last: it was fetched just now */

struct http_found {
    const struct http_entry *entry;     /* or NULL. It must last as long as the exchange */
    enum http_tier tier;
};

/* An exception of the library. */
enum http_fault {
    HTTP_NO_FAULT,
    HTTP_FAULT_UPSTREAM,        /* a transport error, which the circuit breaker counts */
    HTTP_FAULT_LOCAL,           /* a transport error of this process, such as a full pool */
    HTTP_FAULT_OTHER,           /* no transport error, so no stale response hides it */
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
