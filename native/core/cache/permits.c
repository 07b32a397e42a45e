/* Permits: an owner without the loader lets one caller run the function. The caller (the
 * holder) sends the value back, and everybody gets it.
 */
#include "core/cache/cache_state.h"

#include "core/base/limits.h"

/* Remember the address from the beginning, because a dead node leaves the member list. A new node
 * may not be in the list yet, so try again later. */
static void locate_holder(const struct cache *s, struct flight *f)
{
    const struct member_list *list = s->view.list;

    for (unsigned i = 0; addr_is_zero(&f->holder_addr) && list && i < list->count; i++) {
        if (list->members[i].node_id == f->holder->node_id)
            f->holder_addr = list->members[i].addr;
    }
}

/* The holder may stand still or be cut off, and its connection stays open and silent. So while
 * others wait, its loop thread is asked whether it lives. If it does not answer in time, it loses
 * the permit. So does a holder that is still no member after the time for joining. */
bool ping_holder(struct cache *s, struct flight *f, uint64_t now_ms, struct effects *fx)
{
    struct message m = {.kind = MESSAGE_PING, .key = f->key};
    uint64_t granted_ms = f->until_ms - load_timeout_of(s, f);

    locate_holder(s, f);
    if (addr_is_zero(&f->holder_addr))
        return now_ms < granted_ms + JOINING_MS;
    effects_call(fx, f->id | CALL_PING, &f->holder_addr, f->holder->node_id, WORKING_SILENCE_MS,
                 &m, NULL);
    return true;
}

void pinged(struct cache *s, uint64_t flight_id, const struct message *m, uint64_t now_ms,
            struct effects *fx)
{
    struct flight *f = flights_by_id(s->flights, flight_id);

    if (!f || f->state != FLIGHT_PERMITTED)
        return;
    if (m)
        told_waits(s, f, m, now_ms, fx);
    else
        lose_flight(s, f, now_ms, fx);
}

/* Return whether another flight of the key may still bring a value. */
static bool has_earlier_run(struct cache *s, const struct flight *f)
{
    if (!flights_may_have_sibling(s->flights, f))
        return false;
    FOREACH_FLIGHT_OF_KEY(s->flights, f->key, other) {
        if (other != f && other->superseded)
            return true;
    }
    return false;
}

bool cache_is_relief(struct cache *s, const struct flight *f)
{
    bool has_outwaited_claim = f->claimer_id && !f->failed;

    return f->reliefs || (!f->fresh && (has_outwaited_claim || has_earlier_run(s, f)));
}

void permit(struct cache *s, struct flight *f, struct waiter *w, uint64_t now_ms,
            struct effects *fx)
{
    struct message m = {.kind = MESSAGE_PERMIT, .request_id = w->request_id, .stamp = cache_stamp(s, f->key),
                        .delete_id = f->delete_id, .flags = f->failed ? MESSAGE_SECOND : 0};
    struct store_hit hit;

    if (store_get(s->store, f->key, now_ms, true, &hit) && hit.stale)
        m.flags |= MESSAGE_STALE;
    message_set_tags(&m, &(struct tags){.mark_id = max_u64(cache_last_mark(s), 1)});
    if (f->hedged_id)
        m.flags |= MESSAGE_HEDGE;
    else if (f->takeover != TAKEOVER_NONE)
        m.flags |= MESSAGE_TAKEN_OVER;
    if (cache_is_relief(s, f))
        m.flags |= MESSAGE_RELIEF;
    cache_begin_run(s, f, now_ms);
    f->state = FLIGHT_PERMITTED;
    f->holder = w;
    f->thread = 0;
    w->leads = true;
    w->mark_id = f->mark_id;
    memset(&f->holder_addr, 0, sizeof f->holder_addr);
    locate_holder(s, f);
    w->accepted = true;
    w->until_ms = NEVER_MS;
    s->stats.permits_granted++;
    effects_answer(fx, w->conn_id, &m, NULL);
    accept_all(s, f, MESSAGE_ACCEPTED, now_ms, fx);
}

/* The permit has come to its holder's node. The caller who asked runs its function, also if a
 * registered loader could: the value goes back over the caller's connection, which no other thread
 * may use while the caller waits. SECOND: a function has failed already, so the next failure goes to
 * everybody. STALE: others get a stale value meanwhile. So those who wait here ask again, and get it
 * too. After HEDGE they ask again as well, so that none of them takes this run over. After RELIEF they
 * do so because the late run may still end first. */
bool cache_permitted(struct cache *s, uint64_t load_id, unsigned flags, struct waiter *w,
                     uint64_t now_ms, struct effects *fx)
{
    struct flight *f = flights_by_id(s->flights, load_id);
    struct answer again = {.outcome = OUTCOME_RETRY};

    if (!f)
        return false;
    if (w->flight != f)
        w = flags & MESSAGE_HEDGE ? NULL : cache_next_to_load(f);
    if (!w) {
        lose_flight(s, f, now_ms, fx);
        return false;
    }
    f->by_permit = true;
    f->owner_has_stale = flags & MESSAGE_STALE;
    f->failed = flags & MESSAGE_SECOND;
    if (flags & (MESSAGE_STALE | MESSAGE_HEDGE)) {
        flight_detach(f);
        FOREACH_WAITER(f, other) {
            if (other != w)
                complete(s, other, &again, now_ms, fx);
        }
    }
    load_by_waiter(s, f, w, now_ms, fx);
    if (flags & MESSAGE_RELIEF) {
        w->answer.is_relief = true;
        late_runs_leave_to_owner(s, f, now_ms, fx);
    }
    if (flags & MESSAGE_TAKEN_OVER)
        takeover_report(s, f, now_ms, fx);
    return true;
}

void permit_frame(struct cache *s, struct waiter *w, const struct message *m, struct blob *value,
                  uint64_t now_ms, struct effects *fx)
{
    struct flight *f = w->flight;

    if (m->kind == MESSAGE_LOADED) {
        struct loaded item = loaded_of(m, value);
        if (value && bundle_add(&w->gathered, &item)) {
            if (m->flags & MESSAGE_MORE)
                return;
            struct bundle *all = w->gathered;
            w->gathered = NULL;
            f->mark_id = w->mark_id;
            forget_remote(s, w);    /* it has its value */
            s->stats.loads_finished++;
            f = takeover_merge(s, f, now_ms, fx);
            /* It has expired on its way, perhaps before some of those who wait had asked. */
            bool is_overdue = m->ttl_ms == 1 && m->age_ms > s->config.timeout_ms;
            if (is_overdue)
                cache_retry_latecomers(s, f, true, now_ms, fx);
            finish_flight(s, f, bundle_at(all, 0), bundle_count(all), max_u64(m->delete_id, f->renewed_version),
                          TIER_LOAD, is_overdue ? now_ms - m->ttl_ms : now_ms, now_ms, fx);
            bundle_unref(all);
            return;
        }
    } else if (m->kind == MESSAGE_RAISED && value) {
        struct failure failure = {.error = value, .negative_ttl_ms = m->ttl_ms, .is_relieved = f->holder != w,
                                  .mark_id = w->mark_id};
        forget_remote(s, w);
        f->failed |= (m->flags & MESSAGE_SECOND) != 0;
        f->is_expected = m->flags & MESSAGE_EXPECTED;
        f->error_stamp = m->stamp;
        f->error_tags = message_tags(m);
        fail_flight(s, f, failure, now_ms, fx);
        return;
    }
    bool is_last = f->holder == w;
    f->is_declined = is_last && m->kind == MESSAGE_RETURNED && m->flags & MESSAGE_DECLINED;
    s->stats.permits_returned++;
    forget_remote(s, w);
    if (is_last && !takeover_begin(s, f, now_ms, fx))
        lose_flight(s, f, now_ms, fx);
}
