/* Adds a reporter's records to its feed for the decider (see session.h). */
#include "core/throttle/session.h"

#include "core/throttle/gates.h"
#include "core/throttle/reporter_state.h"
#include "core/throttle/shares.h"

static void add_ticket_record(struct throttles *t, const struct throttle_ticket *ticket)
{
    struct throttle_record record = {
        .kind = ticket->state == TICKET_WAITING ? THROTTLE_WANT : THROTTLE_HOLD,
        .ticket_id = ticket->of_id.hash,
        .name = gate_name(ticket->gate),
        .limits = ticket->limits,
        .cost = ticket->cost,
        .since_ms = ticket->since_ms,
        .until_ms = ticket->until_ms,
        .is_trial = ticket->is_trial && throttles_keep(t, THROTTLE_RULE_TRIALS),
    };

    feed_add(&t->reporter->feed, &record);
}

void session_end(struct throttles *t)
{
    struct throttle_reporter *r = t->reporter;

    if (r->session.id)
        r->former = (struct throttle_former){r->session.id, r->feed.received};
    if (r->session.is_in_force)
        feed_add_charges(&r->charges, &r->feed, false);
    if (r->charged_id != r->node_id)
        feed_mark_repeated(&r->charges);
    r->session = (struct reporter_session){0};
    feed_reset(&r->feed, t->config.timeout_ms);
}

bool session_next_order(const struct throttles *t, struct throttle_page *page, struct throttle_record *out)
{
    while (throttle_page_next(page, t->now_ms, out)) {
        if (out->kind == THROTTLE_PAUSE || out->kind == THROTTLE_RESUME)
            return true;
    }
    return false;
}

/* Begin a new feed with the pauses, resumes and charges that no decider has confirmed. */
static void renew_feed(struct throttles *t)
{
    struct throttle_reporter *r = t->reporter;
    struct throttle_page untold = feed_pending_page(&r->feed, t->now_ms);
    struct throttle_record first = {.kind = THROTTLE_SESSION, .former = r->former};
    struct throttle_feed fresh = {0};

    if (r->session.id)
        first.former = (struct throttle_former){r->session.id, r->feed.received};
    feed_reset(&fresh, t->config.timeout_ms);
    feed_add(&fresh, &first);
    for (struct throttle_record order; session_next_order(t, &untold, &order);)
        feed_add(&fresh, &order);
    session_end(t);
    feed_add_charges(&fresh, &r->charges, false);
    r->charged_id = r->node_id;
    r->feed = fresh;
}

static void add_charge(struct throttles *t, const struct throttle_gate *g, const struct gate_charges *sum)
{
    struct throttle_record record = {.kind = THROTTLE_CHARGE, .ticket_id = ++t->serial, .name = gate_name(g),
                                     .limits = sum->limits, .charge = sum->charge, .stamp = {t->node_id, throttles_next_version(t)}};

    feed_add(&t->reporter->feed, &record);
    if (!t->reporter->session.is_in_force)
        feed_add(&t->reporter->charges, &record);
}

static void tell_gate(struct throttles *t, struct throttle_gate *g)
{
    struct throttle_record memo = gate_memo_record(g);
    struct gate_charges untold = shares_collect(t, g);

    if (memo_matters(&g->memo, t->now_ms))
        feed_add(&t->reporter->feed, &memo);
    if (untold.charge.turns || untold.charge.units)
        add_charge(t, g, &untold);
}

void session_begin(struct throttles *t)
{
    struct throttle_reporter *r = t->reporter;

    renew_feed(t);
    r->session = (struct reporter_session){.id = ++t->serial, .heard_ms = t->now_ms};
    LIST_FOREACH(&t->gates.all, l)
        tell_gate(t, MAP_ELEMENT(l, struct throttle_gate, of_name));
    LIST_FOREACH(&t->tickets.all, l) {
        const struct throttle_ticket *ticket = MAP_ELEMENT(l, struct throttle_ticket, of_id);
        if (ticket->state >= TICKET_WAITING && !ticket->is_unreported)
            add_ticket_record(t, ticket);
    }
    if (t->is_closing)
        feed_add(&r->feed, &(struct throttle_record){.kind = THROTTLE_LEAVING});
    feed_add(&r->feed, &(struct throttle_record){.kind = THROTTLE_COMPLETE});
    LIST_FOREACH(&t->unconfirmed, l)
        CONTAINER_OF(l, struct waiter, link)->request_id = feed_end(&r->feed);
}

void session_tell(struct throttles *t, const struct throttle_record *record)
{
    if (t->role != ROLE_REPORTS)
        return;
    if (!t->reporter->session.id)
        session_begin(t);
    feed_add(&t->reporter->feed, record);
}

void session_tell_ticket(struct throttles *t, const struct throttle_ticket *ticket)
{
    if (t->reporter->session.id)
        add_ticket_record(t, ticket);
    else
        session_begin(t);
}

void session_charge(struct throttles *t, const struct throttle_gate *g, const struct gate_charges *sum)
{
    if (!t->reporter->session.id)
        session_begin(t);
    add_charge(t, g, sum);
}

bool session_has_all_pauses(const struct throttles *t)
{
    int64_t asked_ms = t->reporter->session.asked_ms;

    if (t->role != ROLE_REPORTS || !t->is_awaited_by_all)
        return false;
    return asked_ms && asked_ms >= t->woke_ms && t->now_ms < asked_ms + THROTTLE_LEASE_MS;
}

uint64_t session_decider_id(const struct throttles *t) { return t->reporter->node_id; }

void session_list_charges(const struct throttles *t, struct throttle_feed *out)
{
    const struct throttle_reporter *r = t->reporter;

    feed_add_charges(out, r->session.is_in_force ? &r->feed : &r->charges, false);
}

struct throttle_feed *session_kept_charges(struct throttles *t) { return &t->reporter->charges; }

uint64_t session_told_bytes(const struct throttles *t) { return feed_end(&t->reporter->feed); }

bool session_has_delivered(const struct throttles *t, uint64_t bytes)
{
    const struct throttle_reporter *r = t->reporter;

    return !r->session.id || (r->session.is_in_force && bytes <= r->feed.acknowledged);
}

bool session_has_unsent(const struct throttles *t) { return feed_pending_bytes(&t->reporter->feed) || t->reporter->feed.is_broken; }
