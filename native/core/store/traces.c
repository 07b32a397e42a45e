/* The traces that entries leave, and the misses that they explain. See tallies.h. */
#include "core/store/store_state.h"

#include "core/base/memory.h"

#define SLOT_BITS 14u
#define SLOTS (1u << SLOT_BITS)         /* in each of the two tables */
#define FINGERPRINT_MASK ((1u << (32 - SLOT_BITS)) - 1)
#define TRACE_SAMPLE 32u
#define UNTIL_MS_MAX ((UINT64_C(1) << 43) - 1)

struct trace {
    uint64_t fingerprint : 32 - SLOT_BITS;      /* the bits of the key's hash that do not choose the slot */
    uint64_t cause : 3;                         /* MISS_NEW: the slot is empty */
    uint64_t until_ms : 43;     /* evicted: when the entry would have expired. Expired: one ttl after the expiry */
};

static bool is_sampled(uint32_t hash) { return (hash >> SLOT_BITS) % TRACE_SAMPLE == 0; }
static bool is_trace_of(const struct trace *t, uint32_t hash) { return t->cause && t->fingerprint == hash >> SLOT_BITS; }

static struct trace make_trace(uint32_t hash, enum miss_cause cause, uint64_t until_ms)
{
    uint64_t fingerprint = hash / SLOTS, time_ms = min_u64(until_ms, UNTIL_MS_MAX);

    return (struct trace){fingerprint & FINGERPRINT_MASK, cause & 7, time_ms & UNTIL_MS_MAX};
}

/* Without memory for the tables, the key will pass for new. */
static void write_trace(struct tallies *all, uint32_t hash, struct trace trace)
{
    if (!all->traces)
        all->traces = mem_zalloc(sizeof trace * 2 * SLOTS);
    if (!all->traces)
        return;
    all->traces[hash % SLOTS] = trace;
    if (is_sampled(hash))
        all->traces[SLOTS + hash % SLOTS] = trace;
}

void traces_leave(struct tallies *all, uint32_t hash, enum miss_cause cause)
{
    write_trace(all, hash, make_trace(hash, cause, 0));
}

void traces_wipe(struct tallies *all, uint32_t hash)
{
    struct trace *recent = &all->traces[hash % SLOTS], *sampled = recent + SLOTS;

    if (is_trace_of(recent, hash))
        recent->cause = MISS_NEW;
    if (is_sampled(hash) && is_trace_of(sampled, hash))
        sampled->cause = MISS_NEW;
}

/* Return the trace that the entry would leave if it expired or were evicted now. */
static struct trace trace_of_entry(struct store *s, struct entry *e, uint64_t now_ms)
{
    uint64_t expires_ms = expires_of(e);
    enum miss_cause hidden = store_why_hidden(s, e);

    if (e->value_type == VALUE_PASS || e->value_type == VALUE_ERROR)
        return make_trace(e->hash, e->value_type == VALUE_PASS ? MISS_NOT_SHARED : MISS_NOT_STORED, 0);
    if (hidden != MISS_NEW)
        return make_trace(e->hash, hidden, 0);
    if (!expires_ms)            /* store_expire has ended it, for a caller with other code */
        return make_trace(e->hash, MISS_CODE_CHANGED, 0);
    if (now_ms >= expires_ms)
        return make_trace(e->hash, MISS_EXPIRED, 2 * expires_ms - e->stored_ms);
    return make_trace(e->hash, MISS_EVICTED, expires_ms);
}

void traces_note_retired(struct store *s, struct entry *e, uint64_t now_ms)
{
    struct trace trace = trace_of_entry(s, e, now_ms);

    if (trace.cause != MISS_EVICTED || e->queue != COPIES)      /* an evicted copy costs no load */
        write_trace(&s->tallies, e->hash, trace);
}

void traces_note_deleted(struct store *s, const struct entry *e)
{
    traces_leave(&s->tallies, e->hash, e->value_type == VALUE_PASS ? MISS_NOT_SHARED : MISS_INVALIDATED);
}

static bool is_usable(struct store *s, struct entry *e, uint64_t now_ms)
{
    return now_ms < expires_of(e) && store_why_hidden(s, e) == MISS_NEW;
}

void tallies_note_unstored(struct store *s, struct span key, enum miss_cause cause, uint64_t now_ms)
{
    uint32_t hash = (uint32_t)siphash_span(&s->hash_key, key);
    struct entry *e = store_find(s, key, hash);

    if (!e || !is_usable(s, e, now_ms))
        traces_leave(&s->tallies, hash, cause);
}

/* Count a miss that a trace explains. It stands for `weight` misses, of which the others will seem new. */
static void count_traced(struct tally *t, struct trace trace, unsigned weight, uint64_t now_ms)
{
    bool is_late = now_ms >= trace.until_ms;
    enum miss_cause cause = trace.cause == MISS_EVICTED && is_late ? MISS_EXPIRED : (enum miss_cause)trace.cause;

    t->counts.misses[cause]++;
    t->counts.just_expired += trace.cause == MISS_EXPIRED && !is_late ? weight : 0;
    t->owed[cause] += weight - 1;
    t->owed_total += weight - 1;
}

/* Count a miss without a trace: as new, unless the sample has shown that traces were lost. */
static void count_untraced(struct tally *t)
{
    unsigned cause = MISS_NEW;

    if (t->owed_total) {
        for (unsigned other = MISS_NEW + 1; other < MISS_CAUSES; other++)
            cause = t->owed[other] > t->owed[cause] ? other : cause;
        t->owed[cause]--;
        t->owed_total--;
    }
    t->counts.misses[cause]++;
}

/* A trace is younger than the key's entry `e`, which may be NULL. So the trace is asked first. */
static void count_in(struct store *s, struct tally *t, uint32_t hash, struct entry *e, uint64_t now_ms)
{
    const struct trace *recent = s->tallies.traces ? &s->tallies.traces[hash % SLOTS] : NULL;

    if (recent && is_trace_of(recent, hash))
        count_traced(t, *recent, 1, now_ms);
    else if (e && !is_usable(s, e, now_ms))
        count_traced(t, trace_of_entry(s, e, now_ms), 1, now_ms);
    else if (recent && is_sampled(hash) && is_trace_of(recent + SLOTS, hash))
        count_traced(t, recent[SLOTS], TRACE_SAMPLE, now_ms);
    else
        count_untraced(t);
}

void tallies_count_miss(struct store *s, const struct tallied_miss *miss, uint64_t now_ms)
{
    bool has_label = tallies_is_label(miss->loader);

    if (has_label && miss->loader.bytes == 1)
        return;
    struct tally *t = has_label ? tally_of_label(s, miss->loader) : tally_of_key(s, miss->key);
    if (miss->loads || !t->is_function)
        count_in(s, t, miss->hash, store_find(s, miss->key, miss->hash), now_ms);
}

bool tallies_count_if_absent(struct store *s, struct span key, uint64_t now_ms)
{
    uint32_t hash = (uint32_t)siphash_span(&s->hash_key, key);
    struct store_hit hit;

    if (store_find(s, key, hash) && store_get(s, key, now_ms, true, &hit))
        return false;
    struct tally *t = tally_of_key(s, key);
    if (!t->is_function)
        count_in(s, t, hash, store_find(s, key, hash), now_ms);
    return true;
}
