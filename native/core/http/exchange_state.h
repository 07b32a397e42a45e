/* What the files of the exchange share.
 *
 * The files are written as routines (routines.h), which wait for steps. Trouble unwinds like an exception: STEP and
 * CALL end their routine if there is trouble. TRY_STEP and TRY continue in spite of it.
 */
#ifndef PEERAGE_HTTP_EXCHANGE_STATE_H
#define PEERAGE_HTTP_EXCHANGE_STATE_H

#include "core/http/exchange.h"
#include "core/http/routines.h"

enum routine {
    IN_DECIDE, IN_PASS, IN_READ, IN_ANSWER_READ, IN_AS_ASKED, IN_COALESCE, IN_UNSEEN,   /* exchange.c and reads.c */
    IN_PREFER_UPSTREAM, IN_HEED_VERSION,                                        /* reads.c and versions.c */
    IN_FOLLOW_PLANS, IN_TAKE, IN_LOAD, IN_LOAD_SUCCESSOR, IN_KEEP_LONGER, IN_FETCH_ALONE, IN_RECOVER,   /* loads.c */
    IN_FETCH_ENTRY, IN_MAKE_ENTRY, IN_JUDGE,                                    /* storing.c */
    IN_FETCH, IN_RECEIVE, IN_TAKE_BODY,                                         /* fetch.c */
    IN_ANSWER_STORED, IN_ANSWER_FETCHED, IN_ANSWER_OWN, IN_ANSWER_STALE,        /* answers.c */
    ROUTINE_COUNT
};

#define WAIT_AT(number, ...)                                \
    do {                                                    \
        x->step = (struct http_step){.kind = __VA_ARGS__};  \
        *place = (number);                                  \
        return false;                                       \
    case (number):;                                         \
    } while (0)
#define UNWINDING(statement)    \
    do {                        \
        statement;              \
        if (x->trouble)         \
            RETURN;             \
    } while (0)

#define TRY_STEP(...) WAIT_AT(__COUNTER__ + 1, __VA_ARGS__)
#define STEP(...) UNWINDING(TRY_STEP(__VA_ARGS__))
#define CALL(call) UNWINDING(TRY(call))

/* One request to the upstream. In the end it has a refusal, or else a reply, an error or both. An error in the body is
 * not raised: the caller meets it when it reads the body, as with a bare client. */
struct fetch {
    bool is_for_cache, is_awaited;
    struct http_headers conditions;

    bool was_sent, has_reply;
    struct span refusal;        /* why a throttle refused it. `reply` then has a response that peerage has made */
    struct http_reply reply;
    struct http_error error;
    struct http_trip trip;
    struct http_sending sending;
    bool has_failed;            /* true until a reply arrives that is not a failure */
    bool is_limited;            /* the reply is a rate limit, whichever status carries it */
    bool may_state_limit;       /* its body may decide on a pause */

    int64_t length;             /* the stated Content-Length; set only if anybody needs the body */
    int64_t bytes_ahead;
    bool needs_content;
    bool has_ended;             /* the upstream has sent all of the body */
    bool is_whole;              /* `reply` has the whole body. Otherwise it has none of the body */

    /* Only a fetch for the cache has these. */
    struct http_terms terms;
    enum http_detail unstored;
    bool is_wanted;             /* the head makes the response worth storing */
    bool is_declared;           /* the option `failed` has returned true */
    bool is_unconfirmed;        /* a 304 with other validators has come, which answers no caller */
    bool is_confirmed;          /* a 304 has confirmed the old response, which is in `confirmed` */
    struct http_reply confirmed;
    bool has_entry;             /* if false, the old entry stays in the store */
    struct http_entry entry;
};

struct http_exchange {
    const struct http_request *request;
    struct arena *arena;
    uint8_t places[ROUTINE_COUNT];      /* where each routine resumes */
    struct http_step step;
    const struct http_result *result;
    enum http_trouble trouble;
    bool has_ended;

    /* A read. */
    struct http_directives asked;
    enum http_detail passed;            /* why it bypasses the cache */
    bool is_counted, has_authorization, has_only_redis;
    bool prefers_upstream;  /* it is a HEAD that gets a stored response only after a failure (served_heads.h) */
    struct http_found first, found;     /* the entry with which it has begun, and the best one so far */
    const struct http_entry *old;       /* the stored entry that has expired or was refused, or NULL */
    bool has_outlasted_failure;
    unsigned rounds;
    bool accepts_any;                   /* the entry was fetched after the request came, so its directives are met */
    enum http_plan plan;

    /* Its load. */
    struct http_found later;            /* the newer entry that the load has produced, if any */
    bool is_ours, is_repeat, is_news;
    enum http_cause cause;

    bool has_fetched;                   /* its own fetch for the cache has ended */
    struct fetch fetch;

    /* The answer. */
    bool is_answered;
    struct http_reply answer;
    struct http_cache_status status;
    enum http_source source;
    bool is_failure;                    /* the answer is an upstream failure, with no stale response to serve */
};

static inline bool exchange_asks_range(const struct http_request *r) { return r->method == HTTP_GET && http_has(&r->head, HTTP_RANGE); }

static inline bool exchange_has_conditions(const struct http_exchange *x)
{
    return http_has(&x->request->head, HTTP_IF_NONE_MATCH) || http_has(&x->request->head, HTTP_IF_MODIFIED_SINCE);
}

/* Return whether the request's directives rule a stored response out. The entry may be NULL. */
static inline bool exchange_refuses(const struct http_exchange *x, const struct http_entry *entry)
{
    return http_says(&x->asked, HTTP_NO_CACHE) || (entry && !http_accepts(&x->asked, &entry->lifetime));
}

/* exchange.c */
bool exchange_pass(struct http_exchange *, enum http_forward, enum http_detail);

/* reads.c */
bool reads_answer(struct http_exchange *);
bool reads_revalidate_unseen(struct http_exchange *);

/* loads.c */
bool loads_follow_plans(struct http_exchange *);
bool loads_take(struct http_exchange *, enum http_plan);
bool loads_fetch_alone(struct http_exchange *);
bool loads_recover(struct http_exchange *);

/* storing.c */
bool storing_fetch_entry(struct http_exchange *, bool is_awaited);
void storing_judge_head(struct http_exchange *);
bool storing_has_stale(const struct http_exchange *);

/* fetch.c */
void fetch_init(struct fetch *);
bool fetch_run(struct http_exchange *);
bool fetch_is_flowing(const struct fetch *);
bool fetch_may_have_written(const struct fetch *);

/* versions.c */
void versions_note_request(struct http_exchange *);
void versions_note_answer(struct http_exchange *);      /* also after trouble */
bool versions_heed_answer(struct http_exchange *);

/* answers.c */
bool answers_stored(struct http_exchange *, const struct http_entry *, bool may_inflate);
bool answers_fetched(struct http_exchange *);
bool answers_own(struct http_exchange *);
bool answers_stale(struct http_exchange *);
void answers_made(struct http_exchange *, const struct http_reply *, enum http_source);
void answers_empty(struct http_exchange *, int status);
void answers_not_cached(struct http_exchange *);
enum http_forward answers_why_forwarded(const struct http_exchange *);
struct http_ending answers_ending(const struct http_exchange *);

#endif
