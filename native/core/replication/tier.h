/* Writes and the second tier (Redis).
 *
 * If a node has peers, they decide each write, and Redis only follows. Redis gets a set or delete at the same time as
 * the backup, and an atomic write after the backup has confirmed it. An owner without a value reads the key from
 * Redis before an atomic write.
 *
 * Processes that have never had a peer may still share the tier, so it *decides* their atomic writes:
 *
 *     read there -> apply the verb -> swap, unless it has changed there -> store, journal -> confirm
 *
 * The tier may lose values, and the store misses the writes of other processes. So the verb finds the later
 * of the two states. A value that the tier lacks counts as deleted only if another process has been there since
 * it was stored (view_defers_to_tier). With the peer layer off, the tier alone counts, and nothing is stored.
 *
 * A process may be killed when the tier has its write, and the journal only an earlier tombstone of the key. So a node
 * asks the tier despite a tombstone that it has inherited (delete_is_witnessed).
 *
 * A process may end with writes that the tier lacks, so that it keeps older values. Whoever remains makes up
 * for that:
 *
 *   - the backup repeats each write (backup_echo);
 *   - a recovery repeats the last TIER_REPEAT_MS of each file, and so does a snapshot's restore, except for marks;
 *   - the epoch rises, which invalidates all older values in Redis, if files were written longer than TIER_GAP_MS
 *     into an outage, if a power loss has truncated them, or if a member vanishes around an outage of any length
 *     (tier_may_lack_writes).
 *
 * Call these functions under the node's lock.
 */
#ifndef PEERAGE_REPLICATION_TIER_H
#define PEERAGE_REPLICATION_TIER_H

#include "core/replication/replication.h"

/* The events after which Redis may lack writes. Its epoch may then have to be raised, which invalidates all older
 * values there. */
struct tier_news {
    /* How often this node has dropped all entries (sides_empty), or recovered from a power loss. */
    uint64_t times_emptied;
    uint64_t vanished_ms;       /* when the last member vanished that could run writes; 0: none has */
    uint64_t restores;          /* How often this node has restored entries from a snapshot or the journal. */
    int64_t files_written_ms;   /* When the most recently restored files had last been written. */
};

/* Return this node's record of the events after which Redis may lack writes. */
struct tier_news tier_news(const struct replication *);

/* The last period in which Redis was unavailable to this node. All zero if there was none. */
struct tier_outage {
    uint64_t began_ms, ended_ms;
};

/* Return whether a member that vanished at `vanished_ms` may have had writes queued because of the outage. */
static inline bool tier_may_lack_writes(struct tier_outage outage, uint64_t vanished_ms)
{
    return outage.ended_ms && vanished_ms + TIER_GAP_MS >= outage.began_ms &&
           vanished_ms <= outage.ended_ms + TIER_AFTERMATH_MS;
}

/* Note that another process has used the tier since this node's last heartbeat. */
void tier_note_shared(struct replication *, uint64_t now_ms);
/* Apply a tag invalidation (mark) that was read from Redis. If the other workers lack it, because its writer died
 * before telling them, make them fetch it from this node. */
void tier_take_mark(struct replication *, struct mark, uint64_t now_ms);
/* Record that this node is restoring files that were last written `idle_ms` ago. If that was during an outage of
 * Redis, Redis may lack their writes. */
void tier_note_files(struct replication *, uint64_t idle_ms, uint64_t now_ms);

#endif
