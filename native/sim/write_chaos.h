/* Chaos for writes. A seed chooses hosts, workers and clocks. Clients read and write while one fault
 * follows another (write_faults.c). After each, repair gets its time; then the clients' histories
 * (history.h) and the replicas are checked against docs/GUARANTEES.md.
 */
#ifndef PEERAGE_SIM_WRITE_CHAOS_H
#define PEERAGE_SIM_WRITE_CHAOS_H

#include "sim/history.h"

struct write_options {
    const char *fault;          /* NULL: all kinds */
    uint32_t broken_rules;      /* as in node_config */
    bool explains;              /* print the history of an offending key */
    bool traces;                /* print membership's log, and each change of that key in a store */
    FILE *out;
    bool batches;               /* many workers on one host, whose batches hold owners back */
};

/* True if every seed kept the promises. Prints a line for each that did not, and a summary. */
bool write_chaos(uint64_t first_seed, uint64_t seeds, const struct write_options *);

#endif
