/* The binding's calls for a stopping worker whose requests don't end (core/replication/overstaying.h). */
#ifndef PEERAGE_SHELL_API_EARLY_LEAVE_H
#define PEERAGE_SHELL_API_EARLY_LEAVE_H

#include <stdint.h>

struct peerage;

/* Do drain_overstaying. Returns its result, or ERR_FORKED. */
int early_leave_overstay(struct peerage *, uint32_t drain_ms);
/* Do spares_release. */
void early_leave_release_spares(struct peerage *);

#endif
