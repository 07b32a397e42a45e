/* Runs writes under latches, at their caller and at their owner. The step and rule numbers refer to
 * core/cache/latches.h.
 *
 * A latched add is a set that has found no value, and it carries a receipt. A committed write goes to its owner again
 * only if it may have been lost with both replicas before it was in the journal.
 */
#include "core/replication/call_state.h"

#include "core/cache/windows.h"
#include "core/replication/delegation.h"
#include "core/replication/durability.h"

#define FOREACH_LATCHED(c, item)                                                     \
    for (struct call_item *item = (c)->items; item < (c)->items + (c)->count; item++) \
        if (item->state == ITEM_LATCHED)

static struct posts *posts_of(const struct replication *r) { return windows_posts(r->config.cache); }

/* The owner. */

static bool apply_post(void *r, const struct post *post, struct span payload) { return posting_apply(r, post, payload); }

void latching_seize(struct replication *r, const struct run *w)
{
    struct posts *posts = posts_of(r);
    bool is_current = true;

    for (const struct run_item *item = w->items; posts && item < w->items + w->count; item++) {
        if (item->it.is_mark || (key_has_copies(item->it.item.key) && !item->it.of_channel))
            continue;
        if (w->stands_in) {
            posts_revoke(posts, 0);
            is_current = false;
            break;
        }
        is_current &= latches_seize(posts, item->it.item.channel_hash);
    }
    if (!is_current)
        posts_read_writes(posts, apply_post, r);
}

/* Taking the latches (step 1). */

bool latching_suits(const struct replication *r, const struct write_call *c)
{
    enum write_verb verb = c->command.verb;
    bool is_plain = verb == WRITE_SET || verb == WRITE_ADD || (verb == WRITE_DELETE && !c->command.refresh_age_ms);

    return is_plain && !key_has_copies(c->items[0].it.item.key) && posts_of(r) && posts_accord(posts_of(r)) &&
           !*r->config.has_tier && windows_are_usable(r->config.cache);
}

/* Find the replicas of an item, and return whether a latch may order its write. This node runs the writes of its own keys
 * as their owner, which wakes nobody either. */
static bool find_replicas(const struct replication *r, struct call_item *item)
{
    const struct member_list *list = r->view->list;
    const struct store_item *name = &item->it.item;
    unsigned at[RANKS_MAX];

    if (key_has_copies(name->key) || !name->alone || cache_stamp(r->config.cache, name->key) ||
        member_list_rank(list, name->channel_hash, 2, at) < 2 || list->members[at[0]].self)
        return false;
    for (unsigned i = 0; i < 2; i++) {
        const struct listed_member *m = item->latched.replicas[i] = &list->members[at[i]];
        item->latched.ids[i] = m->self ? 0 : m->node_id;
        item->latched.bells[i] = posts_bell_of(posts_of(r), m->node_id);
        if (!m->self && !(item->latched.bells[i] && windows_show_running(r->config.cache, m, r->now_ms)))
            return false;
    }
    return true;
}

/* Keys of one call may share a latch. If the owner has seized that latch meanwhile, it has also revoked the write. */
static bool take_latch(struct replication *r, const struct write_call *c, struct call_item *item)
{
    struct latch *latch = &item->latched.latch;
    bool is_taken = latches_take(posts_of(r), item->latched.bells[0], item->it.item.channel_hash, latch);

    posts_step(posts_of(r));
    for (const struct call_item *earlier = c->items; !is_taken && earlier < item; earlier++) {
        if (earlier->latched.latch.word == latch->word) {
            *latch = earlier->latched.latch;
            return true;
        }
    }
    return is_taken;
}

/* Take the latches of as many items as the ring has room for, and return whether there are any. */
static bool take_latches(struct replication *r, struct write_call *c)
{
    uint64_t room = posts_room_for_replicas(posts_of(r));
    bool has_taken = false;

    for (struct call_item *item = c->items; item < c->items + c->count; item++) {
        size_t bytes = replica_bytes(&item->it) + (c->command.verb == WRITE_ADD ? RECEIPT_BYTES : 0);
        if (bytes <= POST_BYTES_MAX && sizeof(struct post) + bytes <= room && find_replicas(r, item) && take_latch(r, c, item)) {
            item->state = ITEM_LATCHED;
            room -= sizeof(struct post) + bytes;
            has_taken = true;
        } else {
            item->latched.latch.word = NULL;
        }
    }
    return has_taken;
}

/* Deciding and posting (steps 2 to 4). */

/* Find out whether the key has a value, if the caller needs that. Returns false if the owner must run the write. An add
 * that would fail is left to the owner too. */
static bool decide(struct replication *r, const struct write_call *c, struct call_item *item)
{
    item->existed = 0;
    if (c->command.verb == WRITE_SET && c->is_blind)
        return true;
    if (!bell_has_answered(item->latched.bells[0], item->latched.latch.found))
        return false;
    enum windows_verdict verdict = windows_judge_key(r->config.cache, &item->it.item, item->latched.replicas, r->now_ms);
    item->existed = verdict == WINDOWS_HAVE_KEY;
    return verdict == WINDOWS_LACK_KEY || (item->existed && c->command.verb != WRITE_ADD);
}

/* Return the write of an item, as its replicas and the journal get it. */
static struct replica write_of(const struct write_call *c, const struct call_item *item)
{
    struct replica e = item->it;

    e.item.version = c->latching.version;
    e.receipts = blob_span(c->latching.receipt);
    return e;
}

/* Give an add the receipt that it would get from its owner. Returns false if memory is short. */
static bool make_receipt(struct replication *r, struct write_call *c)
{
    struct replica absent = {.has_value = false};
    struct verb_result result;

    verb_apply(&c->command, &c->items[0].it, &absent, r->now_ms, &result);
    c->latching.receipt = receipts_with(r, SPAN_NONE, &c->command, &(struct report){.said = result.said, .sum = result.sum});
    return c->latching.receipt && result.said == WRITE_YES;
}

/* Choose the version before reading the windows. The version is then below that of any stand-in's write which the read
 * misses, however long this node stalls in between. */
static bool post_writes(struct replication *r, struct write_call *c)
{
    struct posts *posts = posts_of(r);
    struct page page = {.blob = NULL};

    if (!posting_has_told_all(r) || (c->command.verb == WRITE_ADD && !make_receipt(r, c)))
        return false;
    posts_step(posts);
    if (!posting_hear_versions(r))
        return false;
    c->latching.version = versions_next(r, 0);
    posts_show_version(posts, c->latching.version);
    FOREACH_LATCHED(c, item) {
        struct post head = {.clock = c->latching.version, .made_ms = r->now_ms, .kind = POST_LATCHED,
                            .to = {item->latched.replicas[0]->node_id, item->latched.replicas[1]->node_id}};
        struct replica e = write_of(c, item);
        posts_step(posts);
        page.bytes = 0;
        if (decide(r, c, item))
            page_put_replica(&page, &e, r->now_ms);
        if (page.bytes)
            posts_stage(posts, head, page_span(&page));
        else
            item->state = ITEM_UNSENT;
    }
    blob_unref(page_take(&page));
    return posts_commit(posts);
}

/* After the commit (steps 5 and 6). */

static void announce(struct replication *r, struct write_call *c, const struct call_item *item)
{
    struct replica e = write_of(c, item);
    struct posts *posts = posts_of(r);

    if (item->latched.ids[1]) {
        bell_ring(item->latched.bells[1]);
        latches_note_version(item->latched.bells[1], e.item.channel_hash, e.item.version);
    } else {
        posting_merge_latched(r, &e);
    }
    posts_step(posts);
    uint64_t ring = bell_ring(item->latched.bells[0]);
    posts_step(posts);
    latches_free(posts, item->latched.latch, ring);
    posts_step(posts);
    wal_record(r, &e);
    for (unsigned i = 0; i < 2 && c->command.verb != WRITE_ADD; i++)
        report_note(&c->report, &item->latched.replicas[i]->addr, true);
}

/* Return whether a replica that was told of a write still has it, or will hand it over. An id of 0 is this node. */
static bool has_survived(const struct replication *r, uint64_t node_id)
{
    const struct partner *p = partners_find(r, node_id);

    return !node_id || (p && !p->member->suspect && posts_of(r) && posts_board_of(posts_of(r), node_id));
}

/* Count the latched items as written, or else leave them to their owners. `is_filed` says that any recovery will read
 * their records. Without that, a replica must have survived until now. */
static void finish(struct replication *r, struct write_call *c, bool counts, bool is_filed)
{
    FOREACH_LATCHED(c, item) {
        bool is_kept = is_filed || (c->latching.doubts == r->doubts &&
                                    (has_survived(r, item->latched.ids[0]) || has_survived(r, item->latched.ids[1])));
        if (counts && is_kept) {
            receipts_find(blob_span(c->latching.receipt), &c->command, &c->report);
            caller_note_written(r, c, item, c->latching.version);
        } else {
            item->state = ITEM_UNSENT;
            delegation_stop(r, c);
        }
    }
}

static void recorded(struct replication *r, struct wal_waiter *records, bool counts)
{
    struct write_call *c = CONTAINER_OF(records, struct write_call, latching.records);

    finish(r, c, counts, wal_is_prompt(r, records));
    caller_go_on(r, c);
}

unsigned latching_write(struct replication *r, struct write_call *c)
{
    struct posts *posts = posts_of(r);
    unsigned written = 0;

    posts_open_gate(posts);
    bool is_committed = take_latches(r, c) && post_writes(r, c);
    FOREACH_LATCHED(c, item) {
        if (is_committed)
            announce(r, c, item);
        else
            item->state = ITEM_UNSENT;
        written += is_committed;
    }
    /* Free these latches last, because an item that is left to its owner may share its latch with a written item. */
    for (const struct call_item *item = c->items; item < c->items + c->count; item++) {
        if (item->state == ITEM_UNSENT && item->latched.latch.word)
            latches_free(posts, item->latched.latch, item->latched.latch.found);
    }
    posts->latched += written;
    c->latching.doubts = r->doubts;
    if (written && wal_is_awaited(r)) {
        wal_await_for_call(r, &c->latching.records, recorded);
        return c->count - written;
    }
    finish(r, c, true, false);
    return c->open;
}
