/* An index of a journal's files: for each key, the record with the greatest version. */
#ifndef PEERAGE_JOURNAL_WINNERS_H
#define PEERAGE_JOURNAL_WINNERS_H

#include "core/base/base.h"

/* Of equal versions the greatest wins. */
enum winner_kind {
    WINNER_NOTICE,              /* a tombstone that may only stand for the value of its version */
    WINNER_VALUE,
    WINNER_TOMBSTONE,           /* this is how an eviction is noted */
};

struct winner {
    uint64_t hash;              /* keyed, and not 0. It stands for the name, as in store/tombstones.h */
    uint64_t version;
    uint32_t chunk;             /* counted through all files */
    uint32_t record : 30;       /* within the chunk */
    uint32_t kind : 2;
};

#define WINNERS_PARTS 64u

struct winners_part {
    struct winner *slots;
    size_t count, room;
};

/* All zero is an empty one. Each part grows alone, by a quarter. So a large index never takes more
 * than 40 bytes for a key. */
struct winners {
    struct winners_part parts[WINNERS_PARTS];
};

/* Of equal versions and kinds the later record wins. False: out of memory. */
bool winners_offer(struct winners *, const struct winner *);
/* NULL: none. */
const struct winner *winners_find(const struct winners *, uint64_t hash);
/* Sets has_winner[chunk] for each winner. */
void winners_mark_chunks(const struct winners *, bool *has_winner);
void winners_deinit(struct winners *);

#endif
