/* Finds the keys of write_chaos.h that a stall puts *out of reach*, which means that all their living replicas stall.
 * From that moment on, such a key has only the promises that hold in a partition. Other keys keep their promises. */
#include "sim/write_faults.h"

uint32_t run_rank(struct write_run *r, unsigned viewer, struct span channel, unsigned rank)
{
    struct cache *cache = node_cache(fleet_node(r->fleet, viewer));
    const struct member_list *list = cache_members(cache);
    unsigned at[RANKS_MAX], count = member_list_rank(list, cache_channel_hash(cache, channel), 2, at);

    return rank < count ? 1u << fleet_index_of(r->fleet, &list->members[at[rank]].addr) : 0;
}

static void note_pair(struct key_reach *reach, uint32_t nodes, uint64_t at_ms)
{
    struct replica_pair *oldest = reach->pairs;

    for (struct replica_pair *pair = reach->pairs; pair < reach->pairs + ARRAY_COUNT(reach->pairs); pair++) {
        if (pair->nodes == nodes && pair->alive == nodes) {
            pair->needed_ms = at_ms;
            return;
        }
        oldest = pair->needed_ms < oldest->needed_ms ? pair : oldest;
    }
    *oldest = (struct replica_pair){nodes, nodes, at_ms};
}

/* Return whether a guest runs a cached function, because the only worker stalls before it has recovered the key from the
 * journal. GUARANTEES: "a guest runs while the only worker stalls" */
static bool may_load_at_guest(const struct write_run *r, unsigned key, uint32_t stalled)
{
    return r->keys[key].is_function && running(r) && !(running(r) & ~stalled) && fleet_running(r->fleet) & r->guest;
}

static bool is_out_of_reach(const struct write_run *r, const struct replica_pair *pair, uint32_t stalled)
{
    if (!pair->alive || pair->alive & ~stalled)
        return false;
    /* GUARANTEES: "A stall of both replicas counts as a partition." */
    if (pair->alive == pair->nodes && count_bits(pair->nodes) == 2)
        return true;
    /* GUARANTEES: "a guest runs while the only worker stalls" */
    if (!(running(r) & ~stalled))
        return fleet_running(r->fleet) & r->guest;
    /* GUARANTEES: "one replica stalls while the other is gone, without the journal" */
    return !site_has(r, NEEDS_JOURNAL);
}

void reach_follow(struct write_run *r)
{
    uint32_t stalled = fleet_stalled(r->fleet), awake = running(r) & ~stalled;

    for (unsigned key = 0; r->reach.followed_ms && key < RUN_KEYS; key++) {
        struct key_reach *reach = &r->reach.keys[key];
        struct span channel = fleet_channel(r->keys[key].key);
        FLEET_EACH(i, awake)
            note_pair(reach, run_rank(r, i, channel, 0) | run_rank(r, i, channel, 1), now_ms(r));
        for (struct replica_pair *pair = reach->pairs; pair < reach->pairs + ARRAY_COUNT(reach->pairs); pair++) {
            pair->alive &= fleet_running(r->fleet);
            if (pair->needed_ms + RUN_REPAIR_MS < r->reach.followed_ms || reach->is_parted)
                continue;
            reach->is_parted = is_out_of_reach(r, pair, stalled) || may_load_at_guest(r, key, stalled);
            if (reach->is_parted)
                history_weaken(&r->keys[key], LEVEL_SPLIT, r->reach.followed_ms);
            if (stalled)        /* no repair can end during a stall, so the pair is still needed */
                pair->needed_ms = now_ms(r);
        }
    }
    r->reach.followed_ms = r->reach.followed_ms ? now_ms(r) : 0;
}

void reach_begin(struct write_run *r)
{
    r->reach = (struct reach){.followed_ms = now_ms(r)};
    reach_follow(r);
}

void reach_end(struct write_run *r) { r->reach.followed_ms = 0; }
