/* A *gate* is what this node knows of one throttle: its queues, its slots and its memo. It is found by name.
 *
 * Shielded HTTP clients make a throttle for each model and each user, and a visitor may cause any number of those. So
 * those throttles take no room that a declared throttle needs: they leave the statistics first, saved last, and
 * forgotten beyond gate_kind_room. A marker in the name gives the kind, since only the name reaches all nodes and
 * outlasts them. python/peerage/_node/throttle_names.py writes those markers.
 */
#ifndef PEERAGE_THROTTLE_GATES_H
#define PEERAGE_THROTTLE_GATES_H

#include "core/throttle/throttle_state.h"

/* A sum of rate turns and quota units, with the limits of the last callers that used them. */
struct gate_charges {
    struct throttle_charge charge;
    struct throttle_limits limits;
};

struct throttle_gate {
    struct map_link of_name;
    struct list of_changed, of_queued, of_shown;    /* links into those lists of struct throttles, or unlinked */
    struct list of_retired, of_resting, of_deposit;
    struct list of_shard;       /* links the gate into its shard while it has a pause or a resume (shards.c) */
    uint64_t filed_version;     /* the version of the latest pause or resume, as the shard has it */
    struct list lanes;
    struct alarm alarm;
    struct throttle_memo memo;
    struct throttle_counts counts;
    struct gate_orders {        /* pauses and resumes that came during the roll call; its end reapplies them */
        bool resumes;
        int64_t pause_until_ms;
    } orders;
    struct gate_copies {        /* what all members have heard of the buckets (copies.c) */
        int64_t rate_full_ms;
        int64_t quota_full_ms;
        /* The earliest `quota_full_ms` since that copy, because a single member may have heard of a refund. */
        int64_t quota_earliest_ms;
    } copied;
    struct gate_share {         /* what this node has used without the decider (shares.c) */
        bool is_taken;
        uint32_t processes;     /* the number of processes among which the quota is divided */
        struct throttle_rate rate;
        struct throttle_quota quota;    /* until `is_taken`: what other nodes have used beyond this node's copy */
        struct gate_charges untold;
        struct gate_adopted {   /* what other nodes have deposited (deposit.h) */
            int64_t units;
            struct throttle_quota quota;        /* the guests' shares together, for their refill */
        } adopted;
    } share;
    struct gate_charges aside;  /* charges that are held back until the roll call ends (charges.c) */
    uint32_t tickets;           /* how many tickets point to this gate */
    uint32_t slots;             /* how many of those tickets are GRANTED or RUNNING */
    uint64_t refundable;        /* the sum of the costs of the tickets that `slots` counts */
    enum gate_kind kind;
    bool is_paused, is_open;    /* as last reported in the log and the statistics */
    bool is_covered;            /* the gate counts in the statistic `covered` (widening.h) */
    bool was_used_at_close;     /* if set, later callers are refused, or they would add a share to the others' use */
    uint8_t name_bytes;
    uint8_t name[];
};

/* A queue of a gate's waiters that have equal limits, the oldest first. So nobody waits behind a stricter limit. */
struct throttle_lane {
    struct list of_gate;
    struct list tickets;
    struct list *last_added;    /* the search for a ticket's place begins here */
    struct throttle_limits limits;
    uint32_t count;
};

static inline struct span gate_name(const struct throttle_gate *g) { return span_of(g->name, g->name_bytes); }

static inline bool gate_is_paused_under(const struct throttle_gate *g, struct span prefix, int64_t now_ms)
{
    return now_ms < g->memo.pause.until_ms && prefix.bytes <= g->name_bytes && span_equal(span_of(g->name, prefix.bytes), prefix);
}

static inline struct throttle_record gate_memo_record(const struct throttle_gate *g)
{
    return (struct throttle_record){.kind = THROTTLE_MEMO, .name = gate_name(g), .memo = g->memo};
}

/* Return how many gates of a kind may be kept only for the sake of their memos. */
static inline uint32_t gate_kind_room(enum gate_kind kind)
{
    static const uint32_t room[] = {[GATE_DECLARED] = THROTTLE_NAMES_MAX, [GATE_OF_MODEL] = 4096, [GATE_OF_USER] = 16384};

    return room[kind];
}

/* Find or make the gate of a name, and mark it as changed. Returns NULL if there is no room. */
struct throttle_gate *gates_open(struct throttles *, struct span name);
void gates_mark_changed(struct throttles *, struct throttle_gate *);
/* Mark a gate as recently used, so that it keeps its statistics. */
void gates_show(struct throttles *, struct throttle_gate *);
/* Return whether gates_show could show this gate without hiding one that has the same priority. */
bool gates_have_place_for(const struct throttles *, const struct throttle_gate *);
/* Note whether a gate is kept only for its memo. Beyond gate_kind_room, the oldest such memo is erased. */
void gates_note_resting(struct throttles *, struct throttle_gate *, bool is_resting);
/* Retire or free an idle gate. Only settling.c calls this. */
void gates_forget(struct throttles *, struct throttle_gate *);

#endif
