/* A result whose lifetime was cut short, because its replicas did not answer and may have a set value (cache/results.c).
 *
 * If its node becomes the owner, an incr or a replace makes a set value of it, which must last as long as the result was
 * meant to. So the result's first tag says how much was cut off. As with a stamp (definitions.h), a tag travels with its
 * entry in every message and file, and earlier releases take it for one that nobody invalidates.
 *
 *     SHORTENED_TAG 3 bytes | the milliseconds that were cut off 5, or all ones if it never expires
 */
#ifndef PEERAGE_STORE_SHORTENED_H
#define PEERAGE_STORE_SHORTENED_H

#include "core/store/store.h"

/* Let the result expire at `until_ms`, if it would last longer. Returns false if it has no room for the tag. */
bool shortened_cut(struct store_item *, uint64_t until_ms);
/* Give a result its whole lifetime back, if that was cut short. */
void shortened_undo(struct store_item *);

#endif
