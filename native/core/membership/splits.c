/* The hosts that may be serving apart from this fleet (see splits.h). */
#include "core/membership/splits.h"

#include "core/membership/swim_state.h"

#define CHECK_EVERY_MS 500u

static bool is_entry(const struct missing_host *h) { return addr_is_zero(&h->addr); }

static bool has_member(const struct swim *s, const struct addr *host)
{
    for (uint32_t k = 0; k < s->members.order_count; k++) {
        const struct member *m = members_at(&s->members, s->members.order[k]);
        if (!(m->flags & SWIM_OBSERVER) && addr_same_host(&m->addr, host))
            return true;
    }
    return addr_same_host(&s->config.self, host);
}

static const struct missing_host *find(const struct splits *all, const struct missing_host *wanted)
{
    for (const struct missing_host *h = all->hosts; h < all->hosts + all->count; h++) {
        if (h->seed == wanted->seed && addr_same_host(&h->addr, &wanted->addr))
            return h;
    }
    return NULL;
}

static void add(struct splits *next, const struct splits *before, const struct swim *s, struct missing_host h)
{
    if (next->count == ARRAY_COUNT(next->hosts) || find(next, &h))
        return;
    const struct missing_host *known = find(before, &h);
    const struct addr *host = is_entry(&h) ? NULL : &h.addr;
    const struct member *last = listed_hosts_tombstone(s, h.seed, host);
    h.departure = listed_hosts_recall(s, h.seed, host).departure;
    if (known) {
        h.departure = known->departure;
        h.missing_ms = known->missing_ms + next->checked_ms - before->checked_ms;
    } else if (last && stamp(s->now_ms) > last->since_s) {
        h.missing_ms = 1000 * (uint64_t)(stamp(s->now_ms) - last->since_s);
    }
    if (last)
        h.departure = listed_hosts_departure(last);
    next->hosts[next->count++] = h;
}

static void find_missing(struct splits *next, const struct splits *before, const struct swim *s)
{
    for (size_t index = 1; index < SEEDS_MAX; index++) {
        const struct seed *seed = &s->seeds[index];
        if (index <= s->config.entry_count && swim_seed_lacks_worker(s, index)) {
            bool is_unseen = !listed_hosts_recall(s, index, NULL).had_worker;
            bool has_other_address = is_unseen && !next->unseen_missing;
            if (!has_other_address && !swim_entry_repeats_host(s, index))
                add(next, before, s, (struct missing_host){.seed = index, .is_unseen = is_unseen});
            continue;
        }
        for (size_t k = 0; seed->is_elsewhere && k < seed->count; k++) {
            const struct addr *a = &seed->addrs[k];
            if (!(k && addr_same_host(a, a - 1)) && !has_member(s, a))
                add(next, before, s, (struct missing_host){.seed = index, .addr = *a});
        }
    }
}

/* An address that never had a member is not lost, because it may be the second address of a host that is present. */
static unsigned count_lost(const struct splits *all)
{
    unsigned seen = 0;
    unsigned unseen = 0;

    for (const struct missing_host *h = all->hosts; h < all->hosts + all->count; h++) {
        bool is_lost = is_entry(h) ? h->departure != DEPARTURE_GRACEFUL : h->departure == DEPARTURE_SILENT;
        if (is_lost && h->is_unseen)
            unseen++;
        else if (is_lost)
            seen++;
    }
    return seen + (unsigned)min_u64(unseen, all->unseen_missing);
}

static bool has_long_absence_ended(const struct splits *next, const struct splits *before, const struct swim *s)
{
    unsigned entries_back = 0;
    bool has_long_entry = false;

    for (const struct missing_host *h = before->hosts; h < before->hosts + before->count; h++) {
        bool is_long = h->missing_ms + next->checked_ms - before->checked_ms >= SPLIT_MS;
        has_long_entry |= is_long && is_entry(h);
        if (find(next, h))
            continue;
        entries_back += is_entry(h);
        /* DNS lists a pod for a while after it has left for good. */
        bool is_retired = !is_entry(h) && h->departure == DEPARTURE_GRACEFUL && !has_member(s, &h->addr);
        if (is_long && !is_retired)
            return true;
    }
    /* If a host that PEERS does not name has come, it may replace any of the entries. */
    return has_long_entry && next->hosts_short + entries_back < before->hosts_short;
}

void splits_follow(struct splits *all, const struct swim *s)
{
    if (s->phase == SWIM_PHASE_DISCOVERING || s->now_ms < all->checked_ms + CHECK_EVERY_MS)
        return;
    struct splits next = {.checked_ms = s->now_ms, .unseen_missing = s->missing.unseen, .hosts_short = s->missing.short_by};
    find_missing(&next, all, s);
    next.lost = count_lost(&next);
    next.returns = all->returns + has_long_absence_ended(&next, all, s);
    *all = next;
}
