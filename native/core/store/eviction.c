/* Eviction: which entry goes when there is no room.
 *
 * The main queue is SIEVE (Zhang et al., "SIEVE is Simpler than LRU", NSDI 2024). A hit sets one
 * bit. A hand walks from old to new entries, clears their bits, and evicts the first entry that has
 * none.
 *
 * SIEVE alone lets a scan of many new keys push out the good ones. So a new entry first enters a
 * small window, and gets into main only if it was asked for more often than the entry that would go
 * for it (W-TinyLFU). Three deviations:
 *   - The sketch counts only the first hit since the hand passed, so that most hits touch only
 *     their entry. The hit rate is the same (bench_store).
 *   - Entries past their stale time go first.
 *   - For one eviction the hand passes at most HAND_STEPS_MAX entries, to keep the lock short.
 *
 * Copies of what other nodes own have a queue of their own. Losing a copy costs a question, and
 * losing an owned entry costs a load. So copies take the memory that is free, but if there is none,
 * they go first until they have only COPIES_PERCENT of it. SIEVE chooses among them, and the chosen
 * one goes only for a copy that was asked for more often.
 *
 * Values that were set, such as sessions, can't be loaded again. So they have a queue of their own,
 * and half of the memory: until they have more than that, entries that a function can load again go
 * first. Among them the least recently used goes, because a new session has had no time to be asked for
 * often. A read at the other replica counts too (reads.h).
 */
#include "core/store/store_state.h"

#include "core/base/memory.h"

#define HAND_STEPS_MAX 256u
#define WINDOW_PERCENT 5u       /* more is better if popular keys change often, less in loops */
/* With fewer entries in the window, none has to compete (unless they have half of the bytes). Else
 * a large value would go as soon as the next one comes. */
#define WINDOW_ENTRIES_MIN 32u
/* More saves questions and costs loads. scripts/bench.py --only shared_memory shows both. */
#define COPIES_PERCENT 5u
#define SET_PERCENT 50u
#define SETTLE_STEPS_MAX 4u
#define RESERVE_STEP_BYTES 1024u

/* How often keys were asked for lately, also keys that are not stored: a count-min sketch of 4-bit
 * counters that fade (Einziger, Friedman and Manes, "TinyLFU: A Highly Efficient Cache Admission
 * Policy", ACM ToS 2017). The four counters of a key are in one cache line. TinyLFU halves all
 * counters at once. Here one line is halved at a time, which is the same on average and causes no
 * pause. */

#define ROWS 4u
#define COLUMNS 32u             /* of a row in a line */
#define COUNTERS_PER_ENTRY 4u   /* at least; twice that at most, the lines being 2^n */
#define COUNTER_MAX 15u
/* TinyLFU's sample of 10 additions an entry, spread over the lines: 16 to 32 entries each. */
#define FADE_EVERY 240u

void sketch_deinit(struct sketch *k)
{
    mem_free(k->lines);
    *k = (struct sketch){0};
}

/* If its size is far from right for so many entries, make a new and empty one. It grows by
 * bytes_free at most. Returns the bytes that it lacks, or 0. */
static uint64_t sketch_fit(struct sketch *k, uint64_t entries, uint64_t bytes_free)
{
    const uint64_t entries_per_line = ROWS * COLUMNS / COUNTERS_PER_ENTRY;
    uint64_t lines = 1, have = k->lines ? (uint64_t)k->mask + 1 : 0;

    while (lines * entries_per_line < entries && lines < UINT32_MAX / 2)
        lines *= 2;
    if (have && lines <= have * 2 && have <= (entries > 1 ? lines * 8 : 1))
        return 0;
    uint64_t bytes = lines * sizeof *k->lines + 16, bytes_held = sketch_bytes(k);
    if (bytes > bytes_held + bytes_free)
        return bytes - bytes_held;
    sketch_deinit(k);
    k->lines = mem_zalloc(lines * sizeof *k->lines);
    k->mask = (uint32_t)(lines - 1);
    return 0;
}

/* Counters of a key: column(i) of row i in its line. */
struct seat {
    uint8_t *line;
    uint32_t columns;
};

static struct seat seat_of(const struct sketch *k, uint32_t hash)
{
    uint64_t x = hash * UINT64_C(0x9e3779b97f4a7c15);

    x ^= x >> 32;
    x *= UINT64_C(0xd6e8feb86659fd93);
    return (struct seat){k->lines[(uint32_t)(x >> 32) & k->mask],
                         (uint32_t)x ^ (uint32_t)(x >> 29)};
}

static unsigned counter_at(const struct seat *s, unsigned row)
{
    return row * COLUMNS + (s->columns >> 8 * row & (COLUMNS - 1));
}

static unsigned read(const struct seat *s, unsigned at)
{
    return (unsigned)s->line[at / 2] >> (at % 2 * 4) & COUNTER_MAX;
}

static unsigned sketch_estimate(const struct sketch *k, uint32_t hash)
{
    unsigned least = COUNTER_MAX;

    if (!k->lines)
        return 0;
    struct seat s = seat_of(k, hash);
    for (unsigned row = 0; row < ROWS; row++) {
        unsigned count = read(&s, counter_at(&s, row));
        least = count < least ? count : least;
    }
    return least;
}

static void fade(uint8_t *line)
{
    for (unsigned i = 0; i < 64; i++)
        line[i] = line[i] >> 1 & 0x77;
}

void sketch_add(struct sketch *k, uint32_t hash)
{
    if (!k->lines)
        return;
    unsigned least = sketch_estimate(k, hash);
    struct seat s = seat_of(k, hash);
    /* Only the lowest counters. The others are higher because of other keys. */
    for (unsigned row = 0; least < COUNTER_MAX && row < ROWS; row++) {
        unsigned at = counter_at(&s, row);
        if (read(&s, at) == least)
            s.line[at / 2] = (uint8_t)(s.line[at / 2] + (1u << (at % 2 * 4)));
    }
    if (++k->additions < FADE_EVERY)
        return;
    k->additions = 0;
    fade(k->lines[k->fading & k->mask]);
    k->fading++;
}

/* The queues. */

void store_enter(struct store *s, struct entry *e, enum queue_name name, struct list *before)
{
    struct eviction_queue *q = &s->queues[name];

    e->queue = name & 7;
    list_add_tail(before, &e->link);
    if (e->link.prev == s->reads_taken && !e->was_read)
        s->reads_taken = &e->link;
    q->count++;
    q->bytes += entry_bytes(e);
}

void store_leave(struct store *s, struct entry *e)
{
    struct eviction_queue *q = &s->queues[e->queue];

    if (q->hand == &e->link)
        q->hand = e->link.next;
    if (s->reads_taken == &e->link)
        s->reads_taken = e->link.prev;
    list_remove(&e->link);
    q->count--;
    q->bytes -= entry_bytes(e);
}

void store_note_read(struct store *s, struct entry *e)
{
    if (s->reads_taken == &e->link)
        s->reads_taken = e->link.prev;
    list_remove(&e->link);
    list_add_tail(&s->queues[SETS].entries, &e->link);
    if (!e->was_read)
        e->was_read = 1;
}

static void promote(struct store *s, struct entry *e)
{
    store_leave(s, e);
    store_enter(s, e, MAIN, &s->queues[MAIN].entries);
    e->visited = 0;
    change(s);
}

static uint64_t part(const struct store *s, unsigned percent)
{
    return s->bytes_max / 100 * percent;
}

/* The oldest of a queue but `keep`, or NULL. */
static struct entry *oldest(struct eviction_queue *q, const struct entry *keep)
{
    struct list *l = q->entries.next;

    if (l != &q->entries && entry_of_link(l) == keep)
        l = l->next;
    return l == &q->entries ? NULL : entry_of_link(l);
}

/* Where the hand stops, never at `keep`; NULL: nothing else is in the queue. */
static struct entry *by_hand(struct store *s, struct eviction_queue *q, const struct entry *keep,
                             uint64_t now_ms)
{
    if (!oldest(q, keep))
        return NULL;
    for (unsigned steps = 0;; q->hand = q->hand->next) {
        if (q->hand == &q->entries)
            continue;
        struct entry *e = entry_of_link(q->hand);
        if (e == keep)
            continue;
        if (!e->visited || steps++ == HAND_STEPS_MAX || is_gone(e, now_ms))
            return e;
        e->visited = 0;
        change(s);
    }
}

static unsigned asked(const struct store *s, const struct entry *e)
{
    return sketch_estimate(&s->sketch, e->hash);
}

/* An entry of the window or the main queue, or NULL. *winner: the entry of the window that has
 * earned the victim's place in main. */
static struct entry *loaded_to_evict(struct store *s, const struct entry *keep, uint64_t incoming,
                                     uint64_t now_ms, struct entry **winner)
{
    struct eviction_queue *window = &s->queues[WINDOW];
    struct entry *newcomer = oldest(window, keep);

    if (newcomer && is_gone(newcomer, now_ms))
        return newcomer;
    struct entry *settled = by_hand(s, &s->queues[MAIN], keep, now_ms);
    if (!newcomer || !settled)
        return newcomer ? newcomer : settled;
    /* The last eighth of the window is for the tables to grow. Else main would lose an entry each
     * time they grow, and a new one would get its place without competing. */
    bool competes = window->bytes + incoming > part(s, WINDOW_PERCENT) / 8 * 7 &&
                    (window->count > WINDOW_ENTRIES_MIN || window->bytes > s->bytes_max / 2);
    if (!competes || is_gone(settled, now_ms))
        return settled;
    if (asked(s, newcomer) <= asked(s, settled))
        return newcomer;
    *winner = newcomer;
    return settled;
}

bool store_admits_copy(struct store *s, uint32_t hash, uint64_t bytes, uint64_t now_ms)
{
    struct eviction_queue *copies = &s->queues[COPIES];

    if (copies->bytes + bytes <= part(s, COPIES_PERCENT))
        return true;
    struct entry *victim = by_hand(s, copies, NULL, now_ms);
    if (!victim || is_gone(victim, now_ms) || sketch_estimate(&s->sketch, hash) > asked(s, victim))
        return true;
    copies->hand = copies->hand->next;      /* the next newcomer competes with another one */
    return false;
}

bool store_evict(struct store *s, const struct entry *keep, enum queue_name to, uint64_t incoming,
                 uint64_t now_ms)
{
    uint64_t copies_bytes = s->queues[COPIES].bytes + (to == COPIES ? incoming : 0);
    struct entry *victim = NULL, *winner = NULL;

    if (chores_free_entry(s))
        return true;
    sketch_fit(&s->sketch, s->keys.items, 0);   /* smaller, if few are left */
    if (copies_bytes > part(s, COPIES_PERCENT))
        victim = by_hand(s, &s->queues[COPIES], keep, now_ms);
    if (!victim && s->queues[SETS].bytes > part(s, SET_PERCENT))
        victim = oldest(&s->queues[SETS], keep);
    if (!victim)
        victim = loaded_to_evict(s, keep, to == WINDOW ? incoming : 0, now_ms, &winner);
    if (!victim)
        victim = oldest(&s->queues[SETS], keep);
    if (!victim)
        victim = by_hand(s, &s->queues[COPIES], keep, now_ms);
    if (!victim)
        return false;
    if (is_gone(victim, now_ms))
        s->expired++;
    else if (victim->queue == COPIES)
        s->evicted_copies++;
    else
        s->evicted++;
    bool loses_set = victim->queue == SETS && !is_gone(victim, now_ms);
    s->evicted_sets += loses_set;
    if (loses_set && s->on_eviction)
        s->on_eviction(s->eviction_context, &(struct tombstone){key_of(victim), victim->channel_hash, victim->version,
                                                                victim->stored_ms, false});
    store_retire(s, victim, now_ms);
    if (winner)
        promote(s, winner);
    return true;
}

/* Room for a larger sketch is made put by put. All at once would be a thousand evictions. */
void store_fit_sketch(struct store *s)
{
    uint64_t used = bytes_in_use(s) + 2 * TABLE_BYTES_STEP;

    if (used < s->bytes_max / 8 * 7)
        return;
    uint64_t lacking = sketch_fit(&s->sketch, s->keys.items,
                                  used < s->bytes_max ? s->bytes_max - used : 0);
    s->reserve = min_u64(lacking, s->reserve + RESERVE_STEP_BYTES);
}

/* While main has less than its share, entries move there from a full window without competing. */
void store_settle(struct store *s)
{
    const struct eviction_queue *window = &s->queues[WINDOW], *main = &s->queues[MAIN];
    uint64_t beside = part(s, WINDOW_PERCENT) + bytes_in_use(s) - s->entry_bytes +
                      min_u64(s->queues[COPIES].bytes, part(s, COPIES_PERCENT)) +
                      min_u64(s->queues[SETS].bytes, part(s, SET_PERCENT));

    for (unsigned n = 0; n < SETTLE_STEPS_MAX && window->bytes > part(s, WINDOW_PERCENT); n++) {
        struct entry *e = oldest(&s->queues[WINDOW], NULL);
        if (main->bytes + entry_bytes(e) + beside > s->bytes_max)
            return;
        promote(s, e);
    }
}
