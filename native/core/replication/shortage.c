/* Tracks whether the fleet has fewer hosts than it had recently. During such a *shortage*, set values are evicted
 * last (rule 2 of restarts.h).
 *
 * A worker that starts during a shortage has not seen the host go, and learns of the shortage from the others'
 * SYNCs.
 */
#include <limits.h>

#include "core/replication/replication_state.h"
#include "core/store/crowding.h"

#define WORKERS_MS 60000u       /* The time that all workers of one host are assumed to need to stop, or to start. */

bool shortage_lacks_hosts(const struct replication *r)
{
    return r->now_ms < r->shortage.hosts_until_ms[r->shortage.hosts];
}

bool shortage_has_spares(const struct replication *r) { return r->now_ms < r->shortage.spares_until_ms; }

/* For the next `ms`, treat having fewer than `hosts` hosts as a shortage. This does nothing if `hosts` is 0 or 1. */
static void want_hosts(struct replication *r, unsigned hosts, uint64_t ms)
{
    uint64_t *until_ms = r->shortage.hosts_until_ms;

    for (unsigned i = 0; hosts > 1 && i < min_u64(hosts, HOSTS_MAX); i++)
        until_ms[i] = max_u64(until_ms[i], r->now_ms + ms);
}

/* For the next minute, treat having fewer than `workers` workers as a shortage. If a higher number is still in
 * force, nothing changes. Extending that one would let routine worker restarts keep a shortage going for ever. */
static void want_workers(struct replication *r, unsigned workers)
{
    struct shortage *s = &r->shortage;

    if (workers >= s->workers_wanted || r->now_ms >= s->workers_until_ms) {
        s->workers_wanted = workers;
        s->workers_until_ms = r->now_ms + WORKERS_MS;
    }
}

void shortage_expect_hosts(struct replication *r, unsigned hosts) { want_hosts(r, hosts, r->config.horizon_ms); }

void shortage_expect_spares(struct replication *r)
{
    if (!shortage_has_spares(r))
        sync_relay_news(r);
    r->shortage.spares_until_ms = r->now_ms + r->config.horizon_ms;
    shortage_tick(r);
}

void shortage_follow(struct replication *r)
{
    const struct member_list *list = r->view->list;
    const struct listed_member *previous = NULL;
    struct shortage *s = &r->shortage;
    unsigned hosts = 0, workers = 0;
    bool has_own_host = false;

    for (unsigned i = 0; list && i < list->candidates; i++) {
        /* `places` is sorted by address, so the workers of one host are adjacent. */
        const struct listed_member *m = &list->members[list->places[i]];
        if (m->guest)
            continue;
        workers++;
        if (previous && addr_same_host(&previous->addr, &m->addr))
            continue;
        previous = m;
        if (list->self >= 0 && member_list_is_elsewhere(list, m) && !awaited_hosts_is_container(r, &m->addr))
            hosts++;
        else
            has_own_host = true;
    }
    hosts = (unsigned)min_u64(hosts + has_own_host, HOSTS_MAX);
    if (hosts < s->hosts)
        shortage_expect_hosts(r, s->hosts);
    if (hosts > s->hosts && shortage_lacks_hosts(r) && list->phase == PHASE_READY)
        /* A host is returning with an unknown number of workers, so any number counts as too few for now. */
        want_workers(r, UINT_MAX);
    else if (workers < s->workers && s->hosts > 1)
        want_workers(r, s->workers);
    s->hosts = hosts;
    s->workers = workers;
    shortage_tick(r);
}

void shortage_tick(struct replication *r)
{
    struct shortage *s = &r->shortage;
    uint64_t until_ms = max_u64(s->hosts_until_ms[s->hosts], s->workers < s->workers_wanted ? s->workers_until_ms : 0);
    bool is_short = r->now_ms < until_ms;

    s->protects_sets = keeps_rule(r, RULE_PROTECT_SETS) && (is_short || (s->protects_sets && r->holds && !handoff_is_over(r)));
    if (is_short)
        partners_due(r, until_ms);
    if (!s->protects_sets)
        crowding_set(r->store, CROWDING_OFF);
    else
        crowding_set(r->store, shortage_has_spares(r) ? CROWDING_WITH_FLOORS : CROWDING_ON);
    if (s->protects_sets && shortage_has_spares(r)) {
        struct tombstones *floors = store_tombstones(r->store, true);
        floors->overdraft_until_ms = max_u64(floors->overdraft_until_ms, s->spares_until_ms);
    }
}

/* Return the seconds until `at_ms`, or 0 if it has passed. The result is rounded down, so that nodes which pass a
 * deadline back and forth don't extend it. */
static uint32_t seconds_until(const struct replication *r, uint64_t at_ms)
{
    return (uint32_t)((at_ms - min_u64(r->now_ms, at_ms)) / 1000);
}

struct span shortage_encode(const struct replication *r, uint8_t room[SHORTAGE_BYTES])
{
    const struct shortage *s = &r->shortage;
    struct writer w = writer_of(room, SHORTAGE_BYTES);

    if (!s->protects_sets)
        return SPAN_NONE;
    put_u8(&w, (uint8_t)max_u64(s->hosts, 1));
    put_u32(&w, seconds_until(r, s->hosts_until_ms[s->hosts]));
    put_u32(&w, seconds_until(r, s->spares_until_ms));
    return span_of(room, writer_bytes(&w));
}

static uint64_t take_duration_ms(const struct replication *r, struct reader *in)
{
    return min_u64(1000 * (uint64_t)take_u32(in), r->config.horizon_ms);
}

void shortage_hear(struct replication *r, struct span bytes)
{
    struct reader in = reader_of(bytes);

    if (bytes.bytes < SHORTAGE_BYTES)
        return;
    unsigned hosts = take_u8(&in);
    want_hosts(r, hosts + 1, take_duration_ms(r, &in));
    r->shortage.spares_until_ms = max_u64(r->shortage.spares_until_ms, r->now_ms + take_duration_ms(r, &in));
    shortage_tick(r);
}
