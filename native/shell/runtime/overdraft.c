/* Memory beyond PEER_CACHE_BYTES, for the time of a restart (see overdraft.h). */
#include "shell/runtime/overdraft.h"

#include "shell/runtime/runtime.h"

#define LASTS_MS 60000u
#define STEP_MS 500u
#define STEPS 16u               /* giving back as much as PEER_CACHE_BYTES takes so many steps */
#define REPLICAS 2u
#define HEADROOM_PART 4u        /* new writes get one such part of what the store holds */
#define PAGE_ROOM_BYTES (64u << 20)

static struct store *store_of(struct peerage *p) { return cache_store(node_cache(p->node)); }

static uint64_t held_bytes(struct peerage *p)
{
    struct store_stats held;

    store_stats(store_of(p), &held);
    return held.bytes;
}

/* Return the credit that the store needs for what it holds now, with headroom. */
static uint64_t needed_bytes(struct peerage *p)
{
    uint64_t held = held_bytes(p), bytes = held + held / HEADROOM_PART;

    return bytes - min_u64(p->settings.cache_bytes, bytes);
}

static uint64_t bound_bytes(const struct peerage *p)
{
    return p->settings.cache_bytes + max_u64(p->overdraft.freed.bytes, p->overdraft.restored.bytes);
}

static void grant(struct peerage *p, struct credit *credit, struct credit wanted, uint64_t now_ms)
{
    struct view *view = cache_view(node_cache(p->node));

    if (wanted.bytes && wanted.bytes >= credit->bytes)
        *credit = (struct credit){wanted.bytes, max_u64(wanted.until_ms, credit->until_ms)};
    view->funnel_until_ms = max_u64(view->funnel_until_ms, wanted.until_ms);
    store_set_bound(store_of(p), bound_bytes(p), now_ms);
}

/* Begin the minute in which those to whom this node hands off get credit. This node itself gets none. */
static void begin_minute(struct peerage *p, uint64_t now_ms)
{
    cache_view(node_cache(p->node))->funnel_until_ms = now_ms + LASTS_MS;
}

void overdraft_follow(struct peerage *p, const struct member_list *list, uint64_t now_ms)
{
    struct overdraft *o = &p->overdraft;
    unsigned staying = 0, leaving = 0;

    if (!list || list->self < 0)
        return;
    if (list->members[list->self].guest) {
        if (o->joined_ms)       /* a worker steps back, and all others may follow */
            begin_minute(p, now_ms);
        o->joined_ms = 0;
        return;
    }
    o->owners_max = (unsigned)max_u64(o->owners_max, list->candidates);
    for (const struct listed_member *m = list->members; m < list->members + list->count; m++) {
        if (!m->guest && !m->observer && addr_same_host(&m->addr, &p->self)) {
            staying += m->candidate;
            leaving += m->draining;
        }
    }
    if (!o->joined_ms)
        o->joined_ms = now_ms;
    if (now_ms - o->changed_ms > LASTS_MS)
        o->workers_max = o->workers;
    if (staying != o->workers)
        o->changed_ms = now_ms;
    if (staying + leaving < o->workers)     /* a worker has crashed, and the repair does not wait for its successor */
        begin_minute(p, now_ms);
    o->workers = staying;
    o->workers_max = (unsigned)max_u64(o->workers_max, max_u64(staying, leaving));
    /* Recycling replaces one worker at a time and never ends, so it gets no credit. */
    uint64_t sharers = max_u64(staying, REPLICAS);
    if (leaving && o->workers_max > sharers && o->workers_max > staying + 1) {
        uint64_t bytes = p->settings.cache_bytes / sharers * (o->workers_max - sharers);
        grant(p, &o->freed, (struct credit){bytes, now_ms + LASTS_MS}, now_ms);
    }
}

void overdraft_begin_import(struct peerage *p, uint64_t now_ms)
{
    store_set_bound(store_of(p), 2 * bound_bytes(p) + PAGE_ROOM_BYTES, now_ms);
}

/* Grant credit for restored entries. A worker that has run for a while knows what the fleet can have held, and grants
 * no more. So a series of crashes can't make it grow. */
static void grant_restored(struct peerage *p, struct credit wanted, uint64_t now_ms)
{
    struct overdraft *o = &p->overdraft;

    if (o->joined_ms && now_ms > o->joined_ms + LASTS_MS)
        wanted.bytes = min_u64(wanted.bytes, p->settings.cache_bytes * (max_u64(o->owners_max, 1) - 1));
    grant(p, &o->restored, wanted, now_ms);
}

/* A store that is within its bound gets no headroom, or a full one would grow with each restart. */
void overdraft_end_import(struct peerage *p, uint64_t now_ms)
{
    uint64_t bytes = held_bytes(p) > p->settings.cache_bytes ? needed_bytes(p) : 0;

    grant_restored(p, (struct credit){bytes, now_ms + LASTS_MS}, now_ms);
}

void overdraft_end_handoff(struct peerage *p, uint32_t left_ms, uint64_t now_ms)
{
    grant_restored(p, (struct credit){needed_bytes(p), now_ms + min_u64(left_ms, LASTS_MS)}, now_ms);
}

static void pay_back(const struct peerage *p, struct credit *credit, uint64_t now_ms)
{
    if (!credit->bytes || now_ms < credit->until_ms)
        return;
    credit->bytes -= min_u64(credit->bytes, p->settings.cache_bytes / STEPS);
    credit->until_ms = now_ms + STEP_MS;
}

void overdraft_tick(struct peerage *p, uint64_t now_ms)
{
    struct overdraft *o = &p->overdraft;
    uint64_t before = bound_bytes(p);

    if (o->restored.bytes)
        o->restored.bytes = min_u64(o->restored.bytes, needed_bytes(p));
    pay_back(p, &o->freed, now_ms);
    pay_back(p, &o->restored, now_ms);
    if (bound_bytes(p) != before)
        store_set_bound(store_of(p), bound_bytes(p), now_ms);
}
