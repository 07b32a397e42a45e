/* Posts in the simulator (core/cache/posts.h). This file stands in for their part of shell/runtime. */
#include "sim/fleet_state.h"

#include <stdlib.h>

#include "sim/fleet_gossip.h"

/* The board and the bell of one start of a node. They outlive it, because its neighbours still use them. */
struct station_posts {
    struct station_posts *earlier;
    const struct posts *core;
    struct posts_memory memory;
    struct bell bell;
    uint64_t turn_ms;           /* when its next idle turn is due */
    uint64_t board[];
};

void fleet_posts_start(struct fleet *f, unsigned i)
{
    struct station *at = &f->stations[i];
    size_t bytes = sizeof(struct board_head) + f->config.ring_bytes;

    if (!at->windows || !f->config.ring_bytes)
        return;
    at->posts = calloc(1, sizeof *at->posts + bytes);
    if (!at->posts)
        abort();
    at->posts->earlier = f->latest_posts;
    f->latest_posts = at->posts;
    at->posts->core = &at->windows->posts;
    at->posts->memory = (struct posts_memory){at->windows->own.head, at->posts->board, bytes, &at->posts->bell};
    at->windows->posts.broken_rules = f->config.broken_post_rules;
    posts_create_own(&at->windows->posts, &at->posts->memory, at->node_id);
}

void fleet_posts_greet(struct station *client, const struct station *server)
{
    if (client->posts && server->posts)
        posts_attach(&client->windows->posts, &server->posts->memory, server->node_id);
}

void fleet_posts_read(struct fleet *f, unsigned i)
{
    struct station *at = &f->stations[i];
    struct effects fx;

    if (!at->posts || at->dead || fleet_is_mid_step(f, i) || !posts_are_due(&at->windows->posts))
        return;
    effects_init(&fx);
    node_read_posts(at->node, f->now_ms, &fx);
    fleet_apply(f, i, &fx);
    effects_deinit(&fx);
}

uint64_t fleet_posts_idle(struct fleet *f, unsigned i)
{
    struct station *at = &f->stations[i];

    if (!at->posts || !f->config.has_idle_turns)
        return NEVER_MS;
    if (f->now_ms >= at->posts->turn_ms) {
        at->posts->turn_ms = (f->now_ms / f->config.timeout_ms + 1) * f->config.timeout_ms;
        fleet_posts_read(f, i);
        fleet_windows_follow(f, i);
    }
    return at->posts->turn_ms;
}

void fleet_posts_sweep(struct fleet *f, unsigned i)
{
    fleet_posts_read(f, i);
    while (f->stations[i].posts && posts_detach_next(&f->stations[i].windows->posts))
        ;
}

/* The board ends now, because the lanes of the node's journal still run to their ends, and must post nothing. */
void fleet_posts_end(struct fleet *f, unsigned i)
{
    if (f->stations[i].posts)
        posts_end_own(&f->stations[i].windows->posts);
}

void fleet_posts_free(struct fleet *f)
{
    while (f->latest_posts) {
        struct station_posts *latest = f->latest_posts;
        f->latest_posts = latest->earlier;
        free(latest);
    }
}

struct post_counts fleet_post_counts(const struct fleet *f)
{
    struct post_counts sum = {0};

    for (const struct station_posts *start = f->latest_posts; start; start = start->earlier) {
        sum.added += start->core->added;
        sum.refused += start->core->refused;
        sum.loads_claimed += start->core->loads_claimed;
        sum.results_taken += start->core->results_taken;
    }
    return sum;
}

void fleet_silence_bell(struct fleet *f, unsigned i)
{
    f->stations[i].posts->bell.rung = f->stations[i].windows->posts.answered;
}
