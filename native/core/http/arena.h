/* The memory of one request, which is freed all at once. A zeroed arena is empty.
 *
 * When memory runs out, a function that takes an arena sets `failed` and returns an incomplete result. So its caller
 * must check `failed` before it acts on the result.
 */
#ifndef PEERAGE_HTTP_ARENA_H
#define PEERAGE_HTTP_ARENA_H

#include "core/base/base.h"

struct arena {
    struct arena_block *newest;
    bool failed;
};

/* Return room for `count` elements, or NULL. It is not zeroed. */
void *arena_take(struct arena *, size_t count, size_t element_bytes);
void arena_deinit(struct arena *);

#endif
