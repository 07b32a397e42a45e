/* Keeps a dependent result from those who wait for it, if this node's ledger outdates it (store/ledger.h).
 *
 * 1. A run uses an inner result, and its maker finds nothing wrong with it.
 * 2. The inner result is invalidated, and that call returns.
 * 3. A new caller joins the flight, which has yet to get the run's result.
 * 4. The result arrives. It is older than what the new caller may know.
 *
 * So all who wait are told ERROR_OUTDATED, and decide how often to ask again. If the owner ran the function until its
 * result was valid, they would starve while an inner result keeps changing.
 */
#include "core/base/errors.h"
#include "core/cache/cache_state.h"
#include "core/store/dependents.h"

uint64_t dependents_clock_ago(const struct cache *s, uint64_t ago_ms, uint64_t now_ms)
{
    uint64_t clock_ms = now_ms + (s->clock_ahead_ms ? *s->clock_ahead_ms : 0);

    return (clock_ms - min_u64(ago_ms, clock_ms)) << VERSION_TIME_SHIFT;
}

uint64_t dependents_vouched(const struct cache *s, const struct loaded *item, uint64_t asked_ms, uint64_t now_ms)
{
    if (item->vouching == VOUCHED_BY_SENDER)
        return dependents_clock_ago(s, now_ms - min_u64(asked_ms, now_ms) + LEDGER_UNHEARD_MS, now_ms);
    return item->vouching == VOUCHED_BY_MAKER ? LEDGER_JUST_MADE : 0;
}

bool dependents_end_outdated(struct cache *s, struct flight *f, const struct loaded *item, uint64_t since_ms,
                             uint64_t now_ms, struct effects *fx)
{
    if (!dependents_is_outdated(s->store, item->value_type, blob_span(item->blob), dependents_vouched(s, item, since_ms, now_ms)))
        return false;
    struct answer a = {.outcome = OUTCOME_FAILED, .tier = TIER_LOAD, .blob = blob_copy(span_text(ERROR_OUTDATED)),
                       .value_type = VALUE_ERROR, .tags = stamp_alone(stamp_among(&item->tags))};
    if (!a.blob)
        a = (struct answer){.outcome = OUTCOME_NOMEM};
    cache_tally_outcome(f, MISS_INVALIDATED);
    end_with(s, f, &a, now_ms, fx);
    answer_deinit(&a);
    return true;
}

bool dependents_refuse(struct cache *s, struct span key, const struct loaded *item, struct span value, uint64_t asked_ms,
                       uint64_t now_ms)
{
    return dependents_is_outdated(s->store, item->value_type, value, dependents_vouched(s, item, asked_ms, now_ms)) ||
           dependents_is_foreign(s->store, key, item->value_type, value);
}
