/* Writes and the second tier (Redis).
 *
 * Among peers it only follows. It hears of a set or delete with the backup, and of an atomic write when the
 * backup has confirmed that. An owner without a value reads there before an atomic write.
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
 *   - the epoch rises if files were written longer than TIER_GAP_MS into an outage, or have lost their ends with the power,
 *   - or if a member vanishes around an outage, however short that was (tier_may_lack_writes).
 *
 * Call these functions under the node's lock.
 */
#ifndef PEERAGE_REPLICATION_TIER_H
#define PEERAGE_REPLICATION_TIER_H

#include "core/replication/replication.h"

/* The events for which the tier's epoch may have to rise. */
struct tier_news {
    uint64_t times_emptied;     /* how often this node has emptied itself, or recovered from a power loss */
    uint64_t vanished_ms;       /* when the last member vanished that could run writes; 0: none has */
    uint64_t restores;          /* how often this node has read files */
    int64_t files_written_ms;   /* when those files were last written, before this node read them */
};

/* Return the events so far for which the tier's epoch may have to rise. */
struct tier_news tier_news(const struct replication *);

/* The last period in which this node went on without the tier. All zero means that there was none. */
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
/* Add a mark that the tier has. If its writer has died before it told any worker, the others are made to fetch it. */
void tier_take_mark(struct replication *, struct mark, uint64_t now_ms);
/* Note that this node reads files that were last written `idle_ms` ago. */
void tier_note_files(struct replication *, uint64_t idle_ms, uint64_t now_ms);

#endif
