/* The throttles of a few nodes, on a network that delays, reorders and loses messages.
 *
 * Gossip is modelled: each node hears of each change of a member after a delay of its own, so their lists disagree
 * meanwhile. Each node has its own boot time and wall clock.
 */
#ifndef PEERAGE_SIM_THROTTLE_NET_H
#define PEERAGE_SIM_THROTTLE_NET_H

#include "core/base/random.h"
#include "core/throttle/throttles.h"

#define THROTTLE_NET_NODES 8u
#define THROTTLE_NET_LATENCY_MS 10u     /* at most, one way */
#define THROTTLE_NET_GOSSIP_MS 150u     /* at most */
#define THROTTLE_NET_TIMEOUT_MS 250u

struct throttle_node {
    struct throttles *core;             /* NULL: no node runs at this address */
    struct listed_member member;        /* the truth */
    struct listed_member known[THROTTLE_NET_NODES];
    uint64_t hears_ms[THROTTLE_NET_NODES];      /* when `known` gets the truth; 0: it has it */
    struct member_list *list;
    uint64_t boot_ms, due_ms;
    bool is_stalled;                    /* its messages and timers wait for it */
    bool is_declared_dead;              /* by the others, once they hear of it */
    bool takes_no_calls;                /* but it gets the answers to its own */
};

struct throttle_net {
    struct prng prng;
    uint64_t now_ms;
    unsigned broken_rules;
    unsigned loss_percent;      /* two nodes lose at most one message a second, so that none seems unreachable */
    unsigned cut_off;           /* a bit for each node on the other side of a partition */
    uint64_t disturbed_ms;      /* the last lost message, or change of a member */
    uint64_t lost_ms[THROTTLE_NET_NODES][THROTTLE_NET_NODES];
    uint64_t calls, lost;
    struct list packets;
    struct effects effects;     /* for calls of a core, each followed by throttle_net_carry */
    struct throttle_node nodes[THROTTLE_NET_NODES];
};

static inline uint64_t throttle_net_clock(const struct throttle_net *net, const struct throttle_node *node)
{
    return net->now_ms + node->boot_ms;
}

void throttle_net_init(struct throttle_net *, uint64_t seed, unsigned broken_rules);
void throttle_net_deinit(struct throttle_net *);
/* Start a node as a joining member. */
void throttle_net_start(struct throttle_net *, struct throttle_node *, bool is_guest);
/* End a node at once, and drop its effects. It must have no tickets. */
void throttle_net_stop(struct throttle_net *, struct throttle_node *);
/* Let all hear of the node's `member`. Across a partition they hear that it is dead. */
void throttle_net_gossip(struct throttle_net *, struct throttle_node *);
/* Carry out the node's effects. A completed waiter is left in no list. */
void throttle_net_carry(struct throttle_net *, struct throttle_node *);
/* Lose the node's requests that have not arrived yet, as if it had never sent them. It must end now. */
void throttle_net_tear(struct throttle_net *, const struct throttle_node *);
/* Return whether a call of the node has yet to end. */
bool throttle_net_is_calling(const struct throttle_net *, const struct throttle_node *);
/* Let one millisecond pass. */
void throttle_net_step(struct throttle_net *);

#endif
