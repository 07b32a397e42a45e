/* Windows in the simulator (core/cache/windows.h). This file stands in for shell/runtime/window_sharing.c. */
#include "sim/fleet_state.h"

#include <stdlib.h>

#define WINDOW_BYTES (16u << 10)    /* so small that the ring wraps in most runs */
#define CLOCK_ID 1u

/* The windows of one start of a node. They outlive it, because its neighbours still read its memory. */
struct station_windows {
    struct station_windows *earlier;
    struct windows core;
    uint64_t memory[WINDOW_BYTES / sizeof(uint64_t)];
};

void fleet_windows_start(struct fleet *f, unsigned i, bool is_guest)
{
    if (is_guest || !(f->config.windows >> i & 1))
        return;
    struct station_windows *fresh = calloc(1, sizeof *fresh);
    if (!fresh)
        abort();
    fresh->earlier = f->latest_windows;
    f->latest_windows = fresh;
    windows_init(&fresh->core, fleet_cache(f, i));
    fresh->core.broken_rules = f->config.broken_window_rules;
    windows_create_own(&fresh->core, fresh->memory, sizeof fresh->memory, f->stations[i].node_id);
    f->stations[i].windows = &fresh->core;
}

/* Every step renews the lease, although only those of the loop thread do in the shell. That can only add wrong hits. */
void fleet_windows_follow(struct fleet *f, unsigned i)
{
    struct station *at = &f->stations[i];

    if (at->windows && !at->dead)
        windows_follow(at->windows, CLOCK_ID, at->silent ? 0 : f->now_ms);
}

void fleet_windows_greet(struct fleet *f, const struct sim_connection *c)
{
    const struct station *client = &f->stations[c->from], *server = &f->stations[c->to];

    if (client->windows && server->windows && addr_same_host(&client->addr, &server->addr))
        windows_attach(client->windows, server->windows->own.head, WINDOW_BYTES, c->to_id);
}

/* As the kernel does, this sets one bit and leaves the records. */
void fleet_windows_end(struct fleet *f, unsigned i)
{
    const struct windows *windows = f->stations[i].windows;

    if (windows)
        windows->own.head->life = WINDOW_ENDED;
}

void fleet_windows_free(struct fleet *f)
{
    while (f->latest_windows) {
        struct station_windows *latest = f->latest_windows;
        f->latest_windows = latest->earlier;
        windows_deinit(&latest->core);
        free(latest);
    }
}

uint64_t fleet_window_hits(const struct fleet *f)
{
    uint64_t hits = 0;

    for (const struct station_windows *start = f->latest_windows; start; start = start->earlier)
        hits += start->core.hits;
    return hits;
}

static bool replica_holds(struct fleet *f, uint64_t node_id, const char *key, const struct answer *answer)
{
    struct store_hit hit;

    for (unsigned i = 0; i < f->config.nodes; i++) {
        if (f->stations[i].node_id == node_id && !f->stations[i].dead && fleet_find(f, i, key, &hit))
            return hit.version == answer->delete_id && span_equal(hit.bytes, blob_span(answer->blob));
    }
    return false;
}

void fleet_windows_check_hit(struct fleet *f, unsigned reader, const char *key, const struct answer *answer)
{
    const struct member_list *list = cache_members(fleet_cache(f, reader));
    unsigned ranks[RANKS_MAX];
    unsigned count = member_list_rank(list, cache_channel_hash(fleet_cache(f, reader), fleet_channel(key)), 2, ranks);

    for (unsigned rank = 0; rank < count && !f->config.broken_window_rules; rank++) {
        if (replica_holds(f, list->members[ranks[rank]].node_id, key, answer))
            continue;
        fprintf(stderr, "FAILED seed %llu: n%u at %llu ms: a window showed %s, which a replica does not hold\n",
                (unsigned long long)f->config.seed, reader, (unsigned long long)f->now_ms, key);
        abort();
    }
}
