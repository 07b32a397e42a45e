/* The faults of write_chaos.h for two containers on one directory (docs/operate/deploy.md). Such a site suffers those of
 * one host too. Like a load balancer, the clients avoid a node that is not ready.
 */
#include "sim/fleet_roster.h"
#include "sim/write_state.h"

#define APART_MS_MAX 40000u

static uint32_t running(const struct write_run *r) { return fleet_running(r->fleet); }
static uint32_t a_container(struct write_run *r) { return run_host_of(r, run_pick(r, r->workers)); }

/* Cut a container off from all other nodes, together with the guest if that runs in it. */
static void isolate(struct write_run *r, uint32_t container)
{
    uint32_t inside = container | (container << 1 & r->guest), outside = (r->workers | r->guest) & ~inside;

    fleet_cut(r->fleet, inside, outside);
    fleet_cut(r->fleet, outside, inside);
}

static void end(struct write_run *r, struct fault_period *p, uint32_t nodes)
{
    if (run_below(r, 2))
        faults_shut_down(r, nodes);
    else
        faults_crash_at_effect(r, p, nodes);
}

/* Stop one container and the guest. Returns the container. */
static uint32_t make_room(struct write_run *r)
{
    uint32_t container = a_container(r);

    faults_shut_down(r, running(r) & (container | r->guest));
    faults_await_journal(r);
    return container;
}

/* Start a new container before the old one ends. */
static void overlap(struct write_run *r, struct fault_period *p)
{
    uint32_t newer = make_room(r), ending[] = {r->workers & ~newer, r->workers & ~newer, newer, r->workers};

    fleet_boot(r->fleet, newer);
    clients_work(r, run_below(r, 1u << run_below(r, 13)));
    end(r, p, ending[run_below(r, ARRAY_COUNT(ending))]);
    clients_work(r, 2000);
}

/* Check that a node that is apart misses, and refuses atomic writes. Returns a delete that it has made, which must
 * count once it is no longer apart. */
static struct op try_apart(struct write_run *r, unsigned node, unsigned key)
{
    const char *name = r->keys[key].key;
    struct op op = {.verb = OP_MARK, .result = RESULT_YES, .node = node, .begin_ms = fleet_now_ms(r->fleet)};
    const struct fleet_ask *read = fleet_ask(r->fleet, node, name, 0, RUN_LONG_TTL_MS, 0);
    const struct fleet_change *add = fleet_write(r->fleet, node, &(struct fleet_write){.verb = WRITE_ADD, .key = name, .number = 1});
    const struct fleet_change *delete = fleet_write(r->fleet, node, &(struct fleet_write){.verb = WRITE_DELETE, .key = name});

    fleet_run(r->fleet, 2000);
    if (!read->done || (read->outcome != OUTCOME_MISS && !r->config.tier))
        run_fail(r, key, "a read of a node that is apart did not miss");
    if (!add->done || add->said >= 0)
        run_fail(r, key, "a node that is apart ran an atomic write");
    if (!delete->done || !delete->unreached)
        run_fail(r, key, "a node that is apart named nobody as unreached");
    return op;
}

/* Start a container, or a command in it, that reaches nobody. Then end the old container, or heal the network. */
static void unreachable(struct write_run *r, struct fault_period *p)
{
    uint32_t container = make_room(r), newer = container << 1 & r->guest && run_below(r, 2) ? r->guest : container;
    unsigned key = KEY_USES * run_below(r, RUN_KEYS / KEY_USES) + USE_SESSION;

    isolate(r, container);
    (newer == r->guest ? fleet_boot_guests : fleet_boot)(r->fleet, newer);
    clients_work(r, 4000);
    struct op delete = try_apart(r, run_pick(r, newer), key);
    clients_work(r, run_below(r, 1u << run_below(r, 16)));
    if (run_below(r, 3)) {
        end(r, p, r->workers & ~container);
    } else {
        p->level = LEVEL_SPLIT;     /* GUARANTEES: "a partition heals within the horizon" */
        fleet_heal(r->fleet);
    }
    faults_await_members(r);
    clients_work(r, RUN_REPAIR_MS);
    delete.end_ms = fleet_now_ms(r->fleet);
    history_add(&r->keys[key], &delete);
}

/* Note that the unconfirmed writes which these nodes have finished since `since_ms` may be lost. A process that exits
 * while it is apart loses its writes (docs/operate/deploy.md). */
static void undo_unconfirmed(struct write_run *r, uint32_t nodes, uint64_t since_ms)
{
    FLEET_EACH(key, RUN_ALL_KEYS) {
        for (struct op *op = r->keys[key].ops; op < r->keys[key].ops + r->keys[key].count; op++) {
            if (nodes >> op->node & 1 && op->end_ms >= since_ms && !op->confirmed && !op->undone_ms)
                op->undone_ms = fleet_now_ms(r->fleet);
        }
    }
}

/* Check that exactly one container uses the directory, while the other is apart. Then end one of them. */
static void expect_one_side(struct write_run *r, struct fault_period *p, uint32_t container)
{
    uint32_t apart = 0;
    uint64_t together_ms = 0;

    for (uint32_t ms = 0; ms < APART_MS_MAX && apart != container && apart != (r->workers & ~container); ms += 500) {
        together_ms = apart ? together_ms : fleet_now_ms(r->fleet);
        clients_work(r, 500);
        apart = fleet_with_access(r->fleet, ACCESS_APART);
    }
    clients_work(r, 3000);
    if (!apart || apart == r->workers || fleet_with_access(r->fleet, ACCESS_GRANTED) != (r->workers & ~apart))
        run_fail(r, 0, "not exactly one container uses the directory");
    else if (p->level < LEVEL_SPLIT || run_below(r, 2))
        end(r, p, run_below(r, 2) ? apart : r->workers & ~apart);
    undo_unconfirmed(r, apart & ~running(r), together_ms);
    clients_work(r, 2000);
}

static void start_apart(struct write_run *r, struct fault_period *p)
{
    uint32_t first = a_container(r);

    end(r, p, running(r));
    isolate(r, first);
    fleet_boot(r->fleet, first);
    fleet_run(r->fleet, run_below(r, 1u << run_below(r, 10)));
    fleet_boot(r->fleet, r->workers & ~first);
    expect_one_side(r, p, first);
}

static void disconnect(struct write_run *r, struct fault_period *p)
{
    p->sides[0] = a_container(r);
    isolate(r, p->sides[0]);
    expect_one_side(r, p, p->sides[0]);
}

const struct fault_kind container_faults[] = {
    {"overlap", LEVEL_LOSS, NEEDS_CONTAINERS, overlap},
    {"unreachable", LEVEL_LOSS, NEEDS_CONTAINERS, unreachable},
    {"start-apart", LEVEL_LOSS, NEEDS_CONTAINERS, start_apart},
    {"disconnect", LEVEL_SPLIT, NEEDS_CONTAINERS, disconnect},
};
const unsigned container_fault_count = ARRAY_COUNT(container_faults);
