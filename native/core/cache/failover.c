/* See failover.h.
 *
 *   owner -> backup -> the caller's own load
 *
 * Each node has timeout_ms and the round trips to be reached, and the same again until the first
 * byte of its answer. For an accepted load the caller waits as long as the peer says that it works.
 */
#include "core/cache/cache_state.h"

/* A lost load is asked for again so often. Each time another caller runs it. If it is lost more
 * often, the function itself seems to kill its process. */
#define LOST_MAX 4

static uint32_t wait_ms(const struct failover *q)
{
    return q->timeout_ms + failover_at(q)->trip_ms;
}

/* A new connection takes three round trips: TCP's own, the challenge, the greeting. */
static uint64_t reached_by_ms(const struct failover *q)
{
    return q->started_ms + q->timeout_ms + 3 * (uint64_t)failover_at(q)->trip_ms;
}

static enum failover_step send(struct failover *q, uint64_t now_ms)
{
    q->started_ms = now_ms;
    q->due_ms = reached_by_ms(q);
    q->answer_due_ms = 0;
    q->accepted = false;
    q->redialled = false;
    return FAILOVER_SEND;
}

static enum failover_step at_rank(struct failover *q, uint64_t now_ms)
{
    if (q->rank < q->count && !failover_at(q)->self)
        return send(q, now_ms);
    q->due_ms = NEVER_MS;
    return q->rank < q->count ? FAILOVER_OWN : FAILOVER_LOAD;
}

static enum failover_step done(struct failover *q, enum failover_step step)
{
    q->due_ms = NEVER_MS;
    q->verdict = PEER_FINE;
    q->verdict_of = failover_at(q)->addr;
    return step;
}

static enum failover_step next(struct failover *q, enum peer_verdict verdict, uint64_t now_ms)
{
    q->verdict = verdict;
    q->verdict_of = failover_at(q)->addr;
    if (verdict == PEER_SILENT)
        q->owner_silent = true;
    q->rank++;
    return at_rank(q, now_ms);
}

enum failover_step failover_begin(struct failover *q, const struct failover_rank *ranks,
                                  unsigned count, bool loads, uint32_t timeout_ms,
                                  uint64_t now_ms)
{
    assert(count <= RANKS_MAX);
    memset(q, 0, sizeof *q);
    if (count)
        memcpy(q->ranks, ranks, count * sizeof ranks[0]);
    q->count = count;
    q->loads = loads;
    q->timeout_ms = timeout_ms;
    return at_rank(q, now_ms);
}

void failover_know_delete(struct failover *q, uint64_t delete_id, uint64_t deleted_ms)
{
    q->delete_id = delete_id;
    q->deleted_ms = deleted_ms;
}

bool failover_is_far(struct failover *q, uint32_t trip_ms, uint64_t now_ms)
{
    if (trip_ms <= failover_at(q)->trip_ms)
        return false;
    q->ranks[q->rank].trip_ms = trip_ms;
    q->due_ms = reached_by_ms(q);
    return q->due_ms > now_ms;
}

void failover_postpone(struct failover *q, uint64_t ms)
{
    q->started_ms += ms;
    q->due_ms += ms;
    q->answer_due_ms += q->answer_due_ms ? ms : 0;
}

void failover_fill(struct failover *q, uint64_t now_ms, struct message *m)
{
    m->kind = MESSAGE_ASK;
    m->flags &= (uint8_t) ~(MESSAGE_LOADS | MESSAGE_WANTS_PERMIT | MESSAGE_OWNER_SILENT);
    if (q->loads)
        m->flags |= failover_at(q)->busy ? MESSAGE_LOADS | MESSAGE_WANTS_PERMIT : MESSAGE_LOADS;
    else
        m->loader = SPAN_NONE;
    if (q->owner_silent)
        m->flags |= MESSAGE_OWNER_SILENT;
    q->due_ms = now_ms + wait_ms(q);
    m->budget_ms = q->timeout_ms;
}

/* While an accepted load runs, its owner keeps saying so. If it stops, it counts as silent, because
 * membership would notice too late for a caller with a timeout of its own. */
static enum failover_step accepted(struct failover *q, uint64_t now_ms)
{
    q->accepted = true;
    q->due_ms = now_ms + WORKING_SILENCE_MS + wait_ms(q);
    return FAILOVER_WAIT;
}

/* Its threads or its event loop did not take the load in time. It can still let the caller run the
 * function, so that no other node does so too. */
static enum failover_step ask_permit(struct failover *q, uint64_t now_ms)
{
    q->ranks[q->rank].busy = true;
    q->verdict = PEER_BUSY;
    q->verdict_of = failover_at(q)->addr;
    return send(q, now_ms);
}

enum failover_step failover_frame(struct failover *q, uint8_t kind, uint64_t now_ms)
{
    q->verdict = PEER_NOTHING;
    switch (kind) {
    case MESSAGE_VALUE:
    case MESSAGE_FAILED:
        return done(q, FAILOVER_ANSWERED);
    case MESSAGE_PERMIT:
        return done(q, FAILOVER_PERMITTED);
    case MESSAGE_RECURSIVE:
        return done(q, FAILOVER_RECURSIVE);
    case MESSAGE_ACCEPTED:
    case MESSAGE_WORKING:
        return accepted(q, now_ms);
    case MESSAGE_MISS:
        if (q->no_wait && q->loads)
            return done(q, FAILOVER_LOAD);
        /* A caller with a loader asks the next node. Without a loader, the owner's answer is
         * final. */
        if (q->loads)
            return next(q, PEER_FINE, now_ms);
        return done(q, FAILOVER_MISSED);
    case MESSAGE_BUSY:
        return failover_at(q)->busy ? next(q, PEER_BUSY, now_ms) : ask_permit(q, now_ms);
    case MESSAGE_LOST:
        if (q->lost++ < LOST_MAX)
            return send(q, now_ms);
        return next(q, PEER_FINE, now_ms);
    default:    /* NOT_ME, UNSUPPORTED, and kinds of newer versions */
        return next(q, PEER_FINE, now_ms);
    }
}

bool failover_value_is_deleted(const struct failover *q, uint64_t delete_id, uint32_t age_ms,
                               uint64_t now_ms)
{
    return q->deleted_ms && delete_id < q->delete_id && now_ms < q->deleted_ms + age_ms;
}

enum failover_step failover_deleted(struct failover *q, uint64_t now_ms)
{
    q->owner_silent = true;
    return next(q, PEER_FINE, now_ms);
}

void failover_progress(struct failover *q, uint64_t now_ms)
{
    if (!q->answer_due_ms)
        q->answer_due_ms = now_ms + ANSWER_TIMEOUTS * (uint64_t)wait_ms(q);
    q->due_ms = min_u64(now_ms + wait_ms(q), q->answer_due_ms);
}

enum failover_step failover_broken(struct failover *q, bool reused, uint64_t now_ms)
{
    q->verdict = PEER_NOTHING;
    if (reused && !q->redialled && !q->accepted && now_ms < q->due_ms) {
        q->redialled = true;
        return FAILOVER_SEND;
    }
    return next(q, PEER_SILENT, now_ms);
}

enum failover_step failover_gone(struct failover *q, uint64_t now_ms)
{
    return next(q, PEER_SILENT, now_ms);
}

enum failover_step failover_expired(struct failover *q, uint64_t now_ms)
{
    /* A peer that is only slow with its answer is not avoided. */
    bool slow = q->answer_due_ms && now_ms >= q->answer_due_ms;

    q->owner_silent = true;
    return next(q, slow ? PEER_FINE : PEER_SILENT, now_ms);
}

/* The nodes to ask. */

/* True: leave this peer alone. When its time is over, one question tries it, and the others stay
 * with the backup until that one is answered. */
static bool avoid(struct peer_health *h, enum silent_peers silent, uint64_t now_ms, uint32_t timeout_ms)
{
    if (h->silent_until_ms == 0 || silent == SILENT_ASKED)
        return false;
    if (now_ms < h->silent_until_ms || now_ms < h->probe_until_ms)
        return true;
    if (silent == SILENT_PROBED)
        h->probe_until_ms = now_ms + timeout_ms;
    return false;
}

/* The owner and its backup. If one of them is avoided, the next in rank is not asked instead. */
#define RANKS_ASKED 2u

unsigned cache_ranks(struct cache *s, struct span channel, enum silent_peers silent, uint64_t now_ms,
                     struct failover_rank out[RANKS_MAX])
{
    unsigned at[RANKS_MAX], count = 0;
    unsigned found = member_list_rank(s->view.list, rendezvous_channel(&s->rendezvous, channel),
                                      RANKS_ASKED, at);

    for (unsigned i = 0; i < found && !(count && out[count - 1].self); i++) {
        struct listed_member *m = &s->view.list->members[at[i]];
        if (!m->self && avoid(&m->health, silent, now_ms, s->config.timeout_ms))
            continue;
        out[count++] = (struct failover_rank){
            .addr = m->addr,
            .node_id = m->node_id,
            .self = m->self,
            .busy = now_ms < m->health.busy_until_ms,
            .trip_ms = rtt_timeout_ms(&m->health.rtt, 0, TRIP_MS_MAX),
        };
    }
    return count;
}

/* NULL: it is no member any more. */
static struct peer_health *health_of(const struct cache *s, const struct addr *addr)
{
    int at = member_list_find(s->view.list, addr);

    return at >= 0 ? &s->view.list->members[at].health : NULL;
}

void cache_round_trip(struct cache *s, const struct addr *addr, uint32_t ms)
{
    struct peer_health *h = health_of(s, addr);

    if (h)
        rtt_sample(&h->rtt, ms);
}

uint32_t cache_trip_ms(const struct cache *s, const struct addr *addr)
{
    const struct peer_health *h = health_of(s, addr);

    return h ? rtt_timeout_ms(&h->rtt, 0, TRIP_MS_MAX) : 0;
}

static void note_verdict(struct cache *s, struct peer_health *h, enum peer_verdict verdict, uint64_t now_ms)
{
    s->stats.asks_busy += verdict == PEER_BUSY;
    s->stats.asks_silent += verdict == PEER_SILENT;
    if (!h || verdict == PEER_NOTHING)
        return;
    if (verdict == PEER_BUSY) {
        h->busy_until_ms = now_ms + AVOID_MS;
    } else {
        if (verdict == PEER_FINE && h->silent_until_ms)
            patience_note_progress(&s->view.patience, now_ms);
        if (verdict == PEER_SILENT && now_ms >= h->silent_until_ms)
            h->avoided_ms = now_ms;
        h->silent_until_ms = verdict == PEER_SILENT ? now_ms + AVOID_MS : 0;
        h->probe_until_ms = 0;
    }
}

void cache_peer(struct cache *s, const struct addr *addr, enum peer_verdict verdict,
                uint64_t now_ms)
{
    note_verdict(s, health_of(s, addr), verdict, now_ms);
}

void cache_verdict(struct cache *s, const struct failover *q, uint64_t now_ms)
{
    struct peer_health *h = NULL;

    for (const struct failover_rank *asked = q->ranks; asked < q->ranks + q->count; asked++) {
        if (addr_compare(&asked->addr, &q->verdict_of) == 0 && member_list_has(s->view.list, &asked->addr, asked->node_id))
            h = health_of(s, &asked->addr);
    }
    note_verdict(s, h, q->verdict, now_ms);
}
