/* Redis for a fleet, as the core may expect it of shell/redis: the greatest version of a key stays,
 * and no earlier value is read after a lost write, or after a node has emptied itself. Every node
 * reaches it, also in a partition. It knows no channels and no leases.
 * scripts/write_faults.py tests the real one.
 */
#include "fleet_state.h"

#include <stdlib.h>

#include "core/store/versions.h"

#define TIER_BYTES (4u << 20)
#define GONE_MS 10000u          /* it remembers a delete for PEER_LOAD_TIMEOUT */

struct fleet_tier {
    struct store *store;
    struct rendezvous hash;
    uint64_t times_emptied[FLEET_NODES_MAX];
    bool down;
};

struct fleet_tier *fleet_tier_new(void)
{
    static const uint8_t hash_key[16];
    struct fleet_tier *t = calloc(1, sizeof *t);

    if (!t)
        abort();
    t->store = store_new(TIER_BYTES, hash_key);
    rendezvous_init(&t->hash, span_text(FLEET_LABEL));
    store_marks(t->store)->hash = &t->hash;
    store_tombstones(t->store, false)->kept_ms = GONE_MS;
    return t;
}

void fleet_tier_free(struct fleet_tier *t)
{
    if (t)
        store_free(t->store);
    free(t);
}

void fleet_tier_fail(struct fleet *f, bool down) { f->tier->down = down; }

void fleet_tier_follow(struct fleet *f, unsigned i)
{
    if (!f->tier)
        return;
    uint64_t times = replication_stats(node_replication(fleet_node(f, i)), f->now_ms).times_emptied;
    if (times > f->tier->times_emptied[i])
        store_clear(f->tier->store);
    f->tier->times_emptied[i] = times;
}

/* Returns whether there was a value. */
static bool write_key(struct fleet *f, const struct effect *e, uint64_t version)
{
    struct store *store = f->tier->store;
    const struct message *m = &e->message;
    struct store_hit hit;
    bool existed = store_get(store, m->key, f->now_ms, false, &hit);

    if (span_equal(m->channel, MARKS_CHANNEL)) {
        store_mark(store, (struct mark){rendezvous_channel(&f->tier->hash, m->key), version, 0});
        return false;
    }
    if (version < store_last_write(store, m->key, 0, f->now_ms).version)
        return false;
    store_bury(store, &(struct tombstone){m->key, 0, version, f->now_ms, false}, false, f->now_ms);
    if (e->value) {
        struct loaded value = loaded_of(m, e->value);
        struct store_item item = store_item_of(&value, m->key, 0, f->now_ms);
        item.version = version;
        item.updated = m->flags & MESSAGE_NO_COPY;
        store_put(store, &item, f->now_ms);
    }
    return existed;
}

static void read_key(struct fleet *f, struct span key, struct effect *answer)
{
    struct store_hit hit;

    answer->message.kind = MESSAGE_MISS;
    if (!store_get(f->tier->store, key, f->now_ms, false, &hit))
        return;
    hit.version = hit.is_set ? hit.version : 0;
    hit.is_set = false;         /* Redis does not tell */
    describe_hit(&answer->message, &hit, f->now_ms);
    answer->message.kind = MESSAGE_VALUE;
    answer->value = blob_copy(hit.bytes);
}

void fleet_tier_carry(struct fleet *f, unsigned i, const struct effect *e)
{
    struct event answer = {.kind = EVENT_TIER, .node = i, .node_id = f->stations[i].node_id,
                           .load_id = e->load_id, .frame.call_id = e->call_id};
    struct message *said = &answer.frame.message;

    if (!f->tier)
        return;
    if (f->tier->down) {
        if (e->kind == EFFECT_TIER_DELETE)
            store_clear(f->tier->store);
    } else if (e->kind == EFFECT_TIER_PUT) {
        write_key(f, e, e->delete_ids[0]);
    } else if (e->kind == EFFECT_TIER_DELETE) {
        said->kind = MESSAGE_DONE;
        said->flags = write_key(f, e, e->message.delete_id) ? MESSAGE_SET : 0;
    } else if (e->kind == EFFECT_TIER_ASK || (e->kind == EFFECT_TIER_UPDATE && !e->value)) {
        read_key(f, e->message.key, &answer.frame);
    }
    if (e->call_id || e->kind == EFFECT_TIER_ASK)
        fleet_post(f, 2 * (uint64_t)f->config.latency_ms, &answer);
}

void fleet_tier_answer(struct fleet *f, const struct event *e, struct effects *fx)
{
    const struct message *m = &e->frame.message;
    struct loaded item = loaded_of(m, e->frame.value);

    if (e->frame.call_id)
        node_reply(fleet_node(f, e->node), e->frame.call_id, m->kind ? m : NULL, item.blob, f->now_ms, fx);
    else if (item.blob)
        cache_tier_value(fleet_cache(f, e->node), e->load_id, &item, m->delete_id, f->now_ms, f->now_ms, fx);
    else
        cache_tier_load(fleet_cache(f, e->node), e->load_id, f->now_ms, fx);
}
