/* A pause travels as a note, and so do the slots of a node that leaves (see notes.h). */
#include "core/throttle/notes.h"

#include "core/throttle/admission.h"
#include "core/throttle/gates.h"
#include "core/throttle/session.h"

/* A worker that has not answered within this time has lost the lease of replication/waking.h, so it knows that it has
 * stalled. */
#define ANNOUNCEMENT_TIMEOUTS 2u

#define FOREACH_OTHER_MEMBER(t, m) \
    for (const struct listed_member *m = (t)->members->members; m < (t)->members->members + (t)->members->count; m++) if (!m->self)

/* Return a page with one record, or NULL if this node has left or memory is short. */
static struct blob *encode_note(struct throttles *t, const struct throttle_record *record)
{
    uint8_t room[THROTTLE_RECORD_BYTES_MAX];
    struct writer w = writer_of(room, sizeof room);

    if (!t->members)
        return NULL;
    throttle_record_put(&w, record);
    return throttles_encode(t, &(struct throttle_page){.records = span_of(room, writer_bytes(&w))});
}

static struct blob *encode_memo(struct throttles *t, const struct throttle_gate *g)
{
    struct throttle_record memo = gate_memo_record(g);

    memo.memo = (struct throttle_memo){.keep_until_ms = g->memo.keep_until_ms, .pause = g->memo.pause,
                                       .lingering = g->memo.lingering};
    return encode_note(t, &memo);
}

static void call_member(struct throttles *t, const struct listed_member *to, struct blob *note, uint64_t call_id, unsigned timeouts)
{
    throttles_call(t, &(struct effect){.call_id = call_id, .addr = to->addr, .node_id = to->node_id,
                                       .timeout_ms = timeouts * t->config.timeout_ms, .message.kind = MESSAGE_MEMOS,
                                       .value = blob_ref(note)});
}

void notes_send(struct throttles *t, const struct throttle_gate *g)
{
    struct blob *note = encode_memo(t, g);

    if (!note)
        return;
    FOREACH_OTHER_MEMBER(t, m)
        call_member(t, m, note, 0, 1);
    blob_unref(note);
}

/* Return whether a pause must wait for this member's answer. A guest asks the decider for each of its callers, so it is
 * awaited only if there is no other worker to keep the pause. */
static bool is_awaited(const struct throttles *t, const struct listed_member *m)
{
    return !m->observer && !m->standing.unreachable && (!m->guest || !t->has_other_workers);
}

unsigned notes_announce(struct throttles *t, const struct throttle_gate *g, uint64_t id)
{
    struct blob *note = encode_memo(t, g);
    unsigned calls = 0;

    if (!note)
        return 0;
    FOREACH_OTHER_MEMBER(t, m) {
        call_member(t, m, note, is_awaited(t, m) ? CALL_ANNOUNCEMENT | id : 0, ANNOUNCEMENT_TIMEOUTS);
        calls += is_awaited(t, m);
    }
    blob_unref(note);
    return calls;
}

unsigned notes_inquire(struct throttles *t, uint64_t decider_id)
{
    struct blob *note = encode_note(t, &(struct throttle_record){.kind = THROTTLE_INQUIRY});
    unsigned calls = 0;

    if (!note)
        return 0;
    FOREACH_OTHER_MEMBER(t, m) {
        if (m->node_id == decider_id)
            continue;
        call_member(t, m, note, CALL_INQUIRY, 1);
        calls++;
    }
    blob_unref(note);
    return calls;
}

bool notes_take(struct throttles *t, struct throttle_page *page)
{
    struct throttle_record record;
    bool is_inquiry = false;

    while (throttle_page_next(page, t->now_ms, &record)) {
        is_inquiry |= record.kind == THROTTLE_INQUIRY;
        if (record.kind == THROTTLE_MEMO && admission_merge(t, &record))
            session_tell(t, &record);
    }
    return is_inquiry;
}
