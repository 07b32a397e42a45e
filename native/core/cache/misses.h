/* What the shell may ask about a miss, for its statistics. Call it under the node's lock. */
#ifndef PEERAGE_CACHE_MISSES_H
#define PEERAGE_CACHE_MISSES_H

#include "core/base/base.h"

struct cache;

/* Return whether a caller of any node waits for this load. Nobody waits for a refresh in the background. */
bool cache_is_awaited(struct cache *, uint64_t load_id);

#endif
