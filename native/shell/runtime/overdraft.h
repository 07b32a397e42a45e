/* A reload funnels the entries of all of a host's workers through one: the last that leaves, then the
 * first that starts. So that node may use the memory that the others have freed, until their successors
 * have taken their shares. Call these under the node's lock. */
#ifndef PEERAGE_SHELL_RUNTIME_OVERDRAFT_H
#define PEERAGE_SHELL_RUNTIME_OVERDRAFT_H

#include "core/ownership/owners.h"

struct peerage;

struct overdraft {
    uint64_t bytes, until_ms;       /* beyond PEER_CACHE_BYTES */
    unsigned workers_max;           /* of this host, lately */
    uint64_t changed_ms;
    unsigned workers;
};

/* There is a new member list, which may be NULL. */
void overdraft_follow(struct peerage *p, const struct member_list *list, uint64_t now_ms);

/* Around the import of a snapshot's page, which then evicts nothing. */
void overdraft_begin_import(struct peerage *p, uint64_t now_ms);
void overdraft_end_import(struct peerage *p, uint64_t now_ms);

/* Lower the bound again, in steps. */
void overdraft_tick(struct peerage *p, uint64_t now_ms);

#endif
