/* Draining: a node gives up its keys, and waits until its loads have ended and others have its entries.
 * It does not wait for a successor that has not begun to join. Call these under p->life. */
#ifndef PEERAGE_SHELL_API_DRAIN_H
#define PEERAGE_SHELL_API_DRAIN_H

#include "shell/runtime/runtime.h"

/* Hand this node's entries off to the workers that stay, waiting at most `drain_ms`. Returns false if nobody is there
 * to take them, or the time was up. */
bool drain_to_owners(struct peerage *p, uint32_t drain_ms);

/* Begin that handoff, and wait as long as it makes progress, but at most `ms_max`. It does not wait for loads, so
 * drain_to_owners must follow. */
void drain_while_progressing(struct peerage *p, uint32_t ms_max);

/* Announce that this node overstays (replication/overstaying.h). With `drain_ms`, hand its entries off, and wait at
 * most so long while that is its duty. With 0, own keys. Returns whether others have the entries. */
bool drain_overstaying(struct peerage *p, uint32_t drain_ms);

/* Announce that this node neither drains nor overstays any more. */
void drain_cancel(struct peerage *p);

/* Hand this node's entries off to workers, or to guests if no worker stays. This is for a node that will write no
 * snapshot. */
void drain_to_anybody(struct peerage *p, uint32_t drain_ms);

#endif
