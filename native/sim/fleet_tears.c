/* Simulates crashes in the middle of a step. A killed process has handed only some of its last frames to the kernel,
 * and those frames may arrive after the news of its death. Its last append to the journal and its last writes to Redis
 * may be missing too. */
#include <stdlib.h>

#include "core/replication/wal.h"
#include "sim/fleet_gossip.h"
#include "sim/fleet_state.h"

#define CAUGHT_MS 1000u         /* the caller kills a caught node long before this time is over */
/* A late frame takes up to 256 ms longer, which is within the time that a write is allowed. */
#define DELAY_BITS_MAX 9u

void fleet_catch_write(struct fleet *f, uint32_t nodes, unsigned steps)
{
    f->tear.nodes = nodes;
    f->tear.steps = steps;
    f->tear.caught = 0;
}

bool fleet_has_caught_write(const struct fleet *f) { return f->tear.caught; }

void fleet_stop_catching(struct fleet *f) { f->tear.nodes = 0; }

static bool carries_write(struct fleet *f, unsigned i, const struct effects *fx)
{
    for (const struct effect *e = fx->at; e < fx->at + fx->count; e++) {
        if (e->message.kind == MESSAGE_REPLICATE || e->message.kind == MESSAGE_WRITTEN)
            return true;
    }
    return wal_status(node_replication(fleet_node(f, i)))->is_awaited;
}

bool fleet_tear_catches(struct fleet *f, unsigned i, const struct effects *fx)
{
    if (!(f->tear.nodes >> i & 1) || !carries_write(f, i, fx) || f->tear.steps-- > 0)
        return false;
    f->tear.nodes = 0;
    f->tear.caught = 1u << i;
    fleet_stall_requests(f, f->tear.caught, CAUGHT_MS);
    return true;
}

bool fleet_tear_loses(struct fleet *f) { return prng_below(&f->tear.prng, 2); }

static bool is_frame_of(const struct fleet *f, const struct event *e, uint32_t nodes)
{
    FLEET_EACH(i, nodes) {
        if (e->frame.message.sender_id == f->stations[i].node_id)
            return e->kind == EVENT_REQUEST || e->kind == EVENT_REPLY;
    }
    return false;
}

/* Delayed frames. They are taken out of the list of events, and posted again after the loop over that list has
 * ended. */
struct late_frames {
    struct event *at;
    size_t count;
};

static void delay(struct late_frames *late, struct event *e, uint32_t ms)
{
    if (ms != FLEET_FOR_EVER) {
        late->at = fleet_grow(late->at, late->count, sizeof *e);
        late->at[late->count] = *e;
        late->at[late->count++].due_ms += ms;
        e->frame = (struct effect){.value = NULL};
    }
    fleet_lose_frame(e);
}

static void post_late(struct fleet *f, struct late_frames *late)
{
    for (size_t k = 0; k < late->count; k++)
        fleet_post(f, late->at[k].due_ms - f->now_ms, &late->at[k]);
    free(late->at);
}

void fleet_delay_frames(struct fleet *f, unsigned i, uint32_t receivers, uint32_t ms)
{
    struct late_frames late = {NULL, 0};

    for (size_t k = 0; k < f->event_count; k++) {
        struct event *e = f->events[k].event;
        if (is_frame_of(f, e, 1u << i) && receivers >> e->node & 1)
            delay(&late, e, ms);
    }
    post_late(f, &late);
}

void fleet_tear_frames(struct fleet *f, uint32_t nodes)
{
    struct prng *prng = &f->tear.prng;
    struct late_frames late = {NULL, 0};
    uint64_t lost_quarters = prng_below(prng, 4);
    bool delays = prng_below(prng, 2);

    for (size_t k = 0; k < f->event_count; k++) {
        struct event *e = f->events[k].event;
        if (!is_frame_of(f, e, nodes))
            continue;
        if (prng_below(prng, 4) < lost_quarters)
            delay(&late, e, FLEET_FOR_EVER);
        else if (delays && e->frame.message.kind == MESSAGE_REPLICATE)
            delay(&late, e, 1u << prng_below(prng, DELAY_BITS_MAX));
    }
    post_late(f, &late);
}
