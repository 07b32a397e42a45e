/* What a node knows of its state directory: whether it may use it, and which workers miss its writes although
 * they are no members. core/roster decides the first.
 */
#ifndef PEERAGE_OWNERSHIP_DIRECTORY_H
#define PEERAGE_OWNERSHIP_DIRECTORY_H

#include "core/ownership/owners.h"

/* A list of absentees holds at most so many addresses. */
#define ABSENTEES_MAX 64u

/* Whether this node may use its state directory. */
enum access {
    ACCESS_GRANTED,             /* it may, or there is no directory */
    ACCESS_PENDING,             /* that is not decided yet, so writes and misses wait */
    ACCESS_APART,               /* others use the directory: reads miss, and atomic writes fail */
};

/* The addresses of workers that miss this node's writes, because they are no members. */
struct absentees {
    struct addr at[ABSENTEES_MAX];
    unsigned count;
};

struct directory_view {
    enum access access;
    struct absentees rivals;        /* the nodes that use the directory while this one is apart */
    struct absentees last_workers;  /* the workers that this guest has last known */
    bool lacks_workers;             /* this node is a guest, and no worker is a member */
    bool is_shared;                 /* the workers use this node's files */
};

/* Add an address to the list, unless it has no port, or the list is full. */
void absentees_add(struct absentees *, const struct addr *);

/* Update which workers a guest has last known, for a new member list. */
void directory_follow(struct directory_view *, const struct member_list *);

/* Return the workers that a write must report as unreached, or NULL if there are none. */
static inline const struct absentees *directory_unreached(const struct directory_view *d)
{
    if (d->access == ACCESS_APART)
        return &d->rivals;
    return d->lacks_workers && !d->is_shared ? &d->last_workers : NULL;
}

#endif
