/* The decider's private state. Only partners.c, recalls.c and decider.c include this file. */
#ifndef PEERAGE_THROTTLE_DECIDER_STATE_H
#define PEERAGE_THROTTLE_DECIDER_STATE_H

#include "core/throttle/feed.h"
#include "core/throttle/throttle_state.h"

enum partner_state {
    PARTNER_UNHEARD,            /* the decider calls it until it has reported within this term */
    PARTNER_HEARD,
};

/* Positions in a partner's feed, by which the decider notices an undelivered grant (recalls.c). */
struct partner_recall {
    uint64_t granted_bytes;     /* the end of the last grant */
    uint64_t answered_bytes;    /* the end of the last page that has left in an answer */
    uint64_t watched_bytes;     /* the end of the grant whose acknowledgement is overdue */
    int64_t due_ms;
    unsigned checks;
    bool has_absent_waiters;
};

/* What begins and ends with a partner's session. All zero: it has none. */
struct partner_session {
    uint64_t id;
    uint64_t newest_ticket_id;
    int64_t newest_since_ms;    /* the `since_ms` of that ticket */
    struct partner_recall recall;
    bool is_complete;           /* the partner has sent THROTTLE_COMPLETE */
    bool is_in_force;           /* the partner has been sent THROTTLE_IN_FORCE */
};

/* What the decider knows of another member. */
struct throttle_partner {
    struct map_link of_id;
    struct list of_busy;
    struct addr addr;
    uint64_t node_id, term;
    enum partner_state state;
    struct partner_session session;
    struct throttle_feed feed;  /* belongs to the session, but has memory of its own, so feed_reset empties it */
    struct map tickets;
    /* No grant is made until the partner has reported, or until this time; 0: it is not awaited. */
    int64_t awaited_until_ms;
    uint64_t last_charge_id;
    struct throttle_feed held;  /* its charges that are not counted yet (charges.c) */
    bool is_leaving;            /* it waits for its DISMISS */
};

enum roll_call { ROLL_CALL_NOT_BEGUN, ROLL_CALL_RUNS, ROLL_CALL_ENDED };

struct throttle_decider {
    enum roll_call roll_call;
    int64_t roll_call_until_ms;
    uint64_t roll_call_digest;      /* the digest of the member list on which all partners must agree */
    struct map partners;
    struct list busy;       /* partners that may need a call */
    unsigned awaited;       /* how many partners are awaited */
    bool needs_review;      /* the queues and the leaving partners must be reviewed once no partner is awaited */
    bool has_closed;        /* since the roll call, it has sent the partners all that must outlast it */
};

/* Mark the partner as one that may need a call, so that decider_send checks it. */
void partners_mark_busy(struct throttles *, struct throttle_partner *);
/* Make the partner begin a new session. Its tickets stay until then. */
void partners_begin_term(struct throttles *, struct throttle_partner *);

#endif
