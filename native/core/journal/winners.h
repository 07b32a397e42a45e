/* An index of a journal's files: for each key, the record with the greatest version. */
#ifndef PEERAGE_JOURNAL_WINNERS_H
#define PEERAGE_JOURNAL_WINNERS_H

#include "core/base/base.h"

/* The kinds of record. Between records of equal version, the kind that comes last here wins. */
enum winner_kind {
    WINNER_NOTICE,              /* a tombstone that may only stand for the value of its version */
    WINNER_VALUE,
    WINNER_TOMBSTONE,           /* a real tombstone; an eviction is recorded as one with the value's version */
};

/* The best record so far for one key, and where it is. */
struct winner {
    uint64_t hash;              /* a keyed hash that stands for the key, as in store/tombstones.h; not 0 */
    uint64_t version;
    uint32_t chunk;             /* the number of its chunk, counted through all files */
    uint32_t record : 30;       /* its number within the chunk */
    uint32_t kind : 2;
};

#define WINNERS_PARTS 64u

struct winners_part {
    struct winner *slots;
    size_t count, room;
};

/* A hash table of winners. All zero is an empty one. It has parts that grow separately, each by a quarter, so a large
 * table never takes more than 40 bytes for a key. */
struct winners {
    struct winners_part parts[WINNERS_PARTS];
};

/* Keep the record if it beats the key's winner so far, or equals it. Returns false if memory is short. */
bool winners_offer(struct winners *, const struct winner *);
/* Return the winner for this hash, or NULL. */
const struct winner *winners_find(const struct winners *, uint64_t hash);
/* Set has_winner[chunk] for each chunk that holds a winner. */
void winners_mark_chunks(const struct winners *, bool *has_winner);
void winners_deinit(struct winners *);

#endif
