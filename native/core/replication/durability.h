/* Why a confirmed write lasts and a confirmed delete stays, and what that assumes about time.
 * docs/concepts/guarantees.md has the promises, and docs/dev/JOURNAL.md the files.
 *
 * Each write has a version, and the greater one wins wherever two versions meet: in a store, in the files and in Redis.
 * So it does no harm to repeat a write. Two things remain to be shown.
 *
 * A. Somebody keeps the write.
 *
 *   1. It is confirmed only when the owner has it, the backup or a stand-in has it if one answers, and its record is
 *      in a file if the journal is on (spread.c, wal.h). That includes a write which Redis has decided (tier.h).
 *   2. Readers may see it before that, and its caller may die meanwhile. So the owner keeps a delegated write until the
 *      caller reports it as finished, and takes the write over if the caller is dead or silent (delegation.h). The
 *      owner may die too, so survivors record their recent entries when a caller vanishes (wal_lose_caller). If the
 *      node that runs a write dies, the write may be lost, and torn_writes.h makes the survivors agree on that.
 *   3. A node keeps a hint of what a replica may lack, until a handoff has delivered that (partner_state.h).
 *   4. A node that ends without a handoff leaves its marker, and the owners read all files (journal.h). A process
 *      that can't reach the directory's living workers does not take them for dead (roster.h).
 *   5. Files are voided only if a confirmed write bypasses them, if a file that may hold deletes is spoiled, or if an
 *      older release may have run without them. A process that only reads removes nothing.
 *   6. Memory that is short only because workers are still starting evicts nothing (shell/runtime/overdraft.h).
 *   7. Without a whole journal, a worker hands off before gunicorn times it out (_state/step_back.py).
 *
 * B. No older value outlives the tombstone that replaces it.
 *
 *   1. Replicas keep a tombstone for the horizon. After a longer absence, one *side* (partition) empties itself
 *      (sides.c). Files record their side, so a restart does not hide the absence (side_record.h). They keep their side
 *      and their age until they are recovered.
 *   2. Files keep a tombstone for longer than an older record can be on its way to them.
 *   3. Files that a delete has bypassed are void (A5).
 *   4. A write that Redis may lack is sent again by the backup or by a recovery, or else the epoch rises (tier.h).
 *   5. The files of several hosts count only together, and keep each other's tombstones (journal/roll.c, barrier.h).
 *
 * No process is assumed to be fast. It measures its own delays, on a clock that goes on while it is stopped, and fails
 * safe if a delay is too long. The lines that begin with "Assumed" are what it can't measure.
 *
 * Two bounds are settings. A request does nothing after its budget of a few PEER_TIMEOUTs, which assumes that the
 * clocks of versions agree within a round trip (clock.c). And an append counts as failed after half of
 * PEER_LOAD_TIMEOUT, so "recent" in A2 goes back a whole PEER_LOAD_TIMEOUT.
 */
#ifndef PEERAGE_REPLICATION_DURABILITY_H
#define PEERAGE_REPLICATION_DURABILITY_H

#include "core/base/base.h"
#include "core/base/limits.h"

/* The time limit for a caller that appends a write to the journal in place of the owner (A1 and A4 above). It
 * prevents this race:
 *
 *   1. Owner and backup answer, and die.
 *   2. Their successors read the files.
 *   3. The caller appends, and confirms a write that no store has.
 *
 * So the caller's append counts only if it takes less than this time, and a recovery waits equally long before it
 * reads the files. */
#define WAL_PROMPT_MS 40u

/* The next three limits keep a delayed journal record from reviving a deleted value (B2 above), as in this race:
 *
 *   1. A node applies a set, and stalls before it appends.
 *   2. The others delete the key, and a compaction drops that tombstone.
 *   3. The node wakes and appends, and the next recovery brings the value back.
 */
/* A write that is older than this and has no journal record yet is not appended. It is left to the repair between
 * replicas. */
#define WAL_FRESH_MS 7500u
/* If a record or a node has been delayed for this long while the journal was compacted, its data is not trusted,
 * because tombstones of later deletes may be gone. */
#define PASSED_BY_MS 15000u
#define TOMBSTONE_MS_MIN 30000u     /* a compaction keeps all tombstones younger than this, whatever their size */

static_assert(WAL_FRESH_MS + PASSED_BY_MS < TOMBSTONE_MS_MIN, "a late record meets the tombstones of later deletes");
static_assert(WAL_PROMPT_MS < WAL_FRESH_MS, "an owner may still record what its caller has appended too slowly");

/* The next three constants limit what a power loss can cost (A4 above). The journal is synced to disk periodically.
 * A guest that owns keys syncs before it confirms a write, because it may be the last process.
 *
 * Assumed: a sync takes less than POWER_LOSS_MS - SYNC_EVERY_MS, and the disk keeps what it has acknowledged. */
#define POWER_LOSS_MS 2000u         /* the guarantee: a power loss loses only writes younger than this */
#define SYNC_EVERY_MS 1000u         /* the longest time between the starts of two syncs; one is due after half of it */
#define JOURNAL_MAINTENANCE_MS 500u /* the longest time between two calls of journal_maintain */

static_assert(SYNC_EVERY_MS / 2 + JOURNAL_MAINTENANCE_MS <= SYNC_EVERY_MS, "a sync begins in time");
static_assert(2 * SYNC_EVERY_MS <= POWER_LOSS_MS, "the disk has as long again");

/* Time limits for an *outsider*: a worker of this host that has no marker file in the journal's directory. Its
 * writes bypass the journal, so the files must be declared void (A5 and B3 above).
 *
 * Assumed: a process of this host leaves the member list within OUTSIDER_SILENT_MS of its exit. Otherwise it is
 * mistaken for an outsider, and good files are voided. */
#define OUTSIDER_MARKER_MS 300u     /* how long a new worker may take to create its marker */
#define OUTSIDER_SILENT_MS 15000u   /* after this time, an outsider voids the files even if it has never answered */

static_assert(OUTSIDER_MARKER_MS < JOINING_MS, "a new worker owns nothing while its marker is awaited");

/* Time limits for a node that is stalled or cut off from the others (A3 and B1 above).
 *
 * Assumed: the membership protocol declares a silent node dead no sooner than STALLED_MS (its shortest suspicion
 * minus one protocol period), and no later than SUSPICION_MS. */
#define STALLED_MS 2500u            /* after a stall of this length, a node treats its entries as possibly stale */
#define SUSPICION_MS 60000u         /* replicas keep a tombstone for the horizon plus this time */
#define SIDE_RECORD_EVERY_MS 10000u /* the interval between side records (side_record.h) in an active journal */

static_assert(STALLED_MS < WAL_FRESH_MS, "a stall that makes a write too old for a record is noticed");
static_assert(SIDE_RECORD_EVERY_MS < TOMBSTONE_MS_MIN, "a compaction keeps the side's record, which is a tombstone");
static_assert(TOMBSTONE_MS_MIN <= HORIZON_MS && 2 * SUSPICION_MS <= HORIZON_MS, "the horizon is the longest memory");

/* Time limits for the files of several hosts (B5 above, and journal/strays.c). A recovery compares the times that the
 * files show, so these limits only decide whether it finds them usable.
 *
 * Assumed: within STRAY_SLACK_MS, a delete reaches the files of both replicas, or some host marks its strays. */
#define STRAY_SLACK_MS 30000u
#define JOURNAL_HEARTBEAT_MS 30000u /* the interval between the records of an idle host */
#define TOMBSTONE_MARGIN_MS 180000u /* compaction keeps all tombstones from this long before any host's oldest stray */

static_assert(STRAY_SLACK_MS + JOURNAL_HEARTBEAT_MS + SUSPICION_MS < TOMBSTONE_MARGIN_MS, "the files of a host that died first still count");

/* Time limits for repairing writes that may not have reached Redis (B4 above).
 *
 * Assumed: within TIER_AFTERMATH_MS after an outage of Redis, each member has either sent its queued writes, or the
 * other members have noticed that it is gone. */
#define TIER_ECHO_MS 500u           /* the backup repeats a write in Redis after this delay */
#define TIER_HEARTBEAT_MS 1000u     /* the interval between a process's heartbeats to Redis */
#define TIER_GAP_MS 3000u           /* a gap of this length without any heartbeat counts as an outage */
#define TIER_REPEAT_MS 5000u        /* a recovery repeats in Redis the writes of this last period of each file */
/* A member that vanishes within this time after an outage may still have had writes queued for Redis. */
#define TIER_AFTERMATH_MS 10000u

static_assert(2 * TIER_HEARTBEAT_MS < TIER_GAP_MS, "one late heartbeat is no outage");
static_assert(TIER_GAP_MS + TIER_ECHO_MS < TIER_REPEAT_MS, "a write is repeated, or the epoch rises");
static_assert(TIER_REPEAT_MS < TOMBSTONE_MS_MIN, "the files still have the deletes that a recovery repeats");

#endif
