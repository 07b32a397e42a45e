/* Simulates crashes and restarts of all hosts, while clients use sessions. Each host has its own disk.
 *
 * A round has a prelude of ordinary faults, one way for the hosts to go down, and one mishap during their restart. No
 * read may see a value that a confirmed write has replaced, and no value may be lost where docs/concepts/guarantees.md
 * promises that.
 */
#ifndef PEERAGE_SIM_HOST_CRASHES_H
#define PEERAGE_SIM_HOST_CRASHES_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

/* Run `seeds` seeds with these journal rules turned off, and return how many have failed. Both files may be NULL. */
unsigned host_crashes(uint64_t first_seed, uint64_t seeds, uint32_t broken_rules, FILE *out, FILE *trace);

#endif
