/* Decides which callers enter and which are refused: in the decider for all nodes, and in a sharing node for itself. */
#include "core/throttle/admission.h"

#include "core/throttle/charges.h"
#include "core/throttle/copies.h"
#include "core/throttle/gates.h"
#include "core/throttle/partners.h"
#include "core/throttle/session.h"
#include "core/throttle/shares.h"
#include "core/throttle/silence.h"
#include "core/throttle/tickets.h"

static const struct throttle_rate *rate_of(const struct throttles *t, const struct throttle_gate *g)
{
    return t->role == ROLE_SHARES ? &g->share.rate : &g->memo.rate;
}

/* Return when the quota has room for a ticket, if `refunds` units came back now. */
static int64_t room_ms(const struct throttles *t, const struct throttle_ticket *ticket, uint64_t refunds)
{
    const struct throttle_gate *g = ticket->gate;
    struct throttle_limits limits = shares_limits(t, &ticket->limits);

    return quota_turn_ms(t->role == ROLE_SHARES ? &g->share.quota : &g->memo.quota, &limits, ticket->cost, refunds, t->now_ms);
}

static struct throttle_ticket *first_of(const struct throttle_lane *lane)
{
    return CONTAINER_OF(lane->tickets.next, struct throttle_ticket, of_lane);
}

static bool may_grant(const struct throttles *t) { return t->role == ROLE_SHARES || partners_allow_grants(t); }

static bool has_free_slot(const struct throttles *t, const struct throttle_gate *g, const struct throttle_limits *limits)
{
    uint64_t taken = g->slots;

    if (t->role == ROLE_DECIDES)
        taken += memo_lingering_slots(&g->memo, t->now_ms);
    return !limits->concurrency || taken < limits->concurrency;
}

/* Return when all limits but the quota let the first ticket of a lane (a queue) enter. Returns ALARM_NEVER if a running
 * block must end first. */
static int64_t turn_us(const struct throttles *t, const struct throttle_ticket *ticket)
{
    const struct throttle_memo *memo = &ticket->gate->memo;
    struct throttle_limits limits = shares_limits(t, &ticket->limits);

    if (has_free_slot(t, ticket->gate, &limits))
        return memo_next_turn(memo, rate_of(t, ticket->gate), &limits, 0, later_of(ticket->since_ms, t->now_ms - TICKET_SLACK_MS)).at_us;
    return memo_lingering_slots(memo, t->now_ms) ? memo->lingering.until_ms * 1000 : ALARM_NEVER;
}

/* Return the oldest waiter that may enter now. If there is none, *due_ms says when to look again. */
static struct throttle_ticket *next_in_turn(const struct throttles *t, const struct throttle_gate *g, int64_t *due_ms)
{
    struct throttle_ticket *oldest = NULL;

    *due_ms = ALARM_NEVER;
    LIST_FOREACH(&g->lanes, l) {
        const struct throttle_lane *lane = CONTAINER_OF(l, struct throttle_lane, of_gate);
        if (!lane->count)
            continue;
        struct throttle_ticket *first = first_of(lane);
        int64_t at_us = turn_us(t, first);
        if (at_us == ALARM_NEVER)
            continue;
        int64_t at_ms = first->limits.quota ? later_of(at_us / 1000, room_ms(t, first, 0)) : at_us / 1000;
        if (at_ms > t->now_ms)
            *due_ms = earlier_of(*due_ms, at_ms);
        else if (!oldest || first->since_ms < oldest->since_ms)
            oldest = first;
    }
    return oldest;
}

static void grant_turn(struct throttles *t, struct throttle_ticket *ticket)
{
    struct throttle_gate *g = ticket->gate;
    int64_t at_us = turn_us(t, ticket);

    charges_count_entry(t, ticket, at_us);
    if (breaker_is_open_for(&g->memo.breaker, &ticket->limits)) {
        memo_begin_trial(&g->memo, &ticket->limits, at_us / 1000);
        partners_spread(t, g);
    }
    ticket_grant(t, ticket, t->now_ms);
    ticket->early_us = t->now_ms * 1000 - at_us;
}

int64_t admission_serve(struct throttles *t, struct throttle_gate *g)
{
    int64_t due_ms = ALARM_NEVER;
    struct throttle_ticket *ticket;

    if (!list_empty(&g->lanes))
        shares_take(t, g);
    while (may_grant(t) && (ticket = next_in_turn(t, g, &due_ms)))
        grant_turn(t, ticket);
    return due_ms;
}

/* Return whether the quota keeps a waiter out until its wait is over, even if all running blocks refund their costs. */
static bool lacks_quota(const struct throttles *t, const struct throttle_ticket *ticket)
{
    if (!ticket->limits.quota || !may_grant(t))
        return false;
    if (t->now_ms < ticket->until_ms)
        return room_ms(t, ticket, ticket->gate->refundable) > ticket->until_ms;
    return room_ms(t, ticket, 0) > t->now_ms || room_ms(t, first_of(ticket->lane), 0) > t->now_ms;
}

/* Return when to try again after a refusal by the rate or the quota. */
static int64_t retry_ms_of(const struct throttles *t, const struct throttle_ticket *ticket, int64_t turn_ms)
{
    return later_of(turn_ms, later_of(room_ms(t, ticket, 0), room_ms(t, first_of(ticket->lane), 0)));
}

/* Refuse a waiter that can't enter in time, and return whether it was refused. A roll call alone refuses nobody. */
static bool refuse_if_hopeless(struct throttles *t, struct throttle_ticket *ticket, uint32_t ahead)
{
    struct throttle_limits limits = shares_limits(t, &ticket->limits);
    struct memo_turn turn = memo_next_turn(&ticket->gate->memo, rate_of(t, ticket->gate), &limits, ahead, t->now_ms);
    bool is_too_late = turn.at_us / 1000 > later_of(ticket->until_ms, t->now_ms);
    int64_t turn_ms = (turn.at_us + 999) / 1000;

    if (is_too_late && turn.obstacle != THROTTLE_OVER_RATE)
        ticket_refuse(t, ticket, turn.obstacle, turn_ms);
    else if (is_too_late || lacks_quota(t, ticket))
        ticket_refuse(t, ticket, THROTTLE_OVER_RATE, retry_ms_of(t, ticket, turn_ms));
    else if (t->now_ms >= ticket->until_ms && (may_grant(t) || !has_free_slot(t, ticket->gate, &limits)))
        ticket_refuse(t, ticket, THROTTLE_NO_SLOT, t->now_ms);
    else
        return false;
    return true;
}

/* Count the waiters ahead of a ticket. The ticket is usually near one end of its lane, so the search goes both ways. */
static uint32_t count_ahead(const struct throttle_ticket *ticket)
{
    const struct throttle_lane *lane = ticket->lane;
    const struct list *before = ticket->of_lane.prev;
    const struct list *behind = ticket->of_lane.next;
    uint32_t steps = 0;

    for (; before != &lane->tickets && behind != &lane->tickets; steps++) {
        before = before->prev;
        behind = behind->next;
    }
    return before == &lane->tickets ? steps : lane->count - 1 - steps;
}

static void decide(struct throttles *t, struct throttle_ticket *ticket)
{
    admission_serve(t, ticket->gate);
    if (ticket->state != TICKET_WAITING)
        return;
    /* Skip the count during a roll call, whose final review counts the places of all waiters in one pass. */
    bool needs_place = ticket->limits.interval_us && may_grant(t);
    refuse_if_hopeless(t, ticket, needs_place ? count_ahead(ticket) : 0);
}

void admission_request(struct throttles *t, struct throttle_ticket *ticket)
{
    ticket->is_unreported = silence_admits(t, ticket);
    if (ticket->is_unreported) {
        ticket_grant(t, ticket, t->now_ms);
    } else if (!ticket_enqueue(t, ticket)) {
        ticket_refuse(t, ticket, THROTTLE_FULL, t->now_ms);
    } else if (t->role == ROLE_REPORTS) {
        if (ticket->until_ms <= t->now_ms)      /* the WANT shows that the wait is over, so no OVERDUE is needed */
            alarms_set(&t->ticket_alarms, &ticket->alarm, ALARM_NEVER);
        session_tell_ticket(t, ticket);
    } else {
        decide(t, ticket);
    }
}

void admission_withdraw(struct throttles *t, const struct throttle_ticket *ticket)
{
    struct throttle_gate *g = ticket->gate;

    if (t->role == ROLE_REPORTS) {
        if (ticket->state >= TICKET_WAITING && !ticket->is_unreported)
            session_tell(t, &(struct throttle_record){.kind = THROTTLE_EXIT, .ticket_id = ticket->of_id.hash, .is_withdrawn = true});
    } else if (ticket->state == TICKET_GRANTED) {
        charges_return_grant(t, ticket, ticket->granted_ms * 1000 - ticket->early_us);
        if (ticket->is_trial && breaker_cancel_trial(&g->memo.breaker, &ticket->limits, ticket->granted_ms, TICKET_SLACK_MS))
            partners_spread(t, g);
    }
}

void admission_expire(struct throttles *t, struct throttle_ticket *ticket)
{
    ticket->until_ms = t->now_ms;
    if (t->role == ROLE_REPORTS)
        session_tell(t, &(struct throttle_record){.kind = THROTTLE_OVERDUE, .ticket_id = ticket->of_id.hash});
    else
        decide(t, ticket);
}

void admission_review(struct throttles *t, struct throttle_gate *g)
{
    if (t->role == ROLE_REPORTS)
        return;
    gates_mark_changed(t, g);
    admission_serve(t, g);
    LIST_FOREACH(&g->lanes, of_gate) {
        struct throttle_lane *lane = CONTAINER_OF(of_gate, struct throttle_lane, of_gate);
        while (lane->limits.quota && lane->count && refuse_if_hopeless(t, first_of(lane), 0))
            admission_serve(t, g);      /* the next waiter may have a lower cost */
        uint32_t ahead = 0;
        LIST_FOREACH_SAFE(&lane->tickets, l) {
            if (!refuse_if_hopeless(t, CONTAINER_OF(l, struct throttle_ticket, of_lane), ahead))
                ahead++;
        }
    }
}

void admission_review_all(struct throttles *t)
{
    LIST_FOREACH(&t->queued, l)
        admission_review(t, CONTAINER_OF(l, struct throttle_gate, of_queued));
}

static bool counts_success(const struct throttles *t, const struct throttle_ticket *ticket)
{
    const struct throttle_breaker *breaker = &ticket->gate->memo.breaker;

    if (breaker_is_open(breaker))
        return ticket->is_trial;
    return breaker->failures || (ticket->limits.failures && throttles_keep(t, THROTTLE_RULE_SUCCESSES));
}

/* Return whether a block's failure counts. A failure that is read late does not, if a success has followed it. */
static bool counts_failure(const struct throttles *t, const struct throttle_ticket *ticket)
{
    bool is_outdated = t->late_version && t->late_version < ticket->gate->memo.breaker.success_version;

    return ticket->limits.failures && !is_outdated;
}

/* Return the version for a block's outcome. An outcome that is read late keeps its own time, so that it does not
 * outdate what sharing nodes have seen since. */
static uint64_t outcome_version(struct throttles *t, const struct throttle_gate *g)
{
    if (t->late_version)
        return max_u64(t->late_version, g->memo.breaker.version + 1);
    t->version = max_u64(t->version, g->memo.breaker.version);
    return throttles_next_version(t);
}

void admission_count_outcome(struct throttles *t, const struct throttle_ticket *ticket, enum throttle_outcome outcome)
{
    struct throttle_gate *g = ticket->gate;

    if (ticket->state < TICKET_GRANTED)
        return;
    bool was_open = breaker_is_open(&g->memo.breaker);
    uint32_t former_count = g->memo.breaker.failures;
    if (outcome == THROTTLE_SUCCEEDED && counts_success(t, ticket))
        breaker_count_success(&g->memo.breaker, outcome_version(t, g));
    else if (outcome == THROTTLE_FAILED && counts_failure(t, ticket))
        memo_count_failure(&g->memo, &ticket->limits, t->now_ms, outcome_version(t, g));
    if (was_open || breaker_is_open(&g->memo.breaker)) {
        partners_spread(t, g);
        admission_review(t, g);
    } else if (g->memo.breaker.failures != former_count && throttles_keep(t, THROTTLE_RULE_COUNTS)) {
        partners_spread(t, g);
    }
}

static void remember_order(struct gate_orders *orders, const struct throttle_record *record)
{
    if (record->kind == THROTTLE_PAUSE)
        orders->pause_until_ms = later_of(orders->pause_until_ms, record->until_ms);
    else
        *orders = (struct gate_orders){.resumes = true};
}

void admission_repeat_orders(struct throttles *t)
{
    LIST_FOREACH(&t->gates.all, l) {
        struct throttle_gate *g = MAP_ELEMENT(l, struct throttle_gate, of_name);
        if (!g->orders.resumes && !g->orders.pause_until_ms)
            continue;
        if (g->orders.resumes)
            memo_resume(&g->memo, t->now_ms, throttles_next_version(t));
        if (g->orders.pause_until_ms)
            memo_pause_until(&g->memo, g->orders.pause_until_ms, throttles_next_version(t));
        gates_mark_changed(t, g);
        partners_spread(t, g);
    }
}

static void apply_order(struct throttles *t, struct throttle_gate *g, const struct throttle_record *record)
{
    if (t->role == ROLE_DECIDES && !partners_roll_call_has_ended(t))
        remember_order(&g->orders, record);
    if (record->kind == THROTTLE_PAUSE)
        memo_pause_until(&g->memo, record->until_ms, throttles_next_version(t));
    else
        memo_resume(&g->memo, t->now_ms, throttles_next_version(t));
}

/* Merge a pause or resume that is read late. It keeps its original time, because its call may have returned meanwhile,
 * and a later pause or resume may have followed. */
static void merge_late_order(struct throttles *t, struct throttle_gate *g, const struct throttle_record *record)
{
    struct throttle_memo order = {0};

    if (record->kind == THROTTLE_PAUSE)
        memo_pause_until(&order, record->until_ms, t->late_version);
    else
        memo_resume(&order, t->now_ms, t->late_version);
    memo_merge(&g->memo, &order, t->now_ms);
}

struct throttle_gate *admission_pause(struct throttles *t, const struct throttle_record *record)
{
    struct throttle_gate *g = gates_open(t, record->name);

    if (!g)
        return NULL;
    if (t->late_version)
        merge_late_order(t, g, record);
    else
        apply_order(t, g, record);
    partners_spread(t, g);
    admission_review(t, g);
    return g;
}

struct throttle_gate *admission_merge(struct throttles *t, const struct throttle_record *record)
{
    struct throttle_memo copy = record->memo;

    if (!memo_matters(&copy, t->now_ms) || !throttles_keep(t, THROTTLE_RULE_MEMOS))
        return NULL;
    if (copy.keep_until_ms <= t->now_ms)
        memo_expire(&copy);
    if (!throttles_keep(t, THROTTLE_RULE_SUBTOTALS))
        copy.lineage.writes.count = 0;
    struct throttle_gate *g = gates_open(t, record->name);
    if (g && memo_merge(&g->memo, &copy, t->now_ms)) {
        t->version = max_u64(t->version, g->memo.pause.version);
        partners_spread(t, g);
        admission_review(t, g);
    }
    if (g)
        copies_refresh(t, g, 0);
    return g;
}
