/* Memory beyond PEER_CACHE_BYTES, for the time of a reload (see overdraft.h). */
#include "shell/runtime/overdraft.h"

#include "shell/runtime/runtime.h"

#define LASTS_MS 60000u
#define STEP_MS 500u
#define STEPS 16u               /* to give back PEER_CACHE_BYTES */
#define REPLICAS 2u
#define PAGE_ROOM_BYTES (64u << 20)

static struct store *store_of(struct peerage *p) { return cache_store(node_cache(p->node)); }

static void apply(struct peerage *p, uint64_t now_ms)
{
    store_set_bound(store_of(p), p->settings.cache_bytes + p->overdraft.bytes, now_ms);
}

static void grant(struct peerage *p, uint64_t bytes, uint64_t now_ms)
{
    if (bytes && bytes >= p->overdraft.bytes) {
        p->overdraft.bytes = bytes;
        p->overdraft.until_ms = now_ms + LASTS_MS;
    }
    apply(p, now_ms);
}

void overdraft_follow(struct peerage *p, const struct member_list *list, uint64_t now_ms)
{
    struct overdraft *o = &p->overdraft;
    unsigned staying = 0, leaving = 0;

    if (!list || list->self < 0 || list->members[list->self].guest)
        return;
    for (const struct listed_member *m = list->members; m < list->members + list->count; m++) {
        if (!m->guest && !m->observer && addr_same_host(&m->addr, &p->self)) {
            staying += m->candidate;
            leaving += m->draining;
        }
    }
    if (now_ms - o->changed_ms > LASTS_MS)
        o->workers_max = o->workers;
    if (staying != o->workers)
        o->changed_ms = now_ms;
    o->workers = staying;
    o->workers_max = (unsigned)max_u64(o->workers_max, max_u64(staying, leaving));
    /* Recycling replaces one worker at a time and never ends, so it gets none. */
    uint64_t sharers = max_u64(staying, REPLICAS);
    if (leaving && o->workers_max > sharers && o->workers_max > staying + 1)
        grant(p, p->settings.cache_bytes / sharers * (o->workers_max - sharers), now_ms);
}

void overdraft_begin_import(struct peerage *p, uint64_t now_ms)
{
    store_set_bound(store_of(p), 2 * (p->settings.cache_bytes + p->overdraft.bytes) + PAGE_ROOM_BYTES,
                    now_ms);
}

/* In whole multiples, and only for what is there: a full store must not grow with each restart. */
void overdraft_end_import(struct peerage *p, uint64_t now_ms)
{
    struct store_stats held;

    store_stats(store_of(p), &held);
    grant(p, held.bytes - held.bytes % p->settings.cache_bytes, now_ms);
}

void overdraft_tick(struct peerage *p, uint64_t now_ms)
{
    struct overdraft *o = &p->overdraft;

    if (!o->bytes || now_ms < o->until_ms)
        return;
    o->bytes -= min_u64(o->bytes, p->settings.cache_bytes / STEPS);
    o->until_ms = now_ms + STEP_MS;
    apply(p, now_ms);
}
