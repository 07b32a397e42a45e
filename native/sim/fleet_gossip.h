/* A fleet (fleet.h) whose nodes run real membership on the network of sim.h. They live on hosts,
 * and a partition stops both their gossip and their connections. A set of nodes is a bit mask.
 */
#ifndef PEERAGE_SIM_FLEET_GOSSIP_H
#define PEERAGE_SIM_FLEET_GOSSIP_H

#include <stdio.h>

#include "sim/fleet.h"

#define FLEET_EACH(i, nodes) for (unsigned i = 0; (nodes) >> (i); (i)++) if ((nodes) >> (i) & 1)

/* Node i is on hosts[i]; the numbers must not decrease, so that node 0 has the lowest address. No
 * node runs yet. The hosts' clocks differ by up to skew_ms. `trace` gets membership's log. */
struct fleet *fleet_on_hosts(const struct fleet_config *, const unsigned *hosts, FILE *trace);

void fleet_boot(struct fleet *, uint32_t nodes);
void fleet_boot_guests(struct fleet *, uint32_t nodes);
void fleet_boot_keeping_zones(struct fleet *, uint32_t nodes);      /* without SWIM_WAIVES_ZONE, as release 0.4.0 */
void fleet_set_zone(struct fleet *, unsigned node, uint32_t zone);  /* from its next start on */
void fleet_shut_down(struct fleet *, uint32_t nodes);   /* they drain, then leave */
void fleet_crash(struct fleet *, uint32_t nodes);
void fleet_vanish(struct fleet *, uint32_t nodes);      /* with their host: nothing is refused */
void fleet_stall(struct fleet *, uint32_t nodes, uint32_t ms);
void fleet_stall_gossip(struct fleet *, unsigned node, uint32_t ms);    /* all else goes on */
void fleet_cut(struct fleet *, uint32_t from, uint32_t to);     /* one way */
void fleet_heal(struct fleet *);
/* Whole hosts: they serve only once they have met another host. */
void fleet_boot_new_hosts(struct fleet *, uint32_t nodes);
void fleet_step_clocks(struct fleet *, uint32_t nodes, int64_t by_ms);      /* of whole hosts */

uint32_t fleet_running(const struct fleet *);
/* The nodes whose application makes calls: started, and neither stalled nor shutting down. */
uint32_t fleet_serving(struct fleet *);
/* Does each of these nodes list exactly these, all of them ready and none suspected? */
bool fleet_agrees(struct fleet *, uint32_t nodes);

#endif
