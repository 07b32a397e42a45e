/* Cutting a result's lifetime short, and undoing that (see shortened.h). */
#include "core/store/shortened.h"

#define SHORTENED_TAG UINT64_C(0xdef1b0)
#define CUT_BITS 40u
#define CUT_MS_MAX ((UINT64_C(1) << CUT_BITS) - 1)

bool shortened_cut(struct store_item *item, uint64_t until_ms)
{
    struct tags *t = &item->tags;

    if (item->expires_ms <= until_ms)
        return true;
    shortened_undo(item);
    uint64_t cut_ms = min_u64(item->expires_ms - until_ms, CUT_MS_MAX);
    item->expires_ms = item->stale_until_ms = until_ms;
    if (t->count + (stamp_among(t) ? 0u : 1u) >= TAGS_MAX)      /* the last slot is the stamp's */
        return false;
    memmove(t->at + 1, t->at, t->count++ * sizeof t->at[0]);
    t->at[0] = SHORTENED_TAG << CUT_BITS | cut_ms;
    return true;
}

void shortened_undo(struct store_item *item)
{
    struct tags *t = &item->tags;

    if (item->is_set || !t->count || t->at[0] >> CUT_BITS != SHORTENED_TAG || item->expires_ms == NEVER_MS)
        return;
    uint64_t cut_ms = t->at[0] & CUT_MS_MAX;
    item->expires_ms = item->stale_until_ms = cut_ms == CUT_MS_MAX ? NEVER_MS : item->expires_ms + cut_ms;
    memmove(t->at, t->at + 1, --t->count * sizeof t->at[0]);
}
