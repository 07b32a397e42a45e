/* Holds back a read whose key may exist, because no node that knows has answered (ownership/knowledge.h).
 *
 * Such a read is parked, and asks again until a replica knows, or its node's patience ends (ownership/patience.h). A
 * caller of another node is sent on to the next rank, and is parked at its own node if none knows.
 *
 * A read with a function is not parked, since it can make a value. But if both replicas have just crashed, it pauses
 * for their successor: with a journal, the key may have a set value. After a crash of all hosts it pauses for their
 * files, but not for a host that is absent.
 */
#include "core/cache/cache_state.h"

#include "core/ownership/knowledge.h"

#define PAUSE_MS 50u            /* between two attempts, which may fail at once */

/* Reads with a function. */

/* Return whether a replica of the key has gone since this node began to ask. Its successor has then not been asked. */
static bool has_asked_former_replica(const struct view *v, const struct flight *f)
{
    if (f->role != FLIGHT_ASKS || f->fresh)
        return false;
    for (unsigned i = v->past_count; i-- > 0 && v->past[i]->ended_ms >= f->started_ms;) {
        unsigned at[RANKS_MAX], count = member_list_rank(v->past[i], f->channel_hash, 2, at);
        while (count--) {
            const struct listed_member *former = &v->past[i]->members[at[count]];
            if (!member_list_has(v->list, &former->addr, former->node_id))
                return true;
        }
    }
    return false;
}

bool outage_awaits_successor(const struct cache *s, const struct flight *f, uint64_t now_ms)
{
    if (!s->view.has_journal || now_ms >= f->started_ms + s->config.timeout_ms || !can_load(s, f))
        return false;
    if (!f->peeked.pauses && has_asked_former_replica(&s->view, f))     /* after one pause it asks again */
        return true;
    unsigned at[RANKS_MAX], count = member_list_rank(s->view.list, f->channel_hash, 2, at);
    unsigned failed = f->peeked.failures;
    for (unsigned i = 0; i < count; i++)
        failed += s->view.list->members[at[i]].standing.unreachable;
    /* A caller that knows of their death has asked this node, which does not yet. */
    if (f->peeked.failures && failed >= count && !view_keeps(&s->view, f->channel_hash, true))
        return true;
    bool has_just_failed = false;
    for (unsigned i = 0; i < count; i++) {
        const struct peer_health *health = &s->view.list->members[at[i]].health;
        if (!health->silent_until_ms)
            return false;
        has_just_failed |= now_ms < health->avoided_ms + s->config.timeout_ms;      /* parked reads fail all the time */
    }
    return has_just_failed;
}

bool outage_awaits_reading(const struct cache *s, const struct flight *f, uint64_t now_ms)
{
    struct store_hit hit;

    return s->view.awaits_reading && !f->fresh && can_load(s, f) && !marks_function_of(f->key).bytes &&
           !store_get(s->store, f->key, now_ms, false, &hit);
}

/* Reads without one. */

bool outage_may_wait(const struct cache *s, const struct flight *f)
{
    return knowledge_is_awaited(&s->view, key_has_copies(f->key)) && !f->fresh && !can_load(s, f);
}

static void park(struct cache *s, struct waiter *w, uint64_t now_ms)
{
    s->stats.reads_held += !w->insists;
    w->insists = w->is_parked = true;
    w->flight = NULL;
    list_remove(&w->link);
    if (list_empty(&s->parked))
        s->retry_ms = now_ms + PAUSE_MS;
    list_add_tail(&s->parked, &w->link);
    due_by(s, s->retry_ms);
}

/* Return whether this node's own callers wait on. The wait for files has a limit of its own (view.h). */
static bool waits_on(struct cache *s, const struct flight *f, enum knowledge known, uint64_t now_ms)
{
    if (known == KNOWLEDGE_LACKS_FILES)
        return view_holds_miss(&s->view, now_ms);
    return patience_lasts(&s->view.patience, f->started_ms, now_ms);
}

/* Return whether the fleet awaits hosts, and the caller need not, because it asks for a result that can be made again. A
 * hasty caller waits for nothing anyway, and must learn that nobody knows. */
static bool does_without_hosts(const struct cache *s, const struct flight *f, const struct waiter *w)
{
    return s->view.awaits_hosts && !w->is_hasty && (w->wants_result || marks_function_of(f->key).bytes);
}

void outage_hold(struct cache *s, struct flight *f, uint64_t now_ms, struct effects *fx)
{
    bool has_heard = s->view.list && f->heard_epoch == s->view.list->epoch;
    enum knowledge known = f->fresh ? KNOWLEDGE_FULL : knowledge_of(&s->view, f->channel_hash, has_heard, now_ms);
    bool may_wait = knowledge_is_awaited(&s->view, key_has_copies(f->key)) || s->view.awaits_hosts;
    /* A leaving node is not told who still has entries to hand over. The caller can find out by itself. */
    bool has_retired = known == KNOWLEDGE_NO_REPLICA && s->view.list && s->view.list->phase == PHASE_DRAINING;

    FOREACH_WAITER(f, w) {
        if (known == KNOWLEDGE_FULL || (known != KNOWLEDGE_LACKS_FILES && does_without_hosts(s, f, w)))
            outage_note_answer(s, w, now_ms);
        else if ((may_wait && (w->remote || w->is_hasty)) || (has_retired && w->remote))
            complete(s, w, &(struct answer){.outcome = OUTCOME_NOT_ME}, now_ms, fx);
        else if (may_wait && waits_on(s, f, known, now_ms))
            park(s, w, now_ms);
        else
            cache_count_unanswered(s);
    }
}

void outage_note_answer(struct cache *s, const struct waiter *w, uint64_t now_ms)
{
    if (w->insists)
        patience_note_progress(&s->view.patience, now_ms);
}

void cache_count_unanswered(struct cache *s) { s->stats.reads_unanswered++; }

void outage_tick(struct cache *s, uint64_t now_ms, struct effects *fx)
{
    if (list_empty(&s->parked) || is_discovering(s))
        return;
    if (now_ms < s->retry_ms)
        due_by(s, s->retry_ms);
    else
        cache_retry_parked(s, now_ms, fx);
}
