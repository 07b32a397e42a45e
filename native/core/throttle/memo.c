/* Combines the rate, the quota, the pause and the breaker of a name, and says how long they are kept (see memo.h). */
#include "core/throttle/memo.h"

#define FAILURES_KEPT_MS 600000     /* how long failures are remembered after the breaker's rest, if nobody calls */
/* How long a resume is remembered, to overrule a pause that this node has yet to hear of. */
#define RESUME_KEPT_MS 60000

void memo_keep_until(struct throttle_memo *m, int64_t until_ms)
{
    m->keep_until_ms = later_of(m->keep_until_ms, until_ms);
}

static void postpone(struct memo_turn *turn, int64_t until_us, enum throttle_answer obstacle)
{
    if (until_us > turn->at_us)
        *turn = (struct memo_turn){until_us, obstacle};
}

struct memo_turn memo_next_turn(const struct throttle_memo *m, const struct throttle_rate *rate, const struct throttle_limits *limits,
                                uint32_t ahead, int64_t from_ms)
{
    struct memo_turn turn = {from_ms * 1000, THROTTLE_PENDING};

    if (m->pause.version)
        postpone(&turn, m->pause.until_ms * 1000, THROTTLE_PAUSED);
    if (breaker_is_open_for(&m->breaker, limits))
        postpone(&turn, (m->breaker.rests_from_ms + limits->rest_ms) * 1000, THROTTLE_BREAKER_OPEN);
    int64_t rate_us = rate_turn_us(rate, limits, ahead, turn.at_us);
    postpone(&turn, rate_us, turn.obstacle ? turn.obstacle : THROTTLE_OVER_RATE);
    return turn;
}

void memo_begin_trial(struct throttle_memo *m, const struct throttle_limits *limits, int64_t at_ms)
{
    breaker_begin_trial(&m->breaker, at_ms);
    memo_keep_until(m, at_ms + limits->rest_ms + FAILURES_KEPT_MS);
}

void memo_count_failure(struct throttle_memo *m, const struct throttle_limits *limits, int64_t now_ms, uint64_t version)
{
    breaker_count_failure(&m->breaker, limits, now_ms, version);
    memo_keep_until(m, now_ms + limits->rest_ms + FAILURES_KEPT_MS);
}

void memo_pause_until(struct throttle_memo *m, int64_t until_ms, uint64_t version)
{
    pause_extend(&m->pause, until_ms, version);
    memo_keep_until(m, until_ms);
}

void memo_resume(struct throttle_memo *m, int64_t now_ms, uint64_t version)
{
    pause_resume(&m->pause, version);
    memo_keep_until(m, now_ms + RESUME_KEPT_MS);
}

void memo_linger(struct throttle_memo *m, int64_t now_ms)
{
    m->lingering.slots = memo_lingering_slots(m, now_ms) + 1;
    m->lingering.until_ms = now_ms + THROTTLE_LINGER_MS;
    memo_keep_until(m, m->lingering.until_ms);
}

bool memo_merge(struct throttle_memo *m, const struct throttle_memo *copy, int64_t now_ms)
{
    bool is_news = pause_merge(&m->pause, &copy->pause);

    lineage_merge_rate(&m->turns, &m->rate, &copy->turns, &copy->rate);
    lineage_merge(&m->lineage, &m->quota, &copy->lineage, &copy->quota, now_ms);
    is_news |= breaker_merge(&m->breaker, &copy->breaker);
    if (memo_lingering_slots(copy, now_ms)) {
        uint32_t slots = memo_lingering_slots(m, now_ms);
        is_news |= copy->lingering.slots > slots;
        m->lingering.slots = (uint32_t)max_u64(slots, copy->lingering.slots);
        m->lingering.until_ms = later_of(m->lingering.until_ms, copy->lingering.until_ms);
    }
    memo_keep_until(m, copy->keep_until_ms);
    if (m->quota.version && !m->quota.author)       /* a merged quota must be kept for longer than both its parts */
        memo_keep_until(m, quota_full_ms(&m->quota) + 1);
    if (m->turns.count > 1)
        memo_keep_until(m, rate_full_ms(&m->rate));
    return is_news;
}

void memo_expire(struct throttle_memo *m)
{
    struct throttle_memo rest = {.quota = {.size = m->quota.size, .refill_ms = m->quota.refill_ms}};

    if (breaker_has_succeeded(&m->breaker))
        rest.breaker = m->breaker;
    *m = rest;
}
