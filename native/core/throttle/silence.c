/* Lets a reporter run blocks without a message to the decider (see silence.h). */
#include "core/throttle/silence.h"

#include "core/throttle/session.h"

/* A reporter's clock may be this far ahead of the decider's. An unreported success is dated back by as much, so that it
 * outdates no failure that has followed it. */
#define CLOCK_LEAD_MS 3u

/* A decider of the former release sends no count below the limit, so a zero proves nothing if that release runs. */
static bool knows_of_no_failure(const struct throttles *t, const struct throttle_gate *g)
{
    return !g->memo.breaker.failures && !t->has_former_release && session_has_all_pauses(t);
}

bool silence_admits(const struct throttles *t, const struct throttle_ticket *ticket)
{
    const struct throttle_limits *limits = &ticket->limits;
    const struct throttle_gate *g = ticket->gate;

    if (!ticket->may_go_unreported || limits->concurrency || limits->interval_us || limits->quota || !g)
        return false;
    if (t->now_ms < g->memo.pause.until_ms)
        return false;
    if (limits->failures)
        return knows_of_no_failure(t, g) && throttles_keep(t, THROTTLE_RULE_SILENCE);
    return session_has_all_pauses(t) && !breaker_is_open(&g->memo.breaker);
}

/* Give the success the last version of a millisecond. No failure has that version, and a merge skips equal versions. */
static void keep_success(struct throttles *t, struct throttle_breaker *breaker)
{
    uint64_t version = throttles_present_version(t) - ((uint64_t)CLOCK_LEAD_MS << VERSION_TIME_SHIFT) - 1;

    breaker_count_success(breaker, max_u64(version, breaker->version));
}

/* Count a first failure in this node's copy at once, so that the next callers ask even if the decider does not answer.
 * Count no further failures here, because a merge could then raise the decider's count. */
static void keep_first_failure(struct throttles *t, const struct throttle_ticket *ticket)
{
    struct throttle_memo *memo = &ticket->gate->memo;

    if (!memo->breaker.failures)
        memo_count_failure(memo, &ticket->limits, t->now_ms, throttles_next_version(t));
}

void silence_end_block(struct throttles *t, struct throttle_ticket *ticket, enum throttle_outcome outcome)
{
    if (!ticket->limits.failures || outcome == THROTTLE_ABANDONED)
        return;
    if (outcome == THROTTLE_SUCCEEDED && knows_of_no_failure(t, ticket->gate)) {
        keep_success(t, &ticket->gate->memo.breaker);
        return;
    }
    ticket->is_unreported = false;
    session_tell_ticket(t, ticket);
    if (outcome == THROTTLE_FAILED)     /* do this after a new session's memos, or the failure counts twice */
        keep_first_failure(t, ticket);
}

void silence_correct_count(struct throttles *t, const struct throttle_gate *g, const struct throttle_breaker *sent)
{
    if (sent->failures && breaker_has_succeeded(&g->memo.breaker))
        session_tell(t, &(struct throttle_record){.kind = THROTTLE_MEMO, .name = gate_name(g), .memo.breaker = g->memo.breaker});
}
