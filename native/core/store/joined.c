/* See joined.h. A copy takes at least 8 MiB, so there are few, and a list is enough. */
#include "core/store/joined.h"

#include "core/base/memory.h"
#include "core/store/store_state.h"

#define IDLE_MS 60000u
#define MS_PER_PIECE 100u       /* between two background reads, so that they take at most 10 MiB a second */
#define DIGITS_MAX 10u

struct joined {
    struct list turn;           /* in kept_objects.joined, the least recently used first */
    struct blob *holder;        /* has no bytes; it releases the object after the lock */
    uint64_t bytes;
    struct joined_name name;    /* the spans of these two point into `tail` */
    struct joined_pieces pieces;
    unsigned parts_here;        /* how many of the manifest and the pieces this store had at the last hit */
    uint64_t hit_ms, read_ms;   /* when it was last hit, and when all its pieces were last read */
    bool has_been_hit;
    uint8_t tail[];
};

#define joined_of(l) CONTAINER_OF(l, struct joined, turn)

static void drop_copy(struct store *s, struct joined *j)
{
    list_remove(&j->turn);
    s->kept.joined.bytes -= j->bytes;
    s->bytes_freed += j->bytes;
    blob_unref_later(j->holder, &s->dropped);
    mem_free(j);
}

bool joined_evict(struct store *s)
{
    if (list_empty(&s->kept.joined.turns))
        return false;
    drop_copy(s, joined_of(s->kept.joined.turns.next));
    return true;
}

void joined_report(struct store *s, struct tally_report *by_number)
{
    LIST_FOREACH(&s->kept.joined.turns, l) {
        struct span key = joined_of(l)->name.key;
        const struct entry *manifest = store_find(s, key, (uint32_t)siphash_span(&s->hash_key, key));
        by_number[manifest ? manifest->tally : tally_number_of_key(s, key)].counts.bytes += joined_of(l)->bytes;
    }
}

/* The manifest and the pieces in this store. */

static struct span piece_key(struct span stem, unsigned number, uint8_t room[KEY_BYTES_MAX])
{
    size_t bytes = stem.bytes + 1;

    for (unsigned rest = number / 10; rest; rest /= 10)
        bytes++;
    memcpy(room, stem.at, stem.bytes);
    for (size_t at = bytes; at > stem.bytes; number /= 10)
        room[--at] = (uint8_t)('0' + number % 10);
    return span_of(room, bytes);
}

static unsigned count_parts(struct store *s, const struct joined *j, bool is_hit, uint64_t now_ms)
{
    uint8_t room[KEY_BYTES_MAX];
    struct store_hit hit;
    unsigned count = store_peek(s, j->name.key, now_ms, &hit) && !hit.gone && span_equal(hit.bytes, j->name.manifest);

    for (unsigned number = 0; number < j->pieces.count; number++) {
        struct span key = piece_key(j->pieces.stem, number, room);
        count += is_hit ? store_get(s, key, now_ms, false, &hit) : store_peek(s, key, now_ms, &hit) && !hit.gone;
    }
    return count;
}

/* Finding. */

static bool serves(const struct joined *j, bool is_readonly)
{
    bool is_immutable = j->pieces.value_type == VALUE_BYTES || j->pieces.value_type == VALUE_STR;

    return is_immutable || j->name.is_readonly == is_readonly;
}

/* Return the copy that serves this reader, or NULL. It also drops the copies of the key's other versions. */
static struct joined *copy_for(struct store *s, const struct joined_name *name)
{
    struct joined *found = NULL;

    LIST_FOREACH_SAFE(&s->kept.joined.turns, l) {
        struct joined *j = joined_of(l);
        if (!span_equal(j->name.key, name->key))
            continue;
        if (!span_equal(j->name.manifest, name->manifest))
            drop_copy(s, j);
        else if (serves(j, name->is_readonly))
            found = j;
    }
    return found;
}

struct joined_found joined_find(struct store *s, const struct joined_name *name, uint64_t now_ms)
{
    struct joined *j = copy_for(s, name);

    if (!j)
        return (struct joined_found){.object = NULL};
    unsigned parts_here = count_parts(s, j, true, now_ms);
    if (parts_here < j->parts_here) {
        drop_copy(s, j);
        return (struct joined_found){.object = NULL};
    }
    struct joined_found found = {j->holder->object, j->pieces.value_type, !j->has_been_hit};
    j->parts_here = parts_here;
    j->hit_ms = now_ms;
    j->has_been_hit = true;
    list_remove(&j->turn);
    list_add_tail(&s->kept.joined.turns, &j->turn);
    return found;
}

/* Adding. */

static size_t record_bytes(const struct joined_name *name, const struct joined_pieces *pieces)
{
    return sizeof(struct joined) + name->key.bytes + name->manifest.bytes + pieces->stem.bytes;
}

static uint64_t charge_for_copy(size_t record, const struct kept_object *given)
{
    return heap_bytes(record) + heap_bytes(sizeof(struct blob)) + heap_bytes(given->bytes);
}

/* Copy the span's bytes to *at, and point it there. */
static void move_span(struct span *span, uint8_t **at)
{
    memcpy(*at, span->at, span->bytes);
    span->at = *at;
    *at += span->bytes;
}

bool joined_add(struct store *s, const struct joined_name *name, const struct joined_pieces *pieces,
                const struct kept_object *given, uint64_t now_ms)
{
    size_t record = record_bytes(name, pieces);
    uint64_t bytes = charge_for_copy(record, given);
    struct joined *old = copy_for(s, name);

    if (old)
        drop_copy(s, old);
    if (name->manifest.bytes > STORE_INLINE_BYTES_MAX || pieces->stem.bytes > KEY_BYTES_MAX - DIGITS_MAX ||
        bytes_in_use(s) + bytes > s->chores.bytes_goal)
        return false;
    struct joined *j = mem_alloc(record);
    struct blob *holder = j ? blob_alias(SPAN_NONE, given->object, given->release) : NULL;
    if (!holder) {
        mem_free(j);
        return false;
    }
    *j = (struct joined){.holder = holder, .bytes = bytes, .name = *name, .pieces = *pieces, .hit_ms = now_ms,
                         .read_ms = now_ms};
    uint8_t *at = j->tail;
    move_span(&j->name.key, &at);
    move_span(&j->name.manifest, &at);
    move_span(&j->pieces.stem, &at);
    j->parts_here = count_parts(s, j, false, now_ms);
    list_add_tail(&s->kept.joined.turns, &j->turn);
    s->kept.joined.bytes += bytes;
    return true;
}

bool joined_replace(struct store *s, const struct joined_name *name, const struct kept_object *given)
{
    struct joined *j = copy_for(s, name);

    if (!j)
        return false;
    uint64_t bytes = charge_for_copy(record_bytes(&j->name, &j->pieces), given);
    bool fits = bytes <= j->bytes || kept_fits_spare(s, bytes - j->bytes);
    struct blob *holder = fits ? blob_alias(SPAN_NONE, given->object, given->release) : NULL;
    if (!holder)
        return false;
    blob_unref_later(j->holder, &s->dropped);
    s->bytes_freed += j->bytes;
    s->kept.joined.bytes = s->kept.joined.bytes - j->bytes + bytes;
    j->holder = holder;
    j->bytes = bytes;
    return true;
}

/* The check that runs once a second. */

static bool is_obsolete(struct store *s, const struct joined *j, uint64_t now_ms)
{
    return j->parts_here ? count_parts(s, j, false, now_ms) < j->parts_here : now_ms > j->hit_ms + IDLE_MS;
}

static bool is_read_due(const struct joined *j, uint64_t now_ms)
{
    bool has_all_parts = j->parts_here > j->pieces.count;

    return !has_all_parts && j->hit_ms > j->read_ms && now_ms >= j->read_ms + (uint64_t)MS_PER_PIECE * j->pieces.count;
}

size_t joined_take_due(struct store *s, uint64_t now_ms, uint8_t manifest[STORE_INLINE_BYTES_MAX])
{
    LIST_FOREACH_SAFE(&s->kept.joined.turns, l) {
        struct joined *j = joined_of(l);
        if (is_read_due(j, now_ms)) {
            j->read_ms = now_ms;
            memcpy(manifest, j->name.manifest.at, j->name.manifest.bytes);
            return j->name.manifest.bytes;
        }
    }
    LIST_FOREACH_SAFE(&s->kept.joined.turns, l) {
        if (is_obsolete(s, joined_of(l), now_ms))
            drop_copy(s, joined_of(l));
    }
    return 0;
}
