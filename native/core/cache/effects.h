/* Effects: the core never acts, it returns a list of things to do. The shell or the simulator
 * carries them out in order, after it has released the lock.
 *
 * If there is no memory for an effect, it is dropped and counted. Every wait in the core has a
 * deadline, so this may delay an answer, but not lose it. Completed waiters need no memory: they
 * are linked.
 */
#ifndef PEERAGE_CACHE_EFFECTS_H
#define PEERAGE_CACHE_EFFECTS_H

#include "core/base/address.h"
#include "core/base/base.h"
#include "core/base/blob.h"
#include "core/cache/flight.h"
#include "core/counters/counters.h"
#include "core/protocol/message.h"

enum effect_kind {
    EFFECT_ANSWER,      /* send `message` (+ value) on connection conn_id */
    EFFECT_CALL,        /* ask node_id at addr, for at most timeout_ms. Each frame of the reply
                           comes back under call_id; the last one is neither MORE nor ACCEPTED nor
                           WORKING. With `client`, that client may send it itself */
    EFFECT_LOADS,       /* a registered loader must run: cache_take; `async`: on the load loop */
    EFFECT_CANCEL_LOAD, /* nobody waits for load_id: `client` may stop it, and call cache_lose */
    EFFECT_GIVEN_UP,    /* tell the application: a run of the message's loader has outlasted too many load timeouts */
    EFFECT_THROTTLE_NEWS,   /* log the `news` of the throttle that the message's key names; its ttl is the pause */
    EFFECT_TIER_ASK,    /* ask the second tier for the message's key, and with `lease` for the
                           lease, at most timeout_ms: then cache_tier_value or cache_tier_load. A
                           value from before the message's delete_id is none */
    EFFECT_TIER_PUT,    /* write message and value there, if the last deletes of key and channel are
                           still those that came with load_id's lease, or else delete_ids[] */
    EFFECT_TIER_END,    /* load_id has ended: give its lease back, ask no more */
    EFFECT_TIER_DELETE, /* remove the message's key or channel, and keep its delete id there;
                           with a value, set that. The reply comes under call_id */
    EFFECT_TIER_COUNTER,    /* count there: then node_counter_tier_answer, unless call_id is 0 */
    EFFECT_TIER_UPDATE, /* without a value, read the key there: VALUE or MISS, with the last mark as its clock,
                           and a request id for that state. With a value, swap it for the state of that id:
                           DONE, with the version as its delete id if that has risen there, or NOT_ME if the key has
                           changed. Else BUSY (try again), UNSUPPORTED (it is unavailable) or LOST (nobody knows).
                           The reply comes under call_id */
    EFFECT_GONE,        /* node_id at addr is no live member any more: read its last answers, then
                           end every connection to it */
};

/* Add `amount` in this window, unless the sum would exceed `limit` (UINT64_MAX: none). */
struct counter_step {
    struct counter_name name;
    uint64_t window, amount, limit;
};

/* Fields that the kind does not name are zero. */
struct effect {
    enum effect_kind kind;
    uint64_t conn_id;
    uint64_t call_id, node_id;
    uint64_t load_id;
    void *client;
    bool async, lease;
    uint8_t news;               /* enum throttle_news */
    uint64_t delete_ids[2];     /* the last deletes of key and channel */
    uint32_t timeout_ms;
    struct addr addr;
    struct message message;
    struct counter_step counter;
    struct blob *value;         /* a reference, or NULL */
    uint8_t *text;              /* the bytes of the spans above, or NULL */
};

struct effects {
    struct effect *at;
    size_t count, room;
    uint64_t dropped;
    struct list completed;      /* local struct waiter that have their answer */
};

void effects_init(struct effects *);
void effects_clear(struct effects *);   /* keeps the array */
void effects_deinit(struct effects *);

/* Append *e and take what it holds. False: out of memory, *e is unchanged. */
bool effects_move(struct effects *, struct effect *e);

/* Append a copy, with the spans and a reference to the value. */
void effects_add(struct effects *, const struct effect *);
void effects_answer(struct effects *, uint64_t conn_id, const struct message *, struct blob *value);
/* The waiter has this answer. Adds a reference to the result, which may be NULL. */
void effects_complete(struct effects *, struct waiter *, enum outcome, struct blob *result);
void effects_call(struct effects *, uint64_t call_id, const struct addr *, uint64_t node_id,
                  uint32_t timeout_ms, const struct message *, struct blob *value);

#endif
