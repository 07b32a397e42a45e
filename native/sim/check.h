/* Mutations: faults that the safety checks must catch. See check.c. */
#ifndef PEERAGE_SIM_CHECK_H
#define PEERAGE_SIM_CHECK_H

#include "sim/sim.h"

enum { MUTATE_NOTHING, MUTATE_VERSION, MUTATE_DEAD, MUTATE_COUNT, MUTATE_DIGEST, MUTATE_HELPERS,
       MUTATE_TOMBSTONES, MUTATE_SPIN, MUTATE_SELF, MUTATE_OPEN, MUTATE_JOIN, MUTATE_HASTY,
       MUTATE_MUTE, MUTATE_BIG, SIM_MUTATIONS };

struct sim_mutation {
    const char *name;
    const char *failure;            /* the check's failure begins with this */
};

extern const struct sim_mutation sim_mutations[SIM_MUTATIONS];

/* Chaos, then calm (chaos.c), with 3 to 12 nodes, by the seed. Returns true if every check held.
 * Else `why` says which one did not, and how to repeat the run. */
bool sim_chaos(uint64_t seed, int mutation, struct sim_counts *counts, char *why, size_t bytes,
               FILE *trace);

/* Hosts of uneven size, with late networks, failing DNS and clock steps (host_chaos.c). `loss_ms` is raised
 * to the longest time that it took until all knew of a lost host. */
bool sim_host_chaos(uint64_t seed, uint64_t *loss_ms, char *why, size_t bytes, FILE *trace);

/* Only packet loss: no node may be called dead, and all must agree. */
bool sim_calm(uint64_t seed, int mutation, char *why, size_t bytes);

#endif
