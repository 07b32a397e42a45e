/* Serves the gates that an event has changed (see settling.h). */
#include "core/throttle/settling.h"

#include "core/base/memory.h"
#include "core/throttle/admission.h"
#include "core/throttle/gates.h"
#include "core/throttle/shards.h"
#include "core/throttle/widening.h"

static void log_news(struct throttles *t, enum throttle_news news, const struct throttle_gate *g)
{
    struct effect e = {.kind = EFFECT_THROTTLE_NEWS, .news = (uint8_t)news};

    e.message.key = gate_name(g);
    if (news == THROTTLE_PAUSE_BEGAN)
        e.message.ttl_ms = message_split_ttl((uint64_t)(g->memo.pause.until_ms - t->now_ms), &e.message.ttl_more_s);
    effects_add(t->effects, &e);
}

/* Keep statistics for a gate whose state has changed, and log the change. A reporter does not log it, so that the fleet
 * logs it only once. */
static void announce(struct throttles *t, struct throttle_gate *g, enum throttle_news news)
{
    gates_show(t, g);
    if (t->role != ROLE_REPORTS)
        log_news(t, news, g);
}

static void announce_pause(struct throttles *t, struct throttle_gate *g, bool is_paused)
{
    t->stats.paused = t->stats.paused - g->is_paused + is_paused;
    g->is_paused = is_paused;
    enum widening_news news = widening_note(t, g);
    if (news == WIDENING_NO_NEWS)
        gates_show(t, g);
    else
        announce(t, g, news == WIDENING_WIDENED ? THROTTLE_PAUSE_WIDENED : is_paused ? THROTTLE_PAUSE_BEGAN : THROTTLE_PAUSE_ENDED);
}

static void announce_changes(struct throttles *t, struct throttle_gate *g)
{
    bool is_paused = t->now_ms < g->memo.pause.until_ms;
    bool is_open = breaker_is_open(&g->memo.breaker);

    if (is_paused != g->is_paused)
        announce_pause(t, g, is_paused);
    if (is_open != g->is_open)
        announce(t, g, is_open ? THROTTLE_BREAKER_OPENED : THROTTLE_BREAKER_CLOSED);
    t->stats.open = t->stats.open - g->is_open + is_open;
    g->is_open = is_open;
}

/* Keep statistics for a gate whose quota is in use, because operators need them even before a caller here has used the
 * gate. This displaces no declared gate. */
static void show_used_quota(struct throttles *t, struct throttle_gate *g)
{
    bool is_used = g->memo.quota.size && t->now_ms < quota_full_ms(&g->memo.quota);

    if (is_used && list_empty(&g->of_shown) && gates_have_place_for(t, g))
        gates_show(t, g);
}

static void free_empty_lanes(struct throttle_gate *g)
{
    LIST_FOREACH_SAFE(&g->lanes, l) {
        struct throttle_lane *lane = CONTAINER_OF(l, struct throttle_lane, of_gate);
        if (!lane->count) {
            list_remove(l);
            mem_free(lane);
        }
    }
    if (list_empty(&g->lanes))
        list_remove(&g->of_queued);
}

static void settle_gate(struct throttles *t, struct throttle_gate *g)
{
    int64_t due_ms = admission_serve(t, g);
    bool is_idle = !g->tickets && t->now_ms >= g->memo.keep_until_ms;

    free_empty_lanes(g);
    if (is_idle) {
        memo_expire(&g->memo);
        g->share = (struct gate_share){0};
        g->aside = (struct gate_charges){0};
    } else if (!g->tickets) {   /* round up to a second, so that a busy rate does not wake the node after each block */
        due_ms = (g->memo.keep_until_ms / 1000 + 1) * 1000;
    }
    announce_changes(t, g);
    show_used_quota(t, g);
    shards_file_pause(t, g);
    if (g->is_paused)
        due_ms = earlier_of(due_ms, g->memo.pause.until_ms);
    alarms_set(&t->gate_alarms, &g->alarm, due_ms);
    list_remove(&g->of_changed);
    gates_note_resting(t, g, !is_idle && !g->tickets);
    if (is_idle && list_empty(&g->of_shown))
        gates_forget(t, g);
}

void settling_run(struct throttles *t)
{
    while (!list_empty(&t->changed))
        settle_gate(t, CONTAINER_OF(t->changed.next, struct throttle_gate, of_changed));
}
