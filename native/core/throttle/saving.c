/* What outlasts all workers, as set values that the Python package keeps.
 *
 * A decider that leaves saves its memos, because a reload may end all old workers before a new one has joined. A crash
 * leaves no time for that, so each pause and resume is also saved before its call returns.
 */
#include "core/throttle/throttle_state.h"

#include "core/base/memory.h"

#define SAVED_BYTES_MAX (1u << 20)
#define SAVED_MS_MIN 250        /* a shorter memo expires before a new worker has started */

/* If not all memos fit, they are saved in this order. */
enum saving_rank { RANK_BLOCKED, RANK_BUCKET, RANK_OTHER, RANKS };

static int64_t buckets_full_ms(const struct throttle_memo *m) { return later_of(rate_full_ms(&m->rate), quota_full_ms(&m->quota)); }

/* Return until when a memo matters to new workers. A resume does for as long as a saved pause may need it. */
static int64_t matters_until_ms(const struct throttle_memo *m)
{
    if (breaker_is_open(&m->breaker) || m->pause.resume_version)
        return m->keep_until_ms;
    return later_of(m->pause.until_ms, buckets_full_ms(m));
}

static enum saving_rank rank_of(const struct throttle_memo *m, int64_t now_ms)
{
    if (now_ms < m->pause.until_ms || m->pause.resume_version || breaker_is_open(&m->breaker))
        return RANK_BLOCKED;
    return now_ms + SAVED_MS_MIN < buckets_full_ms(m) ? RANK_BUCKET : RANK_OTHER;
}

/* Write the memos of one rank, as far as there is room. Returns until when they matter. */
static int64_t put_memos(const struct throttles *t, struct writer *w, enum saving_rank rank)
{
    int64_t until_ms = t->now_ms;

    LIST_FOREACH(&t->gates.all, l) {
        const struct throttle_gate *g = MAP_ELEMENT(l, struct throttle_gate, of_name);
        if (writer_room(w) < THROTTLE_RECORD_BYTES_MAX)
            break;
        if (rank_of(&g->memo, t->now_ms) != rank || g->memo.keep_until_ms < t->now_ms + SAVED_MS_MIN)
            continue;
        struct throttle_record memo = gate_memo_record(g);
        throttle_record_put(w, &memo);
        until_ms = later_of(until_ms, matters_until_ms(&g->memo));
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
    charges_write_all(t);
    int64_t until_ms = t->now_ms;
    for (enum saving_rank rank = RANK_BLOCKED; rank < RANKS; rank++)
        until_ms = later_of(until_ms, put_memos(t, &w, rank));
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

struct throttle_saved_pause throttles_save_pause(const struct throttles *t, struct span name, uint64_t now_ms)
{
    const struct throttle_gate *g = names_lookup(t, name);

    if (!g)
        return (struct throttle_saved_pause){0};
    const struct throttle_pause *pause = &g->memo.pause;
    int64_t left_ms = pause->version ? later_of(pause->until_ms - (int64_t)now_ms, 0) : 0;
    int64_t kept_ms = pause->resume_version ? g->memo.keep_until_ms - (int64_t)now_ms : 0;
    return (struct throttle_saved_pause){left_ms, later_of(kept_ms, left_ms), pause->version, pause->resume_version};
}

static int64_t within_horizon_ms(int64_t ms) { return later_of(0, earlier_of(ms, THROTTLE_HORIZON_MS)); }

void throttles_restore_pause(struct throttles *t, struct span name, const struct throttle_saved_pause *saved, uint64_t now_ms,
                             struct effects *fx)
{
    const struct throttle_gate *known = names_lookup(t, name);
    struct throttle_record record = {.kind = THROTTLE_MEMO, .name = name};

    if (known && known->memo.pause.version == saved->version && known->memo.pause.resume_version == saved->resume_version)
        return;
    throttles_begin_event(t, now_ms, fx);
    record.memo.keep_until_ms = t->now_ms + within_horizon_ms(saved->kept_ms);
    record.memo.pause = (struct throttle_pause){t->now_ms + within_horizon_ms(saved->left_ms), saved->version, saved->resume_version};
    t->version = max_u64(t->version, max_u64(saved->version, saved->resume_version));
    if (names_merge(t, &record))
        reporter_tell(t, &record);
    throttles_end_event(t);
}
