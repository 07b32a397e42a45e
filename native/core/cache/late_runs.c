/* What happens if a function outlasts its load timeout, because it is slow or hangs.
 *
 * A caller's run goes on, and its value counts whenever it comes. But another caller runs the function too, which we
 * call a relief. The first run may hang, or need what the others hold, such as a connection to a database.
 *
 * A caller without a timeout is blocked anyway, so one of them relieves after each load timeout. A caller that has a
 * timeout, or could have a stale value, loses its thread if the relief hangs too. So these back off:
 *
 *     load timeouts       0 1 2 3 4 5 6 7 8               16                              32
 *     with a timeout      x x x x x x x x x               x                               x
 *     with a stale value  x               x               x                               x
 *
 * Only the node that gives the permits chooses a relief, because only it knows of all runs and values. So the node of
 * a late holder sends its other callers there.
 *
 * A registered loader has no caller. Its run is given up at the times of the last row, and the next request begins
 * another.
 */
#include "core/cache/cache_state.h"

#define LOAD_TIMES 8u           /* a run seems to hang after so many load timeouts */

static uint64_t hang_ms(const struct cache *s, const struct flight *f)
{
    return (uint64_t)LOAD_TIMES * load_timeout_of(s, f);
}

uint64_t late_runs_retry_ms(const struct cache *s, const struct flight *f, uint64_t hanging_since_ms)
{
    return f->run_ms + max_u64(hang_ms(s, f), f->run_ms - min_u64(hanging_since_ms, f->run_ms));
}

/* Runs by callers. */

bool late_runs_is_overdue(const struct cache *s, const struct flight *f, uint64_t now_ms)
{
    return flight_is_run_by_caller(f) && !f->by_permit && now_ms >= late_runs_retry_ms(s, f, f->first_run_ms);
}

static void relieve(struct cache *s, struct flight *f, struct waiter *w, uint64_t now_ms, struct effects *fx)
{
    f->reliefs++;
    f->relieved_here += f->state == FLIGHT_RUNNING && f->takeover != TAKEOVER_HEDGE_ALONE;
    cache_pass_to(s, f, w, now_ms, fx);
}

uint64_t late_runs_mark_of(const struct flight *f, uint64_t load_id)
{
    if (!f->reliefs)
        return f->mark_id;
    if (flight_reuses_run_ids(f) || load_id - f->id < f->run_marks.latest_since)
        return f->run_marks.first;
    return f->run_marks.latest;
}

bool late_runs_wants_relief(const struct cache *s, struct flight **f, const struct message *ask, uint64_t now_ms)
{
    if (!*f || !(ask->flags & MESSAGE_LOADS) || is_fresh(ask) || !late_runs_is_overdue(s, *f, now_ms))
        return false;
    /* A relief that failed would end the flight, and a refresh would then return without having stored its value. */
    if ((*f)->fresh || loader_find(s, ask->loader)) {
        flight_supersede(*f);
        *f = NULL;
    }
    return *f != NULL;
}

void late_runs_relieve(struct cache *s, struct flight *f, struct waiter *w, uint64_t now_ms, struct effects *fx)
{
    w->flight = f;
    w->leads = false;
    list_add_tail(&f->waiters, &w->link);
    relieve(s, f, w, now_ms, fx);
}

static bool holds_relieved_permit(const struct flight *f, const struct waiter *w) { return is_holder(w) && w != f->holder; }

/* Return whether a late run that has been relieved is still going on, and its value would be stored. */
static bool awaits_relieved(const struct flight *f)
{
    if (f->role != FLIGHT_OWNS || !flight_is_run_by_caller(f) || !(f->attached || f->superseded))
        return false;
    FOREACH_WAITER(f, w) {
        if (holds_relieved_permit(f, w))
            return true;
    }
    return f->relieved_here > 0;
}

void late_runs_end_latest(struct cache *s, struct flight *f, const struct answer *a, uint64_t now_ms, struct effects *fx)
{
    if (!f->reliefs || !awaits_relieved(f)) {
        end_with(s, f, a, now_ms, fx);
        return;
    }
    FOREACH_WAITER(f, w) {
        if (!holds_relieved_permit(f, w))
            complete(s, w, a, now_ms, fx);
    }
    flight_supersede(f);
    f->has_only_relieved = true;
    f->reliefs++;               /* no run has the latest id */
    f->state = FLIGHT_RUNNING;
    f->stay = true;
    f->client = NULL;
    f->thread = 0;
}

bool late_runs_end_if_spent(struct cache *s, struct flight *f, uint64_t now_ms, struct effects *fx)
{
    if (!f->has_only_relieved || awaits_relieved(f))
        return false;
    end_with(s, f, &(struct answer){.outcome = OUTCOME_RETRY}, now_ms, fx);
    return true;
}

/* Return the waiter that relieves a late run now, or NULL. */
static struct waiter *choose_relief(const struct cache *s, struct flight *f, uint64_t now_ms)
{
    if (f->run_ms < f->first_run_ms + hang_ms(s, f) || late_runs_is_overdue(s, f, now_ms))
        return cache_next_to_load(f);
    FOREACH_WAITER(f, w) {
        if (w->loads && !is_holder(w) && !w->has_timeout)
            return w;
    }
    return NULL;
}

/* Return whether to revoke a permit, because its holder may have forgotten it. A flight whose reliefs are backing off
 * keeps its permit, because a new flight would begin with short pauses again. */
static bool must_revoke(struct cache *s, struct flight *f, uint64_t now_ms)
{
    struct store_hit hit;

    if (!f->holder || now_ms < f->started_ms + hang_ms(s, f))
        return false;
    FOREACH_WAITER(f, w) {
        if (!w->loads)
            return true;
    }
    bool backs_off = f->holder->has_timeout || (store_peek(s->store, f->key, now_ms, &hit) && !hit.gone);
    return !f->attached || !backs_off;
}

static bool has_moved_away(const struct cache *s, const struct flight *f)
{
    return f->role == FLIGHT_OWNS && f->started_ms <= s->view.moved_ms && !cache_is_alone(s) && !owns(s, f->channel_hash);
}

/* Return the earliest time for a relief. After one failure, the next ends all waits. If the function's own timeout
 * equals the load timeout, that failure is about to come, and a relief's caller would wait a third time for nothing. */
static uint64_t relief_ms(const struct cache *s, const struct flight *f)
{
    uint64_t timeout_ms = load_timeout_of(s, f);

    return f->failed ? f->run_ms + timeout_ms + timeout_ms / 8 : 0;
}

static bool help_caller(struct cache *s, struct flight *f, uint64_t now_ms, struct effects *fx)
{
    if (late_runs_end_if_spent(s, f, now_ms, fx))
        return false;
    if (f->attached && has_moved_away(s, f))    /* so that new callers ask the new owner */
        flight_supersede(f);
    f->until_ms = now_ms + load_timeout_of(s, f);
    cache_redirect_if_passed(s, f, now_ms, fx);
    if (now_ms < relief_ms(s, f)) {
        f->until_ms = relief_ms(s, f);
        return true;
    }
    struct waiter *w = choose_relief(s, f, now_ms);
    if (w) {
        relieve(s, f, w, now_ms, fx);
    } else if (must_revoke(s, f, now_ms)) {
        lose_flight(s, f, now_ms, fx);
        return false;
    }
    return true;
}

/* Return when a run counts as late. A permit's holder notices that a little earlier, because its other callers must
 * already be waiting at the owner when the owner chooses a relief. */
uint64_t late_runs_due_ms(const struct cache *s, const struct flight *f)
{
    uint32_t timeout_ms = load_timeout_of(s, f);

    if (!f->by_permit)
        return f->run_ms + timeout_ms;
    return f->run_ms + timeout_ms - min_u64(timeout_ms / 4, s->config.timeout_ms);
}

void late_runs_leave_to_owner(struct cache *s, struct flight *f, uint64_t now_ms, struct effects *fx)
{
    if (f->attached) {
        flight_supersede(f);
        f->is_left_to_owner = true;
    }
    f->until_ms = NEVER_MS;
    FOREACH_WAITER(f, w) {
        if (w->remote)
            complete(s, w, &(struct answer){.outcome = OUTCOME_NOT_ME}, now_ms, fx);
        else
            cache_redirect(s, w, now_ms, fx);
    }
}

void late_runs_report_repeat(struct cache *s, const struct flight *f, uint64_t now_ms, struct effects *fx)
{
    struct message ping = {.kind = MESSAGE_PING, .flags = MESSAGE_SECOND, .key = f->key};
    struct failover_rank ranks[RANKS_MAX];

    if (f->by_permit && cache_ranks(s, f->channel, SILENT_AVOIDED, now_ms, ranks) && !ranks[0].self)
        effects_call(fx, CALL_PUSH, &ranks[0].addr, ranks[0].node_id, s->config.timeout_ms, &ping, NULL);
}

void late_runs_hear_repeat(struct cache *s, const struct message *ping, uint64_t now_ms)
{
    struct flight *f = flights_find(s->flights, ping->key, FLIGHT_OWNS);

    if (!f || !f->holder || f->holder->node_id != ping->sender_id)
        return;
    f->failed = true;
    f->run_ms = now_ms;
    f->until_ms = late_runs_due_ms(s, f);
}

/* Runs of registered loaders. */

/* Return when the first of the key's runs began that still hang, and that no value has overtaken. */
static uint64_t hanging_since_ms(struct cache *s, const struct flight *f)
{
    uint64_t since_ms = f->run_ms;

    FOREACH_FLIGHT_OF_KEY(s->flights, f->key, other) {
        if (other->hangs)
            since_ms = min_u64(since_ms, other->run_ms);
    }
    return since_ms;
}

/* Drop the run's value, and cancel it if it is async. */
static void give_up(struct cache *s, struct flight *f, struct effects *fx)
{
    effects_add(fx, &(struct effect){.kind = EFFECT_GIVEN_UP, .message.loader = f->loader});
    f->hangs = f->attached;
    flight_detach(f);
    f->superseded = false;
    if (f->tiered)
        effects_add(fx, &(struct effect){.kind = EFFECT_TIER_END, .load_id = f->id});
    f->until_ms = NEVER_MS;
    f->stay = !f->async;
    stop_if_deserted(s, f, fx);
}

/* End the waits for a late run. Local waiters get a timeout, and remote ones go on to the backup. Callers that ask
 * later wait for the run's value. */
static void end_waits(struct cache *s, struct flight *f, uint64_t now_ms, struct effects *fx)
{
    FOREACH_WAITER(f, w) {
        struct answer over = {.outcome = w->remote ? OUTCOME_NOT_ME : OUTCOME_TIMEOUT};
        complete(s, w, &over, now_ms, fx);
    }
    f->until_ms = now_ms + load_timeout_of(s, f);
    f->working_ms = NEVER_MS;
    if (now_ms >= late_runs_retry_ms(s, f, hanging_since_ms(s, f)))
        give_up(s, f, fx);
}

bool late_runs_tick(struct cache *s, struct flight *f, uint64_t now_ms, struct effects *fx)
{
    if (f->registered) {
        if (!f->fresh)
            cache_redirect_if_passed(s, f, now_ms, fx);
        end_waits(s, f, now_ms, fx);
    } else if (f->by_permit || f->is_claimed) {
        late_runs_leave_to_owner(s, f, now_ms, fx);
    } else {
        return help_caller(s, f, now_ms, fx);
    }
    return true;
}
