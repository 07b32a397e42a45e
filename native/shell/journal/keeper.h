/* Opening and closing a node's journal, and the threads of its watch and maintenance lanes. Call these functions
 * under peerage.life. */
#ifndef PEERAGE_SHELL_JOURNAL_KEEPER_H
#define PEERAGE_SHELL_JOURNAL_KEEPER_H

#include <stdbool.h>

#include "peerage.h"

struct peerage;

/* Open the journal, look at its files once, and start its threads. The result is that of peerage_open_journal. */
int keeper_open(struct peerage *, const struct peerage_journal_options *);
/* Wait for at most `ms` while this node owns keys and the journal is still filling. */
void keeper_await_whole(struct peerage *, uint32_t ms);
/* Stop the threads of a drained node, and save what no other node has. Returns true if other nodes have its entries,
 * or the journal does. */
bool keeper_keep(struct peerage *, bool handed_off);
/* Write the last records and close the journal, after the node has left. */
void keeper_close(struct peerage *);
void keeper_free(struct peerage *);

#endif
