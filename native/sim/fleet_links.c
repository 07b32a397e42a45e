/* A slow link in the simulated network. Its frames wait in one queue, and none is dropped. Gossip does not use it. */
#include "sim/fleet_gossip.h"
#include "sim/fleet_state.h"

#define HEADER_BYTES 150u       /* about what a frame takes besides its value */

void fleet_slow_down(struct fleet *f, uint32_t nodes, uint32_t bytes_per_ms)
{
    f->slow_link.nodes = nodes;
    f->slow_link.bytes_per_ms = bytes_per_ms;
}

uint64_t fleet_link_delay_ms(struct fleet *f, unsigned from, const struct event *e)
{
    if (!(f->slow_link.nodes >> from & 1) || f->slow_link.nodes >> e->node & 1)
        return 0;
    uint64_t bytes = HEADER_BYTES + blob_span(e->frame.value).bytes;
    uint64_t begins_us = max_u64(f->slow_link.busy_until_us, 1000 * f->now_ms);
    f->slow_link.busy_until_us = begins_us + 1000 * bytes / f->slow_link.bytes_per_ms;
    return f->slow_link.busy_until_us / 1000 - f->now_ms;
}
