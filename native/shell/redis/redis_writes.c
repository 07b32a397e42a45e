/* Sends sets, deletes and marks (tag invalidations) to Redis, which core requests by EFFECT_TIER_DELETE.
 *
 * A write stays in a queue until Redis has acknowledged it. Each new connection sends the queue before any read.
 * Repeating a write is safe, because Redis ignores it if the key has a later version. If a write has to be
 * abandoned, the epoch rises, which voids all older values in Redis (redis_epoch.h).
 *
 * An owner may be the only node that can't reach Redis, and exit with writes in its queue. So the key's backup sends
 * an *echo* of each write, which only removes older values. The echo is delayed, so that the owner's write normally
 * comes first, and still finds the value that it replaces.
 */
#include "core/base/limits.h"
#include "core/base/memory.h"
#include "core/replication/outside_clock.h"
#include "shell/redis/redis_state.h"
#include "shell/runtime/locked.h"
#include "shell/system/clock.h"

/* The most writes that are queued while there is no connection. Beyond that, the oldest writes are abandoned. */
#define OFFLINE_WRITES_MAX 16384U
#define WRITES_MAX 262144U              /* the connection is dropped when this many writes are unacknowledged */
/* The limit for the total size of the queued values. A set that would exceed it is queued without its value, and
 * only removes the old value from Redis. */
#define VALUE_BYTES_MAX (64U << 20U)
#define ERRORS_MAX 2U
#define CLOCK_LAG_MS 250U               /* how far a peer's clock may plausibly be ahead of this node's */

/* A set, delete or mark that Redis has not acknowledged yet. */
struct queued_write {
    struct list of;
    struct list of_awaited;     /* the link in writes.awaited, while core waits for the write's result */
    struct list of_parked;
    struct redis_write write;
    struct loaded item;         /* the value of a set; holds a reference to its blob */
    uint8_t *text;              /* holds the bytes to which the write's spans point */
    uint64_t call_id;
    uint64_t taken_ms, reply_ms;
    uint64_t clock_ms;          /* the time on this node's version clock when the write was made */
    unsigned errors;
    bool value_dropped, repeated, was_parked, is_echo, existed;
};

static void reply_to_core(struct redis *r, struct queued_write *w, bool acknowledged, bool existed)
{
    struct peerage *p = r->peerage;
    struct message done = {.kind = MESSAGE_DONE, .flags = existed ? MESSAGE_SET : 0};
    struct locked t;

    if (list_empty(&w->of_awaited))
        return;
    list_remove(&w->of_awaited);
    locked_begin(p, &t);
    node_reply(p->node, w->call_id, acknowledged ? &done : NULL, NULL, t.now_ms, &t.effects);
    locked_end(p, &t);
}

static void release_value(struct redis *r, struct queued_write *w)
{
    r->writes.value_bytes -= blob_span(w->item.blob).bytes;
    blob_unref(w->item.blob);
    w->item.blob = NULL;
}

static void free_write(struct redis *r, struct queued_write *w)
{
    list_remove(&w->of);
    list_remove(&w->of_awaited);
    list_remove(&w->of_parked);
    r->writes.count--;
    release_value(r, w);
    mem_free(w->text);
    mem_free(w);
}

static void give_up(struct redis *r, struct queued_write *w)
{
    count(&r->totals->writes_lost);
    redis_epoch_lose(r, w->taken_ms);
    reply_to_core(r, w, false, false);
    free_write(r, w);
}

static void write_answered(struct redis *r, uint64_t token, const redisReply *a);

static void send_queued(struct redis *r, struct queued_write *w)
{
    uint64_t now_ms = clock_now_ms();
    struct redis_write write = w->write;
    struct loaded item = w->item;

    list_remove(&w->of_parked);
    redis_age_item(r, &item, now_ms - w->taken_ms);
    write.item = item.blob && item.ttl_ms ? &item : NULL;
    /* Tell Redis when the write was issued, so that it can refuse one that is too old. A write whose caller still
     * waits counts as issued now, because it may take effect at any moment until the call returns. */
    write.issued_ms = list_empty(&w->of_awaited) ? w->taken_ms : now_ms;
    if (!redis_send_write(r, &write, write_answered, (uintptr_t)w))
        redis_dial_fail(&r->dial, "out of memory");
}

static bool is_alone(struct peerage *p)
{
    shell_lock(p);
    bool alone = cache_is_alone(node_cache(p->node));
    pthread_mutex_unlock(&p->lock);
    return alone;
}

/* Decide whether to retry a write that has lost against the version `rival` in Redis. If so, give the write a
 * version above `rival`, and return true.
 *
 * Normally `rival` belongs to a later write, and the result is false. There are two exceptions.
 *
 * If this process has no peers, its clock is not synchronized with those of other writers. A set or delete whose
 * caller still waits then counts as the later write.
 *
 * Otherwise, if `rival` lies in the future, it was made by a faster clock, or before a clock was set back. The order
 * is then unknown, so the write becomes a delete, and neither value stays.
 */
static bool outbid(struct redis *r, struct queued_write *w, uint64_t rival)
{
    uint64_t clock_ms = w->clock_ms + clock_now_ms() - w->taken_ms;
    bool is_later = w->write.script != SCRIPT_MARK && !list_empty(&w->of_awaited) && is_alone(r->peerage);

    if (!is_later && replication_version_ms(rival) <= clock_ms + CLOCK_LAG_MS)
        return false;
    if (!is_later) {
        w->value_dropped |= w->item.blob != NULL;
        release_value(r, w);
    }
    w->write.delete_ids[0] = rival + (rival < UINT64_MAX);
    redis_hear_version(r, w->write.delete_ids[0]);
    return true;
}

/* Retry a write that Redis has refused as superseded or too old, and return whether it was sent. A write that has
 * lost against another version is retried if `outbid` raises its version. Any other write is retried if its caller
 * still waits. No write is retried twice. */
static bool repeat(struct redis *r, struct queued_write *w, enum write_outcome outcome, uint64_t rival)
{
    bool is_beaten = rival != w->write.delete_ids[0];

    if (w->repeated || (outcome != WRITE_SUPERSEDED && outcome != WRITE_TOO_OLD) ||
        (is_beaten ? !outbid(r, w, rival) : list_empty(&w->of_awaited)))
        return false;
    w->repeated = true;
    send_queued(r, w);
    return true;
}

/* Postpone a write until the next heartbeat has recreated the bookkeeping keys that Redis has lost
 * (redis_records.h). Returns false if the write has been postponed before, or this node is shutting down. */
static bool park(struct redis *r, struct queued_write *w)
{
    redis_heartbeat_soon(r);
    if (w->was_parked || r->leaving)
        return false;
    w->was_parked = true;
    list_add_tail(&r->writes.parked, &w->of_parked);
    return true;
}

static void write_answered(struct redis *r, uint64_t token, const redisReply *a)
{
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): send_queued made the token */
    struct queued_write *w = (struct queued_write *)(uintptr_t)token;

    if (!a)
        return;                 /* the connection has closed; the write stays queued for the next connection */
    if (redis_eval_is_unknown(a)) {
        send_queued(r, w);
        return;
    }
    if (a->elements < 3) {
        if (++w->errors == ERRORS_MAX)
            give_up(r, w);
        /* Redis has rejected the write. Drop the connection, because reads that follow in the pipeline could return
         * the value that the write should have replaced. */
        redis_dial_fail(&r->dial, a->str ? a->str : "it refused a write");
        return;
    }
    enum write_outcome outcome = (enum write_outcome)a->element[0]->integer;
    if (a->elements > 3 && w->call_id)
        redis_note_shared(r, a->element[3]);
    w->existed |= a->element[1]->integer == 1;
    if (outcome == WRITE_UNGUARDED ? park(r, w) : repeat(r, w, outcome, redis_read_id(a->element[2])))
        return;
    if (outcome == WRITE_RAISED_EPOCH)
        redis_epoch_raised(r, "too many tags were invalidated");
    if (outcome == WRITE_FULL)
        redis_note_full(r);
    bool whole = !w->value_dropped && outcome != WRITE_TOO_OLD && outcome != WRITE_FULL && outcome != WRITE_UNGUARDED;
    if (!w->is_echo)
        count(whole ? &r->totals->deletes : &r->totals->writes_lost);
    reply_to_core(r, w, whole, w->existed);
    free_write(r, w);
}

static struct redis_write write_of(const struct redis *r, const struct message *m)
{
    struct redis_write write = {.script = SCRIPT_KEY, .key = m->key, .channel = m->channel,
                                .delete_ids = {m->delete_id}};

    if (span_equal(m->channel, MARKS_CHANNEL)) {
        struct span cache = marks_cache_of(m->key);
        write.script = SCRIPT_MARK;
        if (cache.bytes < m->key.bytes)
            write.delete_ids[1] = cache_channel_hash(node_cache(r->peerage->node), cache);
        write.tag = cache_channel_hash(node_cache(r->peerage->node), m->key);
    } else if (m->flags & MESSAGE_BY_CHANNEL) {
        write.script = SCRIPT_CHANNEL;
        write.key = m->channel;
    }
    return write;
}

static void keep_value(struct redis *r, struct queued_write *w, const struct effect *e)
{
    size_t bytes = blob_span(e->value).bytes;

    if (!e->value || w->write.script != SCRIPT_KEY || bytes > FRAME_BYTES_MAX - HEAD_BYTES_MAX)
        return;
    w->value_dropped = r->writes.value_bytes + bytes > VALUE_BYTES_MAX;
    if (w->value_dropped)
        return;
    w->item = redis_item_of(e);
    blob_ref(w->item.blob);
    r->writes.value_bytes += bytes;
}

static void enqueue(struct redis *r, struct queued_write *w)
{
    struct redis_writes *all = &r->writes;

    if (r->phase != PHASE_IDLE && all->count >= WRITES_MAX)
        redis_drop(r, "it can't keep up with the writes");
    /* If the queue is full, abandon the oldest writes, but only while there is no connection. The first heartbeat of
     * the next connection then reports every loss to Redis before any read is sent. */
    LIST_FOREACH_SAFE(&all->queue, l) {
        if (r->phase != PHASE_IDLE || all->count < OFFLINE_WRITES_MAX)
            break;
        give_up(r, CONTAINER_OF(l, struct queued_write, of));
    }
    list_add_tail(&all->queue, &w->of);
    all->count++;
    if (r->phase == PHASE_UP)
        send_queued(r, w);
}

void redis_writes_take(struct redis *r, struct effect *e)
{
    struct queued_write *w = mem_zalloc(sizeof *w);
    uint64_t now_ms = clock_now_ms();

    if (!w) {
        redis_epoch_lose(r, now_ms);
        redis_drop(r, "out of memory");
        return;
    }
    w->write = write_of(r, &e->message);
    w->text = e->text;
    e->text = NULL;
    w->taken_ms = now_ms;
    w->clock_ms = replication_version_ms(e->message.clock);
    list_init(&w->of_awaited);
    list_init(&w->of_parked);
    w->is_echo = e->node_id != 0;
    if (w->is_echo) {
        w->write.delete_ids[0] -= w->write.script == SCRIPT_KEY;
        list_add_tail(&r->writes.echoes, &w->of);
        return;
    }
    keep_value(r, w, e);
    w->call_id = e->call_id;
    w->reply_ms = now_ms + e->timeout_ms;
    if (w->call_id)
        list_add_tail(&r->writes.awaited, &w->of_awaited);
    enqueue(r, w);
}

static uint64_t echo_due_ms(const struct redis *r)
{
    if (list_empty(&r->writes.echoes))
        return NEVER_MS;
    return CONTAINER_OF(r->writes.echoes.next, struct queued_write, of)->taken_ms + TIER_ECHO_MS;
}

void redis_writes_echo(struct redis *r, uint64_t until_ms)
{
    while (!list_empty(&r->writes.echoes) && echo_due_ms(r) <= until_ms) {
        struct queued_write *w = CONTAINER_OF(r->writes.echoes.next, struct queued_write, of);
        list_remove(&w->of);
        enqueue(r, w);
    }
}

void redis_writes_resend(struct redis *r)
{
    LIST_FOREACH(&r->writes.queue, l) {
        if (r->phase == PHASE_UP)
            send_queued(r, CONTAINER_OF(l, struct queued_write, of));
    }
}

void redis_writes_unpark(struct redis *r)
{
    while (r->phase == PHASE_UP && !list_empty(&r->writes.parked))
        send_queued(r, CONTAINER_OF(r->writes.parked.next, struct queued_write, of_parked));
}

static uint64_t reply_due_ms(const struct redis *r)
{
    if (list_empty(&r->writes.awaited))
        return NEVER_MS;
    if (!redis_is_up(r) && !redis_is_starting(r))
        return 0;
    return CONTAINER_OF(r->writes.awaited.next, struct queued_write, of_awaited)->reply_ms;
}

uint64_t redis_writes_due_ms(const struct redis *r) { return min_u64(reply_due_ms(r), echo_due_ms(r)); }

void redis_writes_tick(struct redis *r, uint64_t now_ms)
{
    redis_writes_echo(r, now_ms);
    while (now_ms >= reply_due_ms(r))
        reply_to_core(r, CONTAINER_OF(r->writes.awaited.next, struct queued_write, of_awaited), false,
                      false);
}

void redis_writes_init(struct redis *r)
{
    list_init(&r->writes.echoes);
    list_init(&r->writes.parked);
    list_init(&r->writes.queue);
    list_init(&r->writes.awaited);
}

void redis_writes_deinit(struct redis *r)
{
    redis_writes_echo(r, NEVER_MS);
    LIST_FOREACH_SAFE(&r->writes.queue, l)
        free_write(r, CONTAINER_OF(l, struct queued_write, of));
}
