/* The state of the three rules of restarts.h, and the functions that the other files of this folder call. */
#ifndef PEERAGE_REPLICATION_RESTART_STATE_H
#define PEERAGE_REPLICATION_RESTART_STATE_H

#include "core/replication/partner_state.h"
#include "core/replication/replication.h"
#include "core/replication/run_state.h"

#define HOSTS_MAX 64u           /* further hosts are neither awaited nor counted */
#define SHORTAGE_BYTES 9u

/* Another host that has had workers. */
struct known_host {
    struct addr addr;
    enum { HOST_AWAITED, HOST_PRESENT, HOST_AWAY } state;
    bool is_named;              /* an entry of PEERS has stood for it */
    bool is_container;          /* it is only another address of this machine, and shares the state directory */
    uint64_t left_ms;           /* when it became HOST_AWAY */
};

struct known_hosts {
    struct known_host at[HOSTS_MAX];
    unsigned count;
    unsigned count_at_stop;     /* how many hosts the imported list stands for, with this one; 0: there was no list */
    uint64_t stopped_wall_ms;   /* when that list was saved; 0 once it is known that the fleet has never stopped */
    uint64_t wait_until_ms;     /* until then the fleet has just started; 0: this node is no member yet */
    uint64_t renews_until_ms;   /* the stop was long, so until then tombstones from files get a new lifetime (merge.c) */
    bool waits;                 /* this node awaits a host, or has spares to offer to a fleet that has just started */
};

struct shortage {
    unsigned hosts, workers;    /* how many own keys now */
    uint64_t hosts_until_ms[HOSTS_MAX + 1];     /* until when each number of hosts is too small */
    unsigned workers_wanted;    /* fewer workers are too few until workers_until_ms */
    uint64_t workers_until_ms;
    uint64_t spares_until_ms;   /* until then some host may have spares */
    bool protects_sets;         /* the fleet is short, or has yet to hand back what it held meanwhile */
};

struct spares {
    bool has_crowded_heir;      /* so this node must save its own set values */
    struct list pages;          /* the imported spares; those that were offered last come last */
    uint64_t until_ms;          /* when they are given up */
    uint64_t due_ms;            /* no offer begins before this time */
    struct offer {              /* of the first page */
        struct list requests;
        uint64_t changes;       /* replication.changes at its start */
        struct page wanted;     /* the channel hashes of the spares that a replica may want later */
        bool has_failed, lacks_room;
    } offer;
};

/* awaited_hosts.c */
/* Update the known hosts for the view's new member list. */
void awaited_hosts_follow(struct replication *);
/* Return whether this address is that of another container of this host. */
bool awaited_hosts_is_container(struct replication *, const struct addr *);
/* Decide whether this node waits, and whether its view does. */
void awaited_hosts_tick(struct replication *);

/* shortage.c */
/* Count the hosts and workers of the view's new member list. */
void shortage_follow(struct replication *);
/* Note that the fleet has just had so many hosts. */
void shortage_expect_hosts(struct replication *, unsigned hosts);
/* Note that a worker saves spares, or has done so. */
void shortage_expect_spares(struct replication *);
bool shortage_lacks_hosts(const struct replication *);
bool shortage_has_spares(const struct replication *);
/* Describe the shortage in `room`, for a SYNC or a file. The result is empty if there is none. */
struct span shortage_encode(const struct replication *, uint8_t room[SHORTAGE_BYTES]);
/* Take over the shortage that another node has described. Bytes that describe none are ignored. */
void shortage_hear(struct replication *, struct span);
/* Tell the store how to evict. */
void shortage_tick(struct replication *);

/* spares.c */
void spares_init(struct replication *);
/* Give up the imported spares. */
void spares_drop(struct replication *);
/* Return whether an imported spare may yet be taken: it has not been offered to the present members, or had no room. */
bool spares_are_pending(const struct replication *);
/* Handle an OFFER. */
void spares_frame(struct replication *, struct asker, const struct message *, struct blob *);
/* Offer the next page, if the view is settled. */
void spares_tick(struct replication *);

#endif
