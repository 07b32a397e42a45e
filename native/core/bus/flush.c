/* Flushing: a sender learns that its messages have arrived. It sends CONFIRM behind them, and waits for CONFIRMED.
 *
 * A guest, which may end without BYE at any time, waits until each link has answered or broken
 * (bus_flush). Writing to the socket is not enough: if the process ends with unread input, TCP resets the
 * connection and drops the messages.
 *
 * A sender that must not be overtaken takes a ticket, which is the number of its CONFIRM. So it does not
 * wait for the messages that others send later, and steady traffic can't starve it.
 */
#include "core/bus/bus_state.h"

/* A ticket waits at most so long for a link's next answer. */
#define ANSWER_MS_MAX 100u

/* Return whether a working link has yet to confirm the last CONFIRM that a flush has sent on it. */
static bool is_behind(const struct link *k)
{
    return k->connection && !k->left && !k->broken && k->confirmed < k->flush_ask;
}

static void ask_for_answer(struct bus *b, struct link *k)
{
    struct record *r = record_new(&b->pool, RECORD_CONFIRM, ++b->ask, SPAN_NONE, 0, SPAN_NONE);

    links_push(b, k, r);
    record_unref(r);
    k->flush_ask = b->ask;
    k->unflushed = false;
}

bool bus_flush(struct bus *b)
{
    bool done = b->kept.count == 0;

    LIST_FOREACH(&b->links.all, l) {
        struct link *k = MAP_ELEMENT(l, struct link, of_id);
        if (k->unflushed && !is_behind(k))
            ask_for_answer(b, k);
        done = done && !is_behind(k);
    }
    return done || b->closed;
}

/* A guest waits for this node until their link breaks. So if the link was never interrupted, every message whose call
 * has returned at the guest has arrived here. */
bool link_has_delivered_all(const struct link *k, uint64_t now_ms)
{
    return k->to.guest && !k->timed_out &&
           (k->received == 0 || (!k->interrupted && now_ms - k->heard_ms < INTERRUPTED_MS));
}

/* Tickets. */

static bool is_awaited(const struct link *k, uint64_t now_ms)
{
    return is_behind(k) && now_ms < k->answer_by_ms;
}

uint64_t bus_ticket(struct bus *b, uint64_t now_ms)
{
    uint64_t ticket = 0;

    LIST_FOREACH(&b->links.all, l) {
        struct link *k = MAP_ELEMENT(l, struct link, of_id);
        if (k->unflushed) {
            if (!is_behind(k))
                k->answer_by_ms = now_ms + ANSWER_MS_MAX;
            ask_for_answer(b, k);
        }
        if (is_awaited(k, now_ms) && !b->closed) {
            b->arrived = min_u64(b->arrived, k->confirmed);     /* this link may have been left out so far */
            ticket = max_u64(ticket, k->flush_ask);
            bus_tick_by(b, k->answer_by_ms);
        }
    }
    b->ticket = max_u64(b->ticket, ticket);
    return ticket;
}

uint64_t bus_arrived(const struct bus *b)
{
    return b->closed ? UINT64_MAX : b->arrived;
}

void flush_hear_answer(struct link *k, uint64_t now_ms)
{
    k->timed_out = false;
    k->answer_by_ms = now_ms + ANSWER_MS_MAX;
}

void flush_check_tickets(struct bus *b, uint64_t now_ms)
{
    uint64_t arrived = b->ticket;

    if (b->arrived >= b->ticket)
        return;
    LIST_FOREACH(&b->links.all, l) {
        const struct link *k = MAP_ELEMENT(l, struct link, of_id);
        if (is_awaited(k, now_ms)) {
            arrived = min_u64(arrived, k->confirmed);
            bus_tick_by(b, k->answer_by_ms);
        }
    }
    if (arrived <= b->arrived)
        return;
    b->arrived = arrived;
    struct topic *t = topic_find(b, span_of(BUS_ARRIVALS, sizeof BUS_ARRIVALS - 1));
    if (t) {
        struct record *r = record_new(&b->pool, RECORD_EVENT, 0, SPAN_NONE, 0, SPAN_NONE);
        topic_deliver(b, t, r);
        record_unref(r);
    }
}
