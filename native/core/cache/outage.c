/* Holds back the reads of a key without copies while none of its replicas answers, because unknown is not missing.
 *
 * Such a key is a session or a code, and a false miss logs somebody out. So a read that can't load is
 * parked, and asks again until a replica or a successor answers.
 *
 * The same holds for a new replica that has not reached the former ones yet, as when firewalls open to a
 * new host one by one. It sends the callers of other nodes on to the next rank.
 *
 * With a journal, a key with copies outlives both replicas too. Its read asks again if they have failed in less
 * than PEER_TIMEOUT, as workers do that have just crashed.
 * For that time even a read with a function waits, since the key may have a set value.
 *
 * Waiting reads hold the application's threads. So they all wait only for PEER_LOAD_TIMEOUT from the
 * first of them, and miss from then on. The outage is over when a silent peer answers again, or when no
 * read has met it for a while.
 */
#include "core/cache/cache_state.h"

#define ATTEMPT_TIMEOUTS 12u    /* one attempt to read takes less than this x PEER_TIMEOUT */
#define PAUSE_MS 50u            /* between two attempts, which may fail at once */

static bool may_wait(const struct cache *s, const struct flight *f, uint64_t now_ms)
{
    bool may_recover = s->view.has_journal && now_ms < f->started_ms + s->config.timeout_ms;

    return (!key_has_copies(f->key) || may_recover) && !f->fresh && !can_load(s, f);
}

bool outage_lacks_source(const struct cache *s, uint64_t channel_hash, uint64_t asked_ms, uint64_t now_ms)
{
    if (view_is_calm(&s->view, channel_hash))
        return false;
    for (unsigned i = 0; i < s->view.list->count; i++) {
        const struct listed_member *m = &s->view.list->members[i];
        bool has_failed = m->standing.unreachable || now_ms >= asked_ms + s->config.timeout_ms;
        /* Requests from before its first answer may still time out. */
        bool is_newly_met = !m->standing.answered_ms || now_ms < m->standing.answered_ms + AVOID_MS;
        if (is_newly_met && (has_failed || m->standing.answered_ms >= asked_ms) &&
            !s->view.list->legacy && view_is_source(&s->view, channel_hash, m))
            return true;
    }
    return false;
}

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
    if (!s->view.has_journal || now_ms >= f->started_ms + s->config.timeout_ms)
        return false;
    /* After one pause it asks again. A read without a function is parked instead. */
    if (!f->peeked.pauses && can_load(s, f) && has_asked_former_replica(&s->view, f))
        return true;
    /* This node is a new replica, and a former one has failed before its handoff. */
    if (f->peeked.failures && !can_load(s, f) && view_keeps(&s->view, f->channel_hash, true) &&
        !view_is_calm(&s->view, f->channel_hash))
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
        uint64_t until_ms = s->view.list->members[at[i]].health.silent_until_ms;
        if (!until_ms)
            return false;
        has_just_failed |= now_ms + AVOID_MS < until_ms + s->config.timeout_ms;
    }
    return has_just_failed;
}

bool outage_concerns(const struct cache *s, const struct flight *f, uint64_t now_ms)
{
    if (!may_wait(s, f, now_ms))
        return false;
    unsigned at[RANKS_MAX], count = member_list_rank(s->view.list, f->channel_hash, 2, at);
    bool has_asked_others = f->started_ms <= s->view.moved_ms;      /* the replicas have changed meanwhile */
    /* Or they changed just before, and the new replicas have refused the read because they had not heard of that. */
    has_asked_others |= s->view.has_journal && f->role == FLIGHT_ASKS && now_ms < s->view.moved_ms + AVOID_MS;
    for (unsigned i = 0; i < count; i++) {
        const struct listed_member *m = &s->view.list->members[at[i]];
        /* A replica that has recovered since this read began was silent for this read. */
        bool was_silent = m->health.silent_until_ms || m->health.recovered_ms >= f->started_ms;
        /* An unreachable replica was not even asked. The caller may know that it is dead, and take this node for its
         * successor. */
        was_silent |= s->view.has_journal && m->standing.unreachable;
        if (m->self || !(was_silent || has_asked_others))
            return false;
    }
    return count > 0;
}

static void park(struct cache *s, struct waiter *w, uint64_t now_ms)
{
    s->stats.reads_held += !w->insists;
    w->insists = w->is_parked = true;
    w->flight = NULL;
    list_remove(&w->link);
    if (list_empty(&s->parked))
        s->outage.retry_ms = now_ms + PAUSE_MS;
    list_add_tail(&s->parked, &w->link);
    due_by(s, s->outage.retry_ms);
}

/* Return whether no read has met the outage for so long that it counts as over. Parked reads keep asking until the
 * limit. After it there may be no reads for a while, so a longer pause is needed. */
static bool has_ended(const struct cache *s, uint64_t now_ms)
{
    const struct outage *o = &s->outage;
    uint64_t limit_ms = s->config.load_timeout_ms, attempt_ms = ATTEMPT_TIMEOUTS * (uint64_t)s->config.timeout_ms;

    return !o->is_on || now_ms > o->met_ms + attempt_ms + (o->met_ms < o->since_ms + limit_ms ? 0 : limit_ms);
}

void outage_hold(struct cache *s, struct flight *f, uint64_t now_ms, struct effects *fx)
{
    struct outage *o = &s->outage;
    uint64_t limit_ms = s->config.load_timeout_ms;

    if (!outage_concerns(s, f, now_ms) &&
        !(may_wait(s, f, now_ms) && outage_lacks_source(s, f->channel_hash, f->started_ms, now_ms)))
        return;
    if (has_ended(s, now_ms))
        o->since_ms = f->started_ms;
    o->is_on = true;
    o->met_ms = now_ms;
    FOREACH_WAITER(f, w) {
        if (now_ms >= o->since_ms + limit_ms)
            s->stats.reads_unanswered++;
        else if (w->remote)
            complete(s, w, &(struct answer){.outcome = OUTCOME_NOT_ME}, now_ms, fx);
        else
            park(s, w, now_ms);
    }
}

void outage_tick(struct cache *s, uint64_t now_ms, struct effects *fx)
{
    if (list_empty(&s->parked) || is_discovering(s))
        return;
    if (now_ms < s->outage.retry_ms)
        due_by(s, s->outage.retry_ms);
    else
        cache_retry_parked(s, now_ms, fx);
}
