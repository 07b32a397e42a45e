/* Rounds of counters (see counter_exchange.h). */
#include "core/node/counter_exchange.h"

#include "core/base/errors.h"
#include "core/base/limits.h"
#include "core/base/memory.h"
#include "core/node/node_state.h"

#define ROUND_MS 1000u          /* from one round to the next, */
#define NEWS_MS 100u            /* or this if something was counted, */
#define NEWS_MS_PER_PEER 10u    /* with at most a hundred calls a second */
#define JOINED_MS 5000u         /* a new first candidate counts a member as new for so long */
#define LATE_MS 1000u           /* if a call has not even failed by then, it was never made */

/* The loop thread has other things to do, so it holds a round in steps of some milliseconds at
 * most, however many members and keys there are. */
#define STEP_MS 2u              /* from one to the next */
#define STEP_BYTES (64u << 10)  /* of counts to send; a call costs as much as CALL_BYTES of them */
#define CALL_BYTES (4u << 10)
#define STEP_RANKED 100000u     /* members ranked to find the owners of keys */
#define CALLS_MAX 64u           /* under way at a time: each may take a descriptor */

struct counter_peer {
    struct addr addr;
    uint64_t node_id;
    uint64_t since;             /* of counter_encode: it has acknowledged what lies before */
    uint64_t upto;              /* the next `since`, when it acknowledges the call under way */
    uint64_t call_id;           /* under way, 0: none */
    uint64_t until_ms;          /* ... and given up then */
    uint64_t retry_ms;          /* it gave no answer: not before */
    uint64_t seen_ms;           /* when it became a member */
    bool joined;                /* after this node; its start may not say so if the clock was set back */
    bool of_all, told_all;      /* it is being told the counts of all nodes, or has been */
    bool more;                  /* there is another page for it */
};

/* A question to the second tier. The texts of its name follow the struct. */
struct tier_call {
    struct list of;             /* counter_exchange.tier_calls, by rising until_ms */
    uint64_t id, until_ms;
    uint64_t amount, limit;
    struct waiter *waiter;      /* NULL: it left */
    struct counter_name name;
};

struct counter_exchange {
    struct counter_table *table;
    struct counter_peer *peers;         /* by address, as in the member list */
    unsigned count;
    bool through_owners;
    uint64_t owners_hash;       /* of the members that may own keys */
    bool coordinates;
    bool changed;               /* something was counted since the last round */
    uint64_t round_ms, sweep_ms, calls;
    unsigned next;              /* the next peer of this round; `count`: it is over */
    bool again;                 /* a peer has acknowledged a page, and there is another for it */
    bool only_more;             /* this round is only for such peers */
    bool routing;               /* there are keys whose owners are not known yet */
    uint64_t step_ms;
    struct list tier_calls;
    struct node_counter_stats stats;
};

struct counter_exchange *counter_exchange_new(uint64_t node_id, const uint8_t hash_key[16])
{
    struct counter_exchange *t = mem_zalloc(sizeof *t);

    if (!t)
        return NULL;
    list_init(&t->tier_calls);
    t->table = counter_new(node_id, hash_key);
    if (!t->table) {
        mem_free(t);
        return NULL;
    }
    return t;
}

void counter_exchange_free(struct counter_exchange *t)
{
    if (!t)
        return;
    LIST_FOREACH_SAFE(&t->tier_calls, l)
        mem_free(CONTAINER_OF(l, struct tier_call, of));
    counter_free(t->table);
    mem_free(t->peers);
    mem_free(t);
}

/* Time. */

static uint64_t interval_ms(const struct counter_exchange *t)
{
    if (!t->changed)
        return ROUND_MS;
    return min_u64(max_u64(NEWS_MS, (uint64_t)NEWS_MS_PER_PEER * t->count), ROUND_MS);
}

static uint64_t round_due_ms(const struct counter_exchange *t)
{
    struct counter_stats stats;

    if (t->count == 0)
        return NEVER_MS;
    if (t->next < t->count || t->again || t->routing)
        return t->step_ms;
    counter_stats(t->table, &stats);
    return stats.keys ? t->round_ms + interval_ms(t) : NEVER_MS;
}

static uint64_t tier_due_ms(const struct counter_exchange *t)
{
    return list_empty(&t->tier_calls)
               ? NEVER_MS
               : CONTAINER_OF(t->tier_calls.next, struct tier_call, of)->until_ms;
}

/* Call it after whatever may bring the next round, or the next deadline, nearer. */
static void plan(struct node *n)
{
    node_due_by(n, min_u64(round_due_ms(n->counters), tier_due_ms(n->counters)));
}

/* Members. */

static uint64_t hash_owners(const struct member_list *list)
{
    uint64_t hash = list->count;

    for (unsigned i = 0; i < list->count; i++) {
        if (list->members[i].candidate)
            hash += rendezvous_score(list->members[i].hash, list->members[i].node_id);
    }
    return hash;
}

/* Keep what is known of each peer that is still the same node. Out of memory the old peers stay
 * until the next change; calls to dead ones fail. */
static void follow(struct counter_exchange *t, const struct member_list *list, uint64_t now_ms)
{
    struct counter_peer *fresh = mem_alloc((list->count + 1) * sizeof *fresh);
    uint64_t started_ms = list->self >= 0 ? list->members[list->self].started_ms : UINT64_MAX;
    unsigned count = 0, old = 0;

    if (!fresh)
        return;
    for (unsigned i = 0; i < list->count; i++) {
        const struct listed_member *m = &list->members[i];
        if (m->self || m->observer)
            continue;
        while (old < t->count && addr_compare(&t->peers[old].addr, &m->addr) < 0)
            old++;
        if (old < t->count && t->peers[old].node_id == m->node_id &&
            addr_equal(&t->peers[old].addr, &m->addr)) {
            fresh[count++] = t->peers[old];
            continue;
        }
        fresh[count++] = (struct counter_peer){.addr = m->addr, .node_id = m->node_id,
                                               .joined = m->joining || m->started_ms > started_ms,
                                               .seen_ms = now_ms};
        t->changed = true;      /* tell it soon */
    }
    mem_free(t->peers);
    t->peers = fresh;
    t->count = count;
    t->through_owners = count + 1 > COUNTER_DIRECT_MEMBERS_MAX;
}

static void owners_of(void *context, struct span key, uint64_t owners[2])
{
    struct node *n = context;
    const struct member_list *list = cache_members(n->cache);
    unsigned at[RANKS_MAX];

    unsigned found = member_list_rank(list, cache_channel_hash(n->cache, key), 2, at);
    for (unsigned i = 0; i < found; i++)
        owners[i] = list->members[at[i]].node_id;
}

static void route(struct node *n, unsigned steps)
{
    struct counter_exchange *t = n->counters;

    t->routing = counter_route(t->table, t->owners_hash, t->through_owners ? owners_of : NULL, n,
                               steps);
}

void counter_exchange_members(struct node *n, uint64_t now_ms)
{
    struct counter_exchange *t = n->counters;
    const struct member_list *list = cache_members(n->cache);

    if (!list || list->phase == PHASE_LEFT) {
        t->count = 0;
        t->coordinates = false;
        return;
    }
    bool through_owners = t->through_owners;
    uint64_t owners_hash = t->owners_hash;
    follow(t, list, now_ms);
    t->owners_hash = hash_owners(list);
    if (t->through_owners && t->owners_hash != owners_hash)
        t->changed = true;      /* tell new owners soon */
    if (t->through_owners != through_owners)
        route(n, 0);            /* from now on a read asks the key's owner */
    t->coordinates = list->first_candidate >= 0 && list->first_candidate == list->self;
    if (list->phase == PHASE_DRAINING) {       /* the last chance to tell */
        t->changed = true;
        t->round_ms = 0;
    }
    plan(n);
}

/* Counting. */

int node_counter_add(struct node *n, const struct counter_name *name, uint64_t amount,
                     uint64_t limit, uint64_t wall_ms, uint64_t *total, bool *added)
{
    struct counter_exchange *t = n->counters;

    /* Without peers there are no rounds, which otherwise remove what has ended. */
    if (t->count == 0 && (wall_ms >= t->sweep_ms || wall_ms + ROUND_MS < t->sweep_ms)) {
        counter_tick(t->table, wall_ms);
        t->sweep_ms = wall_ms + ROUND_MS;
    }
    int rc = counter_add(t->table, name, amount, limit, wall_ms, total, added);
    t->changed |= *added && amount > 0;
    plan(n);
    return rc;
}

uint64_t node_counter_total(struct node *n, const struct counter_name *name, uint64_t wall_ms)
{
    if (name->window_ms == 0)
        return 0;
    uint64_t total = counter_total(n->counters->table, name, counter_window(name, wall_ms),
                                   wall_ms);
    plan(n);
    return total;
}

/* With the second tier. */

static void answer_waiter(struct waiter *w, uint64_t total, bool added, struct effects *fx)
{
    struct blob *result = report_encode(&(struct report){.said = added ? WRITE_YES : WRITE_NO,
                                                          .sum = (int64_t)total});

    effects_complete(fx, w, result ? OUTCOME_VALUE : OUTCOME_NOMEM, result);
    blob_unref(result);
}

/* call_id 0: no answer is wanted. */
static void call_tier(const struct counter_name *name, uint64_t call_id, uint64_t amount,
                      uint64_t limit, uint64_t wall_ms, struct effects *fx)
{
    effects_add(fx, &(struct effect){
        .kind = EFFECT_TIER_COUNTER, .call_id = call_id,
        .counter = {*name, counter_window(name, wall_ms), amount, limit}});
}

int node_counter_take(struct node *n, const struct counter_name *name, uint64_t amount,
                      uint64_t limit, struct waiter *w, uint64_t now_ms, uint64_t wall_ms,
                      uint64_t *total, bool *added, struct effects *fx)
{
    struct tier_call *call = NULL;

    *total = 0;
    *added = false;
    if (name->window_ms == 0 || name->name.bytes > COUNTER_NAME_BYTES_MAX ||
        name->key.bytes > KEY_BYTES_MAX)
        return ERR_TOO_BIG;
    if (amount <= limit && node_counter_total(n, name, wall_ms) <= limit - amount)
        call = mem_alloc(sizeof *call + name->name.bytes + name->key.bytes);
    if (!call) {
        int rc = node_counter_add(n, name, amount, limit, wall_ms, total, added);
        return rc < 0 ? rc : COUNTER_DECIDED;
    }
    *call = (struct tier_call){.id = ++n->counters->calls & ~CALL_KIND_MASK,
                               .until_ms = now_ms + n->timeout_ms, .amount = amount,
                               .limit = limit, .waiter = w,
                               .name = counter_name_copy(name, (uint8_t *)(call + 1))};
    list_add_tail(&n->counters->tier_calls, &call->of);
    plan(n);
    w->remote = false;
    w->flight = NULL;
    list_init(&w->link);
    call_tier(name, call->id, amount, limit, wall_ms, fx);
    return COUNTER_WAITS;
}

int node_counter_add_behind(struct node *n, const struct counter_name *name, uint64_t amount,
                            uint64_t wall_ms, uint64_t *total, bool *added, struct effects *fx)
{
    int rc = node_counter_add(n, name, amount, UINT64_MAX, wall_ms, total, added);

    if (rc == 0 && amount > 0)
        call_tier(name, 0, amount, UINT64_MAX, wall_ms, fx);
    return rc;
}

/* The tier decides, and this node counts the add as well, if it has room. If the tier does not
 * answer, this node decides by what it knows. */
static void end_tier_call(struct node *n, struct tier_call *call, bool answered, uint64_t sum,
                          bool added, uint64_t wall_ms, struct effects *fx)
{
    uint64_t total = 0;
    bool added_here = false;

    if (!answered || (added && call->amount > 0))
        node_counter_add(n, &call->name, call->amount, answered ? UINT64_MAX : call->limit,
                         wall_ms, &total, &added_here);
    total = max_u64(total, node_counter_total(n, &call->name, wall_ms));
    if (call->waiter)
        answer_waiter(call->waiter, max_u64(total, sum), answered ? added : added_here, fx);
    list_remove(&call->of);
    mem_free(call);
}

void node_counter_tier_answer(struct node *n, uint64_t call_id, bool answered, uint64_t sum,
                              bool added, uint64_t wall_ms, struct effects *fx)
{
    LIST_FOREACH(&n->counters->tier_calls, l) {
        struct tier_call *call = CONTAINER_OF(l, struct tier_call, of);
        if (call->id == call_id) {
            end_tier_call(n, call, answered, sum, added, wall_ms, fx);
            return;
        }
    }
}

void counter_exchange_leave(struct node *n, struct waiter *w)
{
    LIST_FOREACH(&n->counters->tier_calls, l) {
        struct tier_call *call = CONTAINER_OF(l, struct tier_call, of);
        if (call->waiter == w)
            call->waiter = NULL;
    }
}

/* Rounds. */

/* The peer knows what lies before `upto`. */
static void acknowledge(struct counter_exchange *t, struct counter_peer *p)
{
    p->since = p->upto;
    t->again |= p->more;
    p->told_all |= p->of_all && !p->more;
    p->of_all &= p->more;
}

/* Returns the page's bytes. Out of memory it is 0, and the next round sends the same counts. */
static size_t send_page(struct node *n, struct counter_peer *p, uint64_t now_ms, uint64_t wall_ms,
                        struct effects *fx)
{
    struct counter_exchange *t = n->counters;
    struct message m = {.kind = MESSAGE_COUNTER, .budget_ms = n->timeout_ms};

    struct blob *payload = blob_new(COUNTER_PAGE_BYTES);
    if (!payload)
        return 0;
    struct writer w = writer_of(blob_fill(payload), COUNTER_PAGE_BYTES);
    if (!p->of_all && t->coordinates && p->joined && !p->told_all &&
        now_ms < p->seen_ms + JOINED_MS) {
        p->of_all = true;
        p->since = 0;
    }
    struct counter_page page = {.since = p->since, .receiver = p->node_id, .of_all = p->of_all};
    p->upto = counter_encode(t->table, &page, wall_ms, &w, &p->more);
    size_t bytes = payload->bytes = writer_bytes(&w);
    if (bytes == 0) {
        blob_unref(payload);
        acknowledge(t, p);
        return 0;
    }
    p->call_id = CALL_COUNTER | (++t->calls & ~CALL_KIND_MASK);
    p->until_ms = now_ms + n->timeout_ms + LATE_MS;
    t->stats.pages_sent++;
    effects_call(fx, p->call_id, &p->addr, p->node_id, n->timeout_ms, &m, payload);
    blob_unref(payload);
    return bytes;
}

static void lose(struct counter_exchange *t, struct counter_peer *p, uint64_t now_ms)
{
    p->call_id = 0;
    p->retry_ms = now_ms + ROUND_MS;
    t->stats.pages_lost++;
}

/* Count the calls under way, and give up those that were never made. */
static unsigned count_calls(struct counter_exchange *t, uint64_t now_ms)
{
    unsigned found = 0;

    for (unsigned i = 0; i < t->count; i++) {
        struct counter_peer *p = &t->peers[i];
        if (p->call_id && now_ms >= p->until_ms)
            lose(t, p, now_ms);
        found += p->call_id != 0;
    }
    return found;
}

static void go_round(struct node *n, uint64_t now_ms, uint64_t wall_ms, struct effects *fx)
{
    struct counter_exchange *t = n->counters;

    t->step_ms = now_ms + STEP_MS;
    bool due = now_ms >= t->round_ms + interval_ms(t);
    if (t->next >= t->count && (due || t->again)) {
        t->next = 0;
        t->again = false;
        t->only_more = !due;
        if (due) {
            t->round_ms = now_ms;
            t->changed = false;
            t->stats.rounds++;
            counter_tick(t->table, wall_ms);
        }
    }
    route(n, 1 + STEP_RANKED / (t->count + 1));
    unsigned calls = count_calls(t, now_ms);
    for (size_t sent = 0; t->next < t->count && calls < CALLS_MAX && sent < STEP_BYTES; t->next++) {
        struct counter_peer *p = &t->peers[t->next];
        if (p->call_id) {
            p->more = true;
        } else if (now_ms >= p->retry_ms && (p->more || !t->only_more)) {
            sent += send_page(n, p, now_ms, wall_ms, fx) + CALL_BYTES;
            calls += p->call_id != 0;
        }
    }
}

void counter_exchange_tick(struct node *n, uint64_t now_ms, uint64_t wall_ms, struct effects *fx)
{
    struct counter_exchange *t = n->counters;

    while (tier_due_ms(t) <= now_ms)
        end_tier_call(n, CONTAINER_OF(t->tier_calls.next, struct tier_call, of), false, 0, false,
                      wall_ms, fx);
    if (round_due_ms(t) <= now_ms)
        go_round(n, now_ms, wall_ms, fx);
    plan(n);
}

void node_counter_hurry(struct node *n)
{
    n->counters->round_ms = 0;
    plan(n);
}

bool node_counter_is_telling(const struct node *n)
{
    const struct counter_exchange *t = n->counters;
    bool is_telling = t->changed || t->next < t->count || t->again;

    for (unsigned i = 0; i < t->count; i++)
        is_telling |= t->peers[i].call_id != 0;
    return is_telling && round_due_ms(t) != NEVER_MS;
}

bool node_call_is_counter(uint64_t call_id) { return (call_id & CALL_KIND_MASK) == CALL_COUNTER; }

void node_counter_reply(struct node *n, uint64_t call_id, const struct message *m,
                        struct blob *value, uint64_t now_ms, uint64_t wall_ms)
{
    struct counter_exchange *t = n->counters;
    bool done = m && m->kind == MESSAGE_DONE;

    if (m && m->kind == MESSAGE_COUNTER) {
        done = counter_merge(t->table, blob_span(value), wall_ms);
        t->stats.pages_malformed += !done;
    }
    for (unsigned i = 0; i < t->count; i++) {
        struct counter_peer *p = &t->peers[i];
        if (p->call_id == call_id && done) {
            p->call_id = p->retry_ms = 0;
            acknowledge(t, p);
        } else if (p->call_id == call_id) {
            lose(t, p, now_ms);
        }
    }
    plan(n);
}

void node_counter_frame(struct node *n, uint64_t conn_id, const struct message *m,
                        struct blob *value, uint64_t wall_ms, struct effects *fx)
{
    struct counter_exchange *t = n->counters;
    struct message answer = {.kind = MESSAGE_DONE, .request_id = m->request_id};
    struct span page = blob_span(value);
    struct blob *sums = NULL;

    if (!counter_merge(t->table, page, wall_ms)) {
        t->stats.pages_malformed++;
        answer.kind = MESSAGE_UNSUPPORTED;
    } else {
        t->stats.pages_taken++;
        plan(n);
    }
    if (answer.kind == MESSAGE_DONE && counter_wants_answer(page)) {
        sums = blob_new(COUNTER_PAGE_BYTES);
        if (!sums)
            return;
        struct writer w = writer_of(blob_fill(sums), COUNTER_PAGE_BYTES);
        counter_answer(t->table, page, m->sender_id, &w);
        sums->bytes = writer_bytes(&w);
        answer.kind = MESSAGE_COUNTER;
    }
    effects_answer(fx, conn_id, &answer, sums);
    blob_unref(sums);
}

struct counter_table *node_counter_table(struct node *n) { return n->counters->table; }

void node_counter_stats(const struct node *n, struct node_counter_stats *out)
{
    *out = n->counters->stats;
    counter_stats(n->counters->table, &out->counter);
}
