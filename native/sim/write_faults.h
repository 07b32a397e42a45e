/* The helpers that the *_faults.c files share. */
#ifndef PEERAGE_SIM_WRITE_FAULTS_H
#define PEERAGE_SIM_WRITE_FAULTS_H

#include <math.h>

#include "sim/write_state.h"

#define AGREE_MS_MAX 120000u
#define POLL_MS 500u
/* The longest absence that surely is within the horizon, and the shortest that surely is beyond it. Nodes notice the
 * start and the end of an absence late, so between the two either result counts. */
#define SHORT_MS_MAX (RUN_HORIZON_MS - 25000u)
#define LONG_MS_MIN (RUN_HORIZON_MS + 45000u)

static inline uint64_t now_ms(const struct write_run *r) { return fleet_now_ms(r->fleet); }
static inline uint32_t running(const struct write_run *r) { return fleet_running(r->fleet) & r->workers; }
static inline uint32_t everybody(const struct write_run *r) { return r->workers; }
static inline uint32_t all_nodes(const struct write_run *r) { return r->workers | r->guest | r->visitor; }
static inline uint32_t one_of(struct write_run *r, uint32_t nodes) { return 1u << run_pick(r, nodes); }

/* Pick the nodes of one host among these, or one node if they are all on one host. */
static inline uint32_t host_among(struct write_run *r, uint32_t nodes)
{
    uint32_t host = run_host_of(r, run_pick(r, nodes)) & nodes;
    return host == nodes ? one_of(r, nodes) : host;
}

/* Draw a duration from 0.1 s to SHORT_MS_MAX, with each order of magnitude as likely as the others. */
static inline uint32_t short_ms(struct write_run *r)
{
    return (uint32_t)(100 * pow(SHORT_MS_MAX / 100.0, prng_unit(&r->prng)));
}

static inline uint32_t long_ms(struct write_run *r) { return SHORT_MS_MAX + run_below(r, 2 * RUN_HORIZON_MS); }

/* Let the clients make a few calls, and then pause until POLL_MS have passed. */
static inline void linger(struct write_run *r)
{
    clients_work(r, POLL_MS / 10);
    fleet_run(r->fleet, POLL_MS - POLL_MS / 10);
}

static inline uint32_t third_side(const struct write_run *r, const struct fault_period *p)
{
    return everybody(r) & ~p->sides[0] & ~p->sides[1];
}

/* Let the clients work until the running nodes of this side agree on the members. */
void faults_await_side(struct write_run *, uint32_t side);
/* Kill these nodes, or end them together with their host. */
void faults_lose(struct write_run *, struct fault_period *, uint32_t nodes, bool with_host);
/* Note that only the nodes in `stays` are sure to keep their entries, and give up the promises about other values. */
void faults_rely_on(struct write_run *, struct fault_period *, uint32_t stays);
/* Note that an absence of `ms` begins, after which all sides but the largest may empty themselves. */
void faults_pass_horizon(struct write_run *, struct fault_period *, uint32_t ms);
/* Draw the sides of a partition: two, or up to `three`. */
void faults_choose_sides(struct write_run *, struct fault_period *, bool three);
/* Cut the network between the period's sides. */
void faults_cut_sides(struct write_run *, const struct fault_period *);
/* Keep the period's sides apart for `ms`, while the clients work. If it `recycles`, their workers may be replaced. */
void faults_partition_for(struct write_run *, struct fault_period *, uint32_t ms, bool recycles);

#endif
