/* The limit that all waiting callers of a node share (see patience.h). */
#include "core/ownership/patience.h"

#define ATTEMPT_TIMEOUTS 12u    /* one attempt to read takes less than this x PEER_TIMEOUT */

struct patience patience_of(uint32_t timeout_ms, uint32_t load_timeout_ms)
{
    return (struct patience){.limit_ms = load_timeout_ms,
                             .attempt_ms = (uint32_t)min_u64(ATTEMPT_TIMEOUTS * (uint64_t)timeout_ms, UINT32_MAX)};
}

/* Return whether no caller has met the outage for so long that it counts as over. Callers keep asking until the limit.
 * After it there may be no calls for a while, so a longer pause is needed. */
static bool has_ended(const struct patience *p, uint64_t now_ms)
{
    uint64_t pause_ms = (uint64_t)p->attempt_ms + (p->met_ms < p->since_ms + p->limit_ms ? 0 : p->limit_ms);

    return !p->met_ms || now_ms > p->met_ms + pause_ms;
}

bool patience_lasts(struct patience *p, uint64_t asked_ms, uint64_t now_ms)
{
    if (has_ended(p, now_ms))
        p->since_ms = max_u64(p->since_ms, asked_ms);
    p->met_ms = now_ms;
    if (now_ms >= p->since_ms + p->limit_ms)
        return false;
    p->waited_ms = now_ms;
    return true;
}

void patience_note_progress(struct patience *p, uint64_t at_ms)
{
    p->progress_ms = max_u64(p->progress_ms, at_ms);
    p->since_ms = max_u64(p->since_ms, at_ms);
}

uint32_t patience_tell(struct patience *p, uint64_t now_ms)
{
    p->waited_ms = now_ms;
    return (uint32_t)min_u64(now_ms - min_u64(p->progress_ms, now_ms), UINT32_MAX);
}

void patience_hear(struct patience *p, uint32_t age_ms, uint64_t now_ms)
{
    p->waited_ms = now_ms;
    patience_note_progress(p, now_ms - min_u64(age_ms, now_ms));
}

bool patience_is_in_use(const struct patience *p, uint64_t now_ms)
{
    return p->waited_ms && now_ms < p->waited_ms + p->attempt_ms;
}
