/* Shared by the files of this folder, and included by them alone. */
#ifndef PEERAGE_CACHE_CACHE_STATE_H
#define PEERAGE_CACHE_CACHE_STATE_H

#include "core/base/limits.h"
#include "core/cache/cache.h"

/* Ids of calls to other nodes. A question to a former owner has its flight's id. */
#define CALL_PUSH (UINT64_C(1) << 62)
#define CALL_MARKS (CALL_PUSH | 1)
#define CALL_OFFER (UINT64_C(3) << 61)  /* and the place in handoff.at */
#define CALL_PING (UINT64_C(1) << 61)   /* and the id of the permit's flight */

struct loader {
    struct list link;
    bool async;
    uint32_t early_ms;          /* 0: no early refresh */
    size_t bytes;
    uint8_t name[];
};

struct cache {
    struct cache_config config;
    struct rendezvous rendezvous;
    struct store *store;
    struct flights *flights;
    struct tombstones *deletes;
    unsigned clears;                /* how often it lost everything (cache_drop_all) */
    uint64_t channels_until_ms;     /* no delete of a whole channel is remembered longer */
    struct member_list *member_list;        /* NULL: the layer is off */
    uint64_t marks_ms;              /* ask another node for its marks then (deletes.c) */
    uint64_t lacks_mark_id;         /* a mark that came with a value, but not by itself */
    unsigned marks_from;            /* the member that was asked last */
    struct map early;               /* struct early by its key (early_refresh.c) */
    struct map bundled;             /* struct bundled (deletes.c) */
    struct handoff *handoff;        /* NULL: the members have not changed yet (handoff.c) */
    struct wanted {
        uint64_t key_hash, at_ms;
    } wanted[256];                  /* entries that this node was offered and lacks (handoff.c) */
    bool tier;                      /* there is a second tier */
    struct list queue_sync, queue_async;        /* flights QUEUED, oldest first */
    struct load_wait {
        uint64_t load, for_load;    /* keys' hashes */
        bool told;                  /* by another node */
    } waits[1024];                  /* the wait-for graph; if it is full, edges are missing
                                       (deadlocks.c) */
    unsigned wait_count;
    uint64_t waits_ms;              /* when it was drawn */
    struct map remote;              /* remote waiters by connection */
    struct list discovering;        /* local waiters until this node has found others */
    struct list loaders;
    bool load_loop;
    struct cache_stats stats;
};

/* Can a frame hold the value, whatever else its head holds? NULL: memory ran out where it came
 * from. */
static inline bool travels(const struct blob *b)
{
    return !b || b->bytes <= FRAME_BYTES_MAX - HEAD_BYTES_MAX;
}

/* cache.c */
void fill_hit(struct cache *, const struct store_hit *, struct span key, struct span channel,
              uint64_t now_ms, struct answer *);
void join(struct cache *, struct flight *, struct waiter *, uint64_t now_ms, struct effects *);
void due_by(struct cache *, uint64_t at_ms);
bool is_fresh(const struct message *ask);       /* a refresh */
/* The flight that a question joins, or NULL; asks_too: also one that asks another node. */
struct flight *to_join(struct cache *, const struct message *ask, bool asks_too);
bool is_loading(const struct flight *);         /* false: it asks others first */
bool nobody_can_load(const struct cache *, const struct message *ask, const struct flight *);
void load_at_once(struct cache *, struct flight *, uint64_t now_ms, struct effects *);
/* flights_add, and the last delete of the key. */
struct flight *begin_flight(struct cache *, enum flight_role, const struct message *ask,
                            uint64_t now_ms);
void stop_if_deserted(struct cache *, struct flight *, struct effects *);

/* results.c */
void complete(struct cache *, struct waiter *, const struct answer *, uint64_t now_ms,
              struct effects *);
/* flight_end, and the second tier hears of it. */
void end_flight(struct cache *, struct flight *, struct effects *);
/* Everyone who waits gets this answer, and the flight ends. */
void end_with(struct cache *, struct flight *, const struct answer *, uint64_t now_ms,
              struct effects *);
/* May this node keep the key, and answer from its store? Without copies, only owner and backup may. */
bool may_keep(struct cache *, struct span key, uint64_t channel_hash);
int put_entry(struct cache *, struct store_item *, uint64_t now_ms);    /* sets is_copy */
/* A value comes from another node, which stored it at stored_ms, after the delete of this id. Learn
 * of that delete. False: this node knows a later one, so the value is too old to be stored. */
bool learn_delete(struct cache *, struct span key, uint64_t channel_hash, uint64_t delete_id,
                  uint64_t stored_ms, uint64_t now_ms);
/* The entry that `item` makes when its ttl counts from since_ms on. */
struct store_item store_item_of(const struct loaded *item, struct span key, uint64_t channel_hash,
                                uint64_t since_ms);
void finish_flight(struct cache *, struct flight *, const struct loaded *items, unsigned count,
                   uint64_t delete_id, enum tier, uint64_t since_ms, uint64_t now_ms,
                   struct effects *);
void lose_flight(struct cache *, struct flight *, uint64_t now_ms, struct effects *);
bool fail_flight(struct cache *, struct flight *, struct blob *error, uint32_t negative_ttl_ms,
                 uint64_t now_ms, struct effects *);

/* deletes.c */
#define CHANNEL_NAME_BYTES 9u
/* The name under which the deletes of a whole channel are remembered. */
struct span channel_name(uint64_t channel_hash, uint8_t name[CHANNEL_NAME_BYTES]);
/* How long a delete is remembered: every load that began before it has ended by then. */
static inline uint64_t deletes_remembered_ms(const struct cache *s)
{
    return (uint64_t)s->config.load_timeout_ms + 2 * s->config.timeout_ms;
}
/* The last deletes of the key and of its channel. */
void delete_ids_of(struct cache *, struct span key, struct span channel, uint64_t now_ms,
                   uint64_t out[2]);
/* The later one, where only the channel's hash is known. */
uint64_t delete_id_by(struct cache *, struct span key, uint64_t channel_hash, uint64_t now_ms);
/* When the last one was applied here, 0: none. */
uint64_t deleted_ms(struct cache *, struct span key, uint64_t channel_hash, uint64_t now_ms);
/* False: there is no room, so don't store the further entries. */
bool bundled_add(struct cache *, uint64_t channel_hash, uint64_t until_ms, uint64_t now_ms);
bool bundled_has(const struct cache *, uint64_t channel_hash, uint64_t now_ms);
void bundled_free(struct cache *);
/* Marks may have missed this node: ask for all of them. */
void marks_begin(struct cache *, uint64_t now_ms);
void marks_tick(struct cache *, uint64_t now_ms, struct effects *);
/* An entry has come whose load knew this mark, and this node does not. */
void lacks_mark(struct cache *, uint64_t mark_id, uint64_t now_ms);
/* Another node asks for the marks, or has sent its own. */
void tell_marks(struct cache *, uint64_t conn_id, const struct message *, struct effects *);
void marks_told(struct cache *, const struct message *, struct blob *, uint64_t now_ms);

/* peer_questions.c */
void answer_kind(uint64_t conn_id, uint64_t request_id, uint8_t kind, struct effects *);
/* Several frames, if the load brought further entries. */
void answer_remote(const struct answer *, uint64_t conn_id, uint64_t request_id, uint64_t now_ms,
                   struct effects *);
void forget_remote(struct cache *, struct waiter *);

/* loads.c */
void begin_owned(struct cache *, struct flight *, bool owner_silent, uint64_t now_ms,
                 struct effects *);
void begin_load(struct cache *, struct flight *, uint64_t now_ms, struct effects *);
void choose_loader(struct cache *, struct flight *, uint64_t now_ms, struct effects *);
/* The next caller who waits runs its function. False: nobody has one. */
bool pass_on(struct cache *, struct flight *, uint64_t now_ms, struct effects *);
void run_here(struct cache *, struct flight *, void *client, bool stay, uint64_t now_ms,
              struct effects *);
void load_by_waiter(struct cache *, struct flight *, struct waiter *local, uint64_t now_ms,
                    struct effects *);
/* Load the key in the background, if its loader is registered here. */
void refresh_behind(struct cache *, const struct message *ask, uint64_t now_ms, struct effects *);
const struct loader *loader_find(const struct cache *, struct span name);
uint32_t loader_early_ms(const struct cache *, struct span name);   /* 0: no early refresh */
uint32_t load_timeout_of(const struct cache *, const struct flight *);
/* A function runs for this flight: answer those who skip loads. */
void cache_load_seen(struct cache *, struct flight *, uint64_t now_ms, struct effects *);
/* Tell the remote waiters ACCEPTED or WORKING. True: do so again later. */
bool accept_all(struct cache *, struct flight *, uint8_t kind, uint64_t now_ms, struct effects *);

/* permits.c */
void permit(struct cache *, struct flight *, struct waiter *remote, uint64_t now_ms,
            struct effects *);
/* The holder sends LOADED, RAISED or RETURNED. */
void permit_frame(struct cache *, struct waiter *holder, const struct message *, struct blob *,
                  uint64_t now_ms, struct effects *);
/* False: the holder is gone. */
bool ping_holder(struct cache *, struct flight *, uint64_t now_ms, struct effects *);
/* NULL: the holder has not answered. */
void pinged(struct cache *, uint64_t flight_id, const struct message *, uint64_t now_ms,
            struct effects *);

/* deadlocks.c */
/* Does the load of this key ask the question, itself or through others? */
bool recursive(const struct cache *, const struct message *ask);
/* Set m->waits: the loads for which the load of the key waits. */
void tell_waits(struct cache *, struct span key, uint64_t now_ms, struct message *m);
/* Another node told so of this flight's load. */
void told_waits(struct cache *, struct flight *, const struct message *, uint64_t now_ms,
                struct effects *);
/* If the flight's load waits for the load that asks the waiter's question, the waiter goes on
 * without the flight. Checks one waiter that has just joined, or all of them. */
void break_circle_of(struct cache *, struct flight *, struct waiter *, uint64_t now_ms,
                     struct effects *);
void break_circles(struct cache *, struct flight *, uint64_t now_ms, struct effects *);

/* second_tier.c */
/* Is there a loader, here or at somebody who waits? */
bool can_load(const struct cache *, const struct flight *);
/* True: the flight asks the second tier now, and goes on to choose_loader by itself. */
bool tier_first(struct cache *, struct flight *, enum tier_want, uint64_t now_ms,
                struct effects *);
void put_behind(struct cache *, const struct flight *, const struct loaded *, struct span key,
                uint64_t now_ms, struct effects *);

/* early_refresh.c */
/* The flight has loaded a value: schedule its refresh. True: call early_count_hits when the value
 * has been sent to the backup, which counts as a hit. */
bool early_note(struct cache *, const struct flight *, uint64_t expires_ms, uint64_t now_ms);
void early_count_hits(struct cache *, const struct flight *, uint64_t now_ms);
/* The schedule travels in a PUSH of the entry, and is taken from there. */
void early_describe(const struct cache *, struct message *push);
void early_take(struct cache *, const struct message *push, uint64_t expires_ms, uint64_t now_ms);
void early_tick(struct cache *, uint64_t now_ms, struct effects *);
void early_free(struct cache *);

/* members.c */
bool is_joining(const struct cache *);                  /* this node */
bool owns(const struct cache *, uint64_t channel_hash);     /* this node, the channel */

/* handoff.c */
/* The members have changed. Takes the list of those before. */
void handoff_begin(struct cache *, struct member_list *before, uint64_t now_ms);
void handoff_end(struct cache *);
void handoff_tick(struct cache *, uint64_t now_ms, struct effects *);
void offer_answered(struct cache *, uint64_t call_id, const struct message *, uint64_t now_ms,
                    struct effects *);
/* Send an entry that was loaded here to its owner and backup. */
void send_loaded(struct cache *, struct span key, uint64_t channel_hash, uint64_t now_ms,
                 struct effects *);
/* A PUSH has come. */
void take_entry(struct cache *, uint64_t conn_id, const struct message *, struct blob *,
                uint64_t now_ms, struct effects *);
/* False: there is nobody to ask. Else the flight goes on when the former owner has answered or
 * not. */
bool ask_former_owner(struct cache *, struct flight *, uint64_t now_ms, struct effects *);
void former_owner_answered(struct cache *, uint64_t flight_id, const struct message *,
                           struct blob *, uint64_t now_ms, struct effects *);

#endif
