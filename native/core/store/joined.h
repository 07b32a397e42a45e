/* Joined copies: large values that a reader has put together from their pieces (manifests.h), kept for its next hit.
 *
 * A copy is no entry, so no peer, snapshot, journal or listing sees it. It answers no lookup either. The reader looks
 * the key up as usual, and a copy only saves it the pieces of the manifest that it gets. Each write has a manifest with
 * a new random stem, and pieces never change. So a copy is never older than that manifest, and never a mix.
 *
 * Copies live in the spare room (kept.h), and give way to any entry, the least recently used first. So the store evicts
 * exactly as it would without them, provided that the pieces still count as used:
 *
 *   pieces in this store     each hit of the copy is a hit of theirs
 *   pieces elsewhere         the application reads them again in the background, after a hit (joined_take_due)
 *
 * A copy goes when its manifest or one of its pieces leaves this store, which is how a delete frees its memory. If the
 * store has none of these, the copy goes after a minute without a hit.
 *
 * A key has up to two copies, as an entry has two kept objects: one for readonly readers, and one for all others.
 *
 * Part of the store. Call these functions under the node's lock, and store_take_dropped afterwards.
 */
#ifndef PEERAGE_STORE_JOINED_H
#define PEERAGE_STORE_JOINED_H

#include "core/store/kept.h"

/* What a reader has found under a key. */
struct joined_name {
    struct span key, manifest;
    bool is_readonly;
};

/* What the manifest says. A piece's key is the stem and its number, in decimal. */
struct joined_pieces {
    struct span stem;
    unsigned count;
    uint8_t value_type;
};

struct joined_found {
    void *object;               /* borrowed under the lock, or NULL */
    uint8_t value_type;
    bool is_first_hit;          /* the copy had no hit before, so this reader may try joined_replace */
};

struct joined_found joined_find(struct store *, const struct joined_name *, uint64_t now_ms);

/* Add a copy in place of that of another version. It may displace others, so call kept_trim afterwards.
 * This function and the next take the object if they return true. False: there is no room. */
bool joined_add(struct store *, const struct joined_name *, const struct joined_pieces *, const struct kept_object *,
                uint64_t now_ms);
/* Put the unpacked value in place of its bytes. It displaces nothing, or two hot values would take turns for ever. */
bool joined_replace(struct store *, const struct joined_name *, const struct kept_object *);

/* Write a manifest whose pieces must be read again, and return its size. If there is none, drop the copies whose values
 * have gone, and return 0. Call it about once a second, until it returns 0. */
size_t joined_take_due(struct store *, uint64_t now_ms, uint8_t manifest[STORE_INLINE_BYTES_MAX]);

/* For the store: drop the least recently used copy. False: there is none. */
bool joined_evict(struct store *);

#endif
