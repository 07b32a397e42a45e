/* A queue of records. It holds a reference to each. An empty queue can take a record without memory, so a
 * subscription can always be told that it has lost some.
 */
#ifndef PEERAGE_BUS_QUEUE_H
#define PEERAGE_BUS_QUEUE_H

#include "core/base/blob.h"
#include "core/bus/record.h"

#define QUEUE_FIRST 4u

struct queue {
    struct record **at;         /* a ring; `first` until there are more */
    uint32_t room, head, count; /* `room` is a power of two */
    size_t bytes;
    struct record *first[QUEUE_FIRST];
};

void queue_init(struct queue *);        /* don't move it afterwards */
/* Takes a reference of its own. False: out of memory. */
bool queue_push(struct queue *, struct record *);
struct record *queue_pop(struct queue *);       /* with its reference; NULL: empty */
struct record *queue_at(const struct queue *, uint32_t place);      /* NULL: it is shorter */
struct record *queue_last(const struct queue *);
void queue_clear(struct queue *);
/* Take as many records as fit into `most` bytes, but at least one, and write them one after the other.
 * NULL: out of memory, and they stay. */
struct blob *queue_batch(struct queue *, size_t most);

#endif
