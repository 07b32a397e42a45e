/* The faults of write_chaos.h that test the rules of core/cache/latches.h. Each stops a writer between two steps of a
 * latched write, while the other workers write and read the same key. */
#include "sim/write_faults.h"

#define LATCHED_KEYS 0xf0f0f0u  /* the keys without copies */
#define PAUSE_MS_MAX 100u       /* a shorter stall makes no call time out, and so weakens no promise */
#define ROUNDS 16u
#define TRIES_MAX 40u

/* What happens while a writer is stopped. */
struct interlude {
    struct write_run *run;
    unsigned writer, key;
    enum op_verb verb;
    uint32_t ms;
    void (*event)(struct interlude *);      /* or NULL */
    struct fault_period *period;
};

static uint32_t serving(struct write_run *r) { return fleet_serving(r->fleet) & r->workers; }

static uint32_t replica_of(struct write_run *r, unsigned viewer, unsigned key, unsigned rank)
{
    return run_rank(r, viewer, fleet_channel(r->keys[key].key), rank);
}

static void call_on(struct write_run *r, uint32_t nodes, unsigned key, enum op_verb verb)
{
    clients_collect(r);
    FLEET_EACH(i, nodes & serving(r)) {
        if (r->call_count < RUN_CALLS_MAX / 2)
            clients_call(r, i, key, verb);
    }
}

static enum op_verb draw_verb(struct write_run *r, unsigned key)
{
    static const enum op_verb verbs[] = {OP_SET, OP_DELETE, OP_DELETE, OP_ADD, OP_ADD, OP_GET, OP_GET, OP_TOUCH};
    enum op_verb verb = verbs[run_below(r, ARRAY_COUNT(verbs))];

    if (verb != OP_TOUCH)
        return verb;
    return key_use(key) == USE_COUNT ? OP_INCR : key_use(key) == USE_LOADED ? OP_LOAD : verb;
}

/* Let the workers call at random for exactly `ms`, half of the time with the verb of the stopped writer. */
static void compete(const struct interlude *at, uint32_t ms)
{
    struct write_run *r = at->run;

    for (unsigned left = 1 + run_below(r, 4); left > 0 && serving(r); left--) {
        uint32_t pause_ms = run_below(r, 1 + (uint32_t)min_u64(ms, 8));
        call_on(r, one_of(r, serving(r)), at->key, run_below(r, 2) ? at->verb : draw_verb(r, at->key));
        fleet_run(r->fleet, pause_ms);
        ms -= pause_ms;
    }
    fleet_run(r->fleet, ms);
}

static void play(void *context)
{
    struct interlude *at = context;

    if (at->event)
        at->event(at);
    compete(at, at->ms / 2);
    if (at->ms > PAUSE_MS_MAX)
        clients_work(at->run, at->ms - at->ms / 2);
    else
        compete(at, at->ms - at->ms / 2);
}

/* Give a key the state in which its verb takes effect, and let its replicas show that. */
static void prepare(struct interlude *at)
{
    static const enum op_verb verbs[] = {OP_SET, OP_DELETE, OP_ADD};
    struct write_run *r = at->run;

    at->key = run_pick(r, LATCHED_KEYS);
    at->verb = verbs[run_below(r, ARRAY_COUNT(verbs))];
    call_on(r, one_of(r, serving(r)), at->key, at->verb == OP_ADD ? OP_DELETE : OP_SET);
    fleet_run(r->fleet, 8);
    if (run_below(r, 4))
        call_on(r, r->workers, at->key, OP_GET);
    fleet_run(r->fleet, 8);
}

/* Begin a write, and stop its caller at some step for `at->ms`. Returns false if the write had no such step. A writer
 * that `dies` makes no further step, and must be killed next. */
static bool interrupt(struct interlude *at, bool dies)
{
    struct write_run *r = at->run;

    prepare(at);
    uint32_t writers = serving(r) & ~replica_of(r, run_pick(r, serving(r)), at->key, 0);
    if (!writers || r->call_count >= RUN_CALLS_MAX / 2)
        return false;
    at->writer = run_pick(r, writers);
    fleet_hold_next_write(r->fleet);
    clients_call(r, at->writer, at->key, at->verb);
    unsigned step = run_below(r, run_below(r, 8) ? FLEET_LATCH_STEPS : 3 * FLEET_LATCH_STEPS);
    return fleet_interrupt_write(r->fleet, &(struct fleet_interruption){step, at->ms + 1, dies, play, at});
}

/* Let all workers read as soon as the write may have returned, and then write the key again. */
static void resume(struct interlude *at)
{
    fleet_run(at->run->fleet, 2);
    if (run_below(at->run, 2))
        call_on(at->run, at->run->workers, at->key, OP_GET);
    compete(at, 12);
    call_on(at->run, at->run->workers, at->key, OP_GET);
    fleet_run(at->run->fleet, 8);
}

static void pause_writers(struct write_run *r, struct fault_period *p)
{
    (void)p;
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct interlude at = {.run = r, .ms = run_below(r, run_below(r, 4) ? PAUSE_MS_MAX / 4 : PAUSE_MS_MAX)};
        interrupt(&at, false);
        resume(&at);
    }
}

/* Try writes until one has been interrupted. */
static bool interrupt_one(struct interlude *at, bool dies)
{
    for (unsigned tries = 0; tries < TRIES_MAX; tries++) {
        if (interrupt(at, dies))
            return true;
    }
    return false;
}

static void note_side(struct interlude *at) { at->period->sides[0] = 1u << at->writer; }

/* The longest of these stalls make the others declare the writer dead. */
static void stall_writer(struct write_run *r, struct fault_period *p)
{
    struct interlude at = {.run = r, .ms = short_ms(r), .event = note_side, .period = p};

    interrupt_one(&at, false);
    resume(&at);
    clients_work(r, 1000);
}

static void lose(struct interlude *at, uint32_t nodes)
{
    at->period->loss_ms = at->period->last_loss_ms = now_ms(at->run);
    at->period->lost = at->period->sides[0] = nodes;
    faults_kill(at->run, nodes, false);
}

static void kill_writer(struct write_run *r, struct fault_period *p)
{
    struct interlude at = {.run = r, .ms = run_below(r, 2) * run_below(r, PAUSE_MS_MAX), .period = p};

    if (!interrupt_one(&at, true))
        return;
    lose(&at, 1u << at.writer);
    resume(&at);
    clients_work(r, run_below(r, 1500));
}

/* Without a journal, the promises cover the death of one replica. */
static void lose_replicas(struct interlude *at)
{
    struct write_run *r = at->run;
    uint32_t both = (replica_of(r, at->writer, at->key, 0) | replica_of(r, at->writer, at->key, 1)) & ~(1u << at->writer);

    lose(at, site_has(r, NEEDS_JOURNAL) && run_below(r, 2) ? both : one_of(r, both));
}

static void kill_replicas(struct write_run *r, struct fault_period *p)
{
    struct interlude at = {.run = r, .ms = run_below(r, PAUSE_MS_MAX), .event = lose_replicas, .period = p};

    interrupt_one(&at, false);
    resume(&at);
    clients_work(r, run_below(r, 1500));
}

static void let_one_leave(struct interlude *at)
{
    struct write_run *r = at->run;
    uint32_t others = serving(r) & ~(1u << at->writer), owner = replica_of(r, at->writer, at->key, 0) & others;

    if (others)
        fleet_shut_down(r->fleet, owner && run_below(r, 2) ? owner : one_of(r, others));
}

static void let_all_join(struct interlude *at) { fleet_boot(at->run->fleet, at->run->workers & ~running(at->run)); }

/* A worker without shared memory keeps all others from using latches. So that worker leaves first, and then joins. */
static void change_members(struct write_run *r, struct fault_period *p)
{
    struct interlude at = {.run = r, .ms = PAUSE_MS_MAX / 2 + run_below(r, PAUSE_MS_MAX / 2), .event = let_one_leave};
    uint32_t outsider = serving(r) & ~r->config.windows;

    if (outsider)
        fleet_shut_down(r->fleet, outsider);
    else if (interrupt_one(&at, false))
        resume(&at);
    fleet_run(r->fleet, RUN_REPAIR_MS);
    faults_await_journal(r);
    at.event = let_all_join;
    if (!interrupt_one(&at, false))
        let_all_join(&at);
    resume(&at);
    pause_writers(r, p);
}

const struct fault_kind latch_faults[] = {
    {"pause-in-latch", LEVEL_CALM, NEEDS_PEERS, pause_writers},
    {"stall-in-latch", LEVEL_STALL, NEEDS_PEERS, stall_writer},
    {"kill-in-latch", LEVEL_LOSS, NEEDS_PEERS, kill_writer},
    {"loss-in-latch", LEVEL_LOSS, NEEDS_PEERS, kill_replicas},
    {"join-in-latch", LEVEL_CALM, NEEDS_PEERS, change_members},
};
const unsigned latch_fault_count = ARRAY_COUNT(latch_faults);
