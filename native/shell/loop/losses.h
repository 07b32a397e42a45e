/* Log lines for values that were set and are lost. Unlike results of functions, nobody can load them
 * again. A read that gives up may miss such a value too. The log also says when calls wait, or results are
 * evicted, to prevent such a loss.
 */
#ifndef PEERAGE_SHELL_LOOP_LOSSES_H
#define PEERAGE_SHELL_LOOP_LOSSES_H

#include <stdbool.h>
#include <stdint.h>

struct peerage;

/* The counts of lost values as of their last log line. All zero at first. */
struct losses {
    uint64_t evicted, evicted_ms, emptied, times_emptied, pairs, shares, unanswered, unanswered_ms;
    uint64_t crowded_ms;        /* no line about displaced results comes before this time */
    uint64_t awaited_ms;        /* when the line about awaited hosts is due; 0: none are awaited */
    bool has_logged_stranded;   /* belongs to the thread that holds peerage.life */
};

/* Write a log line for each kind of loss that has grown since the last call. Takes the node's lock. */
void losses_log(struct peerage *, struct losses *, uint64_t now_ms);
/* Log how many set values a leaving node could not hand off, if any, and only once. Call it under peerage.life. Takes
 * the node's lock. */
void losses_log_stranded(struct peerage *);

#endif
