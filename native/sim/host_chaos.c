/* Chaos for whole hosts. One thing happens to them at a time, so that each has a promise to check.
 *
 * Hosts have 1 to 16 workers, and find each other by one DNS name. They start with a network and a DNS that
 * are up to 10 s late. They are lost, cut off, or have their clocks set, while they run or between two starts.
 */
#include "sim/check.h"

#include "core/membership/swim_state.h"

#include <stdlib.h>

#define HOSTS_MAX 4u
/* A run with more nodes than this skips the checks of each step, because they would take most of its time. */
#define CHECKED_MAX 12u
#define EPISODES 6u
#define POLL_MS 100u
#define LATE_MS_MAX 10000u
#define JOINED_MS 4500u         /* a host with a network has joined by then: one round of joins, and one proof that hangs */
#define RECYCLED_MS 1500u
#define LOSS_KNOWN_MS 9500u     /* a lost host must be known by then, so that writes have the rest of 10 s */
#define AGREED_MS 60000u

struct host {
    uint32_t first, size;       /* the index of the host's first node, and the number of its nodes */
    uint64_t network_ms, dns_ms;        /* when its network and its DNS begin to work; 0: they do */
};

struct run {
    struct sim sim;
    struct host hosts[HOSTS_MAX];
    uint32_t host_count;
    uint64_t loss_ms;
};

#define FOREACH_WORKER(h, k) for (uint32_t k = (h)->first; k < (h)->first + (h)->size; k++)

static uint32_t any(struct run *r, uint32_t count) { return (uint32_t)prng_below(&r->sim.prng, count); }
static struct host *any_host(struct run *r) { return &r->hosts[any(r, r->host_count)]; }
static struct swim *swim_of(struct run *r, uint32_t node) { return r->sim.nodes[node].swim; }
static int64_t *clock_of(struct run *r, const struct host *h) { return &r->sim.steps_ms[h - r->hosts]; }
static bool is_new(struct run *r, uint32_t node) { return swim_self(swim_of(r, node))->flags & SWIM_NEW_HOST; }

static void plug(struct run *r, const struct host *h, bool is_in)
{
    FOREACH_WORKER(h, k)
        r->sim.nodes[k].side = is_in ? 0 : (uint8_t)(1 + (h - r->hosts));
}

static void resolve(struct run *r, uint32_t node)
{
    struct addr addrs[HOSTS_MAX * SIM_PORTS];
    for (uint32_t k = 0; k < r->host_count * SIM_PORTS; k++) {
        addrs[k] = r->sim.nodes[r->hosts[k / SIM_PORTS].first].addr;
        addrs[k].port = (uint16_t)(SIM_PORT + k % SIM_PORTS);
    }
    if (swim_set_seed(swim_of(r, node), 1, addrs, (size_t)r->host_count * SIM_PORTS) < 0)
        abort();
}

static void start_worker(struct run *r, const struct host *h, uint32_t node)
{
    sim_start(&r->sim, node, NULL, 0);
    swim_seed_unresolved(swim_of(r, node), 1);
    if (!h->dns_ms)
        resolve(r, node);
}

static void check_agreement(struct run *r, const char *when)
{
    char how[160];
    if (!sim_run_until_agreed(&r->sim, AGREED_MS, NULL)) {
        sim_disagreement(&r->sim, how, sizeof how);
        sim_fail(&r->sim, "no agreement %s: %s", when, how);
    }
    sim_run(&r->sim, 15000);        /* until no rumour of a death is left */
    if (r->sim.counts.conflicts)
        sim_fail(&r->sim, "a worker gave up its address %s", when);
}

/* Starts. */

static uint64_t late_until_ms(struct run *r)
{
    return any(r, 3) ? sim_now_ms(&r->sim) + 1 + any(r, LATE_MS_MAX) : 0;
}

static void boot(struct run *r, struct host *h)
{
    h->network_ms = late_until_ms(r);
    h->dns_ms = late_until_ms(r);
    plug(r, h, !h->network_ms);
    FOREACH_WORKER(h, k)
        start_worker(r, h, k);
}

/* Bring up a starting host's network and DNS when their time has come. Returns true if one of them is still missing. */
static bool follow_boot(struct run *r, struct host *h)
{
    uint64_t now_ms = sim_now_ms(&r->sim);
    FOREACH_WORKER(h, k) {
        if (h->network_ms && (!is_new(r, k) || (r->host_count > 1 && !swim_host_is_alone(swim_of(r, k)))))
            sim_fail(&r->sim, "a host without a network is ready, or not alone: node %u", k);
        if (h->dns_ms && now_ms >= h->dns_ms)
            resolve(r, k);
    }
    h->dns_ms = now_ms >= h->dns_ms ? 0 : h->dns_ms;
    h->network_ms = now_ms >= h->network_ms ? 0 : h->network_ms;
    plug(r, h, !h->network_ms);
    return h->network_ms || h->dns_ms;
}

static void await_boots(struct run *r)
{
    for (bool is_late = true; is_late && !r->sim.failure[0];) {
        sim_run(&r->sim, POLL_MS);
        is_late = false;
        for (uint32_t k = 0; k < r->host_count; k++)
            is_late |= follow_boot(r, &r->hosts[k]);
    }
    sim_run(&r->sim, r->host_count > 1 ? JOINED_MS : r->sim.params.new_host_ms);
    for (uint32_t k = 0; k < r->sim.count; k++) {
        if (is_new(r, k) || swim_host_is_alone(swim_of(r, k)))
            sim_fail(&r->sim, "a host with a network is not ready, or alone: node %u", k);
    }
    check_agreement(r, "after a start");
}

/* Replace one worker of a host. Check that its siblings admit it, and that it does not count as a new host, whatever
 * the other hosts and the clock do. */
static void recycle_worker(struct run *r, const struct host *h)
{
    uint32_t node = h->first + any(r, h->size);
    if (h->size < 2)
        return;
    (any(r, 2) ? sim_leave : sim_crash)(&r->sim, node);
    sim_run(&r->sim, any(r, 2) * any(r, 1000));
    start_worker(r, h, node);
    sim_run(&r->sim, RECYCLED_MS);
    FOREACH_WORKER(h, k) {
        const struct member *m = swim_find(swim_of(r, node), &r->sim.nodes[k].addr);
        if (is_new(r, k) || !m || !member_is_live(m))
            sim_fail(&r->sim, "a recycled worker is not ready, or lacks a sibling: node %u", node);
    }
}

/* Episodes. */

static void lose_host(struct run *r)
{
    struct host *h = any_host(r);
    uint64_t began_ms = sim_now_ms(&r->sim);
    FOREACH_WORKER(h, k)
        sim_vanish(&r->sim, k);
    sim_run_until_agreed(&r->sim, AGREED_MS, NULL);
    uint64_t took_ms = sim_now_ms(&r->sim) - began_ms;
    r->loss_ms = max_u64(r->loss_ms, took_ms);
    if (took_ms > LOSS_KNOWN_MS)
        sim_fail(&r->sim, "a lost host was known after %llu ms", (unsigned long long)took_ms);
    boot(r, h);
    await_boots(r);
}

static void short_gap(struct run *r)
{
    struct host *h = any_host(r);
    uint64_t before = r->sim.counts.false_deaths;
    plug(r, h, false);
    sim_run(&r->sim, any(r, 2000));
    plug(r, h, true);
    check_agreement(r, "after a short gap");
    if (r->sim.counts.false_deaths > before)
        sim_fail(&r->sim, "a short gap was taken for a death");
}

static void long_gap(struct run *r)
{
    struct host *h = any_host(r);
    plug(r, h, false);
    sim_run(&r->sim, 40000);
    FOREACH_WORKER(h, k) {
        if (r->host_count > 1 && !swim_host_is_alone(swim_of(r, k)))
            sim_fail(&r->sim, "a host that is cut off does not know that it is alone: node %u", k);
    }
    recycle_worker(r, h);
    plug(r, h, true);
    check_agreement(r, "after a long gap");
}

static void step_all(struct run *r, int64_t to_ms)
{
    for (uint32_t k = 0; k < r->host_count; k++)
        r->sim.steps_ms[k] = to_ms;
}

static void step_all_clocks(struct run *r)
{
    step_all(r, r->sim.steps_ms[0] + sim_draw_step_ms(&r->sim.prng));
    sim_run(&r->sim, any(r, 3000));
    recycle_worker(r, any_host(r));
    check_agreement(r, "after a step of all clocks");
}

/* Step the clock of one host. Later it is corrected, or the others follow it. */
static void step_one_clock(struct run *r)
{
    struct host *h = any_host(r);
    int64_t before_ms = *clock_of(r, h);
    *clock_of(r, h) += sim_draw_step_ms(&r->sim.prng);
    sim_run(&r->sim, any(r, 30000));
    recycle_worker(r, h);
    step_all(r, any(r, 2) ? before_ms : *clock_of(r, h));
    check_agreement(r, "after a step of one clock");
    recycle_worker(r, h);
    check_agreement(r, "after the correction of one clock");
}

static void step_between_starts(struct run *r)
{
    struct host *h = any_host(r);
    bool is_graceful = any(r, 2);
    FOREACH_WORKER(h, k)
        (is_graceful ? sim_leave : sim_vanish)(&r->sim, k);
    step_all(r, r->sim.steps_ms[0] + sim_draw_step_ms(&r->sim.prng));
    sim_run(&r->sim, any(r, 10000));
    boot(r, h);
    await_boots(r);
}

bool sim_host_chaos(uint64_t seed, uint64_t *loss_ms, char *why, size_t bytes, FILE *trace)
{
    static void (*const episodes[])(struct run *) = {lose_host, short_gap, long_gap, step_all_clocks,
                                                     step_one_clock, step_between_starts};
    static const uint32_t sizes[] = {1, 1, 1, 2, 2, 3, 5, SIM_PORTS};
    struct run run = {.loss_ms = *loss_ms}, *r = &run;
    sim_init(&r->sim, seed, HOSTS_MAX);
    r->sim.trace = trace;
    r->host_count = 1 + any(r, HOSTS_MAX);
    for (uint32_t h = 0; h < r->host_count; h++) {
        r->hosts[h] = (struct host){.first = r->sim.count, .size = sizes[any(r, ARRAY_COUNT(sizes))]};
        for (uint32_t port = 0; port < r->hosts[h].size; port++) {
            uint32_t node = sim_add(&r->sim, h, port);
            r->sim.nodes[node].flags = SWIM_NEW_HOST;
        }
    }
    if (r->sim.count <= CHECKED_MAX)
        sim_check_begin(&r->sim);
    for (uint32_t h = 0; h < r->host_count; h++)
        boot(r, &r->hosts[h]);
    await_boots(r);
    for (uint32_t k = 0; k < EPISODES && !r->sim.failure[0]; k++)
        episodes[any(r, ARRAY_COUNT(episodes))](r);
    bool held = !r->sim.failure[0];
    snprintf(why, bytes, "%s (at %llu ms)", r->sim.failure, (unsigned long long)sim_now_ms(&r->sim));
    *loss_ms = r->loss_ms;
    sim_deinit(&r->sim);
    return held;
}
