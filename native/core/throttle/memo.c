/* The arithmetic of rates, pauses and breakers (see memo.h). */
#include "core/throttle/memo.h"

#define FAILURES_KEPT_MS 600000     /* after the rest, if nobody calls */
#define RESUME_KEPT_MS 60000        /* for a pause that this node has yet to hear of */

static void keep_until(struct throttle_memo *m, int64_t until_ms)
{
    m->keep_until_ms = later_of(m->keep_until_ms, until_ms);
}

static int64_t within_horizon_us(double us)
{
    return us < (double)MEMO_HORIZON_MS * 1000 ? (int64_t)us : MEMO_HORIZON_MS * 1000;
}

/* Return the debt that is left at `at_us`, for a caller with this interval. */
static int64_t debt_at(const struct memo_rate *rate, int64_t interval_us, int64_t at_us)
{
    if (!rate->interval_us)
        return 0;
    double scale = (double)interval_us / (double)rate->interval_us;
    int64_t paid_us = rate->began_us + within_horizon_us((double)rate->debt_us * scale);
    return earlier_of(later_of(paid_us - at_us, 0), MEMO_HORIZON_MS * 1000);
}

static bool is_open_for(const struct throttle_memo *m, const struct throttle_limits *limits)
{
    return limits->failures && m->breaker.failures >= limits->failures;
}

static void postpone(struct memo_turn *turn, int64_t until_us, enum throttle_answer obstacle)
{
    if (until_us > turn->at_us)
        *turn = (struct memo_turn){until_us, obstacle};
}

struct memo_turn memo_next_turn(const struct throttle_memo *m, const struct throttle_limits *limits, uint32_t ahead,
                                int64_t from_ms)
{
    struct memo_turn turn = {from_ms * 1000, THROTTLE_PENDING};

    if (m->pause.version)
        postpone(&turn, m->pause.until_ms * 1000, THROTTLE_PAUSED);
    if (is_open_for(m, limits))
        postpone(&turn, (m->breaker.rests_from_ms + limits->rest_ms) * 1000, THROTTLE_BREAKER_OPEN);
    if (limits->interval_us) {
        double beyond_burst = (double)ahead + 1 - limits->burst;
        double wait_us = (double)debt_at(&m->rate, limits->interval_us, turn.at_us) + beyond_burst * (double)limits->interval_us;
        if (wait_us > 0)
            postpone(&turn, turn.at_us + within_horizon_us(wait_us), turn.obstacle ? turn.obstacle : THROTTLE_OVER_RATE);
    }
    return turn;
}

void memo_count_entry(struct throttle_memo *m, const struct throttle_limits *limits, int64_t at_us, uint64_t version)
{
    if (limits->interval_us) {
        int64_t debt_us = debt_at(&m->rate, limits->interval_us, at_us) + limits->interval_us;
        m->rate = (struct memo_rate){at_us, debt_us, limits->interval_us};
        keep_until(m, (at_us + debt_us) / 1000 + 1);
    }
    if (is_open_for(m, limits)) {
        m->breaker.rests_from_ms = at_us / 1000;
        m->breaker.version = version;
        keep_until(m, at_us / 1000 + limits->rest_ms + FAILURES_KEPT_MS);
    }
}

void memo_count_failure(struct throttle_memo *m, const struct throttle_limits *limits, int64_t now_ms, uint64_t version)
{
    if (!is_open_for(m, limits))
        m->breaker.rests_from_ms = now_ms;
    if (m->breaker.failures < UINT32_MAX)
        m->breaker.failures++;
    m->breaker.threshold = limits->failures;
    m->breaker.version = version;
    keep_until(m, now_ms + limits->rest_ms + FAILURES_KEPT_MS);
}

void memo_count_success(struct throttle_memo *m, uint64_t version)
{
    if (m->breaker.failures)
        m->breaker = (struct memo_breaker){.version = version};
}

void memo_pause_until(struct throttle_memo *m, int64_t until_ms, uint64_t version)
{
    m->pause.until_ms = later_of(m->pause.until_ms, until_ms);
    m->pause.version = version;
    keep_until(m, until_ms);
}

void memo_resume(struct throttle_memo *m, int64_t now_ms, uint64_t version)
{
    m->pause = (struct memo_pause){.resume_version = version};
    keep_until(m, now_ms + RESUME_KEPT_MS);
}

void memo_linger(struct throttle_memo *m, int64_t now_ms)
{
    m->lingering.slots = memo_lingering_slots(m, now_ms) + 1;
    m->lingering.until_ms = now_ms + THROTTLE_LINGER_MS;
    keep_until(m, m->lingering.until_ms);
}

/* Keep the later entry, with the greater of both debts. */
static void merge_rate(struct memo_rate *own, const struct memo_rate *copy)
{
    if (!copy->interval_us)
        return;
    struct memo_rate older = *copy;
    if (!own->interval_us || copy->began_us > own->began_us) {
        older = *own;
        *own = *copy;
    }
    own->debt_us = later_of(own->debt_us, debt_at(&older, own->interval_us, own->began_us));
}

/* Keep the longest pause that no resume has ended. A copy of the same version is ignored, because it is longer only by
 * its time on the way. */
static bool merge_pause(struct memo_pause *own, const struct memo_pause *copy)
{
    struct memo_pause before = *own;

    own->resume_version = max_u64(own->resume_version, copy->resume_version);
    if (own->version <= own->resume_version)
        *own = (struct memo_pause){.resume_version = own->resume_version};
    if (copy->version > own->resume_version && copy->version != own->version) {
        bool outlasts_newer = copy->version < own->version && copy->until_ms > own->until_ms;
        own->until_ms = later_of(own->until_ms, copy->until_ms);
        own->version = outlasts_newer ? own->version + 1 : max_u64(own->version, copy->version);
    }
    return own->version != before.version || own->resume_version != before.resume_version;
}

bool memo_merge(struct throttle_memo *m, const struct throttle_memo *copy, int64_t now_ms)
{
    bool is_news = merge_pause(&m->pause, &copy->pause);

    merge_rate(&m->rate, &copy->rate);
    if (copy->breaker.version > m->breaker.version) {
        is_news |= memo_is_open(m) || memo_is_open(copy);
        m->breaker = copy->breaker;
    }
    if (memo_lingering_slots(copy, now_ms)) {
        uint32_t slots = memo_lingering_slots(m, now_ms);
        is_news |= copy->lingering.slots > slots;
        m->lingering.slots = (uint32_t)max_u64(slots, copy->lingering.slots);
        m->lingering.until_ms = later_of(m->lingering.until_ms, copy->lingering.until_ms);
    }
    keep_until(m, copy->keep_until_ms);
    return is_news;
}
