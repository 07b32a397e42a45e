/* Missing hosts: the number of entries of PEERS that have no worker, less the hosts with workers that no entry names.
 *
 * Each side of a partition looks whole from within, so only PEERS can tell that it is not. A host may
 * advertise another address than its entry has, which is why an unnamed host makes up for one entry. But it never
 * does so for an entry at whose address a worker has been seen (listed_hosts.h). An entry with several addresses, such
 * as a headless service, is present if any of them has a worker.
 *
 * The count is only reported. A host may be down on purpose, so nothing waits for it.
 */
#include "core/membership/swim_state.h"

#define COUNT_EVERY_MS 500u

/* Return the k-th live member, where this node comes last, or NULL if that member is no worker. */
static const struct member *worker_at(const struct swim *s, uint32_t k)
{
    const struct member *m = k < s->members.order_count ? members_at(&s->members, s->members.order[k]) : self_of(s);

    return m->flags & (SWIM_GUEST | SWIM_OBSERVER) ? NULL : m;
}

bool swim_seed_lacks_worker(const struct swim *s, size_t index)
{
    for (uint32_t k = 0; s->seeds[index].is_elsewhere && k <= s->members.order_count; k++) {
        const struct member *m = worker_at(s, k);
        if (m && swim_seed_names_host(&s->seeds[index], &m->addr))
            return false;
    }
    return s->seeds[index].is_elsewhere;
}

/* Return whether one of the first `entry_count` entries of PEERS names this host. */
static bool is_named(const struct swim *s, size_t entry_count, const struct addr *host)
{
    for (size_t entry = 1; entry <= entry_count; entry++) {
        if (swim_seed_names_host(&s->seeds[entry], host))
            return true;
    }
    return false;
}

bool swim_entry_repeats_host(const struct swim *s, size_t entry)
{
    const struct seed *seed = &s->seeds[entry];

    return seed->count && is_named(s, entry - 1, &seed->addrs[0]);
}

static unsigned count_unnamed_hosts(const struct swim *s, unsigned count_max)
{
    struct addr hosts[SEEDS_MAX];
    struct seed found = {.addrs = hosts};

    for (uint32_t k = 0; found.count < count_max && k <= s->members.order_count; k++) {
        const struct member *m = worker_at(s, k);
        if (m && !swim_seed_names_host(&found, &m->addr) && !is_named(s, s->config.entry_count, &m->addr))
            hosts[found.count++] = m->addr;
    }
    return (unsigned)found.count;
}

static void count_hosts(struct swim *s)
{
    unsigned seen = 0;
    unsigned unseen = 0;

    listed_hosts_follow(s);
    for (size_t entry = 1; entry <= s->config.entry_count; entry++) {
        if (!swim_seed_lacks_worker(s, entry) || swim_entry_repeats_host(s, entry))
            continue;
        if (listed_hosts_recall(s, entry, NULL).had_worker)
            seen++;
        else
            unseen++;
    }
    unsigned unnamed = count_unnamed_hosts(s, seen + unseen);
    s->missing.short_by = seen + unseen - unnamed;
    s->missing.unseen = unseen - (unsigned)min_u64(unnamed, unseen);
    s->missing.count = seen + s->missing.unseen;
    s->missing.members = s->members.order_count;
}

void swim_missing_follow(struct swim *s)
{
    if (s->config.entry_count && s->missing.members != s->members.order_count)
        count_hosts(s);
}

unsigned swim_hosts_missing(const struct swim *s) { return s->missing.count; }

static void log_change(struct swim *s)
{
    if (s->missing.count <= s->missing.logged || swim_host_is_alone(s))     /* a lone host has a warning of its own */
        s->missing.since_ms = s->now_ms;
    bool are_back = s->missing.logged && !s->missing.count;
    if (!are_back && s->now_ms < s->missing.since_ms + ALONE_WARNING_MS)
        return;
    s->missing.logged = s->missing.count;
    swim_log(s, SWIM_LOG_HOSTS_MISSING, &s->config.self, s->config.node_id, 0, s->missing.count);
}

void swim_missing_tick(struct swim *s)
{
    if (!s->config.entry_count || s->now_ms < s->missing.counted_ms + COUNT_EVERY_MS)
        return;
    if (!s->missing.counted_ms)
        s->missing.since_ms = s->now_ms;
    s->missing.counted_ms = s->now_ms;
    count_hosts(s);
    log_change(s);
}
