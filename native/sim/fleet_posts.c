/* Simulates posts (core/cache/posts.h). This file replaces the code for posts in shell/runtime. */
#include "sim/fleet_state.h"

#include <stdlib.h>

#include "sim/fleet_gossip.h"

/* The board and the bell of one start of a node. They outlive the node, because its neighbours still use them. */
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

/* Replace `latest` by any later write of the key in a post. */
static void find_in_post(const struct board *board, uint64_t position, const struct post *post, struct span key,
                         struct replica *latest)
{
    static uint8_t payload[POST_BYTES_MAX], value[POST_BYTES_MAX];
    struct reader in = reader_of(span_of(payload, post->bytes));

    board_copy_payload(board, position, post, payload);
    for (struct replica e; replica_decode(&in, post->made_ms, 0, &e);) {
        if (span_equal(e.item.key, key) && e.item.version > latest->item.version) {
            uint8_t *to = value;
            *latest = e;
            latest->item.bytes = span_copy(e.item.bytes, &to);
        }
    }
}

bool fleet_posts_find(struct fleet *f, unsigned i, const char *key, struct replica *out)
{
    const struct station_posts *reader = f->stations[i].posts;
    uint64_t id = f->stations[i].node_id;

    *out = (struct replica){.has_value = false};
    for (const struct station_posts *start = f->latest_posts; reader && start; start = start->earlier) {
        struct board board;
        struct post post;
        board_open(&board, start->board, start->memory.board_bytes);
        const struct board_slot *ours = board_find_slot(&reader->core->own, board.head->id), *theirs = board_find_slot(&board, id);
        if (!ours || !theirs || !theirs->kept_from)
            continue;
        uint64_t end = board_end(&board);
        for (uint64_t at = max_u64(ours->read, theirs->kept_from); at < end && board_copy_post(&board, at, end, &post);
             at += sizeof post + post.bytes) {
            if (post.kind == POST_LATCHED && (post.to[0] == id || post.to[1] == id))
                find_in_post(&board, at, &post, span_text(key), out);
        }
    }
    return out->item.version;
}

static size_t shared_bytes(const struct station_posts *start) { return sizeof start->bell + start->memory.board_bytes; }

void *fleet_posts_save(const struct fleet *f)
{
    size_t bytes = 0;

    for (const struct station_posts *start = f->latest_posts; start; start = start->earlier)
        bytes += shared_bytes(start);
    uint8_t *saved = malloc(bytes + 1), *to = saved;
    if (!saved)
        abort();
    for (const struct station_posts *start = f->latest_posts; start; start = start->earlier) {
        span_copy(span_of(&start->bell, sizeof start->bell), &to);
        span_copy(span_of(start->board, start->memory.board_bytes), &to);
    }
    return saved;
}

void fleet_posts_restore(struct fleet *f, void *saved)
{
    const uint8_t *from = saved;

    for (struct station_posts *start = f->latest_posts; start; start = start->earlier) {
        memcpy(&start->bell, from, sizeof start->bell);
        memcpy(start->board, from + sizeof start->bell, start->memory.board_bytes);
        from += shared_bytes(start);
    }
    free(saved);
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
    struct post_counts sum = {.stalled_steps = f->interruptions.stalled_steps, .killed_steps = f->interruptions.killed_steps};

    for (const struct station_posts *start = f->latest_posts; start; start = start->earlier) {
        sum.added += start->core->added;
        sum.refused += start->core->refused;
        sum.latched += start->core->latched;
        sum.revoked += start->core->revoked;
        sum.notices_passed_on += start->core->notices_passed_on;
        sum.deletes_passed_on += start->core->deletes_passed_on;
        sum.loads_claimed += start->core->loads_claimed;
        sum.results_taken += start->core->results_taken;
    }
    return sum;
}

void fleet_silence_bell(struct fleet *f, unsigned i)
{
    f->stations[i].posts->bell.rung = f->stations[i].windows->posts.answered;
}
