/* The state of one seeded run of throttles. throttle_chaos.h says what is drawn and checked. */
#ifndef PEERAGE_SIM_THROTTLE_RUN_H
#define PEERAGE_SIM_THROTTLE_RUN_H

#include "sim/throttle_net.h"

#define CALLERS 66u
#define BUSY_MS 22000u              /* after this time, no caller begins, and no member changes */
#define QUIET_MS 15000u
#define BLOCK_MS_MAX 1400u          /* with the wait of a close added, this is less than THROTTLE_LINGER_MS */
#define FAULT_AT_MS 8000u
#define STEADY_FROM_MS 4500u        /* leaves that began before this have ended by FAULT_AT_MS, with their slots */
#define NOTICED_AFTER_MS 2000u
#define HEALED_WITHIN_MS 3000u
#define ON_THE_WAY_MS (2 * THROTTLE_NET_LATENCY_MS)
#define REPEATED_MS (THROTTLE_NET_TIMEOUT_MS + THROTTLE_NET_GOSSIP_MS + 2 * ON_THE_WAY_MS)
#define RECENT_MS 512u              /* the checks keep this much history, which is more than REPEATED_MS */

struct throttle_run;

struct throttle_caller {
    const struct throttle_subject *subject;
    struct throttle_node *node;     /* NULL while the caller has no ticket */
    struct throttle_ticket *ticket;
    struct throttle_request request;
    struct waiter waiter;
    uint64_t asked_ms, entered_ms;
    uint64_t ends_ms;               /* when its block ends; 0: no block runs */
    uint64_t overtaken_ms;          /* when a later caller entered; 0: none has */
    enum throttle_outcome outcome;
    bool must_be_silent;            /* its next step, the entry or the exit, must not need the decider */
};

/* One throttle of a run, with its checks. Any function may be NULL. */
struct throttle_subject {
    const char *name;
    unsigned callers;
    /* Choose random limits. */
    void (*begin)(struct throttle_run *);
    /* Fill in the request's limits. Returns false if the caller is not to call now. */
    bool (*ask)(struct throttle_run *, struct throttle_caller *);
    void (*enter)(struct throttle_run *, struct throttle_caller *);
    void (*refuse)(struct throttle_run *, struct throttle_caller *, enum throttle_answer);
    /* The caller is about to end its block or its wait. Its `node` is NULL if the node has closed. */
    void (*leave)(struct throttle_run *, struct throttle_caller *);
    /* The node is about to crash. It still has its callers. */
    void (*crash)(struct throttle_run *, struct throttle_node *);
    void (*step)(struct throttle_run *);
};

extern const struct throttle_subject throttle_slots, throttle_rate, throttle_pause, throttle_breaker, throttle_quota, throttle_account;

enum throttle_fault_kind {
    FAULT_NONE,
    FAULT_PARTITION,
    FAULT_STALLED_DECIDER,
    FAULT_STALLED_REPORTER,
    FAULT_STUCK_LOOP,               /* the node runs, but some of its callers don't */
    FAULT_ONE_WAY,                  /* a reporter makes calls, but takes none */
    FAULT_KINDS,
};

struct throttle_run {
    struct throttle_net net;
    struct throttle_caller callers[CALLERS];
    struct throttle_life {
        enum { LIFE_JOINS, LIFE_SERVES, LIFE_DRAINS, LIFE_CLOSES } stage;
        uint64_t until_ms;
    } lives[THROTTLE_NET_NODES];
    uint64_t started_ms[THROTTLE_NET_NODES];
    unsigned guest_percent, loss_percent;
    bool decider_spends_alone;      /* only the decider spends outside the fault, so others see only copies */
    uint64_t entries, crashes, leaves;
    const char *failure;

    struct throttle_fault {
        enum throttle_fault_kind kind;
        struct throttle_node *node; /* the node that the fault hits; in a partition, one of those that are cut off */
        uint64_t ends_ms;
        unsigned processes;         /* the number of processes when the fault began */
        bool is_alone;              /* no member changes and no message is lost around it, so the checks can be exact */
        bool is_noticed;            /* the fault lasts until gossip declares nodes dead */
    } fault;

    struct slot_checks {
        struct throttle_limits limits;
        unsigned freed[RECENT_MS];  /* by millisecond: tickets that may have given a slot back */
        uint64_t progress_ms;       /* when the slots were last full or unwanted, or may be so by lingering blocks */
        uint64_t idle_ms;           /* the total idle time during the fault */
        unsigned seem_to_run;       /* waiters of a stalled reporter, which the decider can't tell from running blocks */
    } slots;

    struct rate_checks {
        struct throttle_limits limits;
        uint64_t from_ms;           /* earlier entries may be forgotten */
        uint64_t paid_ms;           /* when the rate has made up for all entries */
        uint64_t paid_at_latest_ms; /* like `paid_ms`, if grants that were never used count too */
        uint64_t share;             /* the least share that each process has when the decider stalls */
        uint64_t taken[THROTTLE_NET_NODES];     /* how much of that share each node has taken */
    } rate;

    struct pause_checks {
        struct throttle_node *node; /* where a call is under way, or NULL */
        struct waiter waiter;
        uint64_t asked_until_ms;    /* the end of the pause that this call asks for; 0: the call is a resume */
        uint64_t asked_ms, returned_ms, until_ms;
        uint64_t latest_end_ms;     /* the latest end of all pauses that were ever asked for */
        bool is_resumed;
        bool was_undisturbed;       /* no message was lost and no member changed around the last call that has returned */
    } pause;

    struct breaker_checks {
        struct throttle_limits limits;
        enum { STORY_OUTAGES, STORY_FAILURES_FIRST, STORY_SUCCESSES_FIRST } story;
        uint64_t outage_until_ms;
        uint64_t failed_ms, succeeded_ms;       /* the times of the last failure and the last success */
        uint64_t cleared_ms;        /* the last success that must have reset the count */
        uint32_t most, least;       /* bounds of the count of failures */
        uint64_t closed_ms;         /* the last time at which the breaker can't have been open */
        uint64_t opened_ms;         /* when `least` reached the limit */
        uint64_t rests_from_ms;     /* the earliest time at which the breaker's rest can have begun */
        uint64_t granted_ms[THROTTLE_NET_NODES];        /* when each node asked for the last grant that it had to wait for */
    } breaker;

    struct quota_checks {
        struct throttle_limits limits;
        uint32_t cost_max;
        bool has_oversize;          /* a few costs exceed the whole quota */
        double most, least;         /* bounds of what is left */
        struct recent_sum {
            uint64_t sum, by_ms[RECENT_MS];
        } refunded, released;       /* `refunded` counts blocks, and `released` also counts waiters that have left */
        struct recent_sum refused;  /* the costs of waiters that may have held back those behind them */
        struct recent_sum surplus;  /* costs beyond what an entry needs, which `most` pays once they are old */
        double surplus_in_fault;
        double left_in_fault;       /* the most that would be left, if nobody had entered since the fault began */
        double taken[THROTTLE_NET_NODES];       /* what each node that has started since then has taken */
        uint64_t deciders;          /* the sum of the deciders' ids */
        uint64_t changed_ms;        /* when `deciders` last changed */
    } quota;

    struct account_checks {
        int64_t used;               /* the true sum of the blocks' costs */
        int64_t may_lack, may_add;  /* the decider's count may differ by this much in the end */
        int64_t small_costs;        /* the sum of all but the large estimates, which all members hear of */
        uint64_t kill_ms;           /* when the decider crashes */
        uint64_t gossip_ms;         /* when a node last had yet to hear of a change */
        struct account_node {
            uint64_t node_id, active_ms;
            uint64_t decided_ms;    /* when this node last was a decider; 0: never */
            int64_t costs, refunds; /* the costs and refunds that no other node may know of */
            bool is_worker;
        } nodes[THROTTLE_NET_NODES];
        int64_t shared_costs, shared_refunds;       /* the sums over all shares */
        bool is_void;               /* all nodes that knew the bucket have ended */
    } account;
};

#define FOREACH_CALLER(r, c) for (struct throttle_caller *c = (r)->callers; c < (r)->callers + CALLERS; c++)

static inline uint64_t run_below(struct throttle_run *r, uint64_t bound) { return prng_below(&r->net.prng, bound); }
static inline bool caller_waits(const struct throttle_caller *c) { return c->ticket && !c->ends_ms; }

static inline bool caller_is_closing(const struct throttle_run *r, const struct throttle_caller *c)
{
    return r->lives[c->node - r->net.nodes].stage == LIFE_CLOSES;
}

static inline void run_require(struct throttle_run *r, bool holds, const char *failure)
{
    if (!holds && !r->failure)
        r->failure = failure;
}

/* Return whether a message was lost or a member changed so recently that news may still be missing. */
static inline bool run_is_disturbed(const struct throttle_run *r) { return r->net.now_ms < r->net.disturbed_ms + REPEATED_MS; }

/* throttle_chaos.c */
/* Return a random node that takes calls, or NULL. */
struct throttle_node *run_some_node(struct throttle_run *);
/* Return whether a caller may use the burst or the quota now. */
bool run_may_spend(const struct throttle_run *, const struct throttle_caller *);
/* Crash a node, unless it is the last worker or the members must stay. Its requests that are on their way get lost. */
void run_kill(struct throttle_run *, struct throttle_node *);
/* Mark the waiters of the same throttle that have asked more than `margin_ms` before a caller that enters. */
void run_mark_overtaken(struct throttle_run *, const struct throttle_caller *, uint64_t margin_ms);
/* Count the other callers of the same throttle that wait in a node, or in any if that is NULL. */
unsigned run_other_waiters(struct throttle_run *, const struct throttle_caller *, const struct throttle_node *);

/* throttle_faults.c */
void fault_draw(struct throttle_run *);
void fault_step(struct throttle_run *);
/* Return whether the fault is of this kind, is alone, and is still active. */
bool fault_is(const struct throttle_run *, enum throttle_fault_kind);
/* Return whether members stay and no message is lost now, because the fault is alone. */
bool fault_keeps_steady(const struct throttle_run *);
/* Return whether nodes may have counted separately at any time since `since_ms`. Otherwise all limits must hold. */
bool fault_has_divided(const struct throttle_run *, uint64_t since_ms);
/* Return whether the fault may have delayed a grant since `since_ms`. */
bool fault_has_delayed(const struct throttle_run *, uint64_t since_ms);
/* Return whether a caller must not begin now. Its node takes no calls, and the caller's own calls would fetch the
 * grants that the fault is meant to hold up. */
bool fault_silences(const struct throttle_run *, const struct throttle_caller *);
/* At FAULT_AT_MS, return whether a waiter's reporter stalls just as its grant may arrive. */
bool fault_strands_grant(struct throttle_run *, const struct throttle_caller *);
/* Return whether a node that has been a member for a while before the fault still runs, and is not the one that stalls. */
bool fault_leaves_witness(const struct throttle_run *);
bool fault_holds_caller(const struct throttle_run *, const struct throttle_caller *);

#endif
