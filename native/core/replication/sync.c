/* SYNC: two nodes tell each other where they stand. A node sends it
 *
 *   - to each member that may hold entries, until that member is done;
 *   - to a member that has missed writes, which then drops its copies and doubts its entries;
 *   - to an unreachable member, until it answers.
 *
 * It also names the members that have missed writes and could not be told yet. The receiver warns them
 * too, because the sender may end first, or be the only one that can't reach them.
 *
 * A calm fleet sends none. docs/REPLICATION.md has the bytes.
 */
#include "core/replication/replication_state.h"

#define HEARSAY_MAX 64u
#define HEARSAY_EVERY_MS 1000u

enum sync_flags {
    SYNC_HOLDS = 1,
    SYNC_DONE = 2,              /* I owe you nothing */
    SYNC_MISSED = 4,            /* you have missed writes */
    SYNC_WANTS_MARKS = 8,
    SYNC_MET = 16,
};

struct sync {
    unsigned flags;
    uint8_t times_emptied;
    uint64_t marks_digest;
    struct side side;
    struct span hearsay, marks;
};

static bool is_done_for(const struct replication *r, const struct partner *p)
{
    return r->view->list->candidates && p->member->standing.met && p->missed == p->missed_told &&
           !debt_is_open(p->owed) && !debt_is_open(p->paying);
}

static struct blob *encode(struct replication *r, const struct partner *to, unsigned flags, bool with_marks)
{
    uint8_t head[11 + 8 * HEARSAY_MAX];
    struct writer w = writer_of(head, sizeof head);
    struct page page = {.blob = NULL};

    put_u8(&w, (uint8_t)(flags | (r->holds ? SYNC_HOLDS : 0u) | (is_done_for(r, to) ? SYNC_DONE : 0u) |
                         (to->member->standing.met ? SYNC_MET : 0u)));
    put_u8(&w, (uint8_t)r->stats.times_emptied);
    put_u64(&w, store_marks(r->store)->digest);
    uint8_t *count = w.at;
    put_u8(&w, 0);
    FOREACH_PARTNER(r, p) {
        if (!to->has_news || *count == HEARSAY_MAX)
            break;
        if (p->missed_since_ms != NEVER_MS) {
            put_u64(&w, p->link.hash);
            ++*count;
        }
    }
    page_put(&page, span_of(head, writer_bytes(&w)));
    sides_put(r, &page);
    struct blob *marks = with_marks ? marks_write(store_marks(r->store), true) : NULL;
    page_put(&page, blob_span(marks));
    blob_unref(marks);
    if (with_marks && !marks)
        blob_unref(page_take(&page));
    return page_take(&page);
}

static bool decode(const struct replication *r, struct span bytes, struct sync *out)
{
    struct reader in = reader_of(bytes);

    out->flags = take_u8(&in);
    out->times_emptied = take_u8(&in);
    out->marks_digest = take_u64(&in);
    out->hearsay = take_span(&in, 8 * (size_t)take_u8(&in));
    bool has_side = sides_take(r, &in, &out->side);
    out->marks = take_span(&in, reader_left(&in));
    return has_side && !in.failed;
}

static void hear(struct replication *r, struct partner *p, const struct message *m, const struct sync *said)
{
    struct standing *standing = &p->member->standing;
    struct reader hearsay = reader_of(said->hearsay);

    p->placement = m->placement;
    if (said->flags & SYNC_HOLDS)
        partners_add_holder(r, p);
    else if (p->member->guest && !p->member->candidate)
        standing->holds = standing->met = p->known = false;
    if (r->holds && said->flags & SYNC_HOLDS) {
        standing->met = sides_meet(r, p, &said->side, !standing->met || !(said->flags & SYNC_MET));
        p->known = standing->met;
    }
    if (said->times_emptied != p->times_emptied) {
        partners_owe(r, p, (struct debt){true, 0});
        sides_note_verdict(r);
    }
    p->times_emptied = said->times_emptied;
    while (reader_left(&hearsay)) {
        struct partner *other = partners_find(r, take_u64(&hearsay));
        if (other)
            partners_warn(r, other);
    }
    partners_due(r, r->now_ms);
}

void sync_frame(struct replication *r, struct asker asker, const struct message *m, struct blob *value)
{
    struct partner *p = partners_find(r, m->sender_id);
    struct sync said;

    if (!decode(r, blob_span(value), &said) || !p) {
        requests_answer_kind(r, asker, MESSAGE_NOT_ME);
        return;
    }
    hear(r, p, m, &said);
    if (said.flags & SYNC_MISSED) {
        r->stats.repairs++;
        partners_doubt(r);
        p->wants_marks = true;
    }
    if (said.flags & SYNC_DONE && m->placement == r->placement && !p->syncing && p->pause_ms > RETRY_MS)
        sync_soon(r, p);
    if (m->placement == r->placement)
        p->handoff_ms = 0;      /* it waits */
    bool with_marks = said.flags & SYNC_WANTS_MARKS && said.marks_digest != store_marks(r->store)->digest;
    requests_answer(r, asker, &(struct message){.kind = MESSAGE_SYNC}, encode(r, p, 0, with_marks));
}

void sync_pause(struct replication *r, struct partner *p)
{
    p->syncing = false;
    p->pause_ms = next_pause_ms(p->pause_ms);
    p->sync_ms = r->now_ms + p->pause_ms;
    partners_due(r, p->sync_ms);
}

static void answered(struct replication *r, const struct request_sent *q, const struct message *m,
                     struct blob *value)
{
    struct partner *p = q->owner;
    struct sync said;

    sync_pause(r, p);
    if (!m || m->kind != MESSAGE_SYNC || !decode(r, blob_span(value), &said))
        return;
    p->missed_told = q->tag;
    if (p->missed == p->missed_told)
        p->missed_since_ms = NEVER_MS;
    if (p->sync_round != r->round)
        return;                 /* this node may have stalled since */
    hear(r, p, m, &said);
    bool current = p->sync_round == r->round;
    if (p->member->standing.met || !r->holds || !p->member->standing.holds) {
        if (keeps_rule(r, RULE_MARKS))
            store_read_marks(r->store, said.marks, true);
        p->wants_marks &= !current;
    }
    if (current && said.flags & SYNC_DONE && m->placement == r->placement && p->member->standing.met)
        p->member->standing.done = true;
}

void sync_soon(struct replication *r, struct partner *p)
{
    p->pause_ms = 0;
    p->sync_ms = 0;
    partners_due(r, r->now_ms);
}

void sync_spread_hearsay(struct replication *r)
{
    if (!r->has_hearsay)
        partners_due(r, max_u64(r->now_ms, r->hearsay_ms));
    r->has_hearsay = true;
}

static bool is_wanted(const struct replication *r, const struct partner *p)
{
    const struct standing *s = &p->member->standing;

    return s->unreachable || p->missed != p->missed_told || p->has_news || p->wants_marks ||
           (r->holds && s->holds && (!s->done || !s->met));
}

static void send_sync(struct replication *r, struct partner *p)
{
    struct request_sent how = {.done = answered, .owner = p, .tag = p->missed};
    struct request_sent *q = requests_open(r, &how, &p->requests);
    unsigned flags = (p->missed != p->missed_told ? SYNC_MISSED : 0u) | (p->wants_marks ? SYNC_WANTS_MARKS : 0u);

    if (!q) {
        sync_pause(r, p);
        return;
    }
    /* It is still a member, but this node has forgotten deletes that it has missed. */
    if (p->known && p->missed_since_ms != NEVER_MS &&
        r->now_ms - p->missed_since_ms >= sides_horizon_ms(r, r->now_ms)) {
        sides_lose(r, p);
        p->member->standing.met = false;
    }
    p->syncing = true;
    p->sync_round = r->round;
    requests_send(r, q, p->member, &(struct message){.kind = MESSAGE_SYNC}, encode(r, p, flags, false));
    p->has_news = false;
}

void sync_tick(struct replication *r)
{
    bool spreads = r->has_hearsay && r->now_ms >= r->hearsay_ms;

    if (spreads) {
        r->has_hearsay = false;
        r->hearsay_ms = r->now_ms + HEARSAY_EVERY_MS;
    } else if (r->has_hearsay) {
        partners_due(r, r->hearsay_ms);
    }
    r->trip_ms_max = 0;
    FOREACH_PARTNER(r, p) {
        r->trip_ms_max = (uint32_t)max_u64(r->trip_ms_max, rtt_timeout_ms(&p->member->health.rtt, 0, TRIP_MS_MAX));
        p->has_news |= spreads && p->member->candidate;
        if (p->syncing || !is_wanted(r, p))
            continue;
        if (r->now_ms < p->sync_ms)
            partners_due(r, p->sync_ms);
        else if (is_legacy(p->member))
            legacy_sync(r, p);
        else
            send_sync(r, p);
    }
}
