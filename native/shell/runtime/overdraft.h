/* Overdraft: a store may exceed its bound while workers are still starting, so that a restart evicts nothing.
 *
 * A restart funnels the entries of all workers through a few: the last that leave, then the first that start. So these
 * may exceed PEER_CACHE_BYTES until the others have taken their shares, for a minute at most:
 *
 *   - while workers of this host leave, by the memory that they free;
 *   - after a restore or a crash, by what was restored, and a quarter more for new writes. This shrinks
 *     as the entries move on.
 *
 * The second worker that starts reads no file, but gets as much by a handoff. So a HANDOFF carries the rest of its
 * sender's minute, and then counts as a restore. It never begins a new minute, or recycling would keep one going.
 *
 * Call these under the node's lock.
 */
#ifndef PEERAGE_SHELL_RUNTIME_OVERDRAFT_H
#define PEERAGE_SHELL_RUNTIME_OVERDRAFT_H

#include "core/ownership/owners.h"

struct peerage;

/* By how much a node's store may exceed PEER_CACHE_BYTES. */
struct overdraft {
    struct credit {
        uint64_t bytes, until_ms;   /* how much beyond PEER_CACHE_BYTES, and until when */
    } freed, restored;              /* the two kinds of credit, of which the greater counts */
    uint64_t joined_ms;             /* when this node joined as a worker; 0: it is none */
    unsigned owners_max;            /* the most owners that the fleet has ever had */
    unsigned workers_max;           /* the most workers that this host has had lately */
    uint64_t changed_ms;
    unsigned workers;
};

/* Grant credit if the new member list shows that workers of this host leave. The list may be NULL. */
void overdraft_follow(struct peerage *p, const struct member_list *list, uint64_t now_ms);

/* Raise the store's bound for the import of a page, so that it evicts nothing. */
void overdraft_begin_import(struct peerage *p, uint64_t now_ms);
/* Lower the bound after the import of a file's page, to what the store needs now. */
void overdraft_end_import(struct peerage *p, uint64_t now_ms);
/* Lower the bound after the import of a HANDOFF, whose sender has `left_ms` of its minute left. */
void overdraft_end_handoff(struct peerage *p, uint32_t left_ms, uint64_t now_ms);

/* Lower the bound again, in steps. */
void overdraft_tick(struct peerage *p, uint64_t now_ms);

#endif
