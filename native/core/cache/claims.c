/* Claims loads for this node, and waits for loads that others have claimed. The rule numbers refer to claims.h. */
#include "core/cache/claims.h"

#include "core/cache/cache_state.h"

#define CLOCK_ERROR_MS 20u      /* on one host, the version clocks differ by less than this (replication/clock.c) */
#define RESERVED_PART 4u        /* results leave the last quarter of the ring free for deletes */

#define FOREACH_OTHER_WORKER(list, m)                                                              \
    for (const struct listed_member *m = (list)->members; m < (list)->members + (list)->count; m++) \
        if (!m->self && !m->observer && m->standing.holds)

static uint64_t clock_ms(const struct cache *s, uint64_t now_ms) { return cache_clock(s, now_ms) >> VERSION_TIME_SHIFT; }
static bool applies(const struct cache *s, enum posts_rule rule) { return posts_apply_rule(windows_posts(s), rule); }

static bool is_claimable(const struct cache *s, const struct flight *f)
{
    return windows_posts(s) && s->view.list && !f->fresh && !f->stale_ms && mirror_is_claimable(f->key) &&
           span_equal(f->key, f->channel) && !loader_find(s, f->loader);
}

/* Return whether the board has a pending claim of the key (rule 4). `owner` is the board of the node that must get the
 * result. */
static bool is_pending(const struct cache *s, const struct board *board, uint64_t key_hash, const struct board *owner,
                       uint64_t now_ms)
{
    struct claim claim;

    if (!board || !board_find_claim(board, key_hash, &claim))
        return false;
    if (claim.until_ms == NEVER_MS)
        return true;
    bool is_unread = claim.position && board != owner && !board_has_read(owner, board, claim.position);
    return (clock_ms(s, now_ms) < claim.until_ms || is_unread) && applies(s, CLAIMS_RULE_PENDING);
}

static bool enter_claim(struct cache *s, uint64_t key_hash, struct claim claim, uint64_t now_ms)
{
    struct posts *posts = windows_posts(s);

    return board_put_claim(&posts->own, key_hash, claim, posts_oldest_unread(posts), clock_ms(s, now_ms));
}

void claims_release(struct cache *s, const struct flight *f)
{
    if (f->is_claimed && windows_posts(s))
        board_end_claim(&windows_posts(s)->own, f->channel_hash);
}

/* Results. A result's post has the length of the PUSH's fields in 2 bytes, then those fields, and then the value. */

static bool tells_replicas(struct cache *s, const struct post *post)
{
    const struct posts *posts = windows_posts(s);

    for (unsigned i = 0; i < ARRAY_COUNT(post->to); i++) {
        if (post->to[i] && post->to[i] != posts->node_id && !posts_reach(posts, post->to[i], posts_accord(posts)))
            return false;
    }
    return post->to[0];
}

/* Post a result for one or two nodes, and return the post's position. Returns 0 if one of them needs a PUSH instead. */
static uint64_t post_result(struct cache *s, const struct message *push, struct span value, const uint64_t to[2])
{
    struct posts *posts = windows_posts(s);
    struct post post = {.kind = POST_RESULT, .clock = push->clock, .to = {to[0], to[1]}};
    struct writer w = writer_of(posts->payload + 2, sizeof posts->payload - 2), length = writer_of(posts->payload, 2);

    if (push->flags || message_encode(push, &w) != 0)
        return 0;
    put_u16(&length, (uint16_t)writer_bytes(&w));
    put_span(&w, value);
    struct span payload = span_of(posts->payload, 2 + writer_bytes(&w));
    uint64_t position = board_end(&posts->own), spare = board_room(&posts->own, posts_oldest_unread(posts));
    if (w.failed || payload.bytes + posts->own.ring_bytes / RESERVED_PART > spare || !tells_replicas(s, &post))
        return 0;
    return posts_add(posts, post, payload) && tells_replicas(s, &post) ? position : 0;
}

bool claims_post_result(struct cache *s, const struct message *push, struct span value, uint64_t now_ms)
{
    if (!windows_posts(s) || !mirror_is_claimable(push->key) || push->channel_hash != cache_channel_hash(s, push->key))
        return false;
    unsigned at[RANKS_MAX], count = member_list_rank(s->view.list, push->channel_hash, s->config.backup ? 2 : 1, at);
    uint64_t replicas[RANKS_MAX] = {0};
    for (unsigned i = 0; i < count; i++)
        replicas[i] = s->view.list->members[at[i]].node_id;
    uint64_t position = post_result(s, push, value, replicas);
    bool awaits_push = !position && !owns(s, push->channel_hash);
    enter_claim(s, push->channel_hash, (struct claim){awaits_push ? clock_ms(s, now_ms) + s->config.timeout_ms : 0, position}, now_ms);
    return position;
}

bool claims_post_for_backup(struct cache *s, const struct message *push, struct span value,
                            const struct listed_member *backup, uint64_t now_ms)
{
    return windows_show_running(s, backup, now_ms) && post_result(s, push, value, (uint64_t[]){backup->node_id, 0});
}

static uint64_t age_ms_of(const struct cache *s, const struct post *post, uint64_t now_ms)
{
    return clock_ms(s, now_ms) - min_u64(post->clock >> VERSION_TIME_SHIFT, clock_ms(s, now_ms));
}

bool claims_decode_result(const struct cache *s, const struct post *post, struct span payload, uint64_t now_ms,
                          struct message *push, struct span *value)
{
    struct reader in = reader_of(payload);
    struct span fields = take_span(&in, take_u16(&in));

    *push = (struct message){.kind = MESSAGE_PUSH};
    *value = take_span(&in, reader_left(&in));
    if (in.failed || !message_decode(fields, false, push) || push->flags || !push->ttl_ms)
        return false;
    message_age(push, (uint32_t)min_u64(age_ms_of(s, post, now_ms), UINT32_MAX));
    if (push->ttl_ms <= CLOCK_ERROR_MS && !push->ttl_more_s)
        push->ttl_ms = 0;
    push->clock = 0;
    return true;
}

/* Return whether this node has received, and still remembers, every write since the post was made (rule 6). */
static bool remembers_writes_since(struct cache *s, const struct post *post, uint64_t now_ms)
{
    const struct posts *posts = windows_posts(s);
    uint64_t age_ms = age_ms_of(s, post, now_ms) + CLOCK_ERROR_MS, remembered_ms = deletes_remembered_ms(s);
    uint64_t forgotten_ms = max_u64(store_tombstones(s->store, false)->forgotten_ms, store_tombstones(s->store, true)->forgotten_ms);

    if (!applies(s, CLAIMS_RULE_MEMORY))
        return true;
    return post->placement == posts->placement && posts->accord_since_ms + age_ms <= now_ms && age_ms < remembered_ms / 2 &&
           (!forgotten_ms || forgotten_ms + remembered_ms <= now_ms);
}

/* Return whether another node's result is as good as the owner's answer would be. */
static bool is_current(struct cache *s, const struct flight *f, const struct message *m, struct span value)
{
    struct tags tags = message_tags(m);

    return m->delete_id >= f->delete_id && !marks_later(store_marks(s->store), f->key, &tags, m->delete_id) &&
           !cache_is_foreign(s, f->key, &tags) && !uses_are_in(m->value_type, value);
}

/* Answer a flight with the result that another worker has posted (rule 6). Returns false, and leaves the flight alone,
 * if the board has no usable result. */
static bool take_result(struct cache *s, struct flight *f, const struct board *board, struct waiter *w, uint64_t now_ms,
                        struct effects *fx)
{
    struct posts *posts = windows_posts(s);
    struct message push;
    struct claim claim;
    struct post post;
    struct span value;

    if (!board_find_claim(board, f->channel_hash, &claim) || !claim.position ||
        !board_copy_again(board, claim.position, &post, posts->payload) || post.kind != POST_RESULT ||
        !claims_decode_result(s, &post, span_of(posts->payload, post.bytes), now_ms, &push, &value))
        return false;
    if (!span_equal(push.key, f->key) || !push.ttl_ms || !remembers_writes_since(s, &post, now_ms) ||
        !is_current(s, f, &push, value))
        return false;
    struct loaded item = loaded_of(&push, blob_copy(value));
    if (!item.blob)
        return false;
    posts->results_taken++;
    join(s, f, w, now_ms, fx);
    cache_answered(s, f->id, &item, 1, push.delete_id, TIER_OWNER, now_ms - CLOCK_ERROR_MS, now_ms, fx);
    blob_unref(item.blob);
    return true;
}

/* Claiming. */

/* Return whether this node may claim loads, because a post would reach all workers, and there is no Redis (rule 1). */
static bool is_heard_by_all(struct cache *s)
{
    struct posts *posts = windows_posts(s);

    if (s->tier || s->view.doubts || s->view.waking != WAKING_AWAKE || !posts_have_room(posts, 0))
        return false;
    FOREACH_OTHER_WORKER(s->view.list, m) {
        if (m->standing.unreachable || !posts_reach(posts, m->node_id, posts_accord(posts)))
            return false;
    }
    return posts_accord(posts);
}

static bool is_claimed_elsewhere(struct cache *s, const struct flight *f, const struct listed_member *owner, uint64_t now_ms)
{
    const struct board *of_owner = posts_board_of(windows_posts(s), owner->node_id);

    FOREACH_OTHER_WORKER(s->view.list, m) {
        if (!of_owner || is_pending(s, posts_board_of(windows_posts(s), m->node_id), f->channel_hash, of_owner, now_ms))
            return applies(s, CLAIMS_RULE_BOARDS);
    }
    return false;
}

static bool is_lacked_by_keepers(struct cache *s, const struct flight *f, uint64_t now_ms)
{
    bool has_moved = now_ms < s->view.moved_ms + DRAIN_MS_MAX;

    FOREACH_OTHER_WORKER(s->view.list, m) {
        bool may_have_key = has_moved || member_list_is_replica(s->view.list, f->channel_hash, m->node_id);
        if (may_have_key && !windows_show_lack(s, m, f->key))
            return !applies(s, CLAIMS_RULE_WINDOWS);
    }
    return true;
}

/* Try to claim the flight's load, and return whether the claim holds (rule 2).
 *
 * A claim stops being pending only after the owner has counted its result, so the windows are checked after the boards.
 * The first check keeps most claims that would fail off the board, where others would take them for running loads. */
static bool claim(struct cache *s, const struct flight *f, const struct listed_member *owner, uint64_t now_ms)
{
    struct board *own = &windows_posts(s)->own;
    struct claim earlier;

    if ((board_find_claim(own, f->channel_hash, &earlier) && earlier.until_ms == NEVER_MS) ||
        is_claimed_elsewhere(s, f, owner, now_ms) || !is_lacked_by_keepers(s, f, now_ms) ||
        !enter_claim(s, f->channel_hash, (struct claim){.until_ms = NEVER_MS}, now_ms))
        return false;
    atomic_thread_fence(memory_order_seq_cst);
    if (!is_claimed_elsewhere(s, f, owner, now_ms) && is_lacked_by_keepers(s, f, now_ms))
        return true;
    board_end_claim(own, f->channel_hash);
    return false;
}

/* Return the version that the result of a claimed load gets (rule 5).
 *
 * This node remembers writes for two timeouts longer than a renewal reaches back. The clock of another worker may not
 * have followed a step of the wall clock yet, but that clock is above the version on that worker's board. */
static uint64_t version_of_claim(struct cache *s, const struct flight *f, uint64_t now_ms)
{
    uint64_t back_ms = deletes_remembered_ms(s) - s->config.timeout_ms;
    uint64_t version = (clock_ms(s, now_ms) - min_u64(back_ms, clock_ms(s, now_ms))) << VERSION_TIME_SHIFT;

    if (!applies(s, CLAIMS_RULE_VERSION))
        return f->delete_id;
    return max_u64(f->delete_id, min_u64(version, posts_least_version(windows_posts(s))));
}

/* Return whether a claimed result would outrank every write from before this node's accord (rule 5). Otherwise the
 * replicas would refuse the result. */
static bool outranks_unheard_writes(struct cache *s, const struct flight *f, uint64_t now_ms)
{
    const struct posts *posts = windows_posts(s);

    return posts->accord_since_ms + deletes_remembered_ms(s) <= now_ms ||
           posts_greatest_version(posts) <= version_of_claim(s, f, now_ms);
}

bool claims_begin(struct cache *s, struct flight *f, struct waiter *w, uint64_t now_ms, struct effects *fx)
{
    if (!is_claimable(s, f) || !is_heard_by_all(s))
        return false;
    FOREACH_OTHER_WORKER(s->view.list, m) {
        const struct board *board = posts_board_of(windows_posts(s), m->node_id);
        if (board && take_result(s, f, board, w, now_ms, fx))
            return true;
    }
    const struct listed_member *owner = member_list_owner(s->view.list, f->channel_hash);
    if (!w->loads || !owner || owner->self || flights_find(s->flights, f->key, FLIGHT_OWNS) ||
        !outranks_unheard_writes(s, f, now_ms) || !claim(s, f, owner, now_ms))
        return false;
    flight_own(s->flights, f);
    f->is_claimed = true;
    f->delete_id = version_of_claim(s, f, now_ms);
    windows_posts(s)->loads_claimed++;
    cache_tally_claim(s, f, windows_of_neighbour(s, owner), now_ms);
    join(s, f, w, now_ms, fx);
    choose_loader(s, f, now_ms, fx);
    return true;
}

/* Tell the flights that follow this node's claim that its load has failed, so that one of them repeats it (rule 7). */
void claims_pass_failure(struct cache *s, struct flight *f, struct effects *fx)
{
    FOREACH_WAITER(f, w) {
        if (!f->is_claimed || !w->remote || !w->peeks)
            continue;
        struct message lost = {.kind = MESSAGE_LOST, .flags = MESSAGE_SECOND, .request_id = w->request_id};
        effects_answer(fx, w->conn_id, &lost, NULL);
        forget_remote(s, w);
    }
}

/* Following (rule 3). */

/* Return the next worker that has a pending claim. The workers are tried in the order of their ids, because any one of
 * them may be about to withdraw its claim, or be running a load that a write has outdated. */
static const struct listed_member *next_claimer(struct cache *s, const struct flight *f, uint64_t now_ms)
{
    const struct posts *posts = windows_posts(s);
    const struct listed_member *next = NULL;

    atomic_thread_fence(memory_order_seq_cst);
    FOREACH_OTHER_WORKER(s->view.list, m) {
        bool is_down = m->standing.unreachable || now_ms < m->health.silent_until_ms;
        if (!is_down && m->node_id > f->claimer_id && (!next || m->node_id < next->node_id) &&
            is_pending(s, posts_board_of(posts, m->node_id), f->channel_hash, &posts->own, now_ms))
            next = m;
    }
    return next;
}

void claims_outrank(struct cache *s, struct flight *f, uint64_t now_ms)
{
    if (!f->fresh || !windows_posts(s) || !s->view.list || !mirror_is_claimable(f->key))
        return;
    if (next_claimer(s, f, now_ms) && is_heard_by_all(s))
        f->delete_id = version_of_claim(s, f, now_ms);
}

bool claims_follow(struct cache *s, struct flight *f, uint64_t now_ms, struct effects *fx)
{
    bool may_follow = is_claimable(s, f) && peek_may_wait(s, f) && !view_holds_miss(&s->view, now_ms);
    const struct listed_member *claimer = may_follow && applies(s, CLAIMS_RULE_FOLLOW) ? next_claimer(s, f, now_ms) : NULL;
    struct message peek = {.kind = MESSAGE_PEEK, .key = f->key, .channel = f->channel, .budget_ms = s->config.timeout_ms,
                           .chain_count = f->chain_count};

    f->follows_claim = claimer;
    if (!claimer)
        return false;
    memcpy(peek.chain, f->chain, sizeof peek.chain);
    s->stats.loads_joined += !f->claimer_id;
    f->claimer_id = claimer->node_id;
    f->state = FLIGHT_PEEKING;
    f->until_ms = now_ms + WORKING_SILENCE_MS;      /* the silence allowed to the holder of a fill lease */
    due_by(s, f->until_ms);
    effects_call(fx, f->id, &claimer->addr, claimer->node_id, s->config.timeout_ms + load_timeout_of(s, f), &peek, NULL);
    cache_load_seen(s, f, now_ms, fx);
    accept_all(s, f, MESSAGE_ACCEPTED, now_ms, fx);
    return true;
}

/* End a flight that waits for a claim, with the claimer's result or error. The claimer sends its result to the replicas
 * itself, so the follower stores nothing. */
static void end_with_outcome(struct cache *s, struct flight *f, const struct message *m, struct blob *value, uint64_t now_ms,
                             struct effects *fx)
{
    struct loaded item = loaded_of(m, value);

    if (m->kind == MESSAGE_FAILED) {
        f->error_stamp = m->stamp;
        cache_answered_error(s, f->id, &item, now_ms, fx);
        return;
    }
    flight_detach(f);
    f->superseded = false;
    finish_flight(s, f, &item, 1, m->delete_id, TIER_LOAD, f->started_ms, now_ms, fx);
}

void claims_answered(struct cache *s, struct flight *f, const struct message *m, struct blob *value, uint64_t now_ms,
                     struct effects *fx)
{
    bool has_outcome = m && value && (m->kind == MESSAGE_FAILED || (m->kind == MESSAGE_VALUE && !m->flags && !m->key.bytes));

    if (has_outcome && is_current(s, f, m, blob_span(value))) {
        end_with_outcome(s, f, m, value, now_ms, fx);
        return;
    }
    if (m && m->kind == MESSAGE_LOST && m->flags & MESSAGE_SECOND && !f->failed) {
        f->failed = true;
        f->claimer_id--;        /* ask the same worker next, in case it repeats the load */
    }
    if (!claims_follow(s, f, now_ms, fx))
        peek_begin(s, f, f->wants != TIER_WANT_NONE, now_ms, fx);
}
