/* The decider's end of the protocol: its partners (reporters), their sessions, and the roll call (see throttles.h). */
#include "core/throttle/decider.h"

#include "core/base/memory.h"
#include "core/throttle/admission.h"
#include "core/throttle/charges.h"
#include "core/throttle/confirming.h"
#include "core/throttle/copies.h"
#include "core/throttle/decider_state.h"
#include "core/throttle/gates.h"
#include "core/throttle/notes.h"
#include "core/throttle/partners.h"
#include "core/throttle/recalls.h"
#include "core/throttle/settling.h"
#include "core/throttle/shares.h"
#include "core/throttle/tickets.h"

#define ASK_AGAIN_MS 20         /* how long the roll call waits before it asks again if the member lists differ */

struct throttle_decider *decider_new(void)
{
    struct throttle_decider *d = mem_zalloc(sizeof *d);

    if (!d)
        return NULL;
    map_init(&d->partners);
    list_init(&d->busy);
    return d;
}

void decider_free(struct throttle_decider *d)
{
    if (d)
        map_deinit(&d->partners);
    mem_free(d);
}

/* Partners. */

static struct throttle_partner *find_partner(const struct throttles *t, uint64_t id)
{
    struct map_link *l = map_find(&t->decider->partners, id & CALL_NODE_MASK);

    return l ? CONTAINER_OF(l, struct throttle_partner, of_id) : NULL;
}

static int64_t end_of_patience_ms(const struct throttles *t) { return t->now_ms + THROTTLE_DISPUTE_MS + t->config.timeout_ms; }

static void await_partner(struct throttles *t, struct throttle_partner *p)
{
    if (p->awaited_until_ms)
        return;
    p->awaited_until_ms = t->decider->roll_call == ROLL_CALL_RUNS ? t->decider->roll_call_until_ms : end_of_patience_ms(t);
    t->decider->awaited++;
    t->decider->needs_review = true;
}

static void stop_awaiting(struct throttles *t, struct throttle_partner *p)
{
    if (p->awaited_until_ms)
        t->decider->awaited--;
    p->awaited_until_ms = 0;
}

/* Add a partner for a new member. If memory is short, the member is left out, and so keeps to its share of each
 * limit. */
static void add_partner(struct throttles *t, const struct listed_member *member)
{
    struct throttle_partner *p = mem_zalloc(sizeof *p);

    if (!p)
        return;
    p->addr = member->addr;
    p->node_id = member->node_id;
    list_init(&p->of_busy);
    map_init(&p->tickets);
    map_add(&t->decider->partners, &p->of_id, p->node_id & CALL_NODE_MASK);
    partners_begin_term(t, p);
    if (t->decider->roll_call == ROLL_CALL_RUNS && throttles_keep(t, THROTTLE_RULE_ROLL_CALL))
        await_partner(t, p);
}

static void free_tickets(struct throttles *t, struct throttle_partner *p)
{
    LIST_FOREACH_SAFE(&p->tickets.all, l)
        ticket_free(t, MAP_ELEMENT(l, struct throttle_ticket, of_id));
}

/* Keep the slots of a closing node taken for a while after its tickets have gone. */
static void keep_slots(struct throttles *t, const struct map *tickets)
{
    LIST_FOREACH(&tickets->all, l) {
        struct throttle_ticket *ticket = MAP_ELEMENT(l, struct throttle_ticket, of_id);
        if (ticket->state < TICKET_GRANTED || !throttles_keep(t, THROTTLE_RULE_LINGER))
            continue;
        memo_linger(&ticket->gate->memo, t->now_ms);
        gates_mark_changed(t, ticket->gate);
        partners_spread(t, ticket->gate);
    }
}

static void remove_partner(struct throttles *t, struct throttle_partner *p)
{
    map_remove(&t->decider->partners, &p->of_id);
    if (p->is_leaving)
        keep_slots(t, &p->tickets);
    free_tickets(t, p);
    stop_awaiting(t, p);
    list_remove(&p->of_busy);
    feed_reset(&p->feed, 0);
    feed_reset(&p->held, 0);
    map_deinit(&p->tickets);
    mem_free(p);
}

/* Discard a partner's answer to the roll call after a change of members: it may have had another decider meanwhile. */
static void ask_again(struct throttles *t, struct throttle_partner *p)
{
    if (p->state != PARTNER_HEARD)
        return;
    p->state = PARTNER_UNHEARD;
    await_partner(t, p);
    partners_mark_busy(t, p);
}

void decider_update_partners(struct throttles *t)
{
    if (t->decider->roll_call == ROLL_CALL_NOT_BEGUN || !t->members)
        return;
    LIST_FOREACH_SAFE(&t->decider->partners.all, l) {
        struct throttle_partner *p = MAP_ELEMENT(l, struct throttle_partner, of_id);
        if (!member_list_has(t->members, &p->addr, p->node_id)) {
            charges_release(t, NULL, &p->held);
            remove_partner(t, p);
        } else if (t->decider->roll_call == ROLL_CALL_RUNS && t->decider->roll_call_digest != t->members_digest) {
            ask_again(t, p);
        }
    }
    t->decider->roll_call_digest = t->members_digest;
    for (unsigned i = 0; i < t->members->count; i++) {
        const struct listed_member *member = &t->members->members[i];
        if (!member->self && !find_partner(t, member->node_id))
            add_partner(t, member);
    }
}

void decider_await_partners(struct throttles *t)
{
    if (!partners_roll_call_has_ended(t))
        return;
    LIST_FOREACH(&t->decider->partners.all, l) {
        struct throttle_partner *p = MAP_ELEMENT(l, struct throttle_partner, of_id);
        await_partner(t, p);
        partners_mark_busy(t, p);
    }
    throttles_due_by(t, t->now_ms);
}

void decider_resign(struct throttles *t)
{
    LIST_FOREACH_SAFE(&t->decider->partners.all, l)
        remove_partner(t, MAP_ELEMENT(l, struct throttle_partner, of_id));
    LIST_FOREACH(&t->gates.all, l)
        MAP_ELEMENT(l, struct throttle_gate, of_name)->orders = (struct gate_orders){0};
    t->decider->roll_call = ROLL_CALL_NOT_BEGUN;
}

/* Nodes that leave. A node is dismissed only after the roll call, because the former decider frees the slots of a node
 * that has gone. */

/* Send a partner the memos that it needs. A closing decider can't know its successor, so it sends every partner the
 * rates too. */
static void tell_memos(struct throttles *t, struct throttle_partner *p)
{
    LIST_FOREACH(&t->gates.all, l) {
        const struct throttle_gate *g = MAP_ELEMENT(l, struct throttle_gate, of_name);
        if (memo_matters(&g->memo, t->now_ms) && (t->is_closing || copies_are_needed(t, g))) {
            struct throttle_record memo = gate_memo_record(g);
            partners_tell(t, p, &memo);
        }
    }
}

static void spread_before_close(struct throttles *t)
{
    t->decider->has_closed = true;
    keep_slots(t, &t->tickets);
    LIST_FOREACH(&t->decider->partners.all, l)
        tell_memos(t, MAP_ELEMENT(l, struct throttle_partner, of_id));
}

/* Send all members a note with the lingering slots (those of closed nodes). Partners that have just turned to the next
 * decider ignore this node's feed, and this node may crash before it reports to that decider. */
static void note_lingering_slots(struct throttles *t)
{
    LIST_FOREACH(&t->changed, l) {
        const struct throttle_gate *g = CONTAINER_OF(l, struct throttle_gate, of_changed);
        if (memo_lingering_slots(&g->memo, t->now_ms))
            notes_send(t, g);
    }
}

/* Send a leaving partner the exact counts of all buckets, which it saves for its host. */
static void tell_buckets(struct throttles *t, struct throttle_partner *p)
{
    LIST_FOREACH(&t->gates.all, l) {
        const struct throttle_gate *g = MAP_ELEMENT(l, struct throttle_gate, of_name);
        if (memo_matters(&g->memo, t->now_ms) && (g->memo.quota.size || g->memo.rate.interval_us)) {
            struct throttle_record memo = gate_memo_record(g);
            partners_tell(t, p, &memo);
        }
    }
}

static void dismiss_leavers(struct throttles *t)
{
    LIST_FOREACH(&t->decider->partners.all, l) {
        struct throttle_partner *p = MAP_ELEMENT(l, struct throttle_partner, of_id);
        if (!p->is_leaving)
            continue;
        p->is_leaving = false;
        keep_slots(t, &p->tickets);
        note_lingering_slots(t);
        free_tickets(t, p);
        tell_buckets(t, p);
        partners_tell(t, p, &(struct throttle_record){.kind = THROTTLE_DISMISS});
    }
}

/* The roll call. */

static void begin_roll_call(struct throttles *t)
{
    if (t->decider->roll_call != ROLL_CALL_NOT_BEGUN)
        return;
    t->decider->roll_call = ROLL_CALL_RUNS;
    t->decider->roll_call_until_ms = end_of_patience_ms(t);
    t->decider->has_closed = false;
    t->decider->needs_review = true;
    decider_update_partners(t);
}

/* Complete the pauses and resumes that have waited for the roll call, in the partners and in this node. */
static void confirm_sessions(struct throttles *t)
{
    LIST_FOREACH(&t->decider->partners.all, l) {
        struct throttle_partner *p = MAP_ELEMENT(l, struct throttle_partner, of_id);
        if (!p->session.is_in_force)
            partners_tell(t, p, &(struct throttle_record){.kind = THROTTLE_IN_FORCE});
        p->session.is_in_force = true;
    }
    confirming_complete_waiters(t);
}

static void count_held_charges(struct throttles *t)
{
    LIST_FOREACH(&t->decider->partners.all, l)
        charges_sift(t, &MAP_ELEMENT(l, struct throttle_partner, of_id)->held);
    charges_write_all(t, false);
    LIST_FOREACH(&t->decider->partners.all, l) {
        struct throttle_partner *p = MAP_ELEMENT(l, struct throttle_partner, of_id);
        charges_release(t, p, &p->held);
    }
}

void decider_advance(struct throttles *t)
{
    struct throttle_decider *d = t->decider;

    if (t->is_used)
        begin_roll_call(t);
    d->needs_review |= t->is_closing && !d->has_closed;
    if (!d->needs_review || d->roll_call == ROLL_CALL_NOT_BEGUN)
        return;
    LIST_FOREACH(&d->busy, l) {
        struct throttle_partner *p = CONTAINER_OF(l, struct throttle_partner, of_busy);
        if (t->now_ms >= p->awaited_until_ms)
            stop_awaiting(t, p);
    }
    if (d->awaited)
        return;
    if (d->roll_call == ROLL_CALL_RUNS) {
        admission_repeat_orders(t);
        count_held_charges(t);
        shares_end(t);
    }
    d->roll_call = ROLL_CALL_ENDED;
    d->needs_review = false;
    confirm_sessions(t);
    dismiss_leavers(t);
    if (t->is_closing && !d->has_closed)
        spread_before_close(t);
    admission_review_all(t);
}

/* Sending. */

static struct blob *page_for(struct throttles *t, struct throttle_partner *p)
{
    struct throttle_page page = {.term = p->term, .session = p->session.id};

    feed_fill(&p->feed, &page, t->now_ms);
    return throttles_encode(t, &page);
}

void decider_send(struct throttles *t)
{
    LIST_FOREACH_SAFE(&t->decider->busy, l) {
        struct throttle_partner *p = CONTAINER_OF(l, struct throttle_partner, of_busy);
        if (p->feed.is_broken)
            partners_begin_term(t, p);
        bool holds_overdue = feed_pending_bytes(&p->held) && partners_roll_call_has_ended(t);
        if (feed_begin_call(&p->feed, p->state == PARTNER_UNHEARD || p->awaited_until_ms || holds_overdue, t->now_ms))
            throttles_call(t, &(struct effect){.call_id = CALL_TO_REPORTER, .addr = p->addr, .node_id = p->node_id,
                                               .message.kind = MESSAGE_VERDICTS, .value = page_for(t, p)});
        if (p->feed.retry_ms == ALARM_NEVER)
            list_remove(l);
        throttles_due_by(t, p->feed.retry_ms);
    }
}

/* Receiving. */

/* Refund what the grants of the partner's old session have taken, if the partner has never read them. If the partner
 * has had another session in between, that session has repeated its charges. */
static void close_former_session(struct throttles *t, struct throttle_partner *p, struct throttle_page page)
{
    struct throttle_record first;

    if (throttle_page_next(&page, t->now_ms, &first) && first.kind == THROTTLE_SESSION && p->session.id && first.former.session == p->session.id)
        recalls_take_back(t, p, first.former.received);
    else
        feed_mark_repeated(&p->held);
}

static void adopt_session(struct throttles *t, struct throttle_partner *p, const struct throttle_page *page)
{
    await_partner(t, p);
    close_former_session(t, p, *page);
    free_tickets(t, p);
    feed_reset(&p->feed, t->config.timeout_ms);
    p->session = (struct partner_session){.id = page->session, .newest_since_ms = INT64_MIN};
    partners_tell(t, p, &(struct throttle_record){.kind = THROTTLE_SESSION});
    tell_memos(t, p);
}

/* Keep a partner's tickets in their original order, even if their messages had different delays. */
static void keep_order(struct throttle_partner *p, struct throttle_ticket *ticket)
{
    if (ticket->of_id.hash <= p->session.newest_ticket_id)
        return;
    ticket->since_ms = later_of(ticket->since_ms, p->session.newest_since_ms);
    p->session.newest_ticket_id = ticket->of_id.hash;
    p->session.newest_since_ms = ticket->since_ms;
}

static void add_ticket(struct throttles *t, struct throttle_partner *p, const struct throttle_record *record)
{
    struct throttle_ticket *ticket = ticket_new(t, p, record);

    if (!ticket) {
        p->feed.is_broken = true;
    } else if (record->kind == THROTTLE_HOLD) {
        ticket_move(t, ticket, TICKET_GRANTED);
    } else {
        keep_order(p, ticket);
        admission_request(t, ticket);
    }
}

static void end_ticket(struct throttles *t, struct throttle_ticket *ticket, const struct throttle_record *exit)
{
    if (exit->is_withdrawn)
        admission_withdraw(t, ticket);
    else
        admission_count_outcome(t, ticket, exit->outcome);
    ticket_free(t, ticket);
}

/* Return whether the buckets have every receipt (lineage.h) that the partner's charges may have got elsewhere. */
static bool may_count_charges(const struct throttles *t, const struct throttle_partner *p)
{
    return partners_roll_call_has_ended(t) && p->session.is_complete && !t->is_page_overdue;
}

/* Count a partner's charge, or hold it back until it may be counted. A known charge is skipped, because a new session
 * repeats those whose acknowledgement the partner has missed. */
static void take_charge(struct throttles *t, struct throttle_partner *p, struct throttle_record *charge)
{
    if (charge->ticket_id <= p->last_charge_id)
        return;
    p->last_charge_id = charge->ticket_id;
    if (!may_count_charges(t, p)) {
        feed_add(&p->held, charge);
        if (!p->held.is_broken)
            return;
    }
    charges_release(t, p, &p->held);
    charges_take(t, p, charge);
}

static void take_report(struct throttles *t, struct throttle_partner *p, struct throttle_record *record)
{
    struct throttle_ticket *ticket = ticket_find(&p->tickets, record->ticket_id);

    switch (record->kind) {
    case THROTTLE_WANT:
    case THROTTLE_HOLD:
        if (ticket) {
            admission_withdraw(t, ticket);
            ticket_free(t, ticket);
        }
        add_ticket(t, p, record);
        break;
    case THROTTLE_OVERDUE:
        if (ticket && ticket->state == TICKET_WAITING)
            admission_expire(t, ticket);
        break;
    case THROTTLE_EXIT:
        if (ticket)
            end_ticket(t, ticket, record);
        break;
    case THROTTLE_CHARGE:
        take_charge(t, p, record);
        break;
    case THROTTLE_PAUSE:
    case THROTTLE_RESUME:
        admission_pause(t, record);
        break;
    case THROTTLE_MEMO:
        admission_merge(t, record);
        break;
    case THROTTLE_COMPLETE:
        p->session.is_complete = true;
        break;
    case THROTTLE_LEAVING:
        p->is_leaving = true;
        t->decider->needs_review = true;
        break;
    default:
        break;
    }
}

/* Check whether a partner's page answers the roll call. Only a page with the decider's current term does, because a
 * page without a term may be older than the roll call. */
static void check_roll(struct throttles *t, struct throttle_partner *p, const struct throttle_page *page)
{
    bool has_ended = t->decider->roll_call == ROLL_CALL_ENDED;

    if (page->term && (has_ended || page->members_digest == t->members_digest))
        p->state = PARTNER_HEARD;
    if (has_ended || p->state == PARTNER_HEARD)
        stop_awaiting(t, p);
    else
        p->feed.retry_ms = earlier_of(p->feed.retry_ms, t->now_ms + (page->term ? ASK_AGAIN_MS : 0));
}

static void take_reports(struct throttles *t, struct throttle_partner *p, struct throttle_page *page)
{
    struct throttle_record record;

    if ((page->term && page->term != p->term) || !page->session || page->session < p->session.id)
        return;
    partners_mark_busy(t, p);
    if (page->session > p->session.id)
        adopt_session(t, p, page);
    feed_accept(&p->feed, page, t->now_ms);
    recalls_hear(t, p);
    while (throttle_page_next(page, t->now_ms, &record))
        take_report(t, p, &record);
    if (feed_pending_bytes(&p->held) && may_count_charges(t, p))
        charges_release(t, p, &p->held);
    if (p->session.is_complete && !p->feed.is_broken)
        check_roll(t, p, page);
}

bool decider_answer(struct throttles *t, uint64_t node_id, struct throttle_page *page, struct blob **answer)
{
    if (t->role != ROLE_DECIDES)
        return false;
    begin_roll_call(t);
    struct throttle_partner *p = find_partner(t, node_id);
    if (!p)
        return false;
    take_reports(t, p, page);
    decider_advance(t);
    settling_run(t);
    *answer = page_for(t, p);
    p->session.recall.answered_bytes = p->feed.sent;
    return true;
}

void decider_reply(struct throttles *t, uint64_t call_id, uint8_t kind, struct throttle_page *page)
{
    struct throttle_partner *p = find_partner(t, call_id);

    if (!p)
        return;
    if (page) {
        feed_end_call(&p->feed);
        take_reports(t, p, page);
    } else if (feed_fail_call(&p->feed, kind == MESSAGE_NOT_ME, t->now_ms)) {
        stop_awaiting(t, p);
    }
}
