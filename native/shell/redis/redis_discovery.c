/* Markers, by which nodes find each other without PEERS.
 *
 * Each node keeps `<prefix>:node:<host>:<pid>` = {"peer": "10.0.0.1:7946", ...} alive for 30 s, and
 * reads the others' every 10 s. The addresses that are not live members yet become a seed of
 * membership, and are asked like an entry of PEERS: an address in Redis is a hint, never a member.
 * SCAN goes through all names page by page, because KEYS would stop a large server.
 */
#include <stdio.h>
#include <unistd.h>

#include "core/base/bytes.h"
#include "shell/redis/redis_state.h"

#define EVERY_MS 10000u
#define ALONE_EVERY_MS 1000u        /* no other node was found yet: a fleet starts all at once */
#define REDIS_SEED (SEEDS_MAX - 1)  /* PEERS has those from 1 on, see read_seeds */

#define MARKER "%s:node:%s:%d"
#define MARKER_OF(r) (r)->settings->redis_prefix, (r)->host, (int)getpid()

/* ARGV cursor, prefix, fleet. {next cursor, address ...} */
static const char scan_script[] =
    "local names = " GLOB_ESCAPED("ARGV[2]") " .. ':node:*' "
    "local page = redis.call('SCAN', ARGV[1], 'MATCH', names, 'COUNT', 500) "
    "local found = {page[1]} "
    "for _, name in ipairs(page[2]) do "
    "local read, marker = pcall(cjson.decode, redis.pcall('GET', name)) "
    "if read and type(marker) == 'table' and (marker.fleet or ARGV[3]) == ARGV[3] then "
    "found[#found + 1] = marker.peer end end "
    "return found";

/* The hash of the label: a node with another one would not admit us. */
static uint64_t fleet(const struct redis *r)
{
    struct reader label = reader_of(span_of(r->settings->seal.label, FRAME_LABEL_BYTES));
    return take_u64(&label);
}

static void take_address(struct redis *r, const char *text)
{
    struct peerage *p = r->peerage;
    struct addr a;

    if (!text || !addr_parse(text, &a) || a.port == 0 || r->found_count == FOUND_MAX ||
        !settings_allow(r->settings, p->own_hosts, p->own_hosts_count, &a))
        return;
    pthread_mutex_lock(&p->lock);
    const struct member_list *v = cache_members(node_cache(p->node));
    bool known = addr_equal(&a, &p->self) || (v && member_list_find(v, &a) >= 0);
    pthread_mutex_unlock(&p->lock);
    if (!known)
        r->found[r->found_count++] = a;
}

static void scan(struct redis *r, const char *cursor);

static void got_page(struct redis *r, uint64_t token, const redisReply *a)
{
    const char *cursor = a && a->elements ? a->element[0]->str : NULL;
    struct swim *swim = node_swim(r->peerage->node);

    (void)token;
    r->scanning = false;
    if (!cursor)
        return;
    for (size_t i = 1; i < a->elements; i++)
        take_address(r, a->element[i]->str);
    if (strcmp(cursor, "0") != 0)
        scan(r, cursor);
    else if (swim)
        swim_set_seed(swim, REDIS_SEED, r->found, r->found_count);
}

static void scan(struct redis *r, const char *cursor)
{
    r->scanning = redis_send(r, got_page, 0, "EVAL %s 0 %s %s " HEX, scan_script, cursor,
                             r->settings->redis_prefix, fleet(r));
}

void redis_discover(struct redis *r, uint64_t now_ms)
{
    struct peerage *p = r->peerage;
    struct swim *swim = node_swim(p->node);
    char marker[256], self[ADDR_TEXT_MAX];

    r->phase_ms = swim ? now_ms + (swim_is_alone(swim) ? ALONE_EVERY_MS : EVERY_MS) : NEVER_MS;
    if (!swim)
        return;
    snprintf(marker, sizeof marker, "{\"peer\": \"%s\", \"node\": \"" HEX "\", "
             "\"started_ms\": %" PRIu64 ", \"fleet\": \"" HEX "\"}", addr_format(&p->self, self),
             p->node_id, swim_self(swim)->started_ms, fleet(r));
    if (!(swim_self(swim)->flags & SWIM_OBSERVER))
        redis_send(r, NULL, 0, "SET " MARKER " %s PX 30000", MARKER_OF(r), marker);
    if (r->scanning)
        return;                 /* the last round is still under way */
    r->found_count = 0;
    scan(r, "0");
}

void redis_remove_marker(struct redis *r)
{
    if (r->settings->enabled)
        redis_send(r, NULL, 0, "DEL " MARKER, MARKER_OF(r));
}
