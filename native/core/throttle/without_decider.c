/* Passes memos on without a decider, as *notes*: pages outside any session.
 *
 * A sharing node sends its pauses to every member, once, and so does a decider with the slots of a node that leaves.
 * A decider that leaves itself saves its memos, because a reload may end all old workers before a new one has joined.
 */
#include "core/throttle/throttle_state.h"

#include "core/base/memory.h"

#define SAVED_BYTES_MAX (1u << 20)
#define SAVED_MS_MIN 250        /* a shorter memo expires before a new worker has started */

void notes_send(struct throttles *t, const struct throttle_gate *g)
{
    uint8_t room[THROTTLE_RECORD_BYTES_MAX];
    struct writer w = writer_of(room, sizeof room);
    struct throttle_record memo = gate_memo_record(g);

    memo.memo = (struct throttle_memo){.keep_until_ms = g->memo.keep_until_ms, .pause = g->memo.pause,
                                       .lingering = g->memo.lingering};
    throttle_record_put(&w, &memo);
    struct blob *note = throttles_encode(t, &(struct throttle_page){.records = span_of(room, writer_bytes(&w))});
    for (unsigned i = 0; t->members && i < t->members->count; i++) {
        const struct listed_member *member = &t->members->members[i];
        if (!member->self)
            throttles_call(t, &(struct effect){.addr = member->addr, .node_id = member->node_id,
                                               .message.kind = MESSAGE_MEMOS, .value = blob_ref(note)});
    }
    blob_unref(note);
}

void notes_take(struct throttles *t, struct throttle_page *page)
{
    struct throttle_record record;

    while (throttle_page_next(page, t->now_ms, &record)) {
        if (record.kind == THROTTLE_MEMO && names_merge(t, &record))
            reporter_tell(t, &record);
    }
}

/* Return until when a memo holds callers back. */
static int64_t restricts_until_ms(const struct throttle_memo *m)
{
    if (breaker_is_open(&m->breaker))
        return m->keep_until_ms;
    return later_of(m->pause.until_ms, later_of(rate_full_ms(&m->rate), quota_full_ms(&m->quota)));
}

/* Write the memos that do or don't concern all, as far as there is room. Returns until when they hold callers back. */
static int64_t put_memos(const struct throttles *t, struct writer *w, bool concern_all)
{
    int64_t until_ms = t->now_ms;

    LIST_FOREACH(&t->gates.all, l) {
        const struct throttle_gate *g = MAP_ELEMENT(l, struct throttle_gate, of_name);
        if (writer_room(w) < THROTTLE_RECORD_BYTES_MAX)
            break;
        if (memo_concerns_all(&g->memo) != concern_all || g->memo.keep_until_ms < t->now_ms + SAVED_MS_MIN)
            continue;
        struct throttle_record memo = gate_memo_record(g);
        throttle_record_put(w, &memo);
        until_ms = later_of(until_ms, restricts_until_ms(&g->memo));
    }
    return until_ms;
}

struct blob *throttles_save(struct throttles *t, uint64_t now_ms, uint64_t *ttl_ms)
{
    struct blob *saved = NULL;
    uint8_t *room = t->is_used && t->role != ROLE_REPORTS ? mem_alloc(SAVED_BYTES_MAX) : NULL;

    if (!room)
        return NULL;
    struct writer w = writer_of(room, SAVED_BYTES_MAX);
    t->now_ms = later_of(t->now_ms, (int64_t)now_ms);
    int64_t until_ms = put_memos(t, &w, true);
    until_ms = later_of(until_ms, put_memos(t, &w, false));
    *ttl_ms = (uint64_t)(until_ms - t->now_ms);
    if (writer_bytes(&w))
        saved = throttles_encode(t, &(struct throttle_page){.records = span_of(room, writer_bytes(&w))});
    mem_free(room);
    return saved;
}

void throttles_restore(struct throttles *t, struct span saved, uint64_t age_ms, uint64_t now_ms, struct effects *fx)
{
    struct throttle_page page;

    if (!throttle_page_decode(saved, &page))
        return;
    throttles_begin_event(t, now_ms, fx);
    t->version = max_u64(t->version, page.version);
    page.sent_ms += age_ms;
    notes_take(t, &page);
    throttles_end_event(t);
}
