/* Limits how long the caller of a cached function waits for a recovery from the journal.
 *
 * During a recovery, a read waits as long as a file may still hold its key and the recovery makes progress
 * (ownership/view.h). A session needs that wait, because a miss would log its user out. A cached function does not,
 * because running the function gives a right answer. So a caller that asks for a function's result waits at most
 * PEER_LOAD_TIMEOUT. Then it runs the function *apart*: only callers of its own process join that load, and its result
 * is not stored, because a recovered write might outdate it. A caller without a function gets a miss.
 *
 * The caller's own node enforces the limit. So the waits at several nodes don't add up, and those nodes may run any
 * release. All callers of a node share one limit, because otherwise a request that makes five calls would wait five
 * times.
 */
#include "core/cache/cache_state.h"

/* Return whether this node's own recovery has lasted for PEER_LOAD_TIMEOUT. That time includes any wait during the
 * node's start. */
static bool is_own_recovery_long(const struct view *v, uint64_t now_ms)
{
    return view_is_recovering(v, now_ms) && v->waits && now_ms >= v->waits_until_ms;
}

static bool has_waited_enough(struct cache *s, struct waiter *w, uint64_t now_ms)
{
    w->held_ms = w->held_ms ? w->held_ms : now_ms;
    return is_own_recovery_long(&s->view, now_ms) || !patience_lasts(&s->result_patience, w->held_ms, now_ms);
}

/* Return whether a caller that leaves the flight `held` may wait for another one's load. A refresh needs a load that
 * began after its call. So does any caller of a joining node, which may have missed a delete since. */
static bool may_share(const struct cache *s, const struct flight *held, const struct flight *load, const struct waiter *w)
{
    if (!load->is_impatient || w->no_wait || (load->thread && load->thread == w->thread))
        return false;
    return w->after_flight < load->id || !(held->fresh || is_joining(s));
}

static void load_apart(struct cache *s, const struct flight *held, struct waiter *w, uint64_t now_ms, struct effects *fx)
{
    struct flight *attached = flights_find(s->flights, held->key, FLIGHT_ASKS);

    if (attached && may_share(s, held, attached, w)) {
        s->stats.loads_joined++;
        list_remove(&w->link);
        join(s, attached, w, now_ms, fx);
        return;
    }
    if (attached)
        flight_detach(attached);
    struct message ask = {.key = held->key, .channel = held->channel, .loader = held->loader, .ttl_ms = held->ttl_ms,
                          .stale_ms = held->stale_ms, .load_timeout_ms = held->load_timeout_ms};
    struct flight *f = begin_flight(s, FLIGHT_ASKS, &ask, now_ms);

    if (!f) {
        complete(s, w, &(struct answer){.outcome = OUTCOME_NOMEM}, now_ms, fx);
        return;
    }
    f->is_impatient = f->unaided = true;
    s->unaided_events++;
    list_remove(&w->link);
    list_add_tail(&f->waiters, &w->link);
    w->flight = f;
    load_by_waiter(s, f, w, now_ms, fx);
}

bool impatience_release(struct cache *s, struct flight *f, uint64_t now_ms, struct effects *fx)
{
    bool has_released = false, has_lost_leader = false;

    FOREACH_WAITER(f, w) {
        if (!w->wants_result || !has_waited_enough(s, w, now_ms))
            continue;
        has_released = true;
        has_lost_leader |= w->leads && f->state == FLIGHT_ASKING;
        if (w->loads)
            load_apart(s, f, w, now_ms, fx);
        else
            complete(s, w, &(struct answer){.outcome = w->is_hasty ? OUTCOME_NOT_ME : OUTCOME_MISS}, now_ms, fx);
    }
    if (!has_lost_leader && !(has_released && list_empty(&f->waiters) && !f->stay))
        return false;
    end_with(s, f, &(struct answer){.outcome = OUTCOME_RETRY}, now_ms, fx);
    return true;
}
