/* See kept.h. */
#include "core/store/kept.h"

#include "core/base/memory.h"
#include "core/store/chores.h"
#include "core/store/joined.h"
#include "core/store/store_state.h"
#include "core/store/uses.h"

#define ONE_IN_ROOMY 8u
#define ONE_IN_CROWDED 64u

struct kept {
    struct map_link link;       /* in kept_objects.by_entry */
    struct list turn;           /* in its room */
    struct kept_room *room;
    struct entry *entry;
    struct blob *holder;        /* has no bytes; it releases the object after the lock. NULL in a note */
    uint64_t bytes;
    bool is_shared;             /* readonly readers share this object */
    bool visited;
};

void kept_init(struct store *s)
{
    map_init(&s->kept.by_entry);
    list_init(&s->kept.beside.turns);
    list_init(&s->kept.spare.turns);
    list_init(&s->kept.joined.turns);
    prng_seed(&s->kept.draws, siphash_span(&s->hash_key, span_text("kept")));
}

/* Rooms. */

static uint64_t beside_bytes_max(const struct store *s) { return s->chores.bytes_goal / KEPT_PART; }

static uint64_t spare_bytes(const struct store *s) { return s->kept.spare.bytes + s->kept.joined.bytes; }

bool kept_fits_spare(const struct store *s, uint64_t bytes)
{
    return bytes_in_use(s) + spare_bytes(s) + bytes <= s->chores.bytes_goal;
}

static bool is_spare_overfull(const struct store *s) { return spare_bytes(s) && !kept_fits_spare(s, 0); }

bool kept_is_overfull(const struct store *s)
{
    return is_spare_overfull(s) || s->kept.beside.bytes > beside_bytes_max(s);
}

/* Return the bytes that the object adds to its entry's tally, which counts only what is within the bound. */
static uint64_t tallied_bytes(const struct store *s, const struct kept *k) { return k->room == &s->kept.spare ? k->bytes : 0; }

static void drop(struct store *s, struct kept *k)
{
    tally_numbered(&s->tallies, k->entry->tally)->counts.bytes -= tallied_bytes(s, k);
    map_remove(&s->kept.by_entry, &k->link);
    k->entry->has_kept = map_find(&s->kept.by_entry, (uintptr_t)k->entry) != NULL;
    list_remove(&k->turn);
    k->room->bytes -= k->bytes;
    s->bytes_freed += k->bytes;
    blob_unref_later(k->holder, &s->dropped);
    mem_free(k);
}

void kept_drop_all(struct store *s, struct entry *e)
{
    while (e->has_kept)
        drop(s, CONTAINER_OF(map_find(&s->kept.by_entry, (uintptr_t)e), struct kept, link));
    s->kept.is_crowded &= s->kept.beside.bytes > beside_bytes_max(s) / 2;
}

static struct kept *first_in(const struct kept_room *room) { return CONTAINER_OF(room->turns.next, struct kept, turn); }

static void advance_clock(struct store *s)
{
    struct kept *k = first_in(&s->kept.beside);

    s->kept.is_crowded = true;
    if (!k->visited) {
        drop(s, k);
        return;
    }
    k->visited = false;
    list_remove(&k->turn);
    list_add_tail(&s->kept.beside.turns, &k->turn);
}

bool kept_trim(struct store *s)
{
    for (unsigned n = 0; kept_is_overfull(s); n++) {
        if (n == CHORE_STEP) {
            chores_report(s);
            return true;
        }
        if (!is_spare_overfull(s))
            advance_clock(s);
        else if (s->kept.spare.bytes)
            drop(s, first_in(&s->kept.spare));
        else
            joined_evict(s);
    }
    return false;
}

/* Finding. */

/* Return the value as its readers get it: that of a dependent result without its header. */
static struct kept_source source_of(const struct entry *e)
{
    struct kept_source source = {.bytes = value_of(e), .value_type = (uint8_t)e->value_type};

    if (e->has_uses)
        uses_skip(&source.value_type, &source.bytes);
    return source;
}

static bool is_text_entry(const struct entry *e) { return kept_is_text(source_of(e).value_type); }

static bool is_shared_by(const struct entry *e, struct kept_reader reader)
{
    return reader.is_readonly && !is_text_entry(e);
}

static struct kept *kept_for(const struct store *s, const struct entry *e, struct kept_reader reader)
{
    if (!e->has_kept)
        return NULL;
    MAP_FOREACH(&s->kept.by_entry, (uintptr_t)e, l) {
        struct kept *k = CONTAINER_OF(l, struct kept, link);
        if (k->is_shared == is_shared_by(e, reader))
            return k;
    }
    return NULL;
}

/* Return true with a chance of 1 in `one_in`. A counter would always pick the same keys of a loop. */
static bool draws(struct store *s, unsigned one_in) { return prng_next(&s->kept.draws) % one_in == 0; }

/* Return whether the value is too large for a frame. Only a worker that is alone stores such a value whole. */
static bool is_large(const struct entry *e) { return e->has_blob && blob_of(e)->bytes > FRAME_BYTES_MAX - HEAD_BYTES_MAX; }

static bool wants(struct store *s, const struct entry *e, struct kept_reader reader)
{
    const unsigned text_growth_max = 5;     /* four bytes for each character, and its UTF-8 */
    bool is_text = is_text_entry(e);

    if (is_large(e) || (is_text && kept_fits_spare(s, text_growth_max * entry_bytes(e))))
        return true;
    if (s->kept.is_crowded)
        return draws(s, ONE_IN_CROWDED);
    return is_text || reader.is_readonly || draws(s, ONE_IN_ROOMY);
}

static struct kept_found find(struct store *s, const struct entry *e, struct kept_reader reader)
{
    struct kept *k = kept_for(s, e, reader);

    if (!k)
        return (struct kept_found){.is_wanted = wants(s, e, reader)};
    k->visited = true;
    return (struct kept_found){.object = k->holder ? k->holder->object : NULL};
}

struct kept_found kept_find(struct store *s, const struct store_hit *hit, struct kept_reader reader)
{
    return find(s, hit->entry, reader);
}

/* Return the entry from which a reader got its value, or NULL if the key has another value by now. A reader gets a copy of
 * a small value, so that is recognized by its bytes. */
static struct entry *entry_of(const struct store *s, const struct kept_source *source)
{
    struct entry *e = store_find(s, source->key, (uint32_t)siphash_span(&s->hash_key, source->key));

    if (!e)
        return NULL;
    struct kept_source held = source_of(e);
    bool is_same = held.value_type == source->value_type &&
                   (e->has_blob ? held.bytes.at == source->bytes.at : span_equal(held.bytes, source->bytes));
    return is_same ? e : NULL;
}

struct kept_found kept_find_again(struct store *s, const struct kept_source *source, struct kept_reader reader)
{
    const struct entry *e = entry_of(s, source);

    return e ? find(s, e, reader) : (struct kept_found){.object = NULL};
}

/* Adding. */

static uint64_t charge_for(const struct kept_object *given)
{
    const size_t bucket_bytes = 4 * sizeof(void *);
    uint64_t note_bytes = heap_bytes(sizeof(struct kept)) + bucket_bytes;

    return given->object ? note_bytes + heap_bytes(sizeof(struct blob)) + heap_bytes(given->bytes) : note_bytes;
}

/* Put an object into a room, in place of the one that such a reader had. False: out of memory. */
static bool enter(struct store *s, struct entry *e, struct kept_reader reader, const struct kept_object *given,
                  struct kept_room *room)
{
    struct kept *old = kept_for(s, e, reader), *k = mem_alloc(sizeof *k);
    struct blob *holder = k && given->object ? blob_alias(SPAN_NONE, given->object, given->release) : NULL;

    if (!k || (given->object && !holder)) {
        mem_free(k);
        return false;
    }
    if (old)
        drop(s, old);
    /* The object begins as visited, so that the hand passes all others before it can evict this one. */
    *k = (struct kept){.room = room, .entry = e, .holder = holder, .bytes = charge_for(given),
                       .is_shared = is_shared_by(e, reader), .visited = true};
    map_add(&s->kept.by_entry, &k->link, (uintptr_t)e);
    list_add_tail(&room->turns, &k->turn);
    room->bytes += k->bytes;
    tally_numbered(&s->tallies, e->tally)->counts.bytes += tallied_bytes(s, k);
    e->has_kept = 1;
    return true;
}

enum kept_verdict kept_add(struct store *s, const struct kept_source *source, struct kept_reader reader,
                           const struct kept_object *given)
{
    struct entry *e = entry_of(s, source);

    if (!e)
        return KEPT_MISSED;
    bool fits_beside = charge_for(given) <= beside_bytes_max(s);
    bool is_spare = (is_text_entry(e) || (is_large(e) && !fits_beside)) && kept_fits_spare(s, charge_for(given));
    if (is_spare || fits_beside)
        return enter(s, e, reader, given, is_spare ? &s->kept.spare : &s->kept.beside) ? KEPT_TAKEN : KEPT_MISSED;
    enter(s, e, reader, &(struct kept_object){.object = NULL}, &s->kept.beside);
    return KEPT_TOO_LARGE;
}

struct kept_stats kept_stats(const struct store *s)
{
    return (struct kept_stats){.bytes_beside = s->kept.beside.bytes, .bytes_spare = spare_bytes(s)};
}
