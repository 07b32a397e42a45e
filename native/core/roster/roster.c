/* Deciding from the cards whether this node may use its state directory (see roster.h). */
#include "core/roster/roster.h"

#include "core/base/memory.h"
#include "core/replication/outside_clock.h"
#include "core/replication/wal.h"

#define LOOK_EVERY_MS 1000u
#define ALERT_LOOK_MS 100u      /* looks are so frequent near strangers; a worker needs longer from card to first request */
#define PENDING_LOOK_MS 20u
#define DISCOVERY_MS_MAX 8000u
#define RESTORING_MS_MAX 10000u /* a rival may take so long from its card to its address, while it restores */

#define FOREACH_CARD(r, c) for (const struct card *c = (r)->cards; c && c < (r)->cards + (r)->count; c++)

/* A summary of the cards whose nodes serve. */
struct tally {
    const struct card *oldest_ours, *oldest_stranger;       /* the oldest card of this side, and of others; or NULL */
    struct absentees strangers;
    bool is_contested;
    bool has_foreign;           /* there is any card of another side, also one that does not serve */
};

static struct view *view_of(const struct roster *r) { return cache_view(node_cache(r->node)); }

void roster_init(struct roster *r, struct node *node, const struct card *own)
{
    *r = (struct roster){.node = node, .own = *own, .pending_ms = own->since_ms};
    view_of(r)->directory.access = ACCESS_PENDING;
}

void roster_deinit(struct roster *r) { mem_free(r->cards); }

/* Return whether the card's node is a member. This goes by the id alone, because the card may be from before its node
 * had an address. */
static bool is_member(const struct member_list *list, const struct card *c)
{
    for (unsigned i = 0; list && i < list->count; i++) {
        if (list->members[i].node_id == c->node_id)
            return true;
    }
    return false;
}

bool roster_is_foreign(const struct roster *r, const struct member_list *list, const struct card *card)
{
    if (card->place == r->own.place)
        return false;
    FOREACH_CARD(r, c) {
        if (c->place == card->place && is_member(list, c))
            return false;
    }
    return true;
}

static const struct card *older(const struct card *a, const struct card *b)
{
    return a && (a->since_ms != b->since_ms ? a->since_ms < b->since_ms : a->node_id < b->node_id) ? a : b;
}

static struct tally count_cards(const struct roster *r, const struct member_list *list)
{
    struct tally t = {.oldest_ours = NULL};
    bool of_guests = r->own.is_guest;

    FOREACH_CARD(r, c)
        of_guests &= c->is_guest || !card_serves(c);
    if (view_of(r)->directory.access == ACCESS_GRANTED && r->own.is_guest == of_guests)
        t.oldest_ours = &r->own;
    FOREACH_CARD(r, c) {
        bool is_foreign = roster_is_foreign(r, list, c);
        t.has_foreign |= is_foreign;
        if (!card_serves(c) || c->is_guest != of_guests)
            continue;
        if (is_foreign) {
            t.oldest_stranger = older(t.oldest_stranger, c);
            t.is_contested |= c->state == CARD_CONTESTING;
            absentees_add(&t.strangers, &c->addr);
        } else {
            t.oldest_ours = older(t.oldest_ours, c);
        }
    }
    return t;
}

static bool has_rivals(const struct tally *t)
{
    if (!t->oldest_stranger || !t->oldest_ours)
        return t->oldest_stranger;
    return t->is_contested && older(t->oldest_ours, t->oldest_stranger) == t->oldest_stranger;
}

static void enter(struct roster *r, enum access next, uint64_t now_ms)
{
    struct view *v = view_of(r);
    enum access before = v->directory.access;

    if (next == before)
        return;
    assert(before == ACCESS_PENDING || next == ACCESS_PENDING);
    v->directory.access = next;
    if (next == ACCESS_PENDING)
        r->pending_ms = now_ms;
    if (next == ACCESS_APART)
        r->apart_ms = now_ms;
    if (before == ACCESS_APART)
        wal_end_apart(node_replication(r->node), r->apart_ms, now_ms);
    store_hide(cache_store(node_cache(r->node)), next == ACCESS_APART);
    if (r->journal)
        journal_woke(r->journal, now_ms, now_ms);
}

/* Give the directory up to the rivals: first the access becomes pending, and after a grace period the node is apart. */
static void yield(struct roster *r, const struct tally *t, uint64_t now_ms)
{
    struct directory_view *d = &view_of(r)->directory;
    bool rivals_restore = !t->strangers.count && now_ms < t->oldest_stranger->since_ms + RESTORING_MS_MAX;
    /* Discovery takes longer only if somebody has answered, or this process is slow. */
    const struct member_list *list = view_of(r)->list;
    uint64_t grace_ms = !list || list->phase == PHASE_DISCOVERING ? DISCOVERY_MS_MAX : ROSTER_GRACE_MS;

    d->rivals = t->strangers;
    /* Follow the rivals' clock, so that this node's deletes win against their earlier writes. */
    replication_resume_clock(node_replication(r->node), replication_version_at(now_ms + t->oldest_stranger->ahead_ms), 0, now_ms);
    if (d->access == ACCESS_GRANTED)
        enter(r, ACCESS_PENDING, now_ms);
    else if (rivals_restore)
        r->pending_ms = now_ms;
    else if (now_ms >= r->pending_ms + grace_ms)
        enter(r, ACCESS_APART, now_ms);
    r->own.state = d->access == ACCESS_APART ? CARD_APART : CARD_WAITING;
    if (!d->rivals.count)       /* a write must not look confirmed */
        absentees_add(&d->rivals, &r->own.addr);
}

/* Return whether this node is leaving. It then loses its members, which must not make them its rivals. */
static bool is_leaving(const struct roster *r, const struct member_list *list)
{
    return view_of(r)->directory.access == ACCESS_GRANTED && r->own.addr.port && (!list || list->phase >= PHASE_DRAINING);
}

uint64_t roster_look(struct roster *r, struct card *cards, unsigned count, uint64_t now_ms)
{
    struct view *v = view_of(r);

    mem_free(r->cards);
    r->cards = cards;
    r->count = count;
    if (is_leaving(r, v->list)) {
        r->own.state = CARD_SERVING;
        return now_ms + LOOK_EVERY_MS;
    }
    FOREACH_CARD(r, c)
        v->directory.is_shared = v->directory.is_shared || !c->is_guest;
    struct tally t = count_cards(r, v->list);
    r->own.ahead_ms = replication_ahead_ms(node_replication(r->node));
    if (v->list)                /* the second tier must not decide between the sides (replication/tier.h) */
        v->list->had_peers |= t.has_foreign;
    if (has_rivals(&t)) {
        yield(r, &t, now_ms);
        return now_ms + (v->directory.access == ACCESS_APART ? ALERT_LOOK_MS : PENDING_LOOK_MS + r->own.node_id % PENDING_LOOK_MS);
    }
    if (!card_serves(&r->own)) {
        r->own.state = CARD_SERVING;
        enter(r, ACCESS_PENDING, now_ms);
        return now_ms;
    }
    FOREACH_CARD(r, c) {
        if (v->directory.access == ACCESS_PENDING && c->state == CARD_APART && is_member(v->list, c))
            return now_ms + PENDING_LOOK_MS;
    }
    r->own.state = t.oldest_stranger ? CARD_CONTESTING : CARD_SERVING;
    enter(r, ACCESS_GRANTED, now_ms);
    return now_ms + (t.has_foreign || !member_list_has_worker(v->list) ? ALERT_LOOK_MS : LOOK_EVERY_MS);
}

/* The cards may be old, so a verdict from them only makes requests wait for the next look. */
void roster_members(struct roster *r, const struct member_list *next, uint64_t now_ms)
{
    if (!next || next->self < 0 || is_leaving(r, next))
        return;
    r->own.addr = next->members[next->self].addr;
    r->own.is_guest = next->members[next->self].guest;
    struct tally t = count_cards(r, next);
    if (view_of(r)->directory.access == (has_rivals(&t) ? ACCESS_GRANTED : ACCESS_APART))
        enter(r, ACCESS_PENDING, now_ms);
}
