/* A write at its caller: send each item to its owner, in one request for each owner, until all have
 * answered.
 *
 * If the owner is unreachable, the backup runs a set or delete in its place, or else the caller. An
 * atomic write has no stand-in: it waits until the owner answers or has a successor.
 */
#include "core/replication/replication_state.h"

#include "core/replication/lanes.h"

#define UNSENT 0
#define WRITTEN UINT64_MAX

struct write_call {
    struct map_link of_waiter;
    struct list requests, of_due;
    struct waiter *waiter;
    struct write_command command;
    struct lane lane;           /* of an atomic write */
    bool in_tier, skips_tier, joining;
    uint64_t begun_ms, due_ms, copies_dropped;
    uint32_t pause_ms;
    struct report report;
    struct blob *text;          /* holds keys and channels */
    unsigned count, open;
    struct call_item {
        struct replica it;      /* with a reference to its blob */
        uint64_t request;       /* the id of the request that carries it, UNSENT or WRITTEN */
        struct runner {
            const struct listed_member *member;     /* NULL: this node */
            bool stands_in, exists;
        } runner;
    } items[];
};

static void due_at(struct replication *r, struct write_call *c, uint64_t at_ms)
{
    c->due_ms = min_u64(c->due_ms, at_ms);
    if (list_empty(&c->of_due))
        list_add_tail(&r->calls_due, &c->of_due);
    tick_by(r, c->due_ms);
}

static void retry(struct replication *r, struct write_call *c)
{
    c->pause_ms = next_pause_ms(c->pause_ms);
    due_at(r, c, r->now_ms + c->pause_ms);
}

static uint64_t deadline_ms(const struct replication *r, const struct write_call *c)
{
    uint64_t failovers_ms = 3 * (uint64_t)OWNER_TIMEOUTS * r->config.timeout_ms;

    return c->begun_ms + r->config.patience_ms + (verb_is_atomic(c->command.verb) ? 0 : failovers_ms);
}

/* Processes that have never had a peer count together in the second tier. */
bool caller_tier_decides(const struct replication *r)
{
    const struct member_list *list = r->view->list;

    return *r->config.has_tier && (!list || (!list->had_peers && list->count <= 1));
}

/* The second tier gets one write of a key at a time: more would get in each other's way. */
static bool take_lane(struct replication *r, struct write_call *c)
{
    if (!lanes_take(&c->lane, caller_tier_decides(r) ? 1 : LANES))
        return false;
    c->command.caller = r->caller_id + c->lane.number;
    c->command.number = ++r->last_id;
    return true;
}

static void free_call(struct replication *r, struct write_call *c)
{
    struct lane *next = lanes_leave(&r->lanes, &c->lane);

    if (next)
        due_at(r, CONTAINER_OF(next, struct write_call, lane), 0);
    requests_cancel(r, &c->requests);
    map_remove(&r->calls, &c->of_waiter);
    list_remove(&c->of_due);
    r->calls_in_tier -= c->in_tier;
    for (unsigned i = 0; i < c->count; i++)
        blob_unref(c->items[i].it.item.blob);
    blob_unref(c->text);
    report_deinit(&c->report);
    mem_free(c);
}

static void end_call(struct replication *r, struct write_call *c, enum outcome outcome)
{
    struct blob *report = outcome == OUTCOME_VALUE ? report_encode(&c->report) : NULL;

    effects_complete(r->fx, c->waiter, outcome == OUTCOME_VALUE && !report ? OUTCOME_NOMEM : outcome, report);
    blob_unref(report);
    free_call(r, c);
}

/* The caller reads what it wrote, also as a guest, for which no owner waits. It keeps the value of a
 * set as a copy, unless a later write may have missed it. */
static void learn_own_write(struct replication *r, const struct write_call *c, struct replica e,
                            uint64_t version)
{
    bool keeps = c->command.verb == WRITE_SET && !c->joining && r->tombstone_dropped_ms < c->begun_ms &&
                 c->copies_dropped == store_copies_dropped(r->store) &&
                 store_tombstones(r->store, false)->forgotten_ms < c->begun_ms;

    if (c->in_tier) {
        store_delete(r->store, e.item.key);
        flights_outdate(r->config.flights, e.item.key, 0, UINT64_MAX);
    } else if (version && (key_has_copies(e.item.key) || e.of_channel) &&
               !view_keeps(r->view, e.item.channel_hash, true)) {
        e = replica_notice(&e);
        e.has_value = keeps;
        e.item.version = version;
        replica_merge(r, &e, FROM_WRITE);
    }
}

static void send_items(struct replication *, struct write_call *);

static void answered(struct replication *r, const struct request_sent *q, const struct message *m,
                     struct blob *value)
{
    struct write_call *c = q->owner;
    bool written = m && (m->kind == MESSAGE_WRITTEN || m->kind == MESSAGE_UPDATED
                             ? report_decode(blob_span(value), &c->report)
                             : legacy_read_report(m, blob_span(value), &c->report));

    for (unsigned i = 0; i < c->count; i++) {
        if (c->items[i].request != q->id)
            continue;
        c->items[i].request = written ? WRITTEN : UNSENT;
        c->open -= written;
        if (written)
            learn_own_write(r, c, c->items[i].it, m->delete_id);
    }
    if (request_timed_out(r, q, m) && !partners_find(r, q->node_id) && !c->lane.number)
        report_note(&c->report, &q->addr, false);       /* no stand-in will name it */
    bool unsure = c->in_tier && (!m || m->kind == MESSAGE_LOST);
    bool refused = m && m->kind == MESSAGE_UNSUPPORTED;
    r->wrote_in_tier |= c->in_tier && (written || unsure);
    /* The tier is away. A member goes on as a fleet would, unless its own writes are there alone. */
    if (refused && c->in_tier && r->view->list && !r->wrote_in_tier) {
        c->skips_tier = true;
        refused = false;
    }
    r->calls_in_tier -= c->in_tier;
    c->in_tier = false;
    if (!c->open)
        end_call(r, c, OUTCOME_VALUE);
    else if (unsure || refused)
        end_call(r, c, unsure ? OUTCOME_UNSURE : OUTCOME_NOT_ME);
    else if (written)
        send_items(r, c);
    else
        retry(r, c);
}

static struct runner find_runner(const struct replication *r, const struct write_call *c,
                                 uint64_t channel_hash)
{
    const struct listed_member *owner = partners_owner(r, channel_hash);
    unsigned at[RANKS_MAX];

    if (!owner || owner->self)
        return (struct runner){.exists = partners_is_owner(r, channel_hash)};
    if (!owner->standing.unreachable || verb_is_atomic(c->command.verb))
        return (struct runner){.member = owner, .exists = !owner->standing.unreachable};
    const struct listed_member *backup =
        member_list_rank(r->view->list, channel_hash, 2, at) == 2 ? &r->view->list->members[at[1]] : owner;
    return (struct runner){.member = backup->self || backup->standing.unreachable ? NULL : backup,
                           .stands_in = true, .exists = true};
}

/* Give the request the items from `first` on that have its runner, as many as fit. Returns how many. */
static unsigned assign(struct write_call *c, unsigned first, const struct request_sent *q)
{
    struct runner to = c->items[first].runner;
    unsigned count = 0, most = to.member && is_legacy(to.member) ? 1 : BATCH_ITEMS_MAX;
    size_t bytes = 0;

    for (struct call_item *one = &c->items[first]; one < c->items + c->count; one++) {
        if (one->request != UNSENT || !one->runner.exists || one->runner.member != to.member ||
            one->runner.stands_in != to.stands_in)
            continue;
        bytes += replica_bytes(&one->it);
        if (count && (count == most || bytes > 8 * (size_t)PAGE_BYTES)) {
            one->runner.exists = false;     /* it follows when this request is answered */
            continue;
        }
        one->request = q->id;
        count++;
    }
    return count;
}

static void run_here(struct replication *r, struct write_call *c, unsigned first, unsigned count,
                     const struct request_sent *q)
{
    struct asker asker = {.request_id = request_call_id(q)};
    struct run *w = write_new(r, &c->command, asker, count, c->text);

    if (!w)
        return;
    w->stands_in = c->items[first].runner.stands_in;
    w->client = q->client;
    for (unsigned i = first; i < c->count; i++) {
        if (c->items[i].request == q->id)
            write_add(w, &c->items[i].it);
    }
    write_begin(r, w);
}

static void run_in_tier(struct replication *r, struct write_call *c, const struct request_sent *q)
{
    struct effect e = {.kind = EFFECT_TIER_UPDATE, .call_id = request_call_id(q)};

    e.value = verb_encode(&c->command, &c->items[0].it, r->now_ms, &e.message);
    e.message.channel = replica_channel(&c->items[0].it);
    e.message.delete_id = versions_next(r, 0);
    c->in_tier = true;
    r->calls_in_tier++;
    if (e.value)
        effects_add(r->fx, &e);
    blob_unref(e.value);
}

static void run_there(struct replication *r, struct write_call *c, unsigned first, struct request_sent *q)
{
    struct runner to = c->items[first].runner;
    struct message m = {.kind = MESSAGE_WRITE, .flags = to.stands_in ? MESSAGE_STAND_IN : 0,
                        .budget_ms = OWNER_TIMEOUTS * r->config.timeout_ms + CALL_TRIPS * r->trip_ms_max};
    struct page page = {.blob = NULL};

    command_put(&page, &c->command);
    for (unsigned i = first; i < c->count; i++) {
        if (c->items[i].request == q->id)
            page_put_replica(&page, &c->items[i].it, r->now_ms);
    }
    requests_send(r, q, to.member, &m, page_take(&page));
}

static void send_request(struct replication *r, struct write_call *c, unsigned first)
{
    const struct listed_member *to = c->items[first].runner.member;
    struct request_sent how = {.done = answered, .owner = c, .client = c->waiter->client};
    struct request_sent *q = requests_open(r, &how, &c->requests);

    if (!q) {
        retry(r, c);
        return;
    }
    unsigned count = assign(c, first, q);
    if (to && is_legacy(to))
        legacy_ask(r, q, to, &c->command, &c->items[first].it);
    else if (to)
        run_there(r, c, first, q);
    else if (c->lane.number && !c->skips_tier && caller_tier_decides(r))
        run_in_tier(r, c, q);
    else
        run_here(r, c, first, count, q);
}

static void send_items(struct replication *r, struct write_call *c)
{
    bool waits = false;

    if (verb_is_atomic(c->command.verb) && !c->lane.number && !take_lane(r, c))
        return;                 /* free_call makes it due */
    for (struct call_item *one = c->items; one < c->items + c->count; one++) {
        if (one->request == UNSENT) {
            one->runner = find_runner(r, c, one->it.item.channel_hash);
            waits |= !one->runner.exists;
        }
    }
    for (unsigned i = 0; i < c->count; i++) {
        if (c->items[i].request == UNSENT && c->items[i].runner.exists)
            send_request(r, c, i);
    }
    if (waits)
        retry(r, c);
}

static void copy_items(struct replication *r, struct write_call *c, const struct write *write)
{
    uint8_t *at = blob_fill(c->text);

    for (unsigned i = 0; i < write->count; i++) {
        const struct write_item *in = &write->items[i];
        struct replica *e = &c->items[i].it;
        *e = (struct replica){.item = store_item_of(&in->value, span_copy(in->key, &at), 0, r->now_ms),
                              .has_value = blob_ref(in->value.blob) || write->verb == WRITE_TOUCH};
        e->channel = span_copy(in->channel, &at);
        e->item.tags.mark_id = max_u64(e->item.tags.mark_id, store_marks(r->store)->last_id);
        replica_name(r, e, write->verb);
        c->items[i].request = UNSENT;
    }
}

void caller_begin(struct replication *r, const struct write *write, struct waiter *w)
{
    struct write_call *c = mem_alloc(sizeof *c + write->count * sizeof c->items[0]);
    size_t bytes = 0;

    assert(write->count == 1 || (write->count && !verb_is_atomic(write->verb)));
    for (unsigned i = 0; i < write->count; i++)
        bytes += write->items[i].key.bytes + write->items[i].channel.bytes;
    struct blob *text = c ? blob_new(bytes) : NULL;
    w->remote = false;
    w->flight = NULL;
    list_init(&w->link);
    if (!text) {
        mem_free(c);
        effects_complete(r->fx, w, OUTCOME_NOMEM, NULL);
        return;
    }
    *c = (struct write_call){
        .waiter = w, .text = text,
        .command = {.caller = r->caller_id, .number = ++r->last_id, .verb = write->verb, .amount = write->amount},
        .joining = r->view->list && r->view->list->phase <= PHASE_JOINING,
        .begun_ms = r->now_ms, .due_ms = NEVER_MS, .copies_dropped = store_copies_dropped(r->store),
        .count = write->count, .open = write->count,
    };
    list_init(&c->requests);
    list_init(&c->of_due);
    copy_items(r, c, write);
    map_add(&r->calls, &c->of_waiter, (uintptr_t)w);
    if (verb_is_atomic(write->verb) &&
        !lanes_join(&r->lanes, &c->lane, siphash_span(&r->hash_key, write->items[0].key))) {
        end_call(r, c, OUTCOME_NOMEM);
        return;
    }
    tick_by(r, deadline_ms(r, c));
    send_items(r, c);
}

void replication_leave(struct replication *r, const struct waiter *w)
{
    struct map_link *l = map_find(&r->calls, (uintptr_t)w);

    if (l)
        free_call(r, CONTAINER_OF(l, struct write_call, of_waiter));
}

/* The calls are in the order of their start, and none ends before patience_ms. */
static void end_late_calls(struct replication *r)
{
    LIST_FOREACH_SAFE(&r->calls.all, l) {
        struct write_call *c = MAP_ELEMENT(l, struct write_call, of_waiter);
        if (r->now_ms < c->begun_ms + r->config.patience_ms) {
            tick_by(r, c->begun_ms + r->config.patience_ms);
            return;
        }
        if (r->now_ms >= deadline_ms(r, c))
            end_call(r, c, OUTCOME_UNSURE);
        else
            tick_by(r, deadline_ms(r, c));
    }
}

void caller_tick(struct replication *r)
{
    struct list due;

    end_late_calls(r);
    list_init(&due);
    list_move_all(&due, &r->calls_due);
    while (!list_empty(&due)) {
        struct write_call *c = CONTAINER_OF(due.next, struct write_call, of_due);
        list_remove(&c->of_due);
        if (r->now_ms < c->due_ms) {
            due_at(r, c, c->due_ms);
        } else {
            c->due_ms = NEVER_MS;
            send_items(r, c);
        }
    }
}

void caller_free_all(struct replication *r)
{
    LIST_FOREACH_SAFE(&r->calls.all, l)
        free_call(r, MAP_ELEMENT(l, struct write_call, of_waiter));
}
