/* Chaos for the journal. A seed chooses the workers of one host. Clients write while one fault follows
 * another (journal_faults.c), and a model of each key checks the promises of docs/RESTARTS.md.
 */
#ifndef PEERAGE_SIM_JOURNAL_CHAOS_H
#define PEERAGE_SIM_JOURNAL_CHAOS_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#define JOURNAL_CHAOS_NO_FILES (1u << 31)   /* among the broken rules: no node has a journal */

struct journal_options {
    const char *fault;          /* NULL: all kinds */
    uint32_t broken_rules;      /* enum journal_rule */
    bool traces;                /* print membership's log, the calls, and each change of a name */
    FILE *out;
    bool batches;               /* more workers, whose batches hold owners back */
};

/* True if every seed kept the promises. Prints a line for each that did not, and a summary. */
bool journal_chaos(uint64_t first_seed, uint64_t seeds, const struct journal_options *);

#endif
