/* The result of a write, and the nodes that confirmed it or could not be reached. */
#ifndef PEERAGE_REPLICATION_REPORT_H
#define PEERAGE_REPLICATION_REPORT_H

#include "core/base/blob.h"
#include "core/base/bytes.h"

enum write_said { WRITE_NO, WRITE_YES, WRITE_NO_NUMBER };

/* All zero is an empty one. */
struct report {
    uint8_t said;               /* of an atomic write: enum write_said */
    int64_t sum;                /* of an incr; of sets and deletes, how many keys had a value */
    struct reported {
        struct addr addr;       /* all zero: the second tier */
        bool confirmed;
    } *nodes;
    uint32_t count, room;
};

void report_deinit(struct report *);
/* A node that was unreached once stays so. Beyond 256 nodes only unreached ones are added, up to 512. */
void report_note(struct report *, const struct addr *, bool confirmed);

#define REPORT_RESULT_BYTES 9u

/* said 1 | sum 8 | the nodes, unless there are none. NULL: out of memory. */
struct blob *report_encode(const struct report *);
/* Adds sum and nodes to *out. False: malformed. */
bool report_decode(struct span, struct report *out);

/* The nodes alone: how many confirmed 2 | how many did not 2 | their addresses, 18 each. */
static inline size_t report_nodes_bytes(const struct report *r) { return 4 + 18 * (size_t)r->count; }
void report_put_nodes(struct writer *, const struct report *);
bool report_take_nodes(struct reader *, struct report *out);

#endif
