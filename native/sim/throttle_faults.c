/* The one large fault of a seeded run of throttles (see throttle_chaos.h). */
#include "sim/throttle_run.h"

#include "core/replication/waking.h"

void fault_draw(struct throttle_run *r)
{
    struct throttle_fault *f = &r->fault;

    f->kind = (enum throttle_fault_kind)run_below(r, FAULT_KINDS);
    f->ends_ms = FAULT_AT_MS + 1 + run_below(r, 6000);
    f->is_alone = f->kind != FAULT_NONE && run_below(r, 3);
    bool is_stall = f->kind == FAULT_STALLED_DECIDER || f->kind == FAULT_STALLED_REPORTER;
    bool may_be_noticed = f->kind == FAULT_PARTITION || (is_stall && !run_below(r, 3));
    f->is_noticed = may_be_noticed && f->ends_ms > FAULT_AT_MS + NOTICED_AFTER_MS;
}

static bool goes_on(const struct throttle_run *r) { return r->net.now_ms >= FAULT_AT_MS && r->net.now_ms < r->fault.ends_ms; }

bool fault_is(const struct throttle_run *r, enum throttle_fault_kind kind)
{
    return r->fault.kind == kind && r->fault.is_alone && goes_on(r);
}

bool fault_keeps_steady(const struct throttle_run *r)
{
    return r->fault.is_alone && r->net.now_ms >= STEADY_FROM_MS && r->net.now_ms < r->fault.ends_ms + HEALED_WITHIN_MS;
}

bool fault_has_delayed(const struct throttle_run *r, uint64_t since_ms)
{
    return r->fault.kind != FAULT_NONE && r->net.now_ms >= FAULT_AT_MS && since_ms < r->fault.ends_ms + HEALED_WITHIN_MS;
}

bool fault_has_divided(const struct throttle_run *r, uint64_t since_ms)
{
    const struct throttle_fault *f = &r->fault;
    bool spares_decider = f->kind != FAULT_PARTITION && f->kind != FAULT_STALLED_DECIDER;

    return fault_has_delayed(r, since_ms) && !(spares_decider && f->is_alone && !f->is_noticed);
}

bool fault_silences(const struct throttle_run *r, const struct throttle_caller *c)
{
    return c->node->takes_no_calls && r->net.now_ms < FAULT_AT_MS + 3000;
}

bool fault_strands_grant(struct throttle_run *r, const struct throttle_caller *c)
{
    return fault_is(r, FAULT_STALLED_REPORTER) && caller_waits(c) && c->node == r->fault.node &&
           (throttle_net_is_calling(&r->net, c->node) || list_empty(&c->waiter.link));
}

bool fault_leaves_witness(const struct throttle_run *r)
{
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++) {
        if (r->net.nodes[i].core && !r->net.nodes[i].is_stalled && r->started_ms[i] + 2 * REPEATED_MS < FAULT_AT_MS)
            return true;
    }
    return false;
}

/* In a stuck event loop, every fourth caller stands for a thread, and keeps running. */
bool fault_holds_caller(const struct throttle_run *r, const struct throttle_caller *c)
{
    if (!c->node || c->node != r->fault.node || !goes_on(r))
        return false;
    return c->node->is_stalled || (r->fault.kind == FAULT_STUCK_LOOP && (c - r->callers) % 4);
}

/* Return a random node that does or does not decide, or NULL. */
static struct throttle_node *choose_node(struct throttle_run *r, bool decides)
{
    uint64_t first = run_below(r, THROTTLE_NET_NODES);

    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++) {
        struct throttle_node *node = &r->net.nodes[(first + i) % THROTTLE_NET_NODES];
        if (node->core && throttles_stats(node->core).decides == decides)
            return node;
    }
    return NULL;
}

static void begin_fault(struct throttle_run *r)
{
    struct throttle_fault *f = &r->fault;
    bool hits_any = f->kind == FAULT_PARTITION || f->kind == FAULT_STUCK_LOOP || !f->is_alone;

    f->node = choose_node(r, f->kind == FAULT_STALLED_DECIDER || (hits_any && !run_below(r, 3)));
    if (!f->node) {
        *f = (struct throttle_fault){.kind = FAULT_NONE};
        return;
    }
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++)
        f->processes += r->net.nodes[i].core != NULL;
    if (f->kind == FAULT_PARTITION)
        r->net.cut_off = (unsigned)run_below(r, 1u << THROTTLE_NET_NODES) | 1u << (f->node - r->net.nodes);
    f->node->is_stalled = f->kind == FAULT_STALLED_DECIDER || f->kind == FAULT_STALLED_REPORTER;
    f->node->takes_no_calls = f->kind == FAULT_ONE_WAY;
}

static void gossip_about_all(struct throttle_run *r)
{
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++)
        throttle_net_gossip(&r->net, &r->net.nodes[i]);
}

static void end_fault(struct throttle_run *r)
{
    struct throttle_node *node = r->fault.node;

    if (node->core && node->is_stalled && r->net.now_ms >= FAULT_AT_MS + waking_lease_ms(THROTTLE_NET_TIMEOUT_MS))
        throttles_note_stall(node->core, throttle_net_clock(&r->net, node));
    r->net.cut_off = 0;
    node->is_stalled = false;
    node->takes_no_calls = false;
    node->is_declared_dead = false;
    if (r->fault.is_noticed || r->fault.kind == FAULT_PARTITION)
        gossip_about_all(r);
}

void fault_step(struct throttle_run *r)
{
    struct throttle_fault *f = &r->fault;

    r->net.loss_percent = fault_keeps_steady(r) ? 0 : r->loss_percent;
    if (f->kind == FAULT_NONE)
        return;
    if (r->net.now_ms == FAULT_AT_MS) {
        begin_fault(r);
    } else if (r->net.now_ms == f->ends_ms) {
        end_fault(r);
    } else if (f->is_noticed && r->net.now_ms == FAULT_AT_MS + NOTICED_AFTER_MS) {
        f->node->is_declared_dead = f->node->is_stalled;
        gossip_about_all(r);
    }
}
