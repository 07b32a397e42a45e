/* The records of the hosts that PEERS lists (see listed_hosts.h). */
#include "core/membership/listed_hosts.h"

#include "core/base/bytes.h"
#include "core/base/siphash.h"
#include "core/membership/swim_state.h"

#define FORMAT_VERSION 1u
#define DEATHS_APART_S 30u      /* the members of a host that is cut off are all declared dead within this time */

struct listed_hosts *listed_hosts_of(struct swim *s) { return &s->listed_hosts; }

void listed_hosts_name_entry(struct swim *s, size_t entry, struct span name)
{
    static const struct siphash_key unkeyed;

    assert(entry < SEEDS_MAX);
    s->seeds[entry].name_hash = siphash_span(&unkeyed, name);
}

/* Reading the member table. */

/* A worker with an endless request hands off or saves, and is then killed by its server. That is graceful too. */
static bool was_killed_leaving(const struct member *m)
{
    return m->state == SWIM_DEAD && m->flags & (SWIM_DRAINING | SWIM_OVERSTAYS);
}

enum departure listed_hosts_departure(const struct member *m)
{
    return m->state == SWIM_LEFT || was_killed_leaving(m) ? DEPARTURE_GRACEFUL : DEPARTURE_SILENT;
}

/* Return the time by which tombstones are compared. A leaving worker may have been cut off together with siblings
 * that still serve, so its death must not hide theirs. */
static int64_t gone_at_s(const struct member *m)
{
    return (int64_t)m->since_s - (was_killed_leaving(m) ? DEATHS_APART_S : 0);
}

static bool supersedes(const struct member *m, const struct member *other)
{
    if (gone_at_s(m) == gone_at_s(other))
        return listed_hosts_departure(m) == DEPARTURE_SILENT;
    return gone_at_s(m) > gone_at_s(other);
}

const struct member *listed_hosts_tombstone(const struct swim *s, size_t entry, const struct addr *host)
{
    const struct members *t = &s->members;
    const struct member *last = NULL;

    for (uint32_t i = members_from(t, 1); i != MEMBER_NONE; i = members_from(t, i + 1)) {
        const struct member *m = members_at(t, i);
        if (member_is_live(m) || m->flags & SWIM_OBSERVER)
            continue;
        bool is_there = host ? addr_same_host(host, &m->addr) : swim_seed_names_host(&s->seeds[entry], &m->addr);
        if (is_there && (!last || supersedes(m, last)))
            last = m;
    }
    return last;
}

static void update_record(const struct swim *s, size_t entry, struct listed_host *h)
{
    const struct members *t = &s->members;

    for (uint32_t i = members_from(t, 1); i != MEMBER_NONE; i = members_from(t, i + 1)) {
        const struct member *m = members_at(t, i);
        if (m->flags & (SWIM_GUEST | SWIM_OBSERVER) || !addr_same_host(&m->addr, &h->addr))
            continue;
        h->had_worker = true;
        if (member_is_live(m)) {
            h->departure = DEPARTURE_UNKNOWN;
            return;
        }
    }
    const struct member *last = listed_hosts_tombstone(s, entry, &h->addr);
    if (last)
        h->departure = listed_hosts_departure(last);
}

/* Keeping the records. */

/* Return whether the record is of this entry. A name that does not resolve keeps all the hosts that it had. */
static bool belongs_to(const struct listed_host *h, const struct seed *entry)
{
    return h->name_hash == entry->name_hash && (!entry->count || swim_seed_names_host(entry, &h->addr));
}

static const struct listed_host *find_record(const struct listed_hosts *all, const struct listed_host *wanted)
{
    for (const struct listed_host *h = all->at; h < all->at + all->count; h++) {
        if (h->name_hash == wanted->name_hash && addr_same_host(&h->addr, &wanted->addr))
            return h;
    }
    return NULL;
}

static void add_record(struct listed_hosts *next, const struct swim *s, size_t entry, struct listed_host h)
{
    if (next->count == ARRAY_COUNT(next->at) || addr_same_host(&h.addr, &s->config.self) || find_record(next, &h))
        return;
    h.addr.port = 0;
    update_record(s, entry, &h);
    if (h.had_worker || h.departure != DEPARTURE_UNKNOWN)
        next->at[next->count++] = h;
}

void listed_hosts_follow(struct swim *s)
{
    const struct listed_hosts *before = &s->listed_hosts;
    struct listed_hosts next = {0};

    for (size_t entry = 1; entry <= s->config.entry_count; entry++) {
        const struct seed *seed = &s->seeds[entry];
        for (const struct listed_host *h = before->at; h < before->at + before->count; h++) {
            if (belongs_to(h, seed))
                add_record(&next, s, entry, *h);
        }
        for (size_t k = 0; k < seed->count; k++) {
            if (!k || !addr_same_host(&seed->addrs[k], &seed->addrs[k - 1]))
                add_record(&next, s, entry, (struct listed_host){.name_hash = seed->name_hash, .addr = seed->addrs[k]});
        }
    }
    s->listed_hosts = next;
}

struct listed_host listed_hosts_recall(const struct swim *s, size_t entry, const struct addr *host)
{
    const struct listed_hosts *all = &s->listed_hosts;
    struct listed_host combined = {0};
    bool is_first = true;

    for (const struct listed_host *h = all->at; h < all->at + all->count; h++) {
        if (!belongs_to(h, &s->seeds[entry]) || (host && !addr_same_host(host, &h->addr)))
            continue;
        combined.had_worker |= h->had_worker;
        if (is_first || h->departure != DEPARTURE_GRACEFUL)
            combined.departure = h->departure;
        is_first = false;
    }
    return combined;
}

/* The file. */

bool listed_hosts_equal(const struct listed_hosts *one, const struct listed_hosts *other)
{
    if (one->count != other->count)
        return false;
    for (unsigned k = 0; k < one->count; k++) {
        const struct listed_host *a = &one->at[k];
        const struct listed_host *b = &other->at[k];
        if (a->name_hash != b->name_hash || !addr_equal(&a->addr, &b->addr) || a->departure != b->departure ||
            a->had_worker != b->had_worker)
            return false;
    }
    return true;
}

struct span listed_hosts_encode(const struct listed_hosts *all, uint8_t room[LISTED_HOSTS_BYTES_MAX])
{
    struct writer w = writer_of(room, LISTED_HOSTS_BYTES_MAX);

    put_u8(&w, FORMAT_VERSION);
    put_u8(&w, (uint8_t)all->count);
    for (const struct listed_host *h = all->at; h < all->at + all->count; h++) {
        put_u64(&w, h->name_hash);
        put_addr(&w, &h->addr);
        put_u8(&w, (uint8_t)h->departure);
        put_u8(&w, h->had_worker);
    }
    assert(!w.failed);
    return span_of(room, writer_bytes(&w));
}

bool listed_hosts_decode(struct listed_hosts *out, struct span bytes)
{
    struct reader in = reader_of(bytes);
    unsigned version = take_u8(&in);
    struct listed_hosts all = {.count = take_u8(&in)};

    if (version != FORMAT_VERSION || all.count > ARRAY_COUNT(all.at))
        return false;
    for (struct listed_host *h = all.at; h < all.at + all.count; h++) {
        h->name_hash = take_u64(&in);
        h->addr = take_addr(&in);
        unsigned departure = take_u8(&in);
        unsigned had_worker = take_u8(&in);
        if (departure > DEPARTURE_SILENT || had_worker > 1)
            return false;
        h->departure = (enum departure)departure;
        h->had_worker = had_worker;
    }
    if (!take_done(&in))
        return false;
    *out = all;
    return true;
}
