/* What the binding needs to run functions for their keys' owner, beyond peerage.h. Any thread may call these. */
#ifndef PEERAGE_SHELL_CLIENT_OWNER_RUNS_H
#define PEERAGE_SHELL_CLIENT_OWNER_RUNS_H

#include <stdbool.h>

#include "peerage.h"

/* Set the size of the pool, and return how many threads should call peerage_take now. That is more than the pool while
 * a loader is owed a thread (core/cache/loaders.c). */
unsigned owner_runs_size_pool(peerage *, unsigned pool_threads);
/* Return whether a stored value would hide a failure of this load from all callers. */
bool owner_runs_hides_failure(peerage *, uint64_t load_id);
/* Before peerage_lose: the caller has failed because of another key, and was not cancelled (core/cache/takeover.c). */
void owner_runs_decline(peerage *, uint64_t load_id);

#endif
