/* The lease of the loop thread (see stalls.h). */
#include "shell/runtime/stalls.h"

#include "core/replication/durability.h"
#include "core/replication/waking.h"
#include "shell/system/clock.h"

#define TIMEOUT_MS_MIN 20u      /* a lease for a shorter PEER_TIMEOUT would end within a tick of the coarse clock */

uint64_t stalls_renew_lease(struct peerage *p, uint64_t now_ms, uint64_t due_ms)
{
    struct swim *swim = node_swim(p->node);
    bool has_peers = swim && !swim_is_alone(swim);
    uint32_t timeout_ms = (uint32_t)max_u64(p->settings.timeout_ms, TIMEOUT_MS_MIN);

    if (has_peers)
        due_ms = min_u64(due_ms, (now_ms / timeout_ms + 1) * timeout_ms);
    if (now_ms >= p->away_ms)       /* the next locked section notices the stall */
        return due_ms;
    p->dead_ms = has_peers ? due_ms + STALLED_MS : NEVER_MS;
    /* The only worker can miss the writes of a new one, which finds it stalled and takes the journal over. */
    p->away_ms = has_peers ? min_u64(now_ms + waking_lease_ms(timeout_ms), p->dead_ms) : p->journaling.stalls_ms;
    return due_ms;
}

/* Return whether a test has moved the clock since the last call that returned true. */
static bool is_advanced(struct peerage *p)
{
    uint64_t before_ms = p->advanced_ms;

    p->advanced_ms = clock_advanced_ms();
    return p->advanced_ms != before_ms;
}

static void catch_up(struct peerage *p, uint64_t now_ms)
{
    struct replication *r = node_replication(p->node);

    /* The node may hear of its own death too late, or never, because its refutation of a suspicion may overtake that
     * news. So it does not wait for a warning. */
    if (now_ms >= p->dead_ms) {
        replication_doubt(r, true, now_ms);
        notice_log(&p->notices, LOG_WARNING, "This process stalled: peers may have declared it "
                   "dead, it fetches the writes that it missed");
    }
    waking_begin(r, now_ms);
    throttles_note_stall(node_throttles(p->node), now_ms);
}

void stalls_notice(struct peerage *p, uint64_t now_ms)
{
    if (now_ms < p->away_ms)
        return;
    if (!is_advanced(p))
        catch_up(p, now_ms);
    /* This comes last, because peerage_hit_again takes no lock: if it sees this change, it must see the store's new
     * generation as well. The loop thread's next turn begins a new lease. */
    atomic_store_explicit(&p->away_ms, NEVER_MS, memory_order_release);
}

bool stalls_may_lag(struct peerage *p, uint64_t now_ms)
{
    return now_ms >= p->away_ms || cache_view(node_cache(p->node))->waking == WAKING_ASKING;
}
