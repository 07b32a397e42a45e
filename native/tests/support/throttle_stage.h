/* A few nodes' throttles for tests that tell one story. Messages take no time, unless a node stalls or is cut off.
 *
 * Node 0 decides at first. Each node has its own boot time, and its wall clock is 5 s behind that of the node before.
 */
#ifndef PEERAGE_TESTS_SUPPORT_THROTTLE_STAGE_H
#define PEERAGE_TESTS_SUPPORT_THROTTLE_STAGE_H

#include "core/throttle/throttles.h"

#define STAGE_NODES 8u
#define STAGE_TIMEOUT_MS 250u

struct stage_node {
    struct throttles *core;     /* NULL: it has crashed */
    struct member_list *list;
    uint64_t due_ms;
    bool is_stalled;            /* it does not run, and its messages wait for it */
    bool is_cut_off;            /* no message passes */
    bool is_walled;             /* it takes no calls, but can make them */
    bool is_former_release;     /* in the next member lists */
};

extern struct stage_node stage[STAGE_NODES];

void stage_open(unsigned workers, unsigned guests);
/* Give back all tickets, and free the nodes. It is a teardown function of cmocka. */
int stage_close(void **unused);
void stage_pass(unsigned ms);
/* Tell all nodes that this one decides now. */
void stage_elect(unsigned node);
/* End a node that has no tickets, and elect another one. */
void stage_crash(unsigned node, unsigned successor);
/* Save a node's memos, and close it, as a worker's shutdown does. */
void stage_shut_down(unsigned node);
/* Start one more guest, and tell the nodes that run. Returns its number. */
unsigned stage_add_guest(unsigned decider);
/* Let the nodes of this bit mask know only each other, with a decider of their own. `stage_elect` heals that. */
void stage_split(unsigned mask, unsigned decider);
uint64_t stage_clock(unsigned node);

/* Callers of the name "origin", unless the request has another. The burst is 1 unless it is given. */

struct stage_caller {
    unsigned node;
    struct throttle_ticket *ticket;     /* NULL: it has left */
    struct waiter waiter;
    struct throttle_verdict verdict;
    bool is_stuck;              /* it does not claim its ticket */
};

/* Join the queue. The caller claims its ticket whenever it is woken. */
struct stage_caller *stage_enter(unsigned node, struct throttle_request);
/* Enter, and let time pass until there is a verdict. */
struct stage_caller *stage_await(unsigned node, struct throttle_request);
void stage_exit(struct stage_caller *, enum throttle_outcome);
/* Run a whole block, and return its verdict. */
enum throttle_answer stage_run(unsigned node, struct throttle_request, enum throttle_outcome);
/* Run a whole block without limits by `throttles_pass`, and return whether that has let it in. */
bool stage_run_freely(unsigned node, const char *name);
/* Run blocks until one is refused, and return how many have run. */
unsigned stage_use_up(unsigned node, struct throttle_request);
/* Pause "origin", or resume it. The call has returned once the waiter is in no list. */
struct waiter *stage_pause(unsigned node, int64_t pause_ms);

#endif
