/* Pages and saved data of throttles that nobody checked, for a node that has callers of its own and changes its role.
 *
 * The input is a row of steps: kind 1 | length 2 | bytes. Every page that the node sends or saves must be well-formed, and its
 * counts must return to zero.
 */
#include <stdlib.h>

#include "core/base/memory.h"
#include "core/throttle/wire.h"

#define OWN_ID 1u
#define OTHER_ID 2u
#define COST 3u

enum step {
    TICKETS, VERDICTS, MEMOS, ANSWER, FAILURE, RESTORE, DECIDE, REPORT, CALLER, TIME, CLOSE,
    SETTLE,                     /* like CALLER, and the block's real cost follows */
    AGE,                        /* how long the following messages have lain */
    PAUSE,
    SAVE,
    STEPS,
};

struct fuzzed_node {
    struct throttles *core;
    struct member_list *list;
    struct throttle_ticket *tickets[4];
    struct effects effects;
    uint64_t now_ms, due_ms, call_id;
    uint32_t age_ms;
    uint8_t answer_kind;        /* that the last call expects */
};

static void set_decider(struct fuzzed_node *n, uint64_t decider_id)
{
    mem_free(n->list);
    n->list = member_list_new(2);
    for (uint16_t id = OWN_ID; id <= OTHER_ID; id++)
        n->list->members[n->list->count++] = (struct listed_member){.addr.port = id, .node_id = id, .hash = 1,
                                                                    .self = id == OWN_ID, .joining = id != decider_id};
    member_list_finish(n->list);
    throttles_set_members(n->core, n->list, n->now_ms, &n->effects);
}

static void enter_or_exit(struct fuzzed_node *n, struct throttle_ticket **ticket, uint32_t real_cost)
{
    struct throttle_request request = {span_text("a"), {2, 2, 1, 1000, 50, 10, 1000}, .wait_ms = 100, .cost = COST};

    if (!*ticket) {
        *ticket = throttles_enter(n->core, &request, n->now_ms, &n->effects);
        return;
    }
    throttles_claim(n->core, *ticket, n->now_ms, &n->effects);
    throttles_correct_cost(*ticket, real_cost);
    throttles_exit(n->core, *ticket, real_cost % 2 ? THROTTLE_FAILED : THROTTLE_SUCCEEDED, n->now_ms, &n->effects);
    *ticket = NULL;
}

static void check_saved(struct blob *saved)
{
    struct throttle_page page;

    if (saved && !throttle_page_decode(blob_span(saved), &page))
        abort();
    blob_unref(saved);
}

/* Read out all that the node saves and shows. */
static void save(struct fuzzed_node *n)
{
    static struct throttle_row rows[THROTTLE_SHOWN_MAX];
    uint8_t shards[THROTTLE_SHARDS];
    uint64_t ttl_ms;
    unsigned count = throttles_list_shards(n->core, shards, n->now_ms, &ttl_ms);

    for (unsigned i = 0; i < count; i++)
        check_saved(throttles_save_shard(n->core, shards[i], n->now_ms, &ttl_ms));
    check_saved(throttles_save(n->core, n->now_ms, &ttl_ms));
    throttles_rows(n->core, n->now_ms, rows);
}

static void take_step(struct fuzzed_node *n, enum step step, struct blob *value)
{
    struct message request = {.kind = (uint8_t)(MESSAGE_TICKETS + step), .sender_id = OTHER_ID, .age_ms = n->age_ms};
    struct message answer = {.kind = n->answer_kind, .age_ms = n->age_ms};
    struct reader r = reader_of(blob_span(value));
    uint8_t number = take_u8(&r);

    if (step <= MEMOS)
        throttles_frame(n->core, 1, &request, value, n->now_ms, &n->effects);
    else if (step == ANSWER)
        throttles_reply(n->core, n->call_id, &answer, value, n->now_ms, &n->effects);
    else if (step == FAILURE)
        throttles_reply(n->core, n->call_id, &(struct message){.kind = number}, NULL, n->now_ms, &n->effects);
    else if (step == RESTORE)
        throttles_restore(n->core, blob_span(value), 10, n->now_ms, &n->effects);
    else if (step == DECIDE || step == REPORT)
        set_decider(n, step == DECIDE ? OWN_ID : OTHER_ID);
    else if (step == CALLER || step == SETTLE)
        enter_or_exit(n, &n->tickets[number % ARRAY_COUNT(n->tickets)], step == SETTLE ? take_u32(&r) : COST);
    else if (step == AGE)
        n->age_ms = number ? take_u32(&r) : 0;
    else if (step == PAUSE)
        throttles_pause(n->core, span_text("a"), (int64_t)number * number - 1, n->now_ms, &n->effects);
    else if (step == SAVE)
        save(n);
    else if (step == TIME)
        n->now_ms += (uint64_t)number * number;
    else
        throttles_close(n->core, n->now_ms, &n->effects);
    throttles_tick(n->core, n->now_ms, &n->effects);
}

static void check_effects(struct fuzzed_node *n)
{
    struct throttle_page page;

    for (size_t i = 0; i < n->effects.count; i++) {
        const struct effect *e = &n->effects.at[i];
        if (e->value && !throttle_page_decode(blob_span(e->value), &page))
            abort();
        if (e->kind == EFFECT_CALL) {
            n->call_id = e->call_id;
            n->answer_kind = e->message.kind == MESSAGE_TICKETS ? MESSAGE_VERDICTS : MESSAGE_TICKETS;
        }
    }
    effects_clear(&n->effects);
}

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes)
{
    static const uint8_t hash_key[16];
    struct fuzzed_node n = {.now_ms = 1000};
    struct reader r = reader_of(span_of(in, bytes));

    n.core = throttles_new(&(struct throttle_config){.hash_key = hash_key, .timeout_ms = 250, .due_ms = &n.due_ms}, n.now_ms);
    effects_init(&n.effects);
    while (!r.failed && reader_left(&r)) {
        enum step step = take_u8(&r) % STEPS;
        struct blob *value = blob_copy(take_span(&r, take_u16(&r)));
        take_step(&n, step, value);
        blob_unref(value);
        check_effects(&n);
    }
    for (size_t i = 0; i < ARRAY_COUNT(n.tickets); i++) {
        if (n.tickets[i])
            enter_or_exit(&n, &n.tickets[i], COST);
    }
    if (throttles_stats(n.core).counts.running || throttles_stats(n.core).counts.waiting)
        abort();
    throttles_free(n.core);
    effects_deinit(&n.effects);
    mem_free(n.list);
    return 0;
}
