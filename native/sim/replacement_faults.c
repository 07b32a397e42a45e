/* The faults of write_chaos.h in which workers are replaced with difficulty: over a slow link, during a long
 * partition, or beside requests that don't end. */
#include "sim/write_faults.h"

#define RESULT_BYTES 30000u
#define RESULTS_PER_WORKER 100u
#define RESULT_TTL_MS 30000u
#define BYTES_PER_MS_MIN 250u   /* for each worker, whose results then need 12 s */

static void fill_with_results(struct write_run *r, unsigned node)
{
    static const uint8_t result[RESULT_BYTES];
    struct cache *cache = node_cache(fleet_node(r->fleet, node));
    uint64_t expires_ms = now_ms(r) + RESULT_TTL_MS;
    char key[32];

    for (unsigned stored = 0; stored < RESULTS_PER_WORKER;) {
        snprintf(key, sizeof key, "other:page:%u", run_below(r, UINT32_MAX));
        struct store_item item = {.key = span_text(key), .channel_hash = cache_channel_hash(cache, span_text(key)),
                                  .alone = true, .bytes = span_of(result, sizeof result), .stored_ms = now_ms(r),
                                  .expires_ms = expires_ms, .stale_until_ms = expires_ms};
        if (view_keeps(cache_view(cache), item.channel_hash, false)) {
            store_put(cache_store(cache), &item, now_ms(r));
            stored++;
        }
    }
    blob_free_all(store_take_dropped(cache_store(cache)));
}

/* Let one host have all values, and then replace it over a link that is too slow for its results. The clients rest
 * meanwhile, so that no new write hides a lost value. */
static void slow_link(struct write_run *r, struct fault_period *p)
{
    uint32_t old = host_among(r, running(r));
    uint32_t heirs = everybody(r) & ~old;

    p->sides[0] = old;
    faults_shut_down(r, heirs);
    faults_await_members(r);
    clients_finish(r);
    FLEET_EACH(i, old)
        fill_with_results(r, i);
    fleet_slow_down(r->fleet, old, count_bits(old) * (BYTES_PER_MS_MIN + run_below(r, BYTES_PER_MS_MIN)));
    fleet_boot(r->fleet, heirs);
    for (uint32_t ms = 0; ms < AGREE_MS_MAX && !fleet_agrees(r->fleet, everybody(r)); ms += 10)
        fleet_run(r->fleet, 10);
    fleet_run(r->fleet, run_below(r, 2) ? run_below(r, 3000) : 0);
    FLEET_EACH(i, old) {
        fleet_shut_down(r->fleet, 1u << i);
        fleet_run(r->fleet, run_below(r, 200));
    }
    while (running(r) & old)
        fleet_run(r->fleet, POLL_MS);
    fleet_slow_down(r->fleet, 0, 0);
    fleet_run(r->fleet, RESULT_TTL_MS);
}

/* Kill and replace each worker of a side, with a repair in between, so that the side loses no value. */
static void replace_side(struct write_run *r, uint32_t side)
{
    if (count_bits(side) < 2)
        return;
    FLEET_EACH(i, side) {
        clients_finish(r);
        fleet_run(r->fleet, RUN_REPAIR_MS);
        fleet_crash(r->fleet, 1u << i);
        fleet_boot(r->fleet, 1u << i);
        faults_await_side(r, side);
    }
}

/* Cut a host off beyond the horizon. Early or late in that time, kill and replace the workers of the smaller side,
 * and sometimes those of the larger one too. */
static void long_replace(struct write_run *r, struct fault_period *p)
{
    bool is_early = run_below(r, 2);

    faults_choose_sides(r, p, false);
    faults_pass_horizon(r, p, LONG_MS_MIN);
    faults_partition_for(r, p, is_early ? SHORT_MS_MAX : LONG_MS_MIN, false);
    uint32_t smaller = p->may_empty;
    uint32_t larger = everybody(r) & ~smaller;
    faults_await_side(r, smaller);
    faults_await_side(r, larger);
    replace_side(r, smaller);
    if (run_below(r, 3) == 0)
        replace_side(r, larger);
    clients_work(r, is_early ? LONG_MS_MIN - SHORT_MS_MAX : RUN_REPAIR_MS);
}

/* Let some workers overstay while all others stop and start again. Some of those may overstay first, too. */
static void open_requests(struct write_run *r, struct fault_period *p)
{
    uint32_t busy = 1 + run_below(r, everybody(r) - 1);
    uint32_t others = everybody(r) & ~busy;

    p->sides[0] = busy;
    FLEET_EACH(i, busy | run_below(r, everybody(r) + 1)) {
        fleet_overstay(r->fleet, 1u << i);
        clients_work(r, run_below(r, 500));
    }
    clients_work(r, short_ms(r));
    faults_shut_down(r, others & run_below(r, everybody(r) + 1));
    faults_shut_down(r, others & running(r));
    clients_work(r, run_below(r, 5000));
    fleet_boot(r->fleet, others);
    clients_work(r, RUN_REPAIR_MS);
    faults_shut_down(r, busy);
}

/* Let all workers overstay except those of one host. Then lose that host, or kill all who overstay. */
static void busy_loss(struct write_run *r, struct fault_period *p)
{
    uint32_t staying = host_among(r, running(r));
    uint32_t busy = everybody(r) & ~staying;

    FLEET_EACH(i, busy) {
        fleet_overstay(r->fleet, 1u << i);
        clients_work(r, run_below(r, 500));
    }
    clients_work(r, RUN_REPAIR_MS);
    p->sides[0] = run_below(r, 2) ? staying : busy;
    faults_lose(r, p, p->sides[0], false);
    clients_work(r, 2 * RUN_REPAIR_MS);
    fleet_boot(r->fleet, p->sides[0]);
    clients_work(r, RUN_REPAIR_MS);
    faults_shut_down(r, busy & ~p->sides[0]);
}

const struct fault_kind replacement_faults[] = {
    {"slow-link", LEVEL_CALM, NEEDS_NETWORK, slow_link},
    {"long-replace", LEVEL_SPLIT, NEEDS_NETWORK, long_replace},
    {"open-requests", LEVEL_CALM, NEEDS_NETWORK, open_requests},
    {"busy-loss", LEVEL_LOSS, NEEDS_NETWORK, busy_loss},
};
const unsigned replacement_fault_count = ARRAY_COUNT(replacement_faults);
