/* UDP replay windows: sliding bitmaps as in RFC 6479.
 *
 * A sender session is a node id with the 16 random bytes that the node drew at its start. Its
 * window is made when a tag has verified, and kept until 30 s after its highest sender time. From
 * then on the clock check refuses the same frames. If the table is full, it refuses new sessions.
 *
 * If this node's clock steps back, frames of a removed session may pass the clock check again. So
 * the table remembers the highest sender time of all removed sessions. A new session takes no frame
 * from that time or before. But a time that is ahead of the clock would lock out every new node, so it
 * is dropped. Then the counters of the last 256 removed sessions keep their frames out.
 */
#ifndef PEERAGE_PROTOCOL_REPLAY_WINDOW_H
#define PEERAGE_PROTOCOL_REPLAY_WINDOW_H

#include "core/protocol/frame.h"

#define REPLAY_WINDOW 1024u     /* how far a counter may lag behind the highest */

struct replay;

struct replay *replay_new(const uint8_t hash_key[16]);     /* NULL: out of memory */
void replay_free(struct replay *);

/* Check a frame that has verified and is timely at `wall_ms`. VERDICT_REPLAY: it came before, or is
 * too old to tell. VERDICT_FULL: no room or memory for another session. */
enum verdict replay_check(struct replay *, const struct frame *, uint64_t wall_ms);

size_t replay_count(const struct replay *);     /* sessions, for the tests */

#endif
