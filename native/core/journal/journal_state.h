/* Shared by the files of this folder, and included by them alone. */
#ifndef PEERAGE_JOURNAL_JOURNAL_STATE_H
#define PEERAGE_JOURNAL_JOURNAL_STATE_H

#include "core/base/limits.h"
#include "core/base/memory.h"
#include "core/base/random.h"
#include "core/journal/journal.h"
#include "core/journal/merge_files.h"
#include "core/replication/wal.h"

#define JOURNAL_PAGE_BYTES (128u << 10)
#define GUESTS_ORPHAN 0u            /* a holder marker that only workers remove, because a guest may evict */

/* Numbers in no order. All zero is an empty set. */
struct ids {
    uint64_t *at;
    uint32_t count, room;
};

/* The members and the files at one moment. */
struct scan {
    struct listing files;
    struct peer {
        uint64_t node_id, hash;
        bool is_self, is_candidate, is_guest, is_near;
        bool is_insider;            /* it shares the files */
    } *peers;                       /* the live members but observers, by address */
    uint32_t count, room;
    uint64_t alarms;                /* journal.alarms then */
    uint64_t now_ms;
    struct wal_status wal;
    enum access access;
    bool has_zones;                 /* as containers have: the backup is not the next by rank */
    bool is_listed, is_candidate, is_guest, is_draining, is_settled, has_candidates;    /* this node */
};

#define FOREACH_PEER(scan, p) \
    for (struct peer *p = (scan)->peers; p && p < (scan)->peers + (scan)->count; p++)

struct journal {
    struct journal_config config;
    struct replication *replication;
    struct view *view;
    const struct rendezvous *rendezvous;
    /* Under the node's lock. */
    struct prng prng;
    unsigned lanes;                 /* that have work */
    uint64_t alarms;                /* rises with each event after which there may be an orphan */
    uint64_t alarms_seen;           /* by the last look that found none to wait for */
    uint64_t slept_ms;              /* the longest stall since the last look */
    uint64_t woke_ms;               /* when the last one ended */
    bool has_live, has_orphans;     /* at the last look */
    bool is_appending;              /* some thread is in the append lane */
    uint64_t started_ms;
    uint64_t apart_ms;              /* it has recorded no write since then (suspension.c); or NEVER_MS */
    bool is_interrupted;
    bool was_passed_by;             /* records were dropped for their age */
    bool has_unsynced;              /* any file or folder may need an fsync */
    struct file grown_log;          /* this node's, if it has grown since the last one; else generation 0 */
    uint64_t synced_ms;
    enum wal_trouble trouble_told;  /* the watch lane has been woken for these two */
    bool holds_told;
    enum journal_state fault;       /* JOURNAL_FAILING or JOURNAL_FULL until retry_ms; else JOURNAL_OFF */
    enum journal_state last_fault;  /* the log has heard of it, and not of its end */
    bool must_void;                 /* the last attempt has failed */
    uint64_t retry_ms;              /* no new lineage before */
    uint32_t pause_ms;              /* after the last fault */
    bool is_excluded;               /* a guest that can't read the files. It leaves them alone */
    bool has_maintenance;           /* besides the fsync. Most members have none, and need not list the files */
    bool must_compact;
    uint64_t room_retry_ms;         /* appends wait for a compaction until then */
    struct journal_stats stats;
    struct {                        /* the append lane */
        struct chunk_writer writer;
        struct file file;           /* generation 0: none is open */
        struct path path;
        uint64_t allowance;         /* bytes until it looks at the files' size again */
        uint64_t opened_ms;
        bool must_sync;             /* before the batch is confirmed */
        uint64_t synced_generation; /* of the last log for which it did so */
        struct listing files;
    } log;
    struct {                        /* the watch lane */
        struct scan scan;
        uint64_t lineage, current;  /* at the last look */
        bool had_older, had_outsiders;
        bool has_returned;          /* it was apart, and has not recovered since */
        uint64_t ended_round;
        uint64_t seen_orphans, seen_ms;     /* their digest, and since when it is the same */
        struct ids orphans, readers;    /* it has recovered these, its share among those candidates */
        struct ids results;         /* the files of results that it has read */
    } watch;
    struct {                        /* the watch lane too */
        uint64_t since_ms;          /* 0: every worker shares the files */
        uint64_t digest, same_ms;   /* of those that don't, and since when it is the same */
        bool are_in_doubt;
    } outsiders;
    struct {                        /* the lane of chores */
        struct scan scan;
        uint64_t rekeyed_ms, strangers_ms;
        bool cannot_compact;        /* the log has heard of it */
        uint64_t compact_ms;        /* a compaction has failed: no other before */
        struct ids strangers;       /* markers without a member, at strangers_ms */
        uint64_t seeded;            /* the digest of the last round that it has seeded */
    } maintenance;
};

static inline bool keeps_rule(const struct journal *j, enum journal_rule rule)
{
    return !(j->config.broken_rules & rule);
}

/* A guest has no other way to keep its writes between a stop and a start, since it may end without a snapshot. */
static inline bool wants_files(const struct journal *j, const struct scan *s) { return j->config.is_wanted || s->is_guest; }

/* In PEER_STATE_DIR it names the boot, by which the containers of one machine know each other. */
static inline struct file member_marker(const struct journal *j)
{
    return (struct file){FILE_MEMBER, j->config.node_id, .detail = j->config.is_durable ? j->config.boot_id : 0};
}

/* Return whether the state is a fault of this node's disk. */
static inline bool is_fault(enum journal_state state) { return state == JOURNAL_FAILING || state == JOURNAL_FULL; }

/* Return whether the state means that some worker does not share the files. */
static inline bool has_outsider(enum journal_state state)
{
    return state == JOURNAL_OTHER_HOSTS || state == JOURNAL_OUTSIDER;
}

/* Return whether the state keeps the fleet from having a journal. */
static inline bool is_obstacle(enum journal_state state) { return is_fault(state) || has_outsider(state); }

static inline void lock(struct port *port) { port->call->lock(port, false); }
static inline void unlock(struct port *port) { port->call->unlock(port); }

/* journal.c */
uint64_t journal_random(struct journal *, struct port *);       /* not 0; takes the lock */
struct siphash_key journal_hash_key(struct journal *, struct port *);
bool journal_goes_on(struct journal *, struct port *);          /* takes the lock */
void journal_set_waits(struct journal *, enum view_waits, uint64_t now_ms);
/* Tell the log why files can't be used. */
void journal_tell_verdict(struct port *, enum chunk_verdict);

/* scan.c */
bool ids_has(const struct ids *, uint64_t id);
void ids_add(struct ids *, uint64_t id);
/* False: the files can't be listed, or memory is short. It then has only the members. */
bool scan_take(struct journal *, struct port *, struct scan *);
void scan_deinit(struct scan *);
const struct peer *scan_peer(const struct scan *, uint64_t node_id);        /* NULL: no member */
bool scan_is_orphan(const struct journal *, const struct scan *, const struct file *);
/* Are there any, leaving out GUESTS_ORPHAN? */
bool scan_has_dead(const struct journal *, const struct scan *);
/* JOURNAL_OTHER_HOSTS or JOURNAL_OUTSIDER if a worker does not share the files, else JOURNAL_OFF. */
enum journal_state scan_outsiders(const struct scan *);
/* Is this node the first of the candidates that share the files? */
bool scan_leads(const struct scan *);

/* outsiders.c */
/* As scan_outsiders, and sets outsiders.are_in_doubt. */
enum journal_state outsiders_follow(struct journal *, struct port *, const struct scan *);

/* watch.c */
/* Act on files that can't be trusted. True: they are void now, or have changed. */
bool watch_void_if_spoiled(struct journal *, struct port *, struct scan *);

/* lineage.c. The functions return 0 or the port's error. */
int lineage_touch(struct port *, const struct file *);
int lineage_remove(struct port *, const struct file *);
int lineage_sync_folders(struct journal *, struct port *, const struct listing *);
int lineage_begin(struct journal *, struct port *);
int lineage_open_generation(struct journal *, struct port *);
/* The files no longer count. `keeps`: set them aside, in place of removing them. */
int lineage_void(struct journal *, struct port *, bool keeps);
/* The same for a fault of this node, which then rests for a while. */
void lineage_fail(struct journal *, struct port *, enum journal_news);
/* A round is a task that each candidate does for its own keys. Its digest covers the candidates. */
uint64_t lineage_round(const struct scan *, uint64_t task);
/* This node has done its part. True: all have, and the caller ends the round. */
bool lineage_finish_round(struct journal *, struct port *, struct scan *, enum file_kind, uint64_t digest);

/* suspension.c. True: the node must leave the files alone for now. */
bool suspension_follow(struct journal *, struct port *, const struct scan *);
/* After a recovery, and before any read: append the writes from the time when the node was apart. */
void suspension_record_writes(struct journal *, struct port *);

/* room.c */
enum room { ROOM_FREE, ROOM_AFTER_COMPACTION, ROOM_NONE };
uint64_t room_cap(struct journal *, struct port *, const struct listing *);
enum room room_for(uint64_t cap_bytes, const struct listing *, uint64_t bytes);
uint64_t room_allowance(const struct journal *, uint64_t cap_bytes, const struct listing *, uint64_t bytes);
bool room_wants_compaction(const struct journal *, uint64_t cap_bytes, const struct listing *);

/* append.c */
/* Wait until the records that exist now are in a file. False: that can't be yet. */
bool append_all(struct journal *, struct port *);
/* Close the log if its generation is closed. An open file would keep its room on the disk. */
void append_follow(struct journal *, struct port *, const struct listing *);

/* Sync the open log, for which it needs no new descriptor. Appends wait meanwhile. */
void append_sync(struct journal *, struct port *);

/* recover.c */
enum recovery { RECOVERY_DONE, RECOVERY_AGAIN, RECOVERY_REFUSED };
enum recovery recover_share(struct journal *, struct port *, const struct scan *);

/* seed.c, compact.c, maintenance.c */
void seed_unfiled(struct journal *, struct port *, struct scan *);
void seed_round(struct journal *, struct port *, struct scan *);
void compact_if_due(struct journal *, struct port *, struct scan *);
/* Sync this node's logs, and those of the dead. */
void maintenance_sync(struct journal *, struct port *);
void maintenance_sync_if_due(struct journal *, struct port *);

#endif
