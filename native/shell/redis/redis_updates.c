/* Reads and swaps for atomic writes: carries out core's EFFECT_TIER_UPDATE (core/replication/tier.h).
 *
 * Core makes the new value, because Redis can't read a sealed one. A script then writes it, unless
 * another process has changed the old one meanwhile. A value's digest tells that.
 */
#include "core/base/memory.h"
#include "shell/redis/redis_state.h"
#include "shell/runtime/locked.h"

struct redis_read {
    uint64_t call_id;
    struct span key;
    uint8_t *text;              /* holds it */
};

static void tell(struct redis *r, uint64_t call_id, const struct message *m, struct blob *value)
{
    struct peerage *p = r->peerage;
    struct locked t;

    locked_begin(p, &t);
    node_reply(p->node, call_id, m, value, t.now_ms, &t.effects);
    locked_end(p, &t);
}

/* Nothing was written. While Redis is still connecting, core asks again. */
static struct message failure(const struct redis *r)
{
    return (struct message){.kind = atomic_load(&r->totals->seen) == REDIS_AWAY ? MESSAGE_UNSUPPORTED : MESSAGE_BUSY};
}

static void was_swapped(struct redis *r, uint64_t call_id, const redisReply *got)
{
    struct message m = failure(r);

    if (!got) {
        m.kind = MESSAGE_LOST;
    } else if (got->integer == WRITE_FULL) {
        redis_note_full(r);
        m.kind = MESSAGE_UNSUPPORTED;
    } else if (got->integer == WRITE_UNGUARDED) {
        redis_heartbeat_soon(r);
    } else if (got->type == REDIS_REPLY_INTEGER) {
        m.kind = got->integer == WRITE_SUPERSEDED ? MESSAGE_NOT_ME : MESSAGE_DONE;
    } else if (got->type == REDIS_REPLY_STRING) {
        m = (struct message){.kind = MESSAGE_DONE, .delete_id = redis_read_id(got)};
    }
    tell(r, call_id, &m, NULL);
}

static void was_read(struct redis *r, uint64_t token, const redisReply *got)
{
    struct redis_read *read = (struct redis_read *)(uintptr_t)token;
    struct loaded item = {.blob = NULL};
    struct message m = failure(r);

    if (got && got->elements == 6) {
        bool has_value = redis_read_value(r, read->key, got->element[0], got->element[1]->integer, &item);
        m = (struct message){.kind = has_value ? MESSAGE_VALUE : MESSAGE_MISS, .request_id = redis_read_id(got->element[2]),
                             .clock = redis_read_id(got->element[3]), .delete_id = redis_read_id(got->element[4])};
        loaded_describe(&item, &m);
        redis_note_shared(r, got->element[5]);
    }
    tell(r, read->call_id, &m, item.blob);
    blob_unref(item.blob);
    mem_free(read->text);
    mem_free(read);
}

static void begin_read(struct redis *r, struct effect *e)
{
    struct redis_read *read = mem_alloc(sizeof *read);

    if (!read)
        return;                 /* core has a deadline of its own */
    *read = (struct redis_read){e->call_id, e->message.key, e->text};
    e->text = NULL;
    if (!redis_ask_value(r, was_read, (uintptr_t)read, read->key, e->message.channel))
        was_read(r, (uintptr_t)read, NULL);
}

void redis_update(struct redis *r, struct effect *e)
{
    struct loaded item = redis_item_of(e);
    struct message failed = failure(r);

    if (!e->value)
        begin_read(r, e);
    else if (!redis_swap_value(r, was_swapped, e->call_id, &e->message, &item, e->message.request_id))
        tell(r, e->call_id, &failed, NULL);
}
