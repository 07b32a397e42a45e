/* Shared by ledger.c and ledger_format.c, and included by them alone. */
#ifndef PEERAGE_STORE_LEDGER_STATE_H
#define PEERAGE_STORE_LEDGER_STATE_H

#include "core/store/ledger.h"

#define BUCKET_SHIFT (VERSION_TIME_SHIFT + 9u)      /* half a second, so that a short stall touches few buckets */

/* The last news of one name, which is the hash of its link. */
struct line {
    struct map_link link;
    uint64_t version, at, number;
    bool is_broadcast;
};

#define line_at(l) MAP_ELEMENT(l, struct line, link)

static inline unsigned bucket_of(uint64_t version) { return (unsigned)(version >> BUCKET_SHIFT) % LEDGER_BUCKETS; }

/* Move the news up to this number behind all others, as if it had just been heard. */
void ledger_requeue(struct ledger *, uint64_t number);

#endif
