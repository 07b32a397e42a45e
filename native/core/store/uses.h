/* The header in front of a dependent result: what went into it. ledger.h says how it is used.
 *
 *     31 | format 1 | the result's value type 1 | bytes of the header 4 | count 4 | moment 8 | excused 8 | epoch 8
 *     for each use, sorted by name:   name 8 | version 8 | the index of its source 2
 *     for each source:                stamp 8 | length 2 | label
 *
 * A *source* is what a name is blamed on: the prefix of an inner function's keys with the stamp of its definition
 * (definitions.h), or any other label with the stamp 0.
 *
 * The whole travels as VALUE_PLAIN, or as VALUE_ERROR in front of an exception. No packed value begins with 31, so a
 * release without the ledger can't decode it, and runs the function itself.
 */
#ifndef PEERAGE_STORE_USES_H
#define PEERAGE_STORE_USES_H

#include "core/base/bytes.h"
#include "core/protocol/message.h"

#define USES_TAG 31u
#define USES_FORMAT 1u
#define USES_TYPE_AT 2u         /* the offset of the value type */
#define USES_FIXED_BYTES 35u
#define USE_BYTES 18u
#define USES_MAX 32768u

struct use {
    uint64_t name, version;
    uint16_t source;
};

struct use_source {
    struct span label;
    uint64_t stamp;
};

/* A decoded header, which borrows from the value. */
struct uses {
    uint8_t value_type;
    uint32_t bytes, count;
    uint64_t moment;            /* its maker had heard all writes up to this time, or will be told that it has not */
    uint64_t excused;           /* its maker had lost the news up to this time */
    uint64_t epoch;
    const uint8_t *listed;
    struct span sources;
};

/* Return whether the value claims to have a header, of whatever format. */
static inline bool uses_are_in(unsigned value_type, struct span value)
{
    return value.bytes && value.at[0] == USES_TAG && (value_type == VALUE_PLAIN || value_type == VALUE_ERROR);
}

/* Decode the header at the start of a value. Returns false if it is malformed, or of a later format. */
bool uses_decode(struct span value, struct uses *out);
/* Replace a value and its type by those of the result itself. Returns the length of the header, or 0 if it has none. */
uint32_t uses_skip(uint8_t *value_type, struct span *value);

struct use uses_at(const struct uses *, uint32_t index);
/* Return the index of the use with this name, or -1. */
long uses_find(const struct uses *, uint64_t name);
/* Read the next of uses.sources. Returns false if there is none. */
bool uses_next_source(struct reader *, struct use_source *out);
/* Return the label of a use's source. It is empty if the header has no such source. */
struct span uses_label_of(const struct uses *, uint32_t index);

/* Encode the parts of a header, in this order. */
void uses_put_fixed(struct writer *, const struct uses *);
void uses_put_use(struct writer *, struct use);
void uses_put_source(struct writer *, struct use_source);
static inline size_t uses_source_bytes(struct span label) { return 10 + label.bytes; }

#endif
