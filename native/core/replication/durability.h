/* Why a confirmed write lasts and a confirmed delete stays, and what that assumes about time.
 * docs/GUARANTEES.md has the promises, and docs/dev/JOURNAL.md the files.
 *
 * Each write has a version, and the greater one wins wherever two meet: in a store, in the files and in Redis. So it
 * does no harm to repeat a write. Two things remain to be shown.
 *
 * A. Somebody keeps the write.
 *
 *   1. It is confirmed only when the owner has it, the backup or a stand-in has it if one answers, and its record is
 *      in a file if the journal is on (spread.c, wal.h). That includes a write which Redis has decided (tier.h).
 *   2. Readers may see it before that, and its caller may die meanwhile. So the owner keeps a delegated write until
 *      it hears that it is finished, and takes it over if the caller is dead or silent (delegation.h). The owner may
 *      die too, so survivors record their recent entries when a caller vanishes (wal_lose_caller). If the node that
 *      runs a write dies, the write may be lost, and torn_writes.h makes the survivors agree on that.
 *   3. A node keeps a hint of what a replica may lack, until a handoff has delivered that (partner_state.h).
 *   4. A node that ends without a handoff leaves its marker, and the owners read all files (journal.h). A process
 *      that can't reach the directory's living workers does not take them for dead (roster.h).
 *   5. Files are voided only if a confirmed write bypasses them, if one that may hold deletes is spoiled, or if an
 *      older release may have run without them. A process that only reads removes nothing.
 *   6. Memory that is short only because workers are still starting evicts nothing (shell/runtime/overdraft.h).
 *   7. Without a whole journal, a worker hands off before gunicorn times it out (_step_back.py).
 *
 * B. No older value outlives the tombstone that replaces it.
 *
 *   1. Replicas keep a tombstone for the horizon. After a longer absence, one side empties itself (sides.c). Files
 *      carry their side, so a restart does not hide the absence (side_record.h). They keep their side and their age
 *      until they are recovered.
 *   2. Files keep a tombstone for longer than an older record can be on its way to them.
 *   3. Files that a delete has bypassed are void (A5).
 *   4. A write that Redis may lack is sent again by the backup or by a recovery, or else the epoch rises (tier.h).
 *
 * No process is assumed to be fast. It measures its own delays, on a clock that goes on while it is stopped, and
 * takes the safe way if one is too long. The lines that begin with "Assumed" are what it can't measure.
 *
 * Two bounds are settings. A request does nothing after its budget of a few PEER_TIMEOUTs, which assumes that the
 * clocks of versions agree within a round trip (clock.c). And an append counts as failed after half of
 * PEER_LOAD_TIMEOUT, so "recent" in A2 goes back a whole one.
 */
#ifndef PEERAGE_REPLICATION_DURABILITY_H
#define PEERAGE_REPLICATION_DURABILITY_H

#include "core/base/base.h"
#include "core/base/limits.h"

/* A caller's append (A1, A4).
 *
 *   1. Owner and backup answer, and die.
 *   2. Their successors read the files.
 *   3. The caller appends, and confirms a write that no store has.
 *
 * So that append counts only if it takes less than this, and a recovery waits as long before it reads. */
#define WAL_PROMPT_MS 40u

/* A late record (B2).
 *
 *   1. A node applies a set, and stalls before it appends.
 *   2. The others delete the key, and a compaction drops that tombstone.
 *   3. The node wakes and appends, and the next recovery brings the value back.
 */
#define WAL_FRESH_MS 7500u          /* a write that is older gets no first record, and is left to the repair */
#define PASSED_BY_MS 15000u         /* a record or a node that has stalled so long through a compaction does not count */
#define TOMBSTONE_MS_MIN 30000u     /* a compaction keeps younger tombstones, whatever room they take */

static_assert(WAL_FRESH_MS + PASSED_BY_MS < TOMBSTONE_MS_MIN, "a late record meets the tombstones of later deletes");
static_assert(WAL_PROMPT_MS < WAL_FRESH_MS, "an owner may still record what its caller has appended too slowly");

/* A power loss (A4). A guest that owns keys may be the last process, so it syncs before it confirms.
 * Assumed: a sync takes less than the rest of POWER_LOSS_MS, and the disk keeps what it has acknowledged. */
#define POWER_LOSS_MS 2000u         /* the promise: a power loss costs only writes that are younger */
#define SYNC_EVERY_MS 1000u         /* a sync begins at least so often; it is due after half of this */
#define JOURNAL_MAINTENANCE_MS 500u /* journal_maintain is called at least so often */

static_assert(SYNC_EVERY_MS / 2 + JOURNAL_MAINTENANCE_MS <= SYNC_EVERY_MS, "a sync begins in time");
static_assert(2 * SYNC_EVERY_MS <= POWER_LOSS_MS, "the disk has as long again");

/* A worker without a marker (A5, B3).
 * Assumed: a process of this host that has ended is no member after OUTSIDER_SILENT_MS. Else good files are voided. */
#define OUTSIDER_MARKER_MS 300u     /* a new worker's marker may be on its way for so long */
#define OUTSIDER_SILENT_MS 15000u   /* after so long, such a worker voids the files even if it answers nothing */

static_assert(OUTSIDER_MARKER_MS < JOINING_MS, "a new worker owns nothing while its marker is awaited");

/* An absence (A3, B1).
 * Assumed: membership declares a living node dead no sooner than STALLED_MS, which is its shortest suspicion less one
 * protocol period, and an unreachable one no later than SUSPICION_MS. */
#define STALLED_MS 2500u            /* a node that wakes after so long doubts its entries */
#define SUSPICION_MS 60000u         /* replicas keep a tombstone so much longer than the horizon */
#define SIDE_RECORD_EVERY_MS 10000u /* a journal that is written to gets a side record so often */

static_assert(STALLED_MS < WAL_FRESH_MS, "a stall that makes a write too old for a record is noticed");
static_assert(SIDE_RECORD_EVERY_MS < TOMBSTONE_MS_MIN, "a compaction keeps the side's record, which is a tombstone");
static_assert(TOMBSTONE_MS_MIN <= HORIZON_MS && 2 * SUSPICION_MS <= HORIZON_MS, "the horizon is the longest memory");

/* Writes that Redis may lack (B4).
 * Assumed: within TIER_AFTERMATH_MS of an outage's end, each member has sent its queue or has been missed. */
#define TIER_ECHO_MS 500u           /* the backup repeats a write in Redis after this delay */
#define TIER_HEARTBEAT_MS 1000u     /* each process sends Redis a heartbeat so often */
#define TIER_GAP_MS 3000u           /* so long without any heartbeat is an outage */
#define TIER_REPEAT_MS 5000u        /* a recovery repeats so much of the end of each file */
#define TIER_AFTERMATH_MS 10000u  /* a member that vanishes so soon after an outage may have had writes queued */

static_assert(2 * TIER_HEARTBEAT_MS < TIER_GAP_MS, "one late heartbeat is no outage");
static_assert(TIER_GAP_MS + TIER_ECHO_MS < TIER_REPEAT_MS, "a write is repeated, or the epoch rises");
static_assert(TIER_REPEAT_MS < TOMBSTONE_MS_MIN, "the files still have the deletes that a recovery repeats");

#endif
