/* Posts this node's writes, and applies the posts of other nodes. The rule numbers refer to core/cache/posts.h. */
#include "core/replication/posting.h"

#include "core/cache/windows.h"
#include "core/ownership/knowledge.h"
#include "core/replication/gateways.h"

/* A write that skips its owner gets a version that is at least this much above all versions that its node has seen. The
 * owner may meanwhile be deriving a version from the key's old one (versions_successor), and that one must lose. */
#define VERSION_MARGIN 512u

static struct posts *posts_of(const struct replication *r) { return windows_posts(r->config.cache); }

/* The accord (rule 2). */

void posting_note_members(struct replication *r)
{
    const struct member_list *list = r->view->list;

    if (list && list->placement != r->placement)
        r->stray_until_ms = 0;
    r->members_digest = list ? list->placement : 0;
    for (unsigned i = 0; list && i < list->count; i++)
        r->members_digest += list->members[i].observer ? 0 : siphash_span(&(struct siphash_key){0}, span_of(&list->members[i].node_id, 8));
}

static bool is_settled_worker(const struct replication *r)
{
    const struct member_list *list = r->view->list;
    const struct listed_member *self = list && list->self >= 0 ? &list->members[list->self] : NULL;

    return self && list->phase == PHASE_READY && !self->guest && !self->overstays && r->view->settled && !r->lacks_partners;
}

static uint64_t accord_at(const struct replication *r, uint64_t now_ms)
{
    const struct view *v = r->view;
    bool has_missed_nothing = !v->doubts && v->waking == WAKING_AWAKE && now_ms >= v->emptying_until_ms;
    bool needs_no_file = !r->journals && v->waits == VIEW_NONE_WAIT && !v->is_provisional && v->directory.access == ACCESS_GRANTED;

    if (!is_settled_worker(r) || !has_missed_nothing || !needs_no_file || knowledge_of_share(v, now_ms) != KNOWLEDGE_FULL)
        return 0;
    return r->members_digest << 4 | (uint64_t)r->wal.mode << 2 | (uint64_t)*r->config.has_tier << 1 | 1;
}

static void show_version(const struct replication *r, struct posts *posts)
{
    posts_show_version(posts, max_u64(max_u64(r->last_version, r->greatest_version), store_marks(r->store)->last_id));
}

/* A joining node may act as an owner before this node knows that, and so bypass the owner that this node knows. */
void posting_note_sender(struct replication *r, const struct message *m)
{
    const struct partner *p = m->placement != r->placement ? partners_find(r, m->sender_id) : NULL;

    if (m->placement != r->placement && (!p || p->member->joining))
        r->stray_until_ms = r->now_ms + r->config.patience_ms;
}

/* Return whether this node may have a write that its owner lacks (rule 5c). floors_until_ms is NEVER_MS while any
 * partner is owed a write. */
static bool is_ahead(const struct replication *r, uint64_t now_ms)
{
    return r->floors_until_ms == NEVER_MS || now_ms < r->stray_until_ms;
}

void posting_follow(struct replication *r, uint64_t now_ms)
{
    struct posts *posts = posts_of(r);

    if (!posts)
        return;
    show_version(r, posts);
    posts->placement = r->view->list ? r->view->list->placement : 0;
    posts_show_accord(posts, accord_at(r, now_ms), is_ahead(r, now_ms), now_ms);
    latches_free_seized(posts);
}

/* Who is told. */

static bool reaches(const struct replication *r, const struct listed_member *m, uint64_t accord)
{
    return !m->standing.unreachable && posts_reach(posts_of(r), m->node_id, accord);
}

bool posting_has_told(const struct replication *r, const struct listed_member *m)
{
    return reaches(r, m, accord_at(r, r->now_ms));
}

bool posting_has_told_all(const struct replication *r)
{
    uint64_t accord = accord_at(r, r->now_ms);

    FOREACH_PARTNER(r, p) {
        if (partner_holds(p) && !reaches(r, p->member, accord))
            return false;
    }
    return accord;
}

bool posting_has_told_host(const struct replication *r)
{
    uint64_t accord = posts_of(r) ? accord_at(r, r->now_ms) : 0;

    if (!accord)
        return false;
    FOREACH_PARTNER(r, p) {
        if (member_list_is_near_candidate(r->view->list, p->member) && !reaches(r, p->member, accord))
            return false;
    }
    return true;
}

/* This also registers new neighbours as readers of the board. So call it before asking whom a post would tell. */
bool posting_has_room(const struct replication *r, size_t bytes) { return posts_of(r) && posts_have_room(posts_of(r), bytes); }

bool posting_would_tell_all(struct replication *r, size_t bytes)
{
    return r->partners.count && !*r->config.has_tier && posting_has_room(r, bytes) && posting_has_told_all(r);
}

/* Each board shows the greatest version that its node knows of (rule 6). */
bool posting_hear_versions(struct replication *r)
{
    uint64_t greatest = max_u64(posts_greatest_version(posts_of(r)), r->greatest_version);

    if (!versions_is_credible(r, greatest >> VERSION_TIME_SHIFT))
        return false;
    versions_hear(r, greatest + VERSION_MARGIN);
    return true;
}

bool posting_hear_host(struct replication *r)
{
    return posting_has_room(r, 0) && posting_has_told_host(r) && posting_hear_versions(r);
}

/* Writing. */

/* A replica takes a post only if the post is the whole write (rule 5). */
bool posting_suits_replicas(const struct replication *r, const struct replica *e)
{
    return e->is_mark || (!e->has_value && !e->of_channel && key_has_copies(e->item.key) && !receipts_of(r, e->item.key).bytes);
}

/* Only the first round is posted, because a second round follows only after a failure. */
static bool is_suited(const struct run *w)
{
    return w->spread.broadcasts && w->spread.rounds == 1 && !w->spread.delegates && !run_is_atomic(w);
}

size_t posting_bytes_of(const struct run *w)
{
    size_t bytes = 0;

    for (const struct run_item *item = w->items; is_suited(w) && item < w->items + w->count; item++) {
        struct replica notice = replica_notice(&item->it);
        bytes += replica_bytes(&notice);
    }
    return bytes <= POST_BYTES_MAX ? bytes : 0;
}

static bool has_readers(const struct replication *r)
{
    return posts_of(r) && posts_of(r)->neighbours.count && accord_at(r, r->now_ms);
}

bool posting_may_post(const struct replication *r, const struct run *w) { return is_suited(w) && has_readers(r); }

/* Post a page of notices, and free it. */
static bool post_page(struct replication *r, enum post_kind kind, struct page *notices)
{
    struct post head = {.clock = versions_now(r), .kind = kind};
    struct blob *payload = page_take(notices);

    show_version(r, posts_of(r));
    bool is_posted = payload && posts_add(posts_of(r), head, blob_span(payload));
    blob_unref(payload);
    return is_posted;
}

static void post(struct replication *r, struct run *w, enum post_kind kind, size_t bytes)
{
    struct page page = {.blob = NULL};

    page_reserve(&page, bytes);
    for (const struct run_item *item = w->items; item < w->items + w->count; item++) {
        struct replica notice = replica_notice(&item->it);
        page_put_replica(&page, &notice, r->now_ms);
    }
    if (post_page(r, kind, &page))
        w->spread.posted = kind;
}

/* A write that skips its owners on several hosts is posted even if its caller has no neighbours, so that
 * `spread.posted` says what the gateways must post. */
void posting_post_deletes(struct replication *r, struct run *w)
{
    bool has_collected_hosts = w->shortcut && w->collect.asks_all;

    if (!has_collected_hosts && !posting_may_post(r, w))
        return;
    for (const struct run_item *item = w->items; item < w->items + w->count; item++) {
        if (!posting_suits_replicas(r, &item->it))
            return;
    }
    size_t bytes = posting_bytes_of(w);
    if (bytes && (has_collected_hosts ? gateways_to_tell_all(r) > 0 : posting_would_tell_all(r, bytes)))
        post(r, w, POST_DELETES, bytes);
}

void posting_post_notices(struct replication *r, struct run *w)
{
    size_t bytes = posting_may_post(r, w) ? posting_bytes_of(w) : 0;

    if (bytes)
        post(r, w, POST_NOTICES, bytes);
}

bool posting_post_records(struct replication *r, enum post_kind kind, struct span records)
{
    struct reader in = reader_of(records);
    struct page page = {.blob = NULL};
    struct replica e;

    if (!records.bytes || !has_readers(r))
        return false;
    while (replica_decode(&in, r->now_ms, 0, &e)) {
        if (kind == POST_DELETES && (*r->config.has_tier || !posting_suits_replicas(r, &e))) {
            blob_unref(page_take(&page));
            return false;
        }
        struct replica notice = replica_notice(&e);
        page_put_replica(&page, &notice, r->now_ms);
    }
    return post_page(r, kind, &page);
}

static bool confirms_by_post(const struct replication *r, const struct listed_member *backup, bool is_atomic)
{
    const struct board *board = posts_board_of(posts_of(r), backup->node_id);

    return board && posting_has_told(r, backup) && !(is_atomic && atomic_load(&board->head->is_ahead));
}

bool posting_tell_backup(struct replication *r, const struct listed_member *backup, struct span records, bool is_atomic)
{
    struct post head = {.clock = versions_now(r), .made_ms = r->now_ms, .to = {backup->node_id}, .kind = POST_REPLICAS};
    bool may_post = records.bytes && records.bytes <= POST_BYTES_MAX && !*r->config.has_tier && !backup->self &&
                    windows_show_running(r->config.cache, backup, r->now_ms);

    if (!may_post || sizeof head + records.bytes > posts_room_for_replicas(posts_of(r)) || !confirms_by_post(r, backup, is_atomic))
        return false;
    return posts_add(posts_of(r), head, records) && confirms_by_post(r, backup, is_atomic);
}

/* Reading. */

/* Boards are read in any order, so a later set or delete may have come first. The receipts of the earlier write must
 * still be kept, because its poster relies on them. */
static void merge_write(struct replication *r, const struct replica *e)
{
    if (!replica_merge(r, e, FROM_WRITE))
        receipts_adopt(r, e->item.key, e->receipts);
    r->stats.writes_applied++;
}

/* The writer knows neither the key's earlier receipts, nor whether a load has stored other entries in its channel. */
void posting_merge_latched(struct replication *r, const struct replica *e)
{
    struct replica write = *e;

    write.receipts = SPAN_NONE;
    write.of_channel = bundled_has(r->store, e->item.channel_hash, r->now_ms);
    r->latched_version = max_u64(r->latched_version, e->item.version);
    merge_write(r, &write);
    receipts_adopt(r, e->item.key, e->receipts);
}

/* Merge whole writes. The poster may die before it journals them, so this node records their time (durability.h). */
static bool apply_replicas(struct replication *r, const struct post *post, struct reader in)
{
    uint64_t made_ms = min_u64(post->made_ms, r->now_ms);
    struct partner *poster = partners_find(r, post->writer);
    struct replica e;

    if (poster)
        poster->wrote_ms = max_u64(poster->wrote_ms, made_ms);
    while (replica_decode(&in, r->now_ms, r->now_ms - made_ms, &e)) {
        if (!e.has_value)
            e.item.stored_ms = r->now_ms;
        if (post->kind == POST_LATCHED)
            posting_merge_latched(r, &e);
        else
            merge_write(r, &e);
    }
    return !in.failed;
}

/* The post's placement is this node's, so both agree on who is a replica (rule 3).
 *
 * A tombstone's age counts from now, however long the post has waited. An older result may have waited as long, on another
 * board or in a socket, and must still meet the tombstone. */
bool posting_apply(struct replication *r, const struct post *post, struct span payload)
{
    struct reader in = reader_of(payload);
    struct replica e;

    versions_hear_clock(r, post->clock);
    if (post->kind == POST_REPLICAS || post->kind == POST_LATCHED)
        return apply_replicas(r, post, in);
    while (replica_decode(&in, r->now_ms, 0, &e)) {
        bool is_replica = view_keeps(r->view, e.item.channel_hash, true);
        if (e.has_value || e.receipts.bytes)
            return false;
        if (is_replica && post->kind != POST_DELETES)
            continue;
        e.item.is_copy = e.is_mark || !is_replica;
        merge_write(r, &e);
    }
    return !in.failed;
}
