/* The history of one key as its clients saw it, checked against docs/concepts/guarantees.md.
 *
 * The checker knows nothing of versions or replicas. The key is a regular register (Lamport, "On
 * Interprocess Communication", 1986): whatever a call observes needs a *source*, a write that left
 * this state and that no other write had superseded when the call began. Every write brings a value
 * of its own, and incr adds 1, so a value names its source. A fault weakens "superseded" as far as
 * the promises allow. Two atomic changes must not consume the same source.
 *
 * Each exception to a promise quotes its row or limit in a comment, behind the page's name and a colon. A test looks the
 * quotes up, so none outlives its sentence.
 *
 * The simulator (write_chaos.c) and real processes (scripts/write_faults.py) share this checker.
 */
#ifndef PEERAGE_SIM_HISTORY_H
#define PEERAGE_SIM_HISTORY_H

#include <stdio.h>

#include "core/base/base.h"

#define HISTORY_VALUE_STEP 10000    /* written values are multiples of this; loaded ones are negative */
#define HISTORY_NAME_BYTES 48

/* How far a fault weakens the promises. Each level allows what those before it do. */
enum fault_level {
    LEVEL_CALM,         /* joins and graceful leaves at most */
    LEVEL_LOSS,         /* a node or a host ends: a call may be retried */
    LEVEL_STALL,        /* a get may lag, and writes that are closer than the clock skew may be reordered */
    LEVEL_SPLIT,        /* any call may lag, and once the sides have parted also miss, unless the write was on its side */
};

/* The time from the start of a fault until the repair has had its time. Times that don't apply are 0. */
struct fault_period {
    char name[HISTORY_NAME_BYTES];
    enum fault_level level;
    uint64_t begin_ms, healed_ms, end_ms;
    uint64_t loss_ms;           /* when a node or a host ended without a handoff */
    uint64_t last_loss_ms;      /* when the last one did, if there were several */
    bool is_loss_noted_late;    /* the first loss was at some time between begin_ms and loss_ms */
    uint64_t apart_ms;          /* from then until healed_ms, each side had settled by itself */
    uint64_t patient_until_ms;  /* until then, no living node counts as dead, and no read has waited PEER_LOAD_TIMEOUT */
    uint32_t sides[2];          /* nodes, as bits; all others are the third side */
    uint32_t lost;              /* the nodes that have ended without a handoff; 0: unknown */
    uint32_t lost_side;         /* a side of a partition whose only host was lost before the heal */
    uint32_t may_empty;         /* the smaller sides, if the absence came near the horizon */
    bool must_empty;            /* the absence went well beyond the horizon, so those sides must empty themselves */
    bool has_journal;
    bool has_parted_clocks;     /* the sides were parted by their clocks, so an owner can't tell that an attempt is late */
    bool has_slow_disk;         /* the disk is slow, so a write may be retried although its owner lives */
};

enum op_verb {
    OP_GET, OP_LOAD, OP_SET, OP_DELETE, OP_ADD, OP_INCR, OP_TOUCH,
    OP_MARK,            /* a clear, a tag invalidation or a batch of deletes that concerns the key */
    OP_AGREED,          /* no call: all nodes read this value, so it must stay */
    OP_FORFEIT,         /* no call: no promise covers the value that the key had then */
    OP_VERBS
};

/* What a call has returned: whether there was a value, or for add and incr whether they wrote. */
enum op_result { RESULT_NO, RESULT_YES, RESULT_UNKNOWN };

/* Whether an attempt of an atomic write has succeeded with a result that its caller did not get. Only the simulator knows. */
enum op_attempts { ATTEMPTS_UNKNOWN, ATTEMPTS_AGREE, ATTEMPTS_DIFFER };

struct op {
    enum op_verb verb;
    enum op_result result;
    unsigned node;
    uint64_t begin_ms, end_ms;  /* a load ends when its function begins; a call with an unknown
                                   result when it can have no more effect */
    uint64_t deadline_ms;       /* if its caller has died: the time after which no owner runs it; else 0 */
    /* How far its node's clock was behind when the call began, and after its end. That happens if the wall clock was set
     * back before the node's start, and the node has yet to learn the earlier time. */
    uint64_t lag_ms, end_lag_ms;
    uint64_t undone_ms;         /* when a power loss may have taken it back; or 0 */
    int64_t value;              /* read or written; 0: none */
    int64_t offered;            /* what an add or incr stores if there is no value */
    uint32_t ttl_ms;            /* 0: longer than the run */
    bool by_window;             /* a get or a failed add that has read a neighbour's memory */
    bool is_batch;              /* a set or delete of several keys at once */
    bool confirmed;             /* two nodes have confirmed it, and none was unreached */
    bool has_second;            /* two nodes have confirmed it, even if others were unreached */
    enum op_attempts attempts;
    uint32_t witnesses;         /* the nodes that have confirmed it, as bits; 0: unknown */
    const struct fault_period *period;      /* set by the checker: the fault that the call overlaps */
    /* Set by the checker: how far that fault weakens the promises for the call. */
    enum fault_level level;
    const struct op *consumer;              /* set by the checker: the atomic change that has consumed this write */
};

/* All calls of one key. The first is an OP_AGREED of no value. */
struct history {
    char key[HISTORY_NAME_BYTES];
    bool is_function;           /* the key is that of a cached function's result */
    struct op *ops;
    size_t count, checked;
    struct weakening {          /* from begin_ms until its period ends, a fault has this level for the key */
        enum fault_level level;
        uint64_t begin_ms;
    } *weakenings;
    size_t weakening_count;
};

struct timeline {
    struct fault_period *periods;
    size_t count;
    uint32_t skew_ms;
    uint32_t horizon_ms;        /* 0: longer than the history */
    uint32_t load_timeout_ms;
    uint32_t guests;            /* nodes, as bits */
    bool has_tier;              /* through Redis, the sides of a partition see each other's writes */
};

struct violation {
    const char *what;           /* NULL: none */
    const struct op *op, *witness;      /* valid until the history grows; may be NULL */
};

void history_add(struct history *, const struct op *);
void history_deinit(struct history *);
/* Raise the level of the current fault for this key, from `at_ms` on. */
void history_weaken(struct history *, enum fault_level, uint64_t at_ms);
/* Note that the writes since `since_ms` may be lost from `at_ms` on. */
void history_undo(struct history *, uint64_t since_ms, uint64_t at_ms);
struct fault_period *timeline_add(struct timeline *);
/* Check the calls that were added since the last check, and return the first violation. No call may be under way. */
struct violation history_check(struct history *, const struct timeline *);
/* Return whether the second tier may be the only one to have this value. Call it after history_check. */
bool history_may_rest_on_tier(const struct history *, const struct timeline *, int64_t value);
/* Return whether this value is that of a set which may have reached only the second tier. */
bool history_may_show_late(const struct history *, const struct timeline *, int64_t value);

/* history_text.c */

/* Print the calls and faults that led to the violation. */
void history_explain(const struct history *, const struct timeline *, const struct violation *,
                     FILE *);
/* Check recorded histories, and explain their violations. Returns false if there is one, or a malformed line. */
bool history_check_file(FILE *in, FILE *out);

#endif
