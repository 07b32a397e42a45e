/* A *ticket* is one caller's place in a queue, and then its slot. */
#ifndef PEERAGE_THROTTLE_TICKETS_H
#define PEERAGE_THROTTLE_TICKETS_H

#include "core/throttle/gates.h"

/* After this time, claims.c checks a grant that its caller has not claimed. */
#define TICKET_PROBE_MS (THROTTLE_CLAIM_MS / 2)
/* A turn counts from when it was due, if the timer was late by at most this much. Otherwise each late timer would lower
 * the rate. */
#define TICKET_SLACK_MS 5

/*   OUTSIDE --> WAITING <--> GRANTED --> RUNNING       A refusal or an exit leads back to OUTSIDE.
 *                  ^            |
 *                  '-> ABSENT <-'                      Its caller is stuck, and queues again once it runs.
 */
enum ticket_state { TICKET_OUTSIDE, TICKET_ABSENT, TICKET_WAITING, TICKET_GRANTED, TICKET_RUNNING };

struct throttle_ticket {
    struct map_link of_id;      /* links it into its partner's tickets, or this node's; the hash is its id */
    /* Links the ticket into its lane. A GRANTED ticket of this node is in the list of unclaimed tickets instead. */
    struct list of_lane;
    struct list waiters;        /* a list of struct waiter */
    struct throttle_partner *partner;       /* NULL: its caller is in this process */
    struct throttle_gate *gate;             /* NULL: there was no room for its name */
    struct throttle_lane *lane;             /* the ticket's queue while it is WAITING */
    enum ticket_state state;
    struct throttle_limits limits;
    uint32_t cost, real_cost;
    struct throttle_verdict refusal;
    struct alarm alarm;         /* only the caller's own node watches the end of a wait */
    int64_t since_ms, until_ms, granted_ms;
    int64_t early_us;           /* the ticket's turn counts from at most this long before its grant */
    uint64_t pause_version;     /* the version of the memo's pause at the time of the grant */
    uint64_t grant_end;         /* where its GRANT ends in the partner's feed */
    unsigned late_claims;
    bool may_go_unreported;     /* copied from its request */
    bool is_unreported;         /* this reporter has granted the ticket itself; no decider knows of it (silence.h) */
    bool is_probed;             /* its caller has not run since the last probe (claims.c) */
    bool is_trial;              /* the breaker was open at the grant, so the block's success closes the breaker */
};

static inline bool ticket_waits(enum ticket_state state) { return state == TICKET_WAITING || state == TICKET_ABSENT; }

/* Make the ticket of a WANT or HOLD record. Returns NULL if memory is short. */
struct throttle_ticket *ticket_new(struct throttles *, struct throttle_partner *, const struct throttle_record *);
struct throttle_ticket *ticket_find(const struct map *, uint64_t id);
void ticket_free(struct throttles *, struct throttle_ticket *);
/* Put a ticket into its queue, in the state WAITING. Returns false if there is no room. */
bool ticket_enqueue(struct throttles *, struct throttle_ticket *);
/* Put a ticket into any state but WAITING, and wake its caller. */
void ticket_move(struct throttles *, struct throttle_ticket *, enum ticket_state);
void ticket_wake(struct throttles *, struct throttle_ticket *);
void ticket_grant(struct throttles *, struct throttle_ticket *, int64_t granted_ms);
void ticket_refuse(struct throttles *, struct throttle_ticket *, enum throttle_answer, int64_t retry_ms);
/* Return whether a grant is so old that the decider may have taken it back, or its block would disturb the rate. */
bool ticket_is_late(const struct throttles *, const struct throttle_ticket *);

#endif
