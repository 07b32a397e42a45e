/* The state for handling restarts of whole hosts (see restarts.h), and its functions for the other files of this
 * folder. */
#ifndef PEERAGE_REPLICATION_RESTART_STATE_H
#define PEERAGE_REPLICATION_RESTART_STATE_H

#include "core/replication/partner_state.h"
#include "core/replication/replication.h"
#include "core/replication/run_state.h"

#define HOSTS_MAX 64u           /* The most hosts that are tracked. Further hosts are neither awaited nor counted. */
#define SHORTAGE_BYTES 9u

/* Another host that has had workers. */
struct known_host {
    struct addr addr;
    enum { HOST_AWAITED, HOST_PRESENT, HOST_AWAY } state;
    bool is_named;              /* The PEERS setting has listed this host at some time. */
    /* The address belongs to a container on this machine that shares the state directory. */
    bool is_container;
    bool keeps_snapshot;        /* When the host was last seen, an overstaying worker saved its keys there. */
    uint64_t left_ms;           /* when it became HOST_AWAY */
};

struct known_hosts {
    struct known_host at[HOSTS_MAX];
    unsigned count;
    /* The number of hosts, including this one, in the list that was saved at the last stop. 0 if no list was
     * imported. */
    unsigned count_at_stop;
    uint64_t stopped_wall_ms;   /* when that list was saved; 0 once it is known that the fleet has never stopped */
    /* The end of the startup period in which hosts are awaited, or 0 if this node is no member yet. */
    uint64_t wait_until_ms;
    /* After a long stop, tombstones that are restored before this time get a new lifetime (merge.c). */
    uint64_t renews_until_ms;
    /* This node is waiting for another host to start, or has yet to offer its saved set values (spares) to a fleet
     * that has just started. */
    bool waits;
};

struct shortage {
    unsigned hosts, workers;    /* The numbers of hosts and of workers that own keys now. */
    /* Element n is the time until which a fleet of n hosts counts as short of hosts. */
    uint64_t hosts_until_ms[HOSTS_MAX + 1];
    unsigned workers_wanted;    /* Until workers_until_ms, having fewer workers than this counts as a shortage. */
    uint64_t workers_until_ms;
    uint64_t spares_until_ms;   /* Until this time, some host may have saved set values to offer (spares.c). */
    /* Set values are evicted last. This holds during a shortage, and afterwards until this node has finished its
     * handoff. */
    bool protects_sets;
};

struct spares {
    /* A worker that takes over this node's entries is short of memory, so this node must also save its set values to
     * a file. */
    bool has_crowded_heir;
    /* The pages of spares that were read from files. A page moves to the tail after it has been offered. */
    struct list pages;
    uint64_t until_ms;          /* When the remaining pages are discarded. */
    uint64_t due_ms;            /* no offer begins before this time */
    struct offer {              /* The state of the running offer, which is always for the first of `pages`. */
        struct list requests;
        uint64_t changes;       /* The value of replication.changes when the offer began. */
        struct page wanted;     /* the channel hashes of the spares that a replica may want later */
        bool has_failed, lacks_room;
    } offer;
};

/* awaited_hosts.c */
/* Update the known hosts for the view's new member list. */
void awaited_hosts_follow(struct replication *);
/* Return whether this address is that of another container of this host. */
bool awaited_hosts_is_container(struct replication *, const struct addr *);
/* Update whether this node is waiting for hosts to start (hosts.waits), and whether it or any partner is
 * (view->awaits_hosts). */
void awaited_hosts_tick(struct replication *);

/* shortage.c */
/* Count the hosts and workers of the view's new member list. */
void shortage_follow(struct replication *);
/* Record that the fleet has just had `hosts` hosts. Having fewer counts as a shortage for the next horizon_ms. */
void shortage_expect_hosts(struct replication *, unsigned hosts);
/* Record that some worker saves spares, or has saved them, so that they are expected for the next horizon_ms. */
void shortage_expect_spares(struct replication *);
bool shortage_lacks_hosts(const struct replication *);
bool shortage_has_spares(const struct replication *);
/* Describe the shortage in `room`, for a SYNC or a file. The result is empty if there is none. */
struct span shortage_encode(const struct replication *, uint8_t room[SHORTAGE_BYTES]);
/* Merge another node's output of shortage_encode into this node's state. Empty or truncated input is ignored. */
void shortage_hear(struct replication *, struct span);
/* Update the store's eviction policy: set values are evicted last while the fleet is short of hosts or workers. */
void shortage_tick(struct replication *);

/* spares.c */
void spares_init(struct replication *);
/* Give up the imported spares. */
void spares_drop(struct replication *);
/* Return whether a replica may still accept one of the imported spares: either it has not been offered to the
 * current members, or a replica had no room for it. */
bool spares_are_pending(const struct replication *);
/* Handle an OFFER. */
void spares_frame(struct replication *, struct asker, const struct message *, struct blob *);
/* Offer the next page, if the view is settled. */
void spares_tick(struct replication *);

#endif
