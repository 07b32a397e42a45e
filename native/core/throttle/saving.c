/* Saves the memos that must outlast all workers. The Python package stores them as set values, and in a file on each host.
 *
 * A decider that leaves saves its memos, because a reload may end all old workers before a new one has joined. A crash
 * leaves no time for that, so each pause and resume also saves its shard before its call returns.
 *
 * Set values go to the hosts that stay. So each worker that leaves also exports its own copy for its host. */
#include "core/throttle/saving.h"

#include "core/base/memory.h"
#include "core/throttle/admission.h"
#include "core/throttle/charges.h"
#include "core/throttle/deposit.h"
#include "core/throttle/events.h"
#include "core/throttle/gates.h"
#include "core/throttle/session.h"
#include "core/throttle/shards.h"
#include "core/throttle/shares.h"

#define SAVED_BYTES_MAX (1u << 20)
#define SAVED_MS_MIN 250        /* a memo that expires sooner is gone before a new worker has started */

/* If not all memos fit, they are saved in this order, and within a rank by their kind. Pauses come late, because any
 * number of them may exist, and their shards save them too. */
enum saving_rank { RANK_QUOTA, RANK_RATE_OR_BREAKER, RANK_PAUSE, RANK_OTHER, RANKS };

static int64_t buckets_full_ms(const struct throttle_memo *m) { return later_of(rate_full_ms(&m->rate), quota_full_ms(&m->quota)); }

/* Return until when a memo matters to new workers. A resume matters for as long as a saved pause may need it. */
static int64_t matters_until_ms(const struct throttle_memo *m)
{
    if (breaker_is_open(&m->breaker) || m->pause.resume_version)
        return m->keep_until_ms;
    return later_of(m->pause.until_ms, buckets_full_ms(m));
}

static enum saving_rank rank_of(const struct throttle_memo *m, int64_t now_ms)
{
    if (now_ms + SAVED_MS_MIN < quota_full_ms(&m->quota))
        return RANK_QUOTA;
    if (now_ms + SAVED_MS_MIN < rate_full_ms(&m->rate) || breaker_is_open(&m->breaker))
        return RANK_RATE_OR_BREAKER;
    return now_ms < m->pause.until_ms || m->pause.resume_version ? RANK_PAUSE : RANK_OTHER;
}

/* Write the memos of one kind and rank, as far as there is room. Returns until when they matter. */
static int64_t put_memos(const struct throttles *t, struct writer *w, enum gate_kind kind, enum saving_rank rank)
{
    int64_t until_ms = t->now_ms;

    LIST_FOREACH(&t->gates.all, l) {
        const struct throttle_gate *g = MAP_ELEMENT(l, struct throttle_gate, of_name);
        if (writer_room(w) < THROTTLE_RECORD_BYTES_MAX)
            break;
        if (g->kind != kind || rank_of(&g->memo, t->now_ms) != rank || g->memo.keep_until_ms < t->now_ms + SAVED_MS_MIN)
            continue;
        struct throttle_record memo = gate_memo_record(g);
        throttle_record_put(w, &memo);
        until_ms = later_of(until_ms, matters_until_ms(&g->memo));
    }
    return until_ms;
}

static int64_t put_all_memos(const struct throttles *t, struct writer *w)
{
    int64_t until_ms = t->now_ms;

    for (enum saving_rank rank = RANK_QUOTA; rank < RANKS; rank++) {
        for (enum gate_kind kind = GATE_DECLARED; kind < GATE_KINDS; kind++)
            until_ms = later_of(until_ms, put_memos(t, w, kind, rank));
    }
    return until_ms;
}

static void put_unreported_use(const struct throttles *t, struct writer *w)
{
    struct throttle_feed charges = {0};

    LIST_FOREACH(&t->gates.all, l) {
        const struct throttle_gate *g = MAP_ELEMENT(l, struct throttle_gate, of_name);
        struct throttle_record use = shares_untold_use(t, g);
        if (use.charge.units)
            feed_add(&charges, &use);
    }
    session_list_charges(t, &charges);
    struct span records = feed_pending_page(&charges, t->now_ms).records;
    if (records.bytes && records.bytes <= writer_room(w))
        put_span(w, records);
    feed_reset(&charges, 0);
}

struct blob *saving_encode_memos(struct throttles *t)
{
    uint8_t *room = mem_alloc(SAVED_BYTES_MAX);

    if (!room)
        return NULL;
    struct writer w = writer_of(room, SAVED_BYTES_MAX);
    put_all_memos(t, &w);
    put_unreported_use(t, &w);
    struct blob *page = throttles_encode(t, &(struct throttle_page){.records = span_of(room, writer_bytes(&w))});
    mem_free(room);
    return page;
}

/* Return a page with these records, or NULL if there are none. */
static struct blob *encode_and_free(struct throttles *t, uint8_t *records, size_t bytes)
{
    struct blob *saved = bytes ? throttles_encode(t, &(struct throttle_page){.records = span_of(records, bytes)}) : NULL;

    mem_free(records);
    return saved;
}

struct blob *throttles_save(struct throttles *t, uint64_t now_ms, uint64_t *ttl_ms)
{
    uint8_t *room = t->is_used && t->role != ROLE_REPORTS ? mem_alloc(SAVED_BYTES_MAX) : NULL;

    if (!room)
        return NULL;
    struct writer w = writer_of(room, SAVED_BYTES_MAX);
    t->now_ms = later_of(t->now_ms, (int64_t)now_ms);
    charges_write_all(t, deposit_has_receiver(t));
    *ttl_ms = (uint64_t)(put_all_memos(t, &w) - t->now_ms);
    return encode_and_free(t, room, writer_bytes(&w));
}

/* Return whether a record has nothing but a pause or resume that this node knows. */
static bool is_known_pause(struct throttles *t, const struct throttle_record *record)
{
    const struct throttle_memo *copy = &record->memo;

    if (copy->rate.interval_us || copy->quota.size || copy->breaker.version || copy->lingering.slots)
        return false;
    const struct throttle_gate *g = copy->keep_until_ms > t->now_ms ? gates_open(t, record->name) : NULL;
    return g && g->memo.pause.version == copy->pause.version && g->memo.pause.resume_version == copy->pause.resume_version;
}

void throttles_restore(struct throttles *t, struct span saved, uint64_t age_ms, uint64_t now_ms, struct effects *fx)
{
    struct throttle_page page;
    struct throttle_record record;

    if (!throttle_page_decode(saved, &page))
        return;
    events_begin(t, now_ms, fx);
    t->version = max_u64(t->version, page.version);
    page.sent_ms += age_ms;
    while (throttle_page_next(&page, t->now_ms, &record)) {
        if (record.kind == THROTTLE_MEMO && !is_known_pause(t, &record) && admission_merge(t, &record))
            session_tell(t, &record);
    }
    events_end(t);
}

/* Return how many pauses of this kind one shard saves. For models and users, it saves only the latest, and so few that
 * the node still has them. Each pause reads its shard back, and would otherwise revive the forgotten pauses. */
static uint32_t shard_room(enum gate_kind kind)
{
    return kind == GATE_DECLARED ? THROTTLE_NAMES_MAX : gate_kind_room(kind) / THROTTLE_SHARDS / 2;
}

struct blob *throttles_save_shard(struct throttles *t, unsigned shard, uint64_t now_ms, uint64_t *ttl_ms)
{
    const struct list *gates = &t->shards[shard].gates;
    uint32_t left[GATE_KINDS] = {0};
    size_t room_bytes = 0;

    LIST_FOREACH(gates, l) {
        left[CONTAINER_OF(l, struct throttle_gate, of_shard)->kind]++;
        room_bytes += THROTTLE_RECORD_BYTES_MAX;
    }
    uint8_t *room = room_bytes ? mem_alloc(room_bytes) : NULL;
    if (!room)
        return NULL;
    struct writer w = writer_of(room, room_bytes);
    t->now_ms = later_of(t->now_ms, (int64_t)now_ms);
    int64_t until_ms = t->now_ms;
    LIST_FOREACH(gates, l) {
        const struct throttle_gate *g = CONTAINER_OF(l, struct throttle_gate, of_shard);
        if (left[g->kind]-- > shard_room(g->kind))
            continue;
        struct throttle_record record = {.kind = THROTTLE_MEMO, .name = gate_name(g), .memo.pause = g->memo.pause,
                                         .memo.keep_until_ms = pause_matters_until_ms(&g->memo)};
        if (record.memo.keep_until_ms > t->now_ms)
            throttle_record_put(&w, &record);
        until_ms = later_of(until_ms, record.memo.keep_until_ms);
    }
    *ttl_ms = (uint64_t)(until_ms - t->now_ms);
    return encode_and_free(t, room, writer_bytes(&w));
}

bool throttles_have_lasting_memos(const struct throttles *t, uint64_t now_ms)
{
    LIST_FOREACH(&t->gates.all, l) {
        if (rank_of(&MAP_ELEMENT(l, struct throttle_gate, of_name)->memo, (int64_t)now_ms) != RANK_OTHER)
            return true;
    }
    return false;
}

/* The first part has the memos that fit into one page. The shards follow, so that no pause is left out. */
struct blob *throttles_export(struct throttles *t, unsigned part, uint64_t now_ms)
{
    uint64_t ttl_ms;

    if (part)
        return throttles_save_shard(t, part - 1, now_ms, &ttl_ms);
    t->now_ms = later_of(t->now_ms, (int64_t)now_ms);
    if (t->role != ROLE_REPORTS)
        charges_write_all(t, deposit_has_receiver(t));
    return saving_encode_memos(t);
}
