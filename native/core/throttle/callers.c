/* Handles the calls that this node's application makes to its throttles (see throttles.h). */
#include "core/throttle/throttles.h"

#include "core/throttle/admission.h"
#include "core/throttle/charges.h"
#include "core/throttle/confirming.h"
#include "core/throttle/events.h"
#include "core/throttle/gates.h"
#include "core/throttle/reporter.h"
#include "core/throttle/session.h"
#include "core/throttle/silence.h"
#include "core/throttle/tickets.h"

/* Return whether this node is closing, and has left the throttle to the workers that stay. */
static bool is_closed(const struct throttles *t, struct throttle_gate *g)
{
    if (!g || !t->is_closing || !t->has_other_workers)
        return false;
    g->was_used_at_close |= t->members != NULL;
    return g->was_used_at_close;
}

static void join_queue(struct throttles *t, struct throttle_ticket *ticket)
{
    if (is_closed(t, ticket->gate))
        ticket_refuse(t, ticket, THROTTLE_CLOSED, t->now_ms);
    else
        admission_request(t, ticket);
}

struct throttle_ticket *throttles_enter(struct throttles *t, const struct throttle_request *request, uint64_t now_ms,
                                        struct effects *fx)
{
    events_begin(t, now_ms, fx);
    struct throttle_record want = {
        .ticket_id = ++t->serial,
        .name = request->name,
        .limits = request->limits,
        .cost = request->cost,
        .since_ms = t->now_ms,
        .until_ms = request->wait_ms < 0 ? ALARM_NEVER : t->now_ms + request->wait_ms,
    };
    struct throttle_ticket *ticket = ticket_new(t, NULL, &want);
    if (ticket && ticket->gate)
        gates_show(t, ticket->gate);
    if (ticket) {
        ticket->may_go_unreported = request->may_go_unreported;
        join_queue(t, ticket);
    }
    events_end(t);
    return ticket;
}

/* Give a grant back if a pause has come since it was made, or if its caller claims it too late. */
static void withdraw_if_outdated(struct throttles *t, struct throttle_ticket *ticket)
{
    const struct throttle_pause *pause = &ticket->gate->memo.pause;
    bool is_overtaken = pause->version != ticket->pause_version && t->now_ms < pause->until_ms;
    bool is_late = ticket_is_late(t, ticket) && ticket->late_claims < THROTTLE_LATE_CLAIMS_MAX;

    if (!is_overtaken && !is_late)
        return;
    ticket->late_claims += !is_overtaken;
    admission_withdraw(t, ticket);
    ticket_move(t, ticket, TICKET_ABSENT);
}

struct throttle_verdict throttles_claim(struct throttles *t, struct throttle_ticket *ticket, uint64_t now_ms, struct effects *fx)
{
    ticket->is_probed = false;
    if (ticket->state == TICKET_GRANTED || ticket->state == TICKET_ABSENT) {
        events_begin(t, now_ms, fx);
        if (ticket->state == TICKET_GRANTED)
            withdraw_if_outdated(t, ticket);
        if (ticket->state == TICKET_ABSENT)
            join_queue(t, ticket);
        if (ticket->state == TICKET_GRANTED)
            ticket_move(t, ticket, TICKET_RUNNING);
        events_end(t);
    }
    if (ticket->state == TICKET_OUTSIDE)
        return ticket->refusal;
    return (struct throttle_verdict){.answer = ticket->state == TICKET_RUNNING ? THROTTLE_ENTERED : THROTTLE_PENDING};
}

/* Check for pauses twice. The first check spares the decider a request that the caller would not wait for. The second
 * check is decisive, because the events in between may have brought a pause. */
struct throttle_ticket *throttles_pass(struct throttles *t, const struct throttle_request *request, uint64_t now_ms,
                                       struct effects *fx)
{
    if (t->stats.paused || (t->role == ROLE_REPORTS && !session_has_all_pauses(t)))
        return NULL;
    struct throttle_ticket *ticket = throttles_enter(t, request, now_ms, fx);
    if (!ticket || (throttles_claim(t, ticket, now_ms, fx).answer == THROTTLE_ENTERED && !t->stats.paused))
        return ticket;
    throttles_exit(t, ticket, THROTTLE_ABANDONED, now_ms, fx);
    return NULL;
}

void throttles_correct_cost(struct throttle_ticket *ticket, uint32_t cost)
{
    if (ticket->limits.quota)
        ticket->real_cost = cost;
}

/* Settle the cost of a block that has ended, and count or report its outcome. A reporter also closes its own copy of
 * the breaker, because a trial's EXIT is lost if the decider changes meanwhile. */
static void end_block(struct throttles *t, struct throttle_ticket *ticket, enum throttle_outcome outcome)
{
    bool closes_breaker = ticket->is_trial && outcome == THROTTLE_SUCCEEDED && throttles_keep(t, THROTTLE_RULE_TRIALS);

    charges_count(t, ticket->gate, &ticket->limits, (struct throttle_charge){.units = (int64_t)ticket->real_cost - ticket->cost});
    if (t->role != ROLE_REPORTS || closes_breaker)
        admission_count_outcome(t, ticket, outcome);
    else if (ticket->is_unreported)
        silence_end_block(t, ticket, outcome);
    if (!ticket->is_unreported)
        session_tell(t, &(struct throttle_record){.kind = THROTTLE_EXIT, .ticket_id = ticket->of_id.hash, .outcome = outcome});
}

bool throttles_exit(struct throttles *t, struct throttle_ticket *ticket, enum throttle_outcome outcome, uint64_t now_ms,
                    struct effects *fx)
{
    bool affects_others = ticket->limits.concurrency || ticket->limits.failures || ticket->real_cost != ticket->cost;

    events_begin(t, now_ms, fx);
    if (ticket->state != TICKET_RUNNING)
        admission_withdraw(t, ticket);
    else
        end_block(t, ticket, outcome);
    bool is_awaited = t->role == ROLE_REPORTS && outcome != THROTTLE_ABANDONED && affects_others && !ticket->is_unreported;
    ticket_free(t, ticket);
    if (!is_awaited)
        reporter_send(t, NULL);
    events_end(t);
    return is_awaited;
}

void throttles_send(struct throttles *t, uint64_t now_ms, struct effects *fx)
{
    events_begin(t, now_ms, fx);
    reporter_send(t, NULL);
    events_end(t);
}

/* Apply a pause or resume, and tell the others. The decider applies it again, because only its clock is surely ahead of
 * every earlier pause and resume. Returns false if there is no room for the name. */
static bool give_order(struct throttles *t, struct span name, int64_t pause_ms)
{
    struct throttle_record record = {.kind = pause_ms < 0 ? THROTTLE_RESUME : THROTTLE_PAUSE, .name = name,
                                     .until_ms = t->now_ms + pause_ms};
    struct throttle_gate *g = admission_pause(t, &record);

    if (!g)
        return false;
    gates_show(t, g);
    session_tell(t, &record);
    confirming_announce(t, g);
    return true;
}

bool throttles_pause(struct throttles *t, struct span name, int64_t pause_ms, uint64_t now_ms, struct effects *fx)
{
    events_begin(t, now_ms, fx);
    bool has_room = give_order(t, name, pause_ms);
    events_end(t);
    return has_room;
}

unsigned throttles_resume_prefix(struct throttles *t, struct span prefix, uint8_t shards[THROTTLE_SHARDS], uint64_t now_ms,
                                 struct effects *fx)
{
    unsigned count = 0;

    events_begin(t, now_ms, fx);
    LIST_FOREACH(&t->gates.all, l) {
        const struct throttle_gate *g = MAP_ELEMENT(l, struct throttle_gate, of_name);
        if (!gate_is_paused_under(g, prefix, t->now_ms))
            continue;
        give_order(t, gate_name(g), -1);
        uint8_t shard = (uint8_t)throttle_shard_of(gate_name(g));
        if (!memchr(shards, shard, count))
            shards[count++] = shard;
    }
    events_end(t);
    return count;
}

void throttles_await(struct throttles *t, struct throttle_ticket *ticket, struct waiter *w, uint64_t now_ms, struct effects *fx)
{
    events_begin(t, now_ms, fx);
    if (!ticket)
        confirming_await(t, w);
    else if (ticket->state == TICKET_WAITING)
        list_add_tail(&ticket->waiters, &w->link);
    else
        effects_complete(fx, w, OUTCOME_VALUE, NULL);
    reporter_send(t, w->client);
    events_end(t);
}

bool throttles_are_busy(const struct throttles *t)
{
    LIST_FOREACH(&t->tickets.all, l) {
        const struct throttle_ticket *ticket = MAP_ELEMENT(l, struct throttle_ticket, of_id);
        if (ticket_waits(ticket->state) || (ticket->state != TICKET_OUTSIDE && ticket->limits.concurrency))
            return true;
    }
    return false;
}
