/* See partners.h. */
#include "core/throttle/partners.h"

#include "core/throttle/decider_state.h"
#include "core/throttle/gates.h"

struct map *partners_tickets(struct throttle_partner *p) { return &p->tickets; }
bool partners_exist(const struct throttles *t) { return t->decider->partners.count != 0; }
bool partners_are_told(const struct throttles *t) { return list_empty(&t->decider->busy); }
bool partners_roll_call_has_ended(const struct throttles *t) { return t->decider->roll_call == ROLL_CALL_ENDED; }

void partners_mark_busy(struct throttles *t, struct throttle_partner *p)
{
    if (list_empty(&p->of_busy))
        list_add_tail(&t->decider->busy, &p->of_busy);
}

void partners_begin_term(struct throttles *t, struct throttle_partner *p)
{
    p->term = ++t->serial;
    p->session = (struct partner_session){0};
    p->state = PARTNER_UNHEARD;
    feed_reset(&p->feed, t->config.timeout_ms);
    partners_mark_busy(t, p);
}

bool partners_allow_grants(const struct throttles *t)
{
    return t->decider->roll_call == ROLL_CALL_ENDED && !t->decider->awaited;
}

void partners_tell(struct throttles *t, struct throttle_partner *p, const struct throttle_record *record)
{
    if (!p->session.id)
        return;
    feed_add(&p->feed, record);
    partners_mark_busy(t, p);
}

void partners_spread(struct throttles *t, const struct throttle_gate *g)
{
    struct throttle_record memo = gate_memo_record(g);

    LIST_FOREACH(&t->decider->partners.all, l)
        partners_tell(t, MAP_ELEMENT(l, struct throttle_partner, of_id), &memo);
}

uint64_t partners_tell_grant(struct throttles *t, struct throttle_partner *p, const struct throttle_record *grant)
{
    partners_tell(t, p, grant);
    p->session.recall.granted_bytes = feed_end(&p->feed);
    return p->session.recall.granted_bytes;
}
