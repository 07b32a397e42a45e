/* Kept objects: what the application has made of the bytes of a hot entry, so that the next hit need not decode them.
 *
 * An object goes with its entry, and costs no entry its place: the store evicts exactly as it would without them.
 * An entry has up to two. Readonly readers share one, which they can see and might change. All others get the second.
 * Text is immutable, so one object serves both.
 *
 * They live in two rooms:
 *
 *   beside the bound   an eighth of it, for any object. It evicts by second chance (CLOCK).
 *   spare              the part of the bound that no entry needs, for text and for values above 8 MiB. An entry that
 *                      needs the room takes it, from the oldest object first, and then from joined copies (joined.h).
 *                      Other objects can't live here: Python's allocator does not return scattered small blocks to
 *                      the heap that entries come from, so the worker would grow by twice its bound.
 *
 * Making an object costs more than a plain hit, and is wasted if no further hit comes. So a hit asks for one by chance,
 * which favours hot entries without counting their hits:
 *
 *                                         text, or a readonly reader    others
 *   while there is room                   at once                       1 in 8
 *   from an eviction until half is free   1 in 64                       1 in 64
 *
 * If a value can't be kept, a small note takes the place of its object, so that no later hit tries again.
 *
 * Call these functions under the node's lock, and store_take_dropped after kept_add and kept_trim.
 */
#ifndef PEERAGE_STORE_KEPT_H
#define PEERAGE_STORE_KEPT_H

#include "core/store/store.h"

#define KEPT_PART 8u            /* of the bound */

/* The value that a reader has got from the store. The reader keeps its bytes alive, so that no other value can come to
 * have their address. */
struct kept_source {
    struct span key, bytes;
    uint8_t value_type;
};

struct kept_reader {
    bool is_readonly, may_unpickle;
};

struct kept_found {
    void *object;               /* borrowed under the lock, or NULL */
    bool is_wanted;             /* there is none, and the reader should add one */
};

struct kept_object {
    void *object;               /* NULL: the note that this value can't be kept */
    size_t bytes;               /* the memory that the object takes */
    void (*release)(void *object);
};

enum kept_verdict {
    KEPT_TAKEN,
    KEPT_TOO_LARGE,             /* a note is kept in its place */
    KEPT_MISSED,                /* the key has another value by now, or memory ran out */
};

/* Return whether values of this type are immutable. `bytes` need a kept object only in a dependent result, where a header
 * stands in front of them. */
static inline bool kept_is_text(uint8_t value_type) { return value_type == VALUE_STR || value_type == VALUE_BYTES; }

/* Return whether a kept object would make the hits of such a value faster. Small values are decoded as fast as they are
 * copied. A readonly reader copies nothing, so it gains from all but numbers. Of a pickle, only a readonly reader
 * gets a kept object, because every other reader needs a copy and must unpickle anyway. */
static inline bool kept_is_worthwhile(uint8_t value_type, size_t bytes, struct kept_reader reader)
{
    if (value_type == VALUE_STR)
        return bytes >= STORE_INLINE_BYTES_MAX;
    if (value_type == VALUE_PICKLE)
        return reader.is_readonly && reader.may_unpickle;
    return value_type == VALUE_PLAIN && bytes > (reader.is_readonly ? 16 : 128);
}

/* Find the reader's object for a value that is worthwhile. Use the second if the lock was released since the hit. */
struct kept_found kept_find(struct store *, const struct store_hit *, struct kept_reader);
struct kept_found kept_find_again(struct store *, const struct kept_source *, struct kept_reader);

/* Keep an object in place of the one that such a reader had. Only KEPT_TAKEN takes it. Call kept_trim afterwards. */
enum kept_verdict kept_add(struct store *, const struct kept_source *, struct kept_reader, const struct kept_object *);
/* Evict from rooms that are overfull, one step. True: more is left, which is also a chore (chores.h). */
bool kept_trim(struct store *);

/* The memory in the two rooms, which store_stats does not count. The spare room includes joined copies. */
struct kept_stats {
    uint64_t bytes_beside, bytes_spare;
};
struct kept_stats kept_stats(const struct store *);

#endif
