/* The write-ahead log: what replication gives the journal (core/journal), and takes from it.
 *
 * While it is on, each write becomes a record, and is confirmed only when that is in a file. The node that
 * runs the write makes it before anybody hears of the write, or leaves it to the caller (delegation.h). So a
 * backup needs no record of its own. Four more things are recorded, and nothing waits for them: repairs and
 * handoffs of recent writes, what guests bring, an owner's evictions, and recent writes if their caller may
 * have died before its append.
 *
 * Call these functions under the node's lock.
 */
#ifndef PEERAGE_REPLICATION_WAL_H
#define PEERAGE_REPLICATION_WAL_H

#include "core/replication/replica.h"
#include "core/replication/replication.h"

enum wal_mode {
    WAL_OFF,
    WAL_ON,
    WAL_UNAWAITED,              /* no write waits for its record; only for the simulator */
};

/* Why the files no longer match the fleet's memory. The greater one counts. */
enum wal_trouble {
    WAL_FINE,
    WAL_LACKS_ENTRIES,          /* a snapshot has brought some */
    WAL_EMPTIED,                /* this node has met a side that overrules its own (sides.c) */
    WAL_NO_MEMORY,
    WAL_HANGS,                  /* writes went on without their records, and the mode is WAL_OFF */
};

/* Return whether writes have been confirmed without their records, so that the files must be voided. */
static inline bool wal_is_bypassed(enum wal_trouble trouble) { return trouble == WAL_NO_MEMORY || trouble == WAL_HANGS; }

struct wal_page {
    struct list of;
    struct page page;           /* as replication_export makes it */
    uint64_t at_ms;             /* its times count from here */
};

struct wal_batch {
    struct list pages;
    uint64_t ticket, clock, away_ms;
};

struct wal_status {
    uint64_t bytes;             /* that wait to be taken */
    uint64_t ticket, done;      /* of the last record, and of the last that is in a file */
    uint64_t changes;           /* rises whenever this node's entries may be incomplete again */
    uint64_t unfiled_ms;        /* this node may hold writes since then that no file has; or NEVER_MS */
    enum wal_trouble trouble;
    bool is_awaited;            /* a write waits for a record that has not been taken */
    bool holds;                 /* this node may hold entries */
};

const struct wal_status *wal_status(struct replication *);
void wal_set_mode(struct replication *, enum wal_mode);
/* The files have all set values, so the death of both replicas loses none. */
void wal_set_whole(struct replication *, bool);
void wal_clear_trouble(struct replication *, enum wal_trouble);     /* unless it is another by now */

/* Take the records that wait. `out` must not be moved. */
void wal_take(struct replication *, struct wal_batch *out);
/* Free its pages. Needs no lock. */
void wal_batch_deinit(struct wal_batch *);
/* Let the writes up to this ticket go on. `counts` false: their callers must send them again. */
void wal_done(struct replication *, uint64_t ticket, bool counts, uint64_t now_ms, struct effects *);
/* The process has stalled, which is not the disk's fault. */
void wal_woke(struct replication *, uint64_t now_ms);

/* Has this member answered a request that was sent at since_ms or later? If not, it is asked. */
bool wal_probe(struct replication *, uint64_t node_id, uint64_t since_ms, uint64_t now_ms);

/* Recovery. */

/* From now on these wait. All but atomic writes do so for at most PEER_LOAD_TIMEOUT. */
void wal_set_waits(struct replication *, enum view_waits, uint64_t now_ms);
/* While a node that has just started expects entries from its files, other hosts wait too, but no longer than
 * PEER_LOAD_TIMEOUT from its start. */
void wal_expect_files(struct replication *, bool expects, uint64_t started_ms);
struct wal_files {
    uint64_t idle_ms, away_ms;  /* since their last record; since a fleet of workers last ran */
    struct span side;           /* of their latest side record (side_record.h), or none */
    uint64_t side_age_ms;
    bool has_lost_power;
};

/* These files are about to be merged. False: they must not be, because this node's side has
 * run beyond the horizon without them. */
bool wal_begin_recovery(struct replication *, const struct wal_files *, bool has_outsiders, uint64_t now_ms);

struct wal_winners {
    struct span page;
    uint64_t elapsed_ms;
    bool needs_records;
    bool are_recent;            /* the second tier may lack them (tier.h) */
};

void wal_recover(struct replication *, const struct wal_winners *, uint64_t now_ms, struct effects *);
/* Members that don't share the files need the entries too. */
void wal_share(struct replication *, uint64_t now_ms);
/* Drop all entries, because the files are better. */
void wal_forget(struct replication *, uint64_t now_ms);

/* This node was apart since then (core/roster). Drop the values whose deletes it may never hear of. */
void wal_end_apart(struct replication *, uint64_t since_ms, uint64_t now_ms);
/* Record writes again. Those since then are in no file. */
void wal_resume(struct replication *, uint64_t since_ms);

/* Record the next few of the set values and deletes since then that this node owns. False: there were none left. */
bool wal_seed(struct replication *, struct export_cursor *, uint64_t since_ms, uint64_t now_ms);
/* They are in the files now. Call it only if `changes` is the same. */
void wal_seeded(struct replication *);
/* The next page of function results; NULL: `done`, or out of memory. `out` gets its clock and age. */
struct blob *wal_export_results(struct replication *, struct export_cursor *, uint64_t now_ms, struct wal_batch *out);

#endif
