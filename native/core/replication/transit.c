/* How long a frame has been on its way. A result's ttl counts from the moment when its function returned, so the
 * receiver of a LOADED or PUSH takes that time off. So does the receiver of a message about throttles.
 *
 * The frame has its sender's clock (clock.c). The receiver never compares that with its own, which may be ahead. It
 * compares it with an earlier frame of the same sender, whose clock has run on since:
 *
 *   1. A frame with the time T arrives.
 *   2. Here 2 s pass, so there it is T + 2 s or later.
 *   3. A frame with the time T + 0.5 s arrives. It has taken at least 1.5 s.
 *
 * So the answer may be too small, by the fastest trip and the allowed drift, but no skew makes it too large.
 */
#include "core/replication/replication_state.h"

/* Another host's clock is allowed to run slower by 1/DRIFT_PART, which is 0.44 s an hour. */
#define DRIFT_PART 8192u
#define NOISE_MS 10u            /* a shorter transit counts as 0, since rounding and steps of the clock can cause it */

uint64_t transit_hear(struct replication *r, struct partner *p, uint64_t clock)
{
    uint64_t sent_ms = clock >> VERSION_TIME_SHIFT, passed_ms = r->now_ms - p->clock.heard_ms;
    uint64_t drift_ms = member_list_is_elsewhere(r->view->list, p->member) ? passed_ms / DRIFT_PART : 0;
    uint64_t least_ms = p->clock.time_ms ? p->clock.time_ms + passed_ms - drift_ms : 0;

    if (!clock || !versions_is_credible(r, sent_ms))
        return 0;
    if (sent_ms < least_ms)
        return least_ms - sent_ms;
    p->clock.time_ms = sent_ms;
    p->clock.heard_ms = r->now_ms;
    return 0;
}

uint32_t replication_transit_ms(struct replication *r, const struct message *m, uint64_t now_ms)
{
    struct partner *p = partners_find(r, m->sender_id);

    r->now_ms = max_u64(r->now_ms, now_ms);
    uint64_t transit_ms = p ? transit_hear(r, p, m->clock) : 0;
    /* Such a long delay may only mean that the sender's clock was paused, as in a virtual machine. Send a SYNC,
     * which corrects that clock. */
    if (transit_ms > r->config.timeout_ms) {
        p->sync.tasks |= TASK_TELL_NEWS;
        sync_soon(r, p);
    }
    return transit_ms < NOISE_MS ? 0 : (uint32_t)min_u64(transit_ms, UINT32_MAX);
}
