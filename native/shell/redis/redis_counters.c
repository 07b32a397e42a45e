/* Counters in Redis: carries out core's EFFECT_TIER_COUNTER, and lists the sums of a window.
 *
 *   <prefix>:counter:<label>:<window ms>:<window>:<bytes of the name>:<name><key>     the sum
 *
 * Windows are fixed. A script compares and adds in one step, so a limit is exact for the whole
 * fleet. A sum stays until the window has ended by every clock that is let in. The numbers are
 * exact up to 2^53, as Lua's are.
 */
#include <stdlib.h>

#include "core/base/limits.h"
#include "core/base/memory.h"
#include "core/counters/ranking.h"
#include "core/node/counter_exchange.h"
#include "shell/redis/redis_state.h"
#include "shell/runtime/locked.h"
#include "shell/system/clock.h"

#define BEHIND_MAX 4096u
#define WINDOW_PREFIX "%s:counter:%s:%u:%" PRIu64 ":%lu:%b"     /* the name of a sum, up to its key */

/* KEYS sum; ARGV amount, ms, limit. {added, sum} */
static const char counter_script[] =
    "local n, a = tonumber(redis.call('GET', KEYS[1]) or '0'), tonumber(ARGV[1]) "
    "if n + a > tonumber(ARGV[3]) then return {0, n} end "
    "if a == 0 then return {1, n} end "
    "local sum = redis.call('INCRBY', KEYS[1], ARGV[1]) "
    "if n == 0 then redis.call('PEXPIRE', KEYS[1], ARGV[2]) end "
    "return {1, sum}";

/* call_id 0: no caller waits. */
static void counted(struct redis *r, uint64_t call_id, const redisReply *a)
{
    struct peerage *p = r->peerage;
    bool heard = a && a->elements == 2;
    struct locked t;

    count(heard ? &r->totals->counters : &r->totals->counters_lost);
    if (call_id == 0) {
        r->counters_behind--;
        return;
    }
    locked_begin(p, &t);
    node_counter_tier_answer(p->node, call_id, heard,
                             heard ? (uint64_t)a->element[1]->integer : 0,
                             heard && a->element[0]->integer == 1, clock_wall_ms(), &t.effects);
    locked_end(p, &t);
}

static bool send_count(struct redis *r, uint64_t call_id, const struct counter_step *step)
{
    const struct counter_name *c = &step->name;
    uint64_t end_ms = (step->window + 1) * c->window_ms, wall_ms = clock_wall_ms();
    uint64_t kept_ms = (end_ms > wall_ms ? end_ms - wall_ms : 0) + 2 * CLOCK_SKEW_MS_MAX;

    return redis_send(r, counted, call_id,
                      "EVAL %s 1 " WINDOW_PREFIX "%b "
                      "%" PRIu64 " %" PRIu64 " %" PRIu64,
                      counter_script, r->settings->redis_prefix, r->settings->label, c->window_ms,
                      step->window, (unsigned long)c->name.bytes, c->name.at, c->name.bytes, c->key.at,
                      c->key.bytes, step->amount, kept_ms, step->limit);
}

/* A count that waits for the first connection. The bytes of its name and key follow the struct. */
struct held_count {
    struct list link;
    uint64_t call_id;
    struct counter_step step;
};

static bool hold_count(struct redis *r, uint64_t call_id, const struct counter_step *step)
{
    struct held_count *held = mem_alloc(sizeof *held + step->name.name.bytes + step->name.key.bytes);

    if (!held)
        return false;
    *held = (struct held_count){.call_id = call_id, .step = *step};
    held->step.name = counter_name_copy(&step->name, (uint8_t *)(held + 1));
    list_add_tail(&r->held_counts, &held->link);
    return true;
}

/* If it can't be sent, a waiting caller goes on at core's deadline. */
void redis_counter(struct redis *r, const struct effect *e)
{
    bool behind = e->call_id == 0, is_early = redis_is_starting(r) && !redis_is_up(r);

    if ((!behind || r->counters_behind < BEHIND_MAX) &&
        (is_early ? hold_count(r, e->call_id, &e->counter) : send_count(r, e->call_id, &e->counter)))
        r->counters_behind += behind;
    else
        count(&r->totals->counters_lost);
}

void redis_counters_go_on(struct redis *r)
{
    while (!list_empty(&r->held_counts)) {
        struct held_count *held = CONTAINER_OF(r->held_counts.next, struct held_count, link);

        list_remove(&held->link);
        if (!send_count(r, held->call_id, &held->step))
            counted(r, held->call_id, NULL);
        mem_free(held);
    }
}

/* The script that lists one page of sums. ARGV has the SCAN cursor, the window's prefix, and the
 * lowest wanted sum. Returns {next cursor, {key, sum, key, sum ...}}. */
static const char sums_script[] =
    "local names = " GLOB_ESCAPED("ARGV[2]") " .. '*' "
    "local page = redis.call('SCAN', ARGV[1], 'MATCH', names, 'COUNT', 1000) "
    "local found = {} "
    "for _, name in ipairs(page[2]) do "
    "  local sum = redis.call('GET', name) "
    "  if sum and tonumber(sum) >= tonumber(ARGV[3]) then "
    "    table.insert(found, name:sub(#ARGV[2] + 1)) "
    "    table.insert(found, sum) "
    "  end "
    "end "
    "return {page[1], found}";

static struct blob *page_of_sums(const redisReply *a)
{
    if (!a || a->elements != 2 || a->element[0]->type != REDIS_REPLY_STRING)
        return NULL;
    size_t key_count = a->element[1]->elements / 2;
    struct ranked_key *keys = mem_zalloc((key_count + 1) * sizeof *keys);   /* never of size 0 */
    if (!keys)
        return NULL;
    for (size_t i = 0; i < key_count; i++) {
        const redisReply *key = a->element[1]->element[2 * i];
        const redisReply *sum = a->element[1]->element[2 * i + 1];
        if (key->len <= KEY_BYTES_MAX && sum->type == REDIS_REPLY_STRING)
            keys[i] = (struct ranked_key){span_of(key->str, key->len), strtoull(sum->str, NULL, 10)};
    }
    struct blob *page = ranking_page(keys, key_count, strtoull(a->element[0]->str, NULL, 10));
    mem_free(keys);
    return page;
}

static void sums_scanned(struct redis *r, uint64_t token, const redisReply *a)
{
    struct redis_listing *l = (void *)(uintptr_t)token;     /* NOLINT(performance-no-int-to-ptr) */

    (void)r;
    l->done(l, page_of_sums(a));
}

bool redis_list_counts(struct redis *r, struct redis_listing *l)
{
    struct ranking_request asked;

    if (!r || !redis_is_up(r) || !ranking_read(&asked, blob_span(l->request)))
        return false;
    struct span name = asked.counter.name;
    return redis_send_in_order(r, sums_scanned, (uintptr_t)l,
                               "EVAL %s 0 %" PRIu64 " " WINDOW_PREFIX " %" PRIu64, sums_script,
                               asked.cursor, r->settings->redis_prefix, r->settings->label,
                               asked.counter.window_ms, asked.window, (unsigned long)name.bytes,
                               name.at, name.bytes, asked.count_min);
}
