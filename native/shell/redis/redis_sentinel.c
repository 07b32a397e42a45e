/* Finding the primary through Sentinel (redis.io, "Sentinel client spec").
 *
 * The spec asks a Sentinel only before each connection. We keep asking, because after a manual
 * failover the former primary accepts writes for several seconds. While no Sentinel answers, the
 * last known primary stays in use.
 */
#include <stdio.h>
#include <stdlib.h>

#include "shell/redis/redis_state.h"
#include "shell/system/clock.h"

#define POLL_MS 1000U
#define ANSWER_MS 1000U

static bool read_primary(const redisReply *a, struct redis_server *out)
{
    if (a->elements != 2 || !a->element[0]->str || !a->element[1]->str ||
        a->element[0]->len >= sizeof out->host)
        return false;
    memcpy(out->host, a->element[0]->str, a->element[0]->len + 1);
    out->port = (uint16_t)strtoul(a->element[1]->str, NULL, 10);
    return out->port != 0;
}

static void got_primary(redisAsyncContext *context, void *reply, void *owner)
{
    struct redis *r = owner;
    struct redis_sentinel *s = &r->sentinel;
    const redisReply *a = reply;
    struct redis_server primary = {.port = 0};

    (void)context;
    if (!a)
        return;
    if (!read_primary(a, &primary)) {
        redis_dial_fail(&s->dial, a->type == REDIS_REPLY_ERROR ? a->str : "the service is unknown");
        return;
    }
    redis_dial_settle(&s->dial);
    s->failures = 0;
    s->poll_ms = clock_now_ms() + POLL_MS;
    redis_follow(r, &primary);
}

static void ask_primary(struct redis *r)
{
    struct redis_dial *d = &r->sentinel.dial;

    d->due_ms = clock_now_ms() + ANSWER_MS;
    redisAsyncCommand(d->context, got_primary, r, "SENTINEL get-master-addr-by-name %s",
                      r->settings->redis.service);
}

static void sentinel_ended(struct redis *r, const char *why)
{
    struct redis_sentinel *s = &r->sentinel;
    bool all_failed = ++s->failures % r->settings->redis.server_count == 0;
    uint64_t pause_ms = max_u64(POLL_MS, redis_dial_pause_ms(&s->dial, r->settings->redis.server_count));
    char line[200];

    s->poll_ms = all_failed ? clock_now_ms() + pause_ms : 0;
    if (!all_failed)
        return;
    (void)snprintf(line, sizeof line, "no Sentinel names the primary: %s", why);
    if (!r->dial.server.port)
        redis_unavailable(r, line);
    else if (s->failures == r->settings->redis.server_count)
        notice_log(&r->peerage->notices, LOG_WARNING, "Redis at %s stays in use, but %s", r->where,
                   line);
}

void redis_sentinel_tick(struct redis *r, uint64_t now_ms)
{
    const struct redis_url *u = &r->settings->redis;
    struct redis_sentinel *s = &r->sentinel;

    redis_dial_tick(&s->dial, now_ms);
    if (now_ms < s->poll_ms)
        return;
    s->poll_ms = NEVER_MS;
    /* Keep asking the same Sentinel while the connection to the primary works. Otherwise try the next Sentinel,
     * because this one may be cut off from the others, and name an outdated primary. */
    if (s->dial.context && r->phase == PHASE_UP) {
        ask_primary(r);
        return;
    }
    redis_dial_close(&s->dial);
    s->dial.server = u->servers[s->next++ % u->server_count];
    redis_dial_open(&s->dial);
}

void redis_sentinel_init(struct redis *r)
{
    const struct redis_url *u = &r->settings->redis;

    r->sentinel.dial = (struct redis_dial){.redis = r, .login = &u->sentinel_login, .due_ms = NEVER_MS,
                                           .greet = ask_primary, .ended = sentinel_ended};
    r->sentinel.poll_ms = u->service[0] ? 0 : NEVER_MS;
}
