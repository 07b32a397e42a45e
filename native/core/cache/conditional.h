/* Conditional loads: "give me the key's value, unless it is still this one".
 *
 * A caller that judges a value's age itself, as an HTTP cache does, ends each value with a random *token*. Its lookup
 * names the token of the value that it has found outdated. Any other value is a hit. Otherwise the lookup is a refresh,
 * except that all callers with the same token share one load, even if that load has already begun.
 *
 * The load replaces the value at the replicas and at its callers. Other nodes keep their copies unless a renewal
 * follows (refreshes.h). Their callers find those copies outdated too.
 *
 * The answer can still be the refused value. A manifest lacks the token, and a flight that was already looking for any
 * value may find that one. */
#ifndef PEERAGE_CACHE_CONDITIONAL_H
#define PEERAGE_CACHE_CONDITIONAL_H

#include "core/base/bytes.h"

#define TOKEN_BYTES 8u

/* Return the token of a value, or 0 if the value is too short for one. */
static inline uint64_t conditional_token_of(struct span value)
{
    if (value.bytes < TOKEN_BYTES)
        return 0;
    struct reader r = reader_of(span_of(value.at + value.bytes - TOKEN_BYTES, TOKEN_BYTES));
    return take_u64(&r);
}

/* Return whether a lookup that names this token refuses the value. A token of 0 refuses nothing. */
static inline bool conditional_refuses(uint64_t refused_token, struct span value)
{
    return refused_token && refused_token == conditional_token_of(value);
}

#endif
