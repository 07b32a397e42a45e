/* Records: what a link carries. One frame holds a batch of them, so they share a seal.
 *
 *       kind 1 | value type 1 | topic bytes 2 | value bytes 4 | number 8 | topic | value
 *
 * A message is written once, and shared by the queues of all links and subscriptions. Records count
 * their bytes in the pool that they belong to. Call these functions under the bus's lock.
 */
#ifndef PEERAGE_BUS_RECORD_H
#define PEERAGE_BUS_RECORD_H

#include "core/base/base.h"
#include "core/base/limits.h"

#define RECORD_HEAD_BYTES 16u

/* X(name, kind on the wire). Where a comment says "number", it means the field of the record. */
#define RECORD_KINDS(X)                                                                         \
    X(SUBSCRIBE, 1)     /* send me this topic. number: the last message that came from you */   \
    X(UNSUBSCRIBE, 2)                                                                           \
    X(CONFIRM, 3)       /* answer this number with CONFIRMED, once all records before are done */ \
    X(CONFIRMED, 4)                                                                             \
    X(MISSED, 5)        /* the topic has messages after the number of its SUBSCRIBE */          \
    X(EVENT, 6)         /* a message. number: counts the sender's messages */                   \
    X(BEAT, 7)          /* number: of the sender's last message */                              \
    X(BYE, 8)           /* the sender leaves, and everything has been sent */                   \
    X(HERE, 9)          /* the sender has a holder (presence.h). number: of the holder */       \
    X(GONE, 10)         /* it has gone. number: the same */                                     \
    X(MAIL, 11)         /* a message for a holder of the receiver. number: the same */          \
    /* Within a node, for subscriptions: */                                                     \
    X(READY, 100)       /* the subscription has begun */                                        \
    X(LOST, 101)        /* messages may be missing here. number: enum bus_lost */

enum record_kind {
#define X(name, number) RECORD_##name = number,
    RECORD_KINDS(X)
#undef X
};

struct record_pool {
    size_t bytes;                       /* of all its records */
    bool had_large;                     /* a message above BUS_MESSAGE_BYTES_MAX */
    void (*release)(void *object);      /* may be NULL */
};

struct record {
    struct record_pool *pool;
    unsigned refs;
    uint8_t kind, type;
    uint64_t number;
    uint64_t arrival;           /* its place among all that this node has delivered */
    struct span topic, value;
    void *object;               /* the value as the application has decoded it, or NULL */
    size_t bytes;
    uint8_t wire[];
};

/* With one reference, the caller's. Copies both spans. NULL: out of memory. */
struct record *record_new(struct record_pool *, enum record_kind, uint64_t number,
                          struct span topic, uint8_t type, struct span value);
void record_set_number(struct record *, uint64_t number);
static inline struct record *record_ref(struct record *r) { r->refs++; return r; }
void record_unref(struct record *);     /* NULL is fine */

/* Read the next record of a batch, without copying. False: it is malformed. */
struct reader;
bool record_read(struct reader *, struct record *out);

#endif
