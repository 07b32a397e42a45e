/* Counts and merges the failures of a circuit breaker (see breaker.h). */
#include "core/throttle/breaker.h"

/* A trial's start is not an outcome, so raise the version only enough to outdate the earlier copies of this count. */
void breaker_begin_trial(struct throttle_breaker *b, int64_t now_ms)
{
    b->rests_from_ms = now_ms;
    b->version++;
}

bool breaker_cancel_trial(struct throttle_breaker *b, const struct throttle_limits *limits, int64_t granted_ms, int64_t slack_ms)
{
    if (!breaker_is_open_for(b, limits) || b->rests_from_ms > granted_ms || b->rests_from_ms < granted_ms - slack_ms)
        return false;
    b->rests_from_ms -= limits->rest_ms;
    b->version++;
    return true;
}

void breaker_count_failure(struct throttle_breaker *b, const struct throttle_limits *limits, int64_t now_ms, uint64_t version)
{
    if (!breaker_is_open_for(b, limits))
        b->rests_from_ms = now_ms;
    if (b->failures < UINT32_MAX)
        b->failures++;
    b->threshold = limits->failures;
    b->version = version;
}

void breaker_count_success(struct throttle_breaker *b, uint64_t version)
{
    *b = (struct throttle_breaker){.version = version, .success_version = version};
}

bool breaker_merge(struct throttle_breaker *own, const struct throttle_breaker *copy)
{
    if (!copy->version || copy->version == own->version)
        return false;
    bool is_news = own->failures || copy->failures;
    struct throttle_breaker earlier = *copy;
    if (copy->version > own->version) {
        earlier = *own;
        *own = *copy;
    }
    if (own->failures && own->failures < earlier.failures && own->success_version < earlier.version) {
        own->failures = earlier.failures;
        own->version++;
    }
    return is_news;
}
