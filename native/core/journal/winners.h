/* An index of a journal's files: for each key, the record with the greatest version. */
#ifndef PEERAGE_JOURNAL_WINNERS_H
#define PEERAGE_JOURNAL_WINNERS_H

#include "core/base/base.h"

struct winner {
    uint64_t hash;              /* keyed, and not 0. It stands for the name, as in store/tombstones.h */
    uint64_t version;
    uint32_t chunk;             /* counted through all files */
    uint32_t record : 31;       /* within the chunk */
    bool is_tombstone : 1;
};

/* All zero is an empty one. */
struct winners {
    struct winner *slots;
    size_t count, room;
};

/* Of equal versions a tombstone wins, which is how an eviction is noted; then the later record. False:
 * out of memory. */
bool winners_offer(struct winners *, const struct winner *);
/* NULL: none. */
const struct winner *winners_find(const struct winners *, uint64_t hash);
void winners_deinit(struct winners *);

#endif
