/* A whole node without its sockets: membership, cache, replication, counters and throttles together.
 *
 * Functions marked *loop* belong to the loop thread and take no lock: they use membership. Call all
 * others under the node's lock. The simulator calls both from one thread.
 *
 *   loop:  swim_tick, swim_receive ... -> struct swim_out; if the members changed,
 *          node_member_list() -> under the lock node_set_members(), which also reads membership
 *   lock:  node_frame, node_reply, node_closed, node_tick ... -> struct effects
 */
#ifndef PEERAGE_NODE_NODE_H
#define PEERAGE_NODE_NODE_H

#include "core/cache/cache.h"
#include "core/cache/effects.h"
#include "core/membership/swim.h"
#include "core/ownership/owners.h"
#include "core/replication/replication.h"
#include "core/throttle/throttles.h"

struct node_config {
    struct swim_config swim;
    struct cache_config cache;
    bool peers;                     /* false: the layer is off, there is no membership */
    uint64_t seed;                  /* for call, load and delete ids */
    uint64_t node_id;               /* swim's; 0: make one from `seed`, without membership */
    uint64_t wall_ms;               /* the wall clock now, for versions */
    uint32_t horizon_ms;            /* 0: HORIZON_MS */
    unsigned broken_rules;          /* enum replication_rule, for the simulator */
};

struct node;

/* Copies everything, except for what swim_config says is borrowed. ERR_NOMEM. */
int node_new(struct node **out, const struct node_config *, uint64_t now_ms);
void node_free(struct node *);

struct swim *node_swim(struct node *);      /* loop; NULL: no membership */
struct cache *node_cache(struct node *);
struct replication *node_replication(struct node *);
struct throttles *node_throttles(struct node *);

/* Loop. */

/* Begin membership, which needs a port, and so comes later than node_new. Call it again to begin
 * under another address. ERR_NOMEM: nothing changed. */
int node_join(struct node *, const struct swim_config *, uint64_t now_ms);
/* End membership: this node has left, or lost its address. Then call node_set_members with NULL. */
void node_end_membership(struct node *);

/* The live members now. NULL: out of memory, try again later. */
struct member_list *node_member_list(struct node *);

/* SWIM_PULL: make the request, an EFFECT_CALL. */
void node_pull(struct node *, const struct swim_effect *, struct span payload, struct effects *);
/* Is this call such a request? Then node_page takes its frames, and not node_reply. */
bool node_call_is_pull(uint64_t call_id);
void node_page(struct node *, const struct message *, struct blob *value,
               uint64_t now_ms, uint64_t wall_ms, struct swim_out *);
/* Answer a TABLE request with its pages. */
void node_table(struct node *, uint64_t conn_id, const struct message *, struct blob *value,
                uint64_t now_ms, struct effects *);

/* Lock. */

/* Takes the list. Changes under way are sent to new members too. */
void node_set_members(struct node *, struct member_list *, uint64_t now_ms, struct effects *);

/* SWIM_NEWS_SUSPECTS: only whom this node suspects has changed. */
void node_mark_suspects(struct node *);

/* Apply all that the neighbours have posted (cache/posts.h). Call this first in each step, if posts_are_due. */
void node_read_posts(struct node *, uint64_t now_ms, struct effects *);
/* Stop counting as told by posts until the end of this step, and then apply them all. */
void node_withdraw_accord(struct node *, uint64_t now_ms, struct effects *);

/* A verified frame from a connection, with its whole value (borrowed, may be NULL). Not HELLO or
 * WELCOME, not TABLE (node_table) or COUNTER (node_counter_frame). Unknown kinds are answered
 * UNSUPPORTED. */
void node_frame(struct node *, uint64_t conn_id, const struct message *, struct blob *value,
                uint64_t now_ms, struct effects *);
/* A frame in answer to an EFFECT_CALL. NULL message: no connection, closed, or timed out. A call
 * ends with its first frame without MESSAGE_MORE, or with NULL. */
void node_reply(struct node *, uint64_t call_id, const struct message *, struct blob *value,
                uint64_t now_ms, struct effects *);
void node_closed(struct node *, uint64_t conn_id, uint64_t now_ms, struct effects *);

/* A waiter of replication_write, node_counter_take or throttles_await gives up. */
void node_change_leave(struct node *, struct waiter *, uint64_t now_ms, struct effects *);

/* Statistics. Workers share a web port, so a scrape or a look at the dashboard meets any of them.
 * That worker asks the others and answers for all. A round belongs to the thread that waits for
 * it. */

#define STATS_COUNTERS "counters"   /* all that peerage_stats() gives */
#define STATS_ENTRY "entry"         /* about the entry of the key in `argument` */
#define STATS_NODES_MAX 127u

struct stats_reply {
    struct addr addr;
    uint64_t call_id;               /* 0: the call has ended */
    struct blob *value;             /* a reference; NULL: no answer */
};

struct stats_round {
    struct list of;
    unsigned count, waiting;        /* nodes asked, and calls that still run */
    bool has_value;                 /* one of the replies has a value */
    struct stats_reply replies[STATS_NODES_MAX];
};

struct stats_question {
    struct span what;               /* STATS_..., or a question that the application answers */
    struct blob *argument;          /* borrowed, may be NULL */
    bool everywhere;                /* also nodes of other hosts */
    bool one_is_enough;             /* the asker waits only for the first value */
    const struct addr *only;        /* just this one; NULL: all */
};

/* Ask every other live node that is no observer. Each call ends within timeout_ms. */
void node_stats_ask(struct node *, const struct stats_question *, struct stats_round *,
                    struct effects *);
/* The round is over. Its values belong to the caller. */
void node_stats_end(struct stats_round *);

/* Time. */

/* Do what is due by now: deadlines of flights, calls and deletes, and the rounds of counters. Call
 * it again at node_due_ms, which any function under the lock may set to an earlier time. */
void node_tick(struct node *, uint64_t now_ms, uint64_t wall_ms, struct effects *);
uint64_t node_due_ms(const struct node *);

#endif
