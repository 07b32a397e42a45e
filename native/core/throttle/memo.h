/* A memo: what a throttle remembers of the past, apart from its tickets.
 *
 * The rate uses the generic cell rate algorithm (ITU-T I.371). Its debt is rescaled to each caller's own interval, so a
 * deploy that raises a rate need not wait out the old one.
 *
 * Copies of a memo may meet in any order, and more than once. *Versions* of a hybrid logical clock say whether a pause
 * or a resume came last, and which count of failures is the newer one.
 */
#ifndef PEERAGE_THROTTLE_MEMO_H
#define PEERAGE_THROTTLE_MEMO_H

#include "core/throttle/alarms.h"
#include "core/throttle/throttles.h"

#define MEMO_HORIZON_MS (10 * THROTTLE_TIME_MS_MAX)     /* no time lies further from now, so no sum overflows */

/* All zero is an empty memo. */
struct throttle_memo {
    int64_t keep_until_ms;      /* it never falls, so a memo outlasts the copies that it overrules */
    struct memo_rate {
        int64_t began_us;       /* the last entry */
        int64_t debt_us;        /* so long after that, the whole burst is available again */
        int64_t interval_us;    /* that entry's; 0: there was none */
    } rate;
    struct memo_pause {
        int64_t until_ms;
        uint64_t version, resume_version;
    } pause;
    struct memo_breaker {
        uint32_t failures;      /* in a row */
        uint32_t threshold;     /* the limit of the caller that failed last */
        int64_t rests_from_ms;  /* when it opened, or last let a caller in */
        uint64_t version;
    } breaker;
    struct memo_lingering {     /* blocks of nodes that have closed */
        uint32_t slots;
        int64_t until_ms;
    } lingering;
};

/* When a caller may enter, and which limit holds it back until then. */
struct memo_turn {
    int64_t at_us;
    enum throttle_answer obstacle;      /* THROTTLE_PENDING: none */
};

/* Return the first turn from `from_ms` on, for a caller with so many others `ahead` of it. */
struct memo_turn memo_next_turn(const struct throttle_memo *, const struct throttle_limits *, uint32_t ahead, int64_t from_ms);
void memo_count_entry(struct throttle_memo *, const struct throttle_limits *, int64_t at_us, uint64_t version);
void memo_count_failure(struct throttle_memo *, const struct throttle_limits *, int64_t now_ms, uint64_t version);
void memo_count_success(struct throttle_memo *, uint64_t version);
void memo_pause_until(struct throttle_memo *, int64_t until_ms, uint64_t version);
void memo_resume(struct throttle_memo *, int64_t now_ms, uint64_t version);
/* Keep one more slot taken for THROTTLE_LINGER_MS. */
void memo_linger(struct throttle_memo *, int64_t now_ms);
/* Merge a copy into a memo. Returns whether that brought news which all members must get. */
bool memo_merge(struct throttle_memo *, const struct throttle_memo *copy, int64_t now_ms);

static inline bool memo_is_open(const struct throttle_memo *m)
{
    return m->breaker.failures && m->breaker.failures >= m->breaker.threshold;
}

static inline uint32_t memo_lingering_slots(const struct throttle_memo *m, int64_t now_ms)
{
    return now_ms < m->lingering.until_ms ? m->lingering.slots : 0;
}

/* Return whether the memo has more than a rate, so that a new member needs a copy. */
static inline bool memo_concerns_all(const struct throttle_memo *m)
{
    return m->pause.version || m->pause.resume_version || m->breaker.version || m->lingering.slots;
}

#endif
