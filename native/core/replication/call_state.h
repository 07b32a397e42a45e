/* A call: one write at its caller. Only caller.c, delegation_caller.c and held_owners.c include this. */
#ifndef PEERAGE_REPLICATION_CALL_STATE_H
#define PEERAGE_REPLICATION_CALL_STATE_H

#include "core/replication/lanes.h"
#include "core/replication/replication_state.h"

#define REQUEST_BYTES_MAX (8 * (size_t)PAGE_BYTES)      /* unless one value is larger */

enum item_state {
    ITEM_UNSENT,
    ITEM_HELD,                  /* until its owner can get its REPLICATE too */
    ITEM_SENT,
    ITEM_DELEGATED,             /* its owner has stored it, and leaves the other nodes to this call */
    ITEM_WRITTEN,
};

struct call_item {
    struct replica it;          /* with a reference to its blob; once it is delegated, with its version */
    enum item_state state;
    uint64_t request_id;        /* SENT: the request that carries it */
    struct owners_run {         /* DELEGATED */
        uint64_t node_id, id;   /* node_id 0: this node */
    } run;
    bool needs_record;          /* DELEGATED: nobody has made one */
    bool is_told;               /* DELEGATED: it was sent to its backup */
    int64_t existed;            /* of that run's keys, on its first item. It does not count if they are sent anew */
    const struct listed_member *backup;     /* within tell_next: it has yet to get the item */
    struct runner {             /* valid until the members change */
        const struct listed_member *member;     /* NULL: this node */
        bool stands_in, exists;
    } runner;
};

struct write_call {
    struct map_link of_waiter;
    struct list requests, of_due;
    struct waiter *waiter;
    struct write_command command;
    struct lane lane;           /* of an atomic write */
    bool in_tier, skips_tier, joining;
    uint64_t begun_ms, due_ms, copies_dropped;
    uint32_t pause_ms;
    struct {                    /* delegation.h */
        enum { DELEGATION_OFF, DELEGATION_ASKING, DELEGATION_TELLING, DELEGATION_NOTIFYING } state;
        struct list requests;   /* its REPLICATEs */
        struct wal_waiter records;
        uint64_t until_ms, changes;
        bool has_copies, has_held;
        bool may_defer, has_deferred;   /* this node's share waits until the other requests have left */
        struct delegated_atomic {
            struct blob *answer;        /* the owner's, or NULL */
            struct span state;          /* within it, as a replica */
            struct report result;       /* without nodes */
        } atomic;
    } delegation;
    struct report report;
    struct blob *text;          /* holds keys and channels */
    unsigned count, open;
    struct call_item items[];
};

/* A request of the call, whose answer is that of a WRITE. NULL: out of memory. */
struct request_sent *caller_open_request(struct replication *, struct write_call *);
void caller_note_written(struct replication *, struct write_call *, struct call_item *, uint64_t version);
/* End the call, or send what is left. It may be freed afterwards. */
void caller_go_on(struct replication *, struct write_call *);
void caller_send_items(struct replication *, struct write_call *);
/* Send the item's runner all that is unsent for it. */
void caller_send_request(struct replication *, struct write_call *, struct call_item *first);
void caller_due_at(struct replication *, struct write_call *, uint64_t at_ms);

/* held_owners.c: make items HELD, if that spares at least so many owners a second wakeup. False: none is. */
bool held_owners_plan(const struct member_list *, struct write_call *, unsigned owners_min);

#endif
