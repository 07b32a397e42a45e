/* Tells the store's tallies of each flight that has missed, and of what became of its load (store/tallies.h). */
#include "core/cache/misses.h"

#include "core/cache/cache_state.h"

static void tally(struct cache *s, struct flight *f, bool loads, const struct window *owner, uint64_t now_ms)
{
    struct tallied_miss miss = {.key = f->key, .loader = f->loader, .hash = f->key_hash, .loads = loads, .owner = owner};

    if (f->is_tallied || f->fresh)
        return;
    f->is_tallied = true;
    f->unstored = loads ? MISS_NOT_STORED : MISS_NEW;
    tallies_count_miss(s->store, &miss, now_ms);
}

void cache_tally_miss(struct cache *s, struct flight *f, bool loads, uint64_t now_ms) { tally(s, f, loads, NULL, now_ms); }

void cache_tally_claim(struct cache *s, struct flight *f, const struct window *owner, uint64_t now_ms)
{
    tally(s, f, true, owner, now_ms);
}

void cache_tally_outcome(struct flight *f, enum miss_cause unstored)
{
    if (f->unstored != MISS_NEW)
        f->unstored = unstored;
}

void cache_tally_end(struct cache *s, struct flight *f)
{
    if (f->unstored != MISS_NEW)
        tallies_note_unstored(s->store, f->key, f->unstored, f->started_ms);
    f->unstored = MISS_NEW;
    f->is_tallied = false;
}

bool cache_is_awaited(struct cache *s, uint64_t load_id)
{
    const struct flight *f = flights_by_id(s->flights, load_id);

    return f && !list_empty(&f->waiters);
}
