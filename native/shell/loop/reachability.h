/* Reachability: finds the members that gossip calls alive, but that requests don't reach.
 *
 * Gossip uses small UDP datagrams, and requests use TCP. If a firewall drops only TCP, or a wrong MTU only large
 * packets, the fleet is split although each node lists all members.
 *
 * Failed requests alone can't show that. On an overloaded host they time out too, and with a wrong MTU the small ones
 * succeed. So a failed request only starts *trials* of its member. A trial opens a new connection, and asks for the
 * member's statistics. Its request and its answer both need several packets. The thread that answers gossip also answers
 * the trial, and has seconds for it. So a member that is too slow for a trial is suspected as well.
 *
 *                a request fails             trials fail for 10 s, and gossip does not suspect the member
 *     reached  ------------------> on trial ------------------------------------------------------------> unreachable
 *        ^                            |                                                                        |
 *        '----------------------------'------------------- a trial succeeds -----------------------------------'
 *
 * The step at which the last trial failed gives the likely cause. The verdict is only reported: it changes neither the
 * routing nor membership. It lies in the member's `health`, and so disappears with the member.
 *
 * Only the loop thread calls these functions. They take the node's lock.
 */
#ifndef PEERAGE_SHELL_LOOP_REACHABILITY_H
#define PEERAGE_SHELL_LOOP_REACHABILITY_H

#include "core/ownership/reach.h"
#include "shell/client/connection.h"

#define TRIALS_MAX 16u      /* at the same time; further members take turns */

struct loop;

struct trial {
    struct request request;
    struct loop *loop;      /* NULL: this slot is free */
    struct addr addr;
    uint64_t node_id, began_ms, due_ms;
    enum reach_fault stuck_at;      /* what a timeout would mean, as of the last sweep */
};

/* All zero at first. Trials end with the loop's connections. */
struct reachability {
    struct trial trials[TRIALS_MAX];
    unsigned next_member;   /* the index at which the next sweep begins */
};

/* Note that a request of the loop thread has failed. Those of callers show in the member's `health`. */
void reachability_note_failure(struct loop *, const struct addr *, uint64_t node_id);
/* End the trials that are overdue, and start those that are needed. Call it about once a second. */
void reachability_sweep(struct loop *, uint64_t now_ms);

#endif
