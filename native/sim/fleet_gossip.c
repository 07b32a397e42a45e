/* Real membership for the simulated fleet (see fleet_gossip.h). This file stands in for shell/loop/membership.c. */
#include "sim/fleet_gossip.h"

#include <stdlib.h>

#include "core/replication/durability.h"
#include "core/replication/overstaying.h"
#include "core/replication/tier.h"
#include "core/replication/waking.h"
#include "sim/fleet_files.h"
#include "sim/fleet_roster.h"
#include "sim/fleet_state.h"
#include "sim/sim.h"

#define DRAIN_POLL_MS 2u
#define OVERSTAY_POLL_MS 50u      /* as in warm_restart.py */
#define SWEEP_EVERY_MS 1000u
#define SWEEP_STEPS 64u

struct fleet_gossip {
    struct sim sim;
    uint64_t sweep_ms;
    uint32_t stalled, draining, overstaying;
    uint64_t duty_ms[FLEET_NODES_MAX];      /* when an overstaying node next looks at its duty */
    uint64_t stalled_ms[FLEET_NODES_MAX], wakes_ms[FLEET_NODES_MAX], leaves_ms[FLEET_NODES_MAX];
};

static struct swim *start_node(void *ctx, uint32_t i, const struct swim_config *config)
{
    fleet_make_node(ctx, i, config);
    return node_swim(fleet_node(ctx, i));
}

static void take_news(void *ctx, uint32_t i, uint32_t news)
{
    struct fleet *f = ctx;
    struct node *node = fleet_node(f, i);

    if (news & SWIM_NEWS_SELF_DEAD)
        replication_doubt(node_replication(node), false, f->now_ms);
    if (news & (SWIM_NEWS_MEMBERS | SWIM_NEWS_PHASE))
        fleet_tell_members(f, i, node_member_list(node));
    else if (news & SWIM_NEWS_SUSPECTS)
        node_mark_suspects(node);
    fleet_windows_follow(f, i);
}

struct fleet *fleet_on_hosts(const struct fleet_config *config, const unsigned *hosts, FILE *trace)
{
    struct fleet *f = fleet_new_empty(config);
    uint32_t port = 0, skew_ms = 0;

    f->gossip = calloc(1, sizeof *f->gossip);
    if (!f->gossip)
        abort();
    struct sim *sim = &f->gossip->sim;
    sim_init(sim, config->seed, FLEET_NODES_MAX + 1);
    sim->now_us = f->now_ms * 1000;
    sim->net.latency_us = config->latency_ms * 1000;
    sim->embedder = (struct sim_embedder){start_node, take_news, f};
    sim->trace = trace;
    for (unsigned i = 0; i < config->nodes; i++) {
        if (i == 0 || hosts[i] != hosts[i - 1]) {
            port = 0;
            skew_ms = (uint32_t)prng_below(&f->prng, config->skew_ms + 1);
        }
        sim_add(sim, 1 + hosts[i], port++);
        sim->nodes[i].skew_ms = skew_ms;
        f->stations[i] = (struct station){.addr = sim->nodes[i].addr, .skew_ms = skew_ms,
                                          .dead = true};
    }
    return f;
}

void fleet_gossip_free(struct fleet *f)
{
    if (f->gossip)
        sim_deinit(&f->gossip->sim);
    free(f->gossip);
}

void fleet_gossip_set_roster(struct fleet *f, unsigned i, const struct addr *addrs, size_t count)
{
    sim_set_roster(&f->gossip->sim, i, addrs, count);
}

/* Faults. */

#define WAIVES (SWIM_WAIVES_ZONE | SWIM_WAIVES_EARLY)

static void boot_as(struct fleet *f, uint32_t nodes, uint8_t flags)
{
    uint32_t seeds[FLEET_NODES_MAX];

    for (unsigned i = 0; i < f->config.nodes; i++)
        seeds[i] = i;
    FLEET_EACH(i, nodes) {
        bool has_directory = fleet_roster_has(f, i);
        f->gossip->sim.nodes[i].flags = has_directory ? flags & (uint8_t)~WAIVES : flags;
        sim_start(&f->gossip->sim, i, seeds, has_directory ? 0 : f->config.nodes);
    }
}

void fleet_boot(struct fleet *f, uint32_t nodes) { boot_as(f, nodes, WAIVES); }
void fleet_boot_new_hosts(struct fleet *f, uint32_t nodes) { boot_as(f, nodes, WAIVES | SWIM_NEW_HOST); }
void fleet_boot_guests(struct fleet *f, uint32_t nodes) { boot_as(f, nodes, WAIVES | SWIM_GUEST); }
void fleet_boot_keeping_zones(struct fleet *f, uint32_t nodes) { boot_as(f, nodes, 0); }

void fleet_set_zone(struct fleet *f, unsigned node, uint32_t zone) { f->gossip->sim.nodes[node].zone = zone; }

void fleet_step_clocks(struct fleet *f, uint32_t nodes, int64_t by_ms)
{
    struct sim *sim = &f->gossip->sim;

    FLEET_EACH(i, nodes) {
        int64_t set_back_ms = (int64_t)f->stations[i].set_back_ms - by_ms;
        f->stations[i].set_back_ms = set_back_ms > 0 ? (uint64_t)set_back_ms : 0;
        f->stations[i].skew_ms += (uint64_t)by_ms;
        sim->steps_ms[sim->nodes[i].host] = (int64_t)f->stations[i].skew_ms - sim->nodes[i].skew_ms;
    }
}

void fleet_hear_time(struct fleet *f, const struct event *e)
{
    struct station *at = &f->stations[e->node];

    if (!at->unheard_ms || (e->kind != EVENT_REQUEST && e->kind != EVENT_REPLY) || !e->frame.message.clock)
        return;
    const struct sim_connection *c = fleet_conn(f, e->conn);
    unsigned sender = e->kind == EVENT_REQUEST ? c->from : c->to;
    if (sender < f->config.nodes && !f->stations[sender].dead)
        at->unheard_ms = min_u64(at->unheard_ms, fleet_unheard_step_ms(f, sender));
}

uint64_t fleet_unheard_step_ms(struct fleet *f, unsigned i)
{
    bool has_read_files = tier_news(node_replication(fleet_node(f, i))).restores > 0;

    return has_read_files ? 0 : min_u64(f->stations[i].unheard_ms, f->stations[i].set_back_ms);
}

void fleet_overstay(struct fleet *f, uint32_t nodes) { f->gossip->overstaying |= nodes; }

void fleet_shut_down(struct fleet *f, uint32_t nodes)
{
    f->gossip->overstaying &= ~nodes;
    f->gossip->draining |= nodes;
    FLEET_EACH(i, nodes) {
        f->gossip->leaves_ms[i] = f->now_ms + DRAIN_MS_MAX;
        fleet_files_drain(f, i);
        sim_drain(&f->gossip->sim, i);
    }
}

static void end_nodes(struct fleet *f, uint32_t nodes, void (*how)(struct sim *, uint32_t))
{
    f->gossip->stalled &= ~nodes;
    f->gossip->draining &= ~nodes;
    f->gossip->overstaying &= ~nodes;
    FLEET_EACH(i, nodes) {
        how(&f->gossip->sim, i);
        fleet_kill(f, i);
    }
}

void fleet_crash(struct fleet *f, uint32_t nodes) { end_nodes(f, nodes, sim_crash); }
void fleet_vanish(struct fleet *f, uint32_t nodes) { end_nodes(f, nodes, sim_vanish); }

void fleet_stall_requests(struct fleet *f, uint32_t nodes, uint32_t ms)
{
    f->gossip->stalled |= nodes;
    FLEET_EACH(i, nodes) {
        f->gossip->stalled_ms[i] = f->now_ms;
        f->gossip->wakes_ms[i] = f->now_ms + ms;
        fleet_silence(f, i, true);
    }
}

void fleet_stall(struct fleet *f, uint32_t nodes, uint32_t ms)
{
    fleet_stall_requests(f, nodes, ms);
    FLEET_EACH(i, nodes)
        sim_stall(&f->gossip->sim, i, ms);
}

void fleet_stall_gossip(struct fleet *f, unsigned node, uint32_t ms)
{
    sim_stall(&f->gossip->sim, node, ms);
}

void fleet_cut(struct fleet *f, uint32_t from, uint32_t to)
{
    FLEET_EACH(i, from) {
        FLEET_EACH(j, to)
            sim_cut(&f->gossip->sim, i, j);
    }
}

void fleet_heal(struct fleet *f)
{
    sim_mend(&f->gossip->sim);
    fleet_retransmit(f);
}

bool fleet_is_cut(const struct fleet *f, unsigned from, unsigned to)
{
    if (!f->gossip)
        return false;
    const struct sim *sim = &f->gossip->sim;
    return sim->nodes[from].vanished || sim_is_cut(sim, from, to);
}

/* Time. */

/* Resume a stalled node. It notices its stall only as late as shell/runtime/stalls.c may. */
static void wake(struct fleet *f, unsigned i)
{
    f->gossip->stalled &= ~(1u << i);
    fleet_silence(f, i, false);
    fleet_trap_release(f, i, true);
    fleet_journal_wake(f, i, f->gossip->stalled_ms[i]);
    uint64_t stall_ms = f->now_ms - f->gossip->stalled_ms[i];
    if (stall_ms >= STALLED_MS)
        replication_doubt(node_replication(fleet_node(f, i)), true, f->now_ms);
    if (stall_ms >= min_u64(waking_lease_ms(f->config.timeout_ms), STALLED_MS))
        waking_begin(node_replication(fleet_node(f, i)), f->now_ms);
    fleet_windows_follow(f, i);
}

void fleet_resume(struct fleet *f, uint32_t nodes)
{
    FLEET_EACH(i, nodes & f->gossip->stalled)
        wake(f, i);
}

static void sweep(struct fleet *f)
{
    uint32_t awake = fleet_running(f) & ~f->gossip->stalled;

    f->gossip->sweep_ms = f->now_ms + SWEEP_EVERY_MS;
    FLEET_EACH(i, awake) {
        fleet_posts_sweep(f, i);
        cache_sweep(fleet_cache(f, i), f->now_ms, SWEEP_STEPS);
        fleet_windows_follow(f, i);
    }
}

static void follow_duty(struct fleet *f, unsigned i)
{
    struct replication *r = node_replication(fleet_node(f, i));
    enum overstaying_duty duty = overstaying_duty_of(r);
    bool drains = duty == OVERSTAYING_DRAINS;

    overstaying_take_up(r, duty);
    f->gossip->duty_ms[i] = f->now_ms + OVERSTAY_POLL_MS;
    sim_announce_stop(&f->gossip->sim, i, drains ? SWIM_OVERSTAYS | SWIM_DRAINING : SWIM_OVERSTAYS);
}

uint64_t fleet_gossip_tick(struct fleet *f)
{
    struct fleet_gossip *g = f->gossip;
    uint64_t last_us = f->now_ms * 1000 + 999;

    if (!g)
        return NEVER_MS;
    FLEET_EACH(i, g->stalled) {
        if (g->wakes_ms[i] <= f->now_ms)
            wake(f, i);
    }
    while (g->sim.heap_count && g->sim.heap[0].at_us <= last_us) {
        if (!sim_step(&g->sim))
            abort();
    }
    g->sim.now_us = last_us;
    FLEET_EACH(i, g->overstaying & ~g->stalled) {
        if (g->duty_ms[i] <= f->now_ms)
            follow_duty(f, i);
    }
    FLEET_EACH(i, g->draining & ~g->stalled) {
        bool is_drained = g->leaves_ms[i] <= f->now_ms ||
                          (!fleet_flights(f, i) && (fleet_handed_off(f, i) || fleet_files_lacks_heir(f, i)));
        if (fleet_journal_may_leave(f, i, is_drained)) {
            fleet_files_leave(f, i);
            end_nodes(f, 1u << i, sim_leave);
        }
    }
    if (g->sweep_ms <= f->now_ms)
        sweep(f);
    return min_u64(g->draining || g->overstaying ? f->now_ms + DRAIN_POLL_MS : NEVER_MS,
                   g->sim.heap_count ? g->sim.heap[0].at_us / 1000 : NEVER_MS);
}

/* Which nodes run, serve and agree. */

uint32_t fleet_running(const struct fleet *f)
{
    uint32_t nodes = 0;

    for (unsigned i = 0; i < f->config.nodes; i++)
        nodes |= (uint32_t)!f->stations[i].dead << i;
    return nodes;
}

uint32_t fleet_stalled(const struct fleet *f) { return f->gossip->stalled; }

uint32_t fleet_serving(struct fleet *f)
{
    uint32_t nodes = fleet_with_access(f, ACCESS_GRANTED) & ~f->gossip->stalled & ~f->gossip->draining;

    FLEET_EACH(i, nodes) {
        const struct swim *swim = node_swim(fleet_node(f, i));
        if (swim_phase(swim) == SWIM_PHASE_DISCOVERING || swim_self(swim)->flags & SWIM_NEW_HOST)
            nodes &= ~(1u << i);
    }
    return nodes;
}

bool fleet_agrees(struct fleet *f, uint32_t nodes)
{
    FLEET_EACH(i, nodes) {
        const struct swim *swim = node_swim(fleet_node(f, i));
        if (swim_live(swim) != (size_t)__builtin_popcount(nodes))
            return false;
        FLEET_EACH(j, nodes) {
            const struct member *m = swim_find(swim, &f->stations[j].addr);
            if (!m || m->node_id != f->stations[j].node_id || m->state != SWIM_ALIVE ||
                m->flags & (SWIM_JOINING | SWIM_DRAINING))
                return false;
        }
    }
    return true;
}
