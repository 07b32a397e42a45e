/* The life of a node's journal, and the threads of its watch and its chores. Call these under peerage.life. */
#ifndef PEERAGE_SHELL_JOURNAL_KEEPER_H
#define PEERAGE_SHELL_JOURNAL_KEEPER_H

#include <stdbool.h>

#include "peerage.h"

struct peerage;

/* As peerage_open_journal. */
int keeper_open(struct peerage *, const struct peerage_journal_options *);
/* Wait while this node owns keys and the journal is filling. */
void keeper_await_whole(struct peerage *, uint32_t ms);
/* The node has drained. True: others have its entries, or the journal does. */
bool keeper_keep(struct peerage *, bool handed_off);
/* The node has left. */
void keeper_close(struct peerage *);
void keeper_free(struct peerage *);

#endif
