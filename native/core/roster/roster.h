/* The roster: processes that share a state directory and a boot are one host, whatever their addresses.
 *
 * Membership can't tell a dead worker from one in a container that it does not reach. A process that took living
 * workers for dead would recover their journal, and spend their one-time codes a second time. So each node keeps a
 * *card* (an endpoint file) in the directory, which is valid while its process holds a lock on it. Cards are the seeds
 * by which containers find each other. If containers don't find each other, the cards decide who may use the directory:
 *
 *                  no rivals, at two looks
 *     PENDING <-------------------------------> GRANTED
 *      |   ^              rivals
 *      v   | no rivals
 *      APART     after ROSTER_GRACE_MS
 *
 * Nodes with the same network and settings are *siblings*. They always reach each other, so a silent one has only
 * stalled, which the journal survives. A node's *side* (partition) is its members, their siblings and its own siblings.
 * The other cards that serve are *strangers*. Guests' cards count only for guests, and only while no worker serves.
 *
 *   1. If nobody on a node's side serves, all strangers are its rivals. The node writes CARD_SERVING before its second
 *      look at the cards, so of two nodes that start together, at least one sees the other.
 *   2. If both sides serve, a partition has split them. The side with the oldest card goes on. The other yields once a
 *      stranger has written CARD_CONTESTING, so a paused container never stops a running one.
 *   3. A node gets no access while a member is still apart, because that member would answer it with misses.
 *
 * Nobody waits for a lock, and an idle fleet writes no card. Call these functions under the node's lock.
 */
#ifndef PEERAGE_ROSTER_ROSTER_H
#define PEERAGE_ROSTER_ROSTER_H

#include "core/journal/journal.h"

/* How long a node waits for its rivals to join it before it is APART. Discovery may take DISCOVERING_MS of that. */
#define ROSTER_GRACE_MS 1900u

/* What a card says about its node's use of the directory. */
enum card_state {
    CARD_WAITING,
    CARD_SERVING,
    CARD_CONTESTING,                /* the node serves, and has seen strangers */
    CARD_APART,
};

/* What one node tells the others that share its directory. */
struct card {
    uint64_t node_id;
    uint64_t place;                 /* a digest of the node's network and settings, which is equal for siblings */
    uint64_t since_ms;
    uint64_t ahead_ms;              /* how far the node's versions lead now_ms; the wall clock may have been set back */
    struct addr addr;               /* the node's address; the port is 0 until the node has started */
    enum card_state state;
    bool is_guest;
};

/* Return whether the card's node uses the directory, or is about to. */
static inline bool card_serves(const struct card *c) { return c->state == CARD_SERVING || c->state == CARD_CONTESTING; }

/* One node's view of the cards in its directory. */
struct roster {
    struct node *node;
    struct journal *journal;        /* the node's journal, or NULL; the caller sets it */
    struct card own;
    struct card *cards;             /* the cards of the other living nodes, at the last look */
    unsigned count;
    uint64_t pending_ms, apart_ms;  /* when the node's access became PENDING, and when it became APART */
};

/* Set up the roster of a node, whose access to the directory is pending from now on. */
void roster_init(struct roster *, struct node *, const struct card *own);
void roster_deinit(struct roster *);

/* Decide the node's access from the other nodes' cards, and take ownership of `cards`. The cards must have been read
 * after `own` was written, and the caller writes `own` again if it has changed. Returns when to look again. */
uint64_t roster_look(struct roster *, struct card *cards, unsigned count, uint64_t now_ms);
/* Tell the roster of the member list that the node is about to get, which may be NULL. Call roster_look soon
 * afterwards. */
void roster_members(struct roster *, const struct member_list *next, uint64_t now_ms);

/* Return whether the card belongs to another side than this node's. */
bool roster_is_foreign(const struct roster *, const struct member_list *, const struct card *);

#endif
