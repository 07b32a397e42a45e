/* Draining: a node gives up its keys, and waits until its loads have ended and others have its entries.
 * It does not wait for a successor that has not begun to join. Call these under p->life. */
#ifndef PEERAGE_SHELL_API_DRAIN_H
#define PEERAGE_SHELL_API_DRAIN_H

#include "shell/runtime/runtime.h"

/* False: nobody is there to take the entries, or the time was up. */
bool drain_to_owners(struct peerage *p, uint32_t drain_ms);

/* For a node that will write no snapshot. If no worker stays, guests are better than nobody. */
void drain_to_anybody(struct peerage *p, uint32_t drain_ms);

#endif
