/* The heartbeat, which raises the epoch (redis_epoch.h), and the sweep.
 *
 * A connection is used only after its first heartbeat. That raises the epoch if
 *
 *   - this node has given up a write (redis_writes.c);
 *   - the server is another process than the one that writers used last: a replica or a file may
 *     lack writes that were acknowledged;
 *   - the members changed during an outage: one may have ended with writes in its queue;
 *   - this node has emptied its store after a long partition: its side may have written values
 *     that the other one had deleted;
 *   - nobody reached Redis during an outage, and this node can't know who ended meanwhile, because
 *     it has no peer layer or has just started.
 *
 * The epoch rises to the time of the loss, not to the present. So a node that reconnects late
 * spares what the others have written since. A heartbeat writes, so it also finds out that the
 * server has become a replica.
 */
#include "shell/redis/redis_epoch.h"

#include "core/cache/second_tier.h"
#include "shell/redis/redis_state.h"
#include "shell/system/clock.h"

#define HEARTBEAT_MS 1000U

/* ARGV: node id, run id, ms since a write was lost, ms since an outage began (both -1: none), ms
 * to keep the names. Returns {now, 1 if it raised the epoch, 1 during a sweep}.
 * The first write removes something: a server whose memory is full then allows the rest. */
static const char heartbeat_script[] =
    "local epoch, written, writers = unpack(KEYS) " TAKE_NOW TAKE_EPOCH
    "local server, last, resumed = unpack(redis.call('HMGET', epoch, 'server', 'heartbeat', 'resumed')) "
    "last, resumed = tonumber(last or 0), tonumber(resumed or 0) "
    "redis.call('ZREMRANGEBYSCORE', writers, 0, last - 30e6) "
    "local function ago(ms) return ms ~= '-1' and now - ms * 1000 end "
    "local lost, outage = ago(ARGV[3]) or 0, ago(ARGV[4]) "
    "local replaced = server and ARGV[2] ~= '' and server ~= ARGV[2] "
    /* Times of another clock say nothing. */
    "if replaced or now < last then redis.call('UNLINK', written) "
    "redis.call('HDEL', epoch, 'at') epoch_at, resumed = 0, now "
    "if cursor or replaced and redis.call('EXISTS', writers) == 1 then lost = now end end "
    "if now - last > 2e6 or outage and last <= outage then resumed = now end "
    "if outage and resumed >= outage then lost = math.max(lost, resumed) end "
    "local raises = lost > epoch_at "
    "if raises then " RAISE_EPOCH("lost")
    "elseif not cursor then redis.call('ZREMRANGEBYSCORE', written, 0, now - 30e6) end "
    "redis.call('HSET', epoch, 'heartbeat', now, 'resumed', resumed) "
    "if ARGV[2] ~= '' then redis.call('HSET', epoch, 'server', ARGV[2]) end "
    "redis.call('ZADD', writers, now, ARGV[1]) "
    "for _, name in ipairs(KEYS) do redis.call('PEXPIRE', name, ARGV[5]) end "
    "return {now, raises and 1 or 0, (raises or cursor) and 1 or 0}";

/* One page. ARGV: how the names of values begin. Returns 1 if there are more. */
static const char sweep_script[] =
    "local epoch, written = unpack(KEYS) " TAKE_EPOCH
    "if not cursor then return 0 end "
    "local page = redis.call('SCAN', cursor, 'MATCH', " GLOB_ESCAPED("ARGV[1]") " .. '*', 'COUNT', 500) "
    "for _, name in ipairs(page[2]) do "
    "if " IS_VOID("name") " then redis.call('UNLINK', name) end end "
    "redis.call('HDEL', epoch, 'cursor') "
    "if page[1] == '0' then return 0 end "
    "redis.call('HSET', epoch, 'cursor', page[1]) return 1";

static void sweep(struct redis *r);

static void swept(struct redis *r, uint64_t token, const redisReply *a)
{
    (void)token;
    r->epoch.sweeping = false;
    if (a && a->integer == 1)
        sweep(r);
}

static void sweep(struct redis *r)
{
    if (!r->epoch.sweeping)
        r->epoch.sweeping = redis_send(r, swept, 0, "EVAL %s 2 " EPOCH_NAMES "%s:value:%s:",
                                       sweep_script, EPOCH_NAMES_OF(r), FLEET_OF(r));
}

void redis_epoch_raised(struct redis *r, const char *why)
{
    count(&r->totals->epochs);
    notice_log(&r->peerage->notices, LOG_WARNING,
               "Redis at %s drops its older values, so that no deleted one returns: %s", r->where, why);
}

static uint64_t members_version(struct peerage *p)
{
    pthread_mutex_lock(&p->lock);
    const struct member_list *list = cache_members(node_cache(p->node));
    uint64_t version = list ? list->epoch : 0;
    pthread_mutex_unlock(&p->lock);
    return version;
}

void redis_epoch_check_store(struct redis *r)
{
    struct peerage *p = r->peerage;
    uint64_t now_ms = clock_now_ms(), before = r->epoch.times_emptied;

    pthread_mutex_lock(&p->lock);
    const struct member_list *list = cache_members(node_cache(p->node));
    bool legacy = list && list->legacy;     /* then every stall empties the store */
    r->epoch.times_emptied = replication_stats(node_replication(p->node), now_ms).times_emptied;
    pthread_mutex_unlock(&p->lock);
    if (r->epoch.times_emptied == before || legacy || r->left || r->settings->observer)
        return;
    redis_epoch_lose(r, now_ms);
    redis_drop(r, "this node reconnects after a long absence");
}

static void heartbeat_answered(struct redis *r, uint64_t sent_ms, const redisReply *a)
{
    struct redis_epoch *e = &r->epoch;

    if (!a)
        return;
    if (a->elements != 3) {
        redis_refused(r, a->str ? a->str : "it does not run scripts as Redis does");
        return;
    }
    e->ahead_us = (uint64_t)a->element[0]->integer - sent_ms * 1000;
    e->heartbeat_ms = clock_now_ms() + HEARTBEAT_MS;
    e->members_version = members_version(r->peerage);
    e->lost_ms = e->ended_ms = e->failed_ms = 0;
    e->replaced = false;
    if (a->element[1]->integer)
        redis_epoch_raised(r, "it may have missed writes");
    redis_ready(r);
    if (a->element[2]->integer)
        sweep(r);
    redis_epoch_check_store(r);
}

/* Rounded down. -1: never. */
static long long ms_since(uint64_t at_ms, uint64_t now_ms)
{
    return at_ms ? (long long)(now_ms - min_u64(at_ms + 1, now_ms)) : -1;
}

void redis_heartbeat(struct redis *r)
{
    struct redis_epoch *e = &r->epoch;
    bool saw_outage = e->failed_ms && !r->settings->observer;
    bool knows_members = r->settings->enabled && r->was_up;
    uint64_t now_ms = clock_now_ms();

    if (saw_outage && knows_members && e->members_version != members_version(r->peerage))
        redis_epoch_lose(r, e->failed_ms);
    uint64_t outage_ms = e->replaced || (saw_outage && !knows_members) ? e->ended_ms : 0;
    bool sent = redis_send_always(
        r, heartbeat_answered, now_ms, "EVAL %s 3 " EPOCH_NAMES "%s:writers:%s " HEX " %s %lld %lld %u",
        heartbeat_script, EPOCH_NAMES_OF(r), FLEET_OF(r), r->peerage->node_id, e->run_id,
        ms_since(e->lost_ms, now_ms), ms_since(outage_ms, now_ms), 2 * TIER_EVER_MS);
    e->heartbeat_ms = sent ? NEVER_MS : now_ms + HEARTBEAT_MS;
}

void redis_epoch_lose(struct redis *r, uint64_t at_ms)
{
    r->epoch.lost_ms = max_u64(r->epoch.lost_ms, at_ms);
}

void redis_epoch_meet(struct redis *r, const char run_id[RUN_ID_BYTES])
{
    struct redis_epoch *e = &r->epoch;

    if (r->was_up && strcmp(e->run_id, run_id) != 0) {
        e->replaced = true;
        /* The former primary may have taken writes when others already used this one. */
        redis_epoch_lose(r, e->wrote_ms);
    }
    memcpy(e->run_id, run_id, RUN_ID_BYTES);
}

void redis_epoch_disconnected(struct redis *r, bool is_outage)
{
    struct redis_epoch *e = &r->epoch;

    e->heartbeat_ms = NEVER_MS;
    if (!e->ended_ms)
        e->ended_ms = clock_now_ms();
    if (is_outage)
        e->failed_ms = clock_now_ms();
}

uint64_t redis_server_time_us(const struct redis *r, uint64_t at_ms)
{
    return r->epoch.ahead_us + (at_ms + 1) * 1000;
}

bool redis_epoch_leave(struct redis *r, redis_done *done)
{
    return redis_send_always(r, done, 0, "ZREM %s:writers:%s " HEX, FLEET_OF(r), r->peerage->node_id);
}
