/* Keeps the node's clocks, and sends pages of records (see throttle_state.h). */
#include "core/throttle/throttle_state.h"

void throttles_due_by(struct throttles *t, int64_t due_ms)
{
    if (due_ms != ALARM_NEVER)
        *t->config.due_ms = min_u64(*t->config.due_ms, (uint64_t)due_ms);
}

uint64_t throttles_present_version(const struct throttles *t)
{
    return ((uint64_t)t->now_ms + t->wall_offset_ms) << VERSION_TIME_SHIFT;
}

uint64_t throttles_next_version(struct throttles *t)
{
    t->version = max_u64(t->version + 1, throttles_present_version(t));
    return t->version;
}

struct blob *throttles_encode(struct throttles *t, struct throttle_page *page)
{
    page->members_digest = t->members_digest;
    page->version = max_u64(t->version, throttles_present_version(t));
    page->sent_ms = (uint64_t)t->now_ms;
    return throttle_page_encode(page);
}

uint64_t throttles_message_clock(const struct throttles *t)
{
    if (!t->config.clock_ahead_ms || !t->members)
        return 0;
    return (*t->config.clock_ahead_ms + (uint64_t)t->now_ms) << VERSION_TIME_SHIFT;
}

void throttles_call(struct throttles *t, struct effect *call)
{
    if (!call->value)       /* treat the call as lost */
        return;
    call->kind = EFFECT_CALL;
    if ((call->call_id & CALL_PURPOSE_MASK) != CALL_ANNOUNCEMENT)
        call->call_id |= call->node_id & CALL_NODE_MASK;
    call->call_id |= CALL_THROTTLE;
    if (!call->timeout_ms)
        call->timeout_ms = t->config.timeout_ms;
    call->message.budget_ms = call->timeout_ms;
    call->message.clock = throttles_message_clock(t);
    effects_add(t->effects, call);
    blob_unref(call->value);
    t->stats.calls++;
}

uint64_t throttles_due_ms(const struct throttles *t)
{
    int64_t due_ms = earlier_of(alarms_due_ms(&t->gate_alarms), alarms_due_ms(&t->ticket_alarms));

    due_ms = earlier_of(due_ms, t->claims.due_ms);
    return due_ms == ALARM_NEVER ? NEVER_MS : (uint64_t)due_ms;
}
