/* Atomic changes of a key in Redis, for processes without peers: carries out core's
 * EFFECT_TIER_UPDATE.
 *
 * Core makes the new value, because Redis can't read a sealed one. A script then writes it, unless
 * another process has changed the old one meanwhile. If so, all begins anew.
 */
#include <stdlib.h>

#include "core/base/memory.h"
#include "core/replication/verbs.h"
#include "shell/redis/redis_state.h"
#include "shell/runtime/locked.h"

struct redis_update {
    struct effect asked;        /* key, channel, and the update as core wrote it */
    struct blob *result;        /* once it has run */
    uint64_t version;           /* of the value that core asked for, if that was set */
};

/* Answer core, and free *u. */
static void tell(struct redis *r, struct redis_update *u, uint8_t kind, const struct loaded *item)
{
    struct peerage *p = r->peerage;
    struct message m = {.kind = kind, .delete_id = u->version};
    struct locked t;

    if (item)
        loaded_describe(item, &m);
    locked_begin(p, &t);
    node_reply(p->node, u->asked.call_id, &m, item ? item->blob : u->result, t.now_ms, &t.effects);
    locked_end(p, &t);
    blob_unref(u->asked.value);
    blob_unref(u->result);
    mem_free(u->asked.text);
    mem_free(u);
}

/* Nothing was written. While Redis is still connecting, core asks again. */
static void fail(struct redis *r, struct redis_update *u)
{
    bool away = atomic_load(&r->totals->seen) == REDIS_AWAY;
    tell(r, u, away ? MESSAGE_UNSUPPORTED : MESSAGE_BUSY, NULL);
}

static void ask_and_update(struct redis *, struct redis_update *);

static void was_swapped(struct redis *r, uint64_t token, const redisReply *got)
{
    struct redis_update *u = (struct redis_update *)(uintptr_t)token;

    if (!got) {
        tell(r, u, MESSAGE_LOST, NULL);         /* perhaps it was written */
    } else if (got->type != REDIS_REPLY_INTEGER) {
        fail(r, u);
    } else if (got->integer == WRITE_FULL) {
        redis_note_full(r);
        tell(r, u, MESSAGE_UNSUPPORTED, NULL);  /* as if it were away */
    } else if (got->integer == WRITE_UNGUARDED) {
        redis_heartbeat_soon(r);
        fail(r, u);
    } else if (got->integer == WRITE_SUPERSEDED) {
        ask_and_update(r, u);
    } else {
        tell(r, u, MESSAGE_UPDATED, NULL);
    }
}

static void was_read(struct redis *r, uint64_t token, const redisReply *got)
{
    struct redis_update *u = (struct redis_update *)(uintptr_t)token;
    const struct message *m = &u->asked.message;
    struct loaded item = {.blob = NULL};
    bool changed = false;

    if (!got || got->elements != 5) {
        fail(r, u);
        return;
    }
    redis_read_value(r, m->key, got->element[0], got->element[1]->integer, &item);
    if (!u->asked.value) {      /* only the value is wanted */
        u->version = redis_read_id(got->element[4]);
        tell(r, u, item.blob ? MESSAGE_VALUE : MESSAGE_MISS, &item);
        blob_unref(item.blob);
        return;
    }
    blob_unref(u->result);
    u->result = verb_run_in_tier(m, u->asked.value, &item, &changed);
    item.tags.mark_id = max_u64(item.tags.mark_id, strtoull(got->element[3]->str, NULL, 16));
    item.updated = true;
    if (u->result && !changed)
        tell(r, u, MESSAGE_UPDATED, NULL);
    else if (!u->result || !redis_swap_value(r, was_swapped, token, m, &item,
                                             strtoull(got->element[2]->str, NULL, 16)))
        fail(r, u);
    blob_unref(item.blob);
}

static void ask_and_update(struct redis *r, struct redis_update *u)
{
    const struct message *m = &u->asked.message;

    if (!redis_ask_value(r, was_read, (uintptr_t)u, m->key, m->channel))
        fail(r, u);
}

void redis_update(struct redis *r, struct effect *e)
{
    struct redis_update *u = mem_zalloc(sizeof *u);

    if (!u)
        return;                 /* core has a deadline of its own */
    u->asked = *e;
    e->text = NULL;
    e->value = NULL;
    ask_and_update(r, u);
}
