/* A memo: what a throttle remembers of the past, apart from its tickets.
 *
 * Copies of a memo may meet in any order, and more than once. *Versions* of a hybrid logical clock say whether a pause
 * or a resume came last, and which count of failures is the newer one.
 */
#ifndef PEERAGE_THROTTLE_MEMO_H
#define PEERAGE_THROTTLE_MEMO_H

#include "core/throttle/breaker.h"
#include "core/throttle/lineage.h"
#include "core/throttle/pause.h"
#include "core/throttle/rate.h"

/* All zero is an empty memo. */
struct throttle_memo {
    int64_t keep_until_ms;      /* it never falls, so that a memo outlasts the copies that it overrules */
    struct throttle_rate rate;
    struct subtotals turns;     /* the rate's lineage */
    struct throttle_quota quota;
    struct quota_lineage lineage;
    struct throttle_pause pause;
    struct throttle_breaker breaker;
    struct memo_lingering {     /* the slots of blocks whose nodes have closed */
        uint32_t slots;
        int64_t until_ms;
    } lingering;
};

/* When a caller may enter, and which limit holds it back until then. */
struct memo_turn {
    int64_t at_us;
    enum throttle_answer obstacle;      /* THROTTLE_PENDING: none */
};

/* Return the first turn from `from_ms` on, for a caller that has `ahead` other callers before it. The rate is the
 * memo's own, or a share of that. */
struct memo_turn memo_next_turn(const struct throttle_memo *, const struct throttle_rate *, const struct throttle_limits *,
                                uint32_t ahead, int64_t from_ms);
void memo_keep_until(struct throttle_memo *, int64_t until_ms);
void memo_begin_trial(struct throttle_memo *, const struct throttle_limits *, int64_t at_ms);
void memo_count_failure(struct throttle_memo *, const struct throttle_limits *, int64_t now_ms, uint64_t version);
void memo_pause_until(struct throttle_memo *, int64_t until_ms, uint64_t version);
void memo_resume(struct throttle_memo *, int64_t now_ms, uint64_t version);
/* Keep one more slot taken for THROTTLE_LINGER_MS. */
void memo_linger(struct throttle_memo *, int64_t now_ms);
/* Merge a copy into a memo. Returns whether that brought news which all members must get. */
bool memo_merge(struct throttle_memo *, const struct throttle_memo *copy, int64_t now_ms);
/* Forget all but the last success, which stays to outdate the failures that a returning node may bring, and
 * the size of the quota, for the monitors. */
void memo_expire(struct throttle_memo *);

/* Return whether a memo has anything that another node may need. */
static inline bool memo_matters(const struct throttle_memo *m, int64_t now_ms)
{
    return now_ms < m->keep_until_ms || breaker_has_succeeded(&m->breaker);
}

static inline uint32_t memo_lingering_slots(const struct throttle_memo *m, int64_t now_ms)
{
    return now_ms < m->lingering.until_ms ? m->lingering.slots : 0;
}

/* Return whether the memo has more than its buckets, so that a new member needs a copy. */
static inline bool memo_concerns_all(const struct throttle_memo *m)
{
    return m->pause.version || m->pause.resume_version || m->breaker.failures || m->lingering.slots;
}

#endif
