/* The write-ahead log within replication (wal.h). Only replication_state.h includes it. */
#ifndef PEERAGE_REPLICATION_WAL_STATE_H
#define PEERAGE_REPLICATION_WAL_STATE_H

#include "core/replication/run_state.h"
#include "core/replication/wal.h"

/* A call that has made records in place of the owners (delegation.h). */
struct wal_waiter {
    struct list of;
    uint64_t ticket, since_ms;
};

struct wal {
    enum wal_mode mode;
    struct wal_status status;
    struct list pages;          /* struct wal_page, not taken yet */
    struct list runs, calls;    /* that wait, in the order of their tickets */
    struct list retracted;      /* wal_retracted.c */
    uint64_t appended_ms;       /* when the last append ended */
    uint64_t departed_ms;       /* the last member that has left or vanished; 0: none has */
    int64_t restored_ms;        /* the entries from a file were current then; INT64_MAX: there are none */
};

/* wal.c */
void wal_init(struct replication *);
void wal_deinit(struct replication *);
void wal_reserve(struct replication *, size_t bytes);      /* for the records that follow at once */
void wal_record(struct replication *, const struct replica *);
/* For an entry from a peer or from the store, where a notice looks like a delete. */
void wal_record_state(struct replication *, const struct replica *);
void wal_record_marks(struct replication *);
void wal_note_trouble(struct replication *, enum wal_trouble);
void wal_describe(const struct replication *, struct wal_batch *out);
/* Does a write wait for its record? If so, call wal_await after wal_record. */
bool wal_is_awaited(const struct replication *);
void wal_await(struct replication *, struct run *);
void wal_await_for_call(struct replication *, struct wal_waiter *);
/* The run that waits has a new asker. */
void wal_answer_in_time(struct replication *, struct run *);
/* A member has vanished, whose last write to this node was then. */
void wal_lose_caller(struct replication *, uint64_t wrote_ms);
/* Is this WRITE a repetition of one that still waits? Then that one will answer it. */
bool wal_resumes(struct replication *, struct asker, const struct write_command *, struct reader items);
void wal_tick(struct replication *);

/* wal_retracted.c */
/* The files may have this atomic write, which must not win. */
void wal_retract(struct replication *, const struct store_item *);
void wal_outrank_retracted(struct replication *);
void wal_forget_retracted(struct replication *);

/* wal_recovery.c */
void wal_restored(struct replication *, uint64_t away_ms);

#endif
