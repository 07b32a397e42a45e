/* Pacing: limits the unacknowledged bytes of a handoff, so that a slow link builds up no long queue.
 *
 * A page that arrives after its deadline is refused, and a SYNC that times out behind pages makes the receiver count
 * as unreachable. With a fixed limit, a handoff on a slow link would therefore fail, and start over, again and again.
 *
 * So the limit follows the delay of the pages. In each round trip, it doubles if they are answered within half of
 * PEER_TIMEOUT, and halves if they take longer than PEER_TIMEOUT.
 */
#ifndef PEERAGE_REPLICATION_PACING_H
#define PEERAGE_REPLICATION_PACING_H

#include "core/base/base.h"

#define PACING_BYTES_MIN (64u << 10)
#define PACING_BYTES_MAX (2u << 20)

struct pacing {
    size_t bytes_max;
    size_t bytes_out;           /* the bytes that were sent, and are not acknowledged yet */
    size_t bytes_unsent;        /* the bytes in pages that are still being filled */
};

#define PACING_START ((struct pacing){.bytes_max = PACING_BYTES_MIN})

/* Return whether the handoff must send its partly filled pages, and pause. */
static inline bool pacing_is_full(const struct pacing *p) { return p->bytes_out + p->bytes_unsent >= p->bytes_max; }

/* Return whether the handoff may fill pages. It waits for a quarter of the limit, because it would otherwise divide
 * the room of each answered page among all receivers, in ever smaller pages. */
static inline bool pacing_has_room(const struct pacing *p) { return p->bytes_out <= p->bytes_max / 4 * 3; }

/* Record that a page was answered or has failed, while pages are queued for `delay_ms`. */
static inline void pacing_end_page(struct pacing *p, size_t bytes, uint64_t delay_ms, uint32_t timeout_ms)
{
    p->bytes_out -= bytes;
    if (delay_ms <= timeout_ms / 2)
        p->bytes_max = min_size(p->bytes_max + bytes, PACING_BYTES_MAX);
    else if (delay_ms > timeout_ms)
        p->bytes_max -= min_size(bytes / 2, p->bytes_max - PACING_BYTES_MIN);
}

#endif
