/* The exchange of counts between the members (core/counters does the counting).
 *
 * It goes in rounds. In each round, a node sends each live member that is no observer what has
 * changed since that member last acknowledged: one page a call, one call a member at a time. There
 * is a round once a second, and 100 ms after something was counted, because the others may let too
 * many requests through until they hear of it. With more than ten members it is 10 ms for each, so
 * that a node makes at most a hundred calls a second.
 *
 * The first candidate tells a member that started after itself all counts, those of dead nodes among
 * them. Its successor does the same for members that joined in the last five seconds. All other
 * nodes tell a new member only what they counted themselves.
 *
 * If there is a second tier, it keeps the exact sums. Each node counts its own adds here as well
 * and tells the others, so a limit also holds when the tier is away, or comes back empty. A node
 * never knows more than was counted. So it refuses a request that it knows to be above the limit
 * without asking the tier.
 *
 * Call these functions under the node's lock.
 */
#ifndef PEERAGE_NODE_COUNTER_EXCHANGE_H
#define PEERAGE_NODE_COUNTER_EXCHANGE_H

#include "core/cache/effects.h"
#include "core/cache/flight.h"
#include "core/counters/counters.h"

struct node;

/* As counter_add and counter_total, from what this node knows. */
int node_counter_add(struct node *, const struct counter_name *, uint64_t amount, uint64_t limit,
                     uint64_t wall_ms, uint64_t *total, bool *added);
uint64_t node_counter_total(struct node *, const struct counter_name *, uint64_t wall_ms);

/* The same, decided by the second tier. COUNTER_DECIDED: *total and *added are set. COUNTER_WAITS:
 * the caller's `waiter` completes through effects.completed, with OUTCOME_VALUE and a blob for
 * node_update_result. After timeout_ms, this node decides. The waiter may leave by
 * node_change_leave. `amount` 0 asks for the sum. Errors as of counter_add. */
enum { COUNTER_DECIDED, COUNTER_WAITS };
int node_counter_take(struct node *, const struct counter_name *, uint64_t amount, uint64_t limit,
                      struct waiter *, uint64_t now_ms, uint64_t wall_ms, uint64_t *total,
                      bool *added, struct effects *);
/* Add here, and in the tier without waiting for it. */
int node_counter_add_behind(struct node *, const struct counter_name *, uint64_t amount,
                            uint64_t wall_ms, uint64_t *total, bool *added, struct effects *);
/* The tier's answer to an EFFECT_TIER_COUNTER. `answered` false: it gave none, and `sum` is 0. */
void node_counter_tier_answer(struct node *, uint64_t call_id, bool answered, uint64_t sum,
                              bool added, uint64_t wall_ms, struct effects *);

/* A COUNTER frame from a connection, instead of node_frame. */
void node_counter_frame(struct node *, uint64_t conn_id, const struct message *, struct blob *value,
                        uint64_t wall_ms, struct effects *);
/* Is this a call of a round? Then its answer comes here instead of to node_reply. */
bool node_call_is_counter(uint64_t call_id);
void node_counter_reply(struct node *, uint64_t call_id, const struct message *, struct blob *value,
                        uint64_t now_ms, uint64_t wall_ms);

/* Begin the next round at once. A node calls this when it is about to stop. */
void node_counter_hurry(struct node *);
/* Return whether counts are still unsent, or a member's acknowledgement is still awaited. */
bool node_counter_is_telling(const struct node *);

struct counter_table *node_counter_table(struct node *);    /* for snapshots */

struct node_counter_stats {
    struct counter_stats counter;
    uint64_t rounds, pages_sent, pages_lost, pages_taken, pages_malformed;
};
void node_counter_stats(const struct node *, struct node_counter_stats *out);

#endif
