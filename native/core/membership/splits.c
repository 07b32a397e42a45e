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

/* Return the tombstone of the host's last member, or NULL. Within one second, a death counts before a leave. */
static const struct member *last_member(const struct swim *s, const struct missing_host *h)
{
    const struct members *t = &s->members;
    const struct member *last = NULL;

    for (uint32_t i = members_from(t, 1); i != MEMBER_NONE; i = members_from(t, i + 1)) {
        const struct member *m = members_at(t, i);
        if (member_is_live(m) || m->flags & SWIM_OBSERVER)
            continue;
        bool is_there = is_entry(h) ? swim_seed_names_host(&s->seeds[h->seed], &m->addr) : addr_same_host(&h->addr, &m->addr);
        if (is_there && (!last || m->since_s > last->since_s || (m->since_s == last->since_s && m->state == SWIM_DEAD)))
            last = m;
    }
    return last;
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
    const struct member *last = last_member(s, &h);
    if (known) {
        h.departure = known->departure;
        h.missing_ms = known->missing_ms + next->checked_ms - before->checked_ms;
    } else if (last && stamp(s->now_ms) > last->since_s) {
        h.missing_ms = 1000 * (uint64_t)(stamp(s->now_ms) - last->since_s);
    }
    if (last)
        h.departure = last->state == SWIM_LEFT ? DEPARTURE_GRACEFUL : DEPARTURE_SILENT;
    next->hosts[next->count++] = h;
}

static void find_missing(struct splits *next, const struct splits *before, const struct swim *s)
{
    for (size_t index = 1; index < SEEDS_MAX; index++) {
        const struct seed *seed = &s->seeds[index];
        if (index <= s->config.entry_count && swim_seed_lacks_worker(s, index)) {
            if (next->entries_missing)      /* else its host advertises another address */
                add(next, before, s, (struct missing_host){.seed = index});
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
    unsigned entries = 0, addresses = 0;

    for (const struct missing_host *h = all->hosts; h < all->hosts + all->count; h++) {
        entries += is_entry(h) && h->departure != DEPARTURE_GRACEFUL;
        addresses += !is_entry(h) && h->departure == DEPARTURE_SILENT;
    }
    return (unsigned)min_u64(entries, all->entries_missing) + addresses;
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
    return has_long_entry && next->entries_missing + entries_back < before->entries_missing;
}

void splits_follow(struct splits *all, const struct swim *s)
{
    if (s->phase == SWIM_PHASE_DISCOVERING || s->now_ms < all->checked_ms + CHECK_EVERY_MS)
        return;
    struct splits next = {.checked_ms = s->now_ms, .entries_missing = swim_hosts_missing(s)};
    find_missing(&next, all, s);
    next.lost = count_lost(&next);
    next.returns = all->returns + has_long_absence_ended(&next, all, s);
    *all = next;
}
