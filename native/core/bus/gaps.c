/* Gaps: telling subscribers that they may have missed messages, because this node was cut off.
 *
 * After a stall or a partition, the links come back one by one, and each names the topics that it has
 * missed. A subscriber that reloads its state at the first LOST would have to do so again for each
 * link. So the first gap begins a hold: subscribers get nothing until every link has answered, or for
 * HOLD_MS_MAX. Meanwhile one LOST stands for all links that have delivered nothing since.
 *
 * A node that has ended can't name its topics. Two rules make up for that:
 *
 * - A node that wakes from a stall tells all its subscribers. A guest may have come and gone unseen.
 * - A node that sees another one end counts that as a message of its own to every topic. Those with a
 *   working link get its number in the next BEAT. The others get MISSED when their link opens.
 */
#include "core/bus/bus_state.h"

#define HOLD_MS_MAX (REDIAL_MS + REDIAL_MS / 2)

bool gaps_hold(const struct bus *b, const struct subscription *s)
{
    return b->hold.ask && !topic_is_local(s->topic);
}

static void begin_hold(struct bus *b, uint64_t now_ms)
{
    if (b->hold.ask || b->closed)
        return;
    b->hold = (struct hold){.ask = ++b->ask, .until_ms = now_ms + HOLD_MS_MAX};
    links_tell(b, record_new(&b->pool, RECORD_CONFIRM, b->ask, SPAN_NONE, 0, SPAN_NONE));
    bus_tick_by(b, b->hold.until_ms);
    LIST_FOREACH(&b->subscriptions, l) {
        struct subscription *s = CONTAINER_OF(l, struct subscription, of_bus);
        if (gaps_hold(b, s))
            list_remove(&s->of_ready);
    }
}

/* Give a subscriber a LOST, unless it has already got the one that stands for the present gap. */
static void tell_once(struct bus *b, struct subscription *s)
{
    if (s->lost_arrival == b->hold.lost_arrival)
        return;
    subscription_lose(b, s, BUS_LOST_LINK);
    if (s->ready)
        s->lost_arrival = b->hold.lost_arrival;
}

void gaps_miss(struct bus *b, const struct link *k, struct topic *t, uint64_t now_ms)
{
    LIST_FOREACH(&t->subscriptions, l) {
        struct subscription *s = CONTAINER_OF(l, struct subscription, of_topic);
        if (!s->ready)
            continue;
        begin_hold(b, now_ms);
        if (!b->hold.lost_arrival || k->last_arrival > b->hold.lost_arrival)
            b->hold.lost_arrival = ++b->arrivals;
        tell_once(b, s);
    }
}

/* Return how long a guest waits for this node. That is longer if there is another worker, which tells the guest of
 * it. */
static uint64_t patience_of_guests_ms(const struct bus *b)
{
    LIST_FOREACH(&b->links.all, l) {
        const struct link *k = MAP_ELEMENT(l, struct link, of_id);
        if (k->listed && !k->to.guest)
            return KEEP_MS_MAX;
    }
    return BUS_STALL_MS;
}

void bus_woke(struct bus *b, uint64_t absent_ms, uint64_t now_ms)
{
    /* A long absence means nothing while the bus is unused, because the loop may sleep then. */
    if (!b->begun || min_u64(absent_ms, now_ms - b->begun_ms) < patience_of_guests_ms(b))
        return;
    begin_hold(b, now_ms);
    b->hold.tells_all = true;
    gaps_check(b, now_ms);
}

void gaps_inherit(struct bus *b)
{
    if (b->open)
        b->inherited = ++b->number;
}

void gaps_end_hold(struct bus *b)
{
    if (!b->hold.ask)
        return;
    b->hold.ask = 0;
    if (!b->hold.lost_arrival)
        b->hold.lost_arrival = ++b->arrivals;
    LIST_FOREACH(&b->subscriptions, l) {
        struct subscription *s = CONTAINER_OF(l, struct subscription, of_bus);
        if (topic_is_local(s->topic))
            continue;
        if (b->hold.tells_all)
            tell_once(b, s);
        list_remove(&s->of_ready);      /* its place in the list depends on lost_arrival */
        if (s->queue.count || s->says_ready)
            subscription_wake(b, s);
    }
}

void gaps_check(struct bus *b, uint64_t now_ms)
{
    if (!b->hold.ask)
        return;
    if (now_ms >= b->hold.until_ms || links_confirmed(b) >= b->hold.ask)
        gaps_end_hold(b);
    else
        bus_tick_by(b, b->hold.until_ms);
}
