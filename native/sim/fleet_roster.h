/* Containers for a fleet with journals (fleet_journal.h). This stands in for shell/roster.
 *
 * The nodes share a directory whatever their addresses, and have no seeds. A look takes a moment between reading
 * the cards and writing its own, so the looks of two nodes interleave.
 */
#ifndef PEERAGE_SIM_FLEET_ROSTER_H
#define PEERAGE_SIM_FLEET_ROSTER_H

#include "core/roster/roster.h"
#include "sim/fleet.h"

/* Give these nodes a roster. Call it before any node runs. Without `has_siblings`, they are behind address
 * translation. */
void fleet_roster_enable(struct fleet *, uint32_t nodes, bool has_siblings);
/* Return the running nodes that have this access to the directory. */
uint32_t fleet_with_access(struct fleet *, enum access);

/* The remaining functions are for the other fleet*.c files. */
bool fleet_roster_has(const struct fleet *, unsigned i);
void fleet_roster_start(struct fleet *, unsigned i);
void fleet_roster_set_journal(struct fleet *, unsigned i, struct journal *);
void fleet_roster_members(struct fleet *, unsigned i, const struct member_list *next);
/* Let each node look at the cards if that is due. Returns when to call this again. */
uint64_t fleet_roster_tick(struct fleet *);
void fleet_roster_free(struct fleet *);

#endif
