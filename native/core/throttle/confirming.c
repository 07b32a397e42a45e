/* A pause that the decider's own caller makes returns only once another member has it, so that it outlasts a crash.
 *
 * All members get it, and the first acknowledgement is enough, so a stalled one delays nobody. If none answers, it
 * returns all the same. Callers that come meanwhile share the next *round*.
 */
#include "core/throttle/throttle_state.h"

#define IN_ROUND UINT64_MAX     /* as a waiter's request_id */

static struct waiter *first_waiter(const struct throttles *t) { return CONTAINER_OF(t->reporter.waiters.next, struct waiter, link); }

static void begin_round(struct throttles *t)
{
    LIST_FOREACH(&t->reporter.waiters, l)
        CONTAINER_OF(l, struct waiter, link)->request_id = IN_ROUND;
    LIST_FOREACH(&t->decider.partners.all, l) {
        struct throttle_partner *p = MAP_ELEMENT(l, struct throttle_partner, of_id);
        p->confirming_bytes = p->session && throttles_keep(t, THROTTLE_RULE_CONFIRM) ? feed_end(&p->feed) : 0;
    }
}

static bool has_round_ended(const struct throttles *t)
{
    bool may_answer = false;

    LIST_FOREACH(&t->decider.partners.all, l) {
        const struct throttle_partner *p = MAP_ELEMENT(l, struct throttle_partner, of_id);
        if (p->confirming_bytes && p->feed.acknowledged >= p->confirming_bytes)
            return true;
        may_answer |= p->confirming_bytes != 0;
    }
    return !may_answer;
}

void confirming_complete_waiters(struct throttles *t)
{
    while (!list_empty(&t->reporter.waiters)) {
        if (first_waiter(t)->request_id != IN_ROUND)
            begin_round(t);
        if (!has_round_ended(t))
            return;
        while (!list_empty(&t->reporter.waiters) && first_waiter(t)->request_id == IN_ROUND)
            effects_complete(t->effects, first_waiter(t), OUTCOME_VALUE, NULL);
    }
}
