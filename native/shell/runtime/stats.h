/* A node's answer about itself when another one asks (MESSAGE_STATS). */
#ifndef PEERAGE_SHELL_RUNTIME_STATS_H
#define PEERAGE_SHELL_RUNTIME_STATS_H

#include "core/base/blob.h"

struct peerage;

/* The answer to `what`, as docs/dev/PROTOCOL.md lays it out. NULL: the application may know it, or out of
 * memory. */
struct blob *stats_reply(struct peerage *, struct span what, struct span argument);

/* The binding has found a function or view that gets nothing from the cache. */
void stats_count_uncached(struct peerage *);

/* Return whether a caller waits for this load. */
bool stats_is_awaited(struct peerage *, uint64_t load_id);

/* Copy the store's tallies, as tallies_report does (core/store/tallies.h). */
struct tally_report;
unsigned stats_tallies(struct peerage *, struct tally_report *out, unsigned room);

struct stats_question;
struct stats_round;
/* Ask other nodes, and wait for at most timeout_ms. The round's values belong to the caller. */
void stats_ask(struct peerage *, const struct stats_question *, struct stats_round *);

struct peerage_inquiry;
struct peerage_worker;
/* Do peerage_inquire. With `one_is_enough`, return as soon as another worker has answered. */
int stats_inquire(struct peerage *, const struct peerage_inquiry *, bool one_is_enough, struct peerage_worker *out);

/* What decides whether a node restores, removes or writes a snapshot. */
struct custody {
    uint64_t writes, pushes_taken;      /* applied here; entries that others have handed over */
    int journal;                        /* enum journal_state */
    bool has_recovered, has_access;     /* from the journal; to PEER_STATE_DIR, if there is one */
    uint64_t writes_stranded, sets;     /* of a guest, which no worker has; set values that it holds */
    bool is_cut_off;                    /* as in replication_stats */
    bool awaits_hosts;                  /* hosts are awaited (replication/restarts.h), and this node lacks no files */
    int overstaying_duty;               /* enum overstaying_duty */
    uint64_t set_bytes;                 /* the memory that its set values take */
};
struct custody stats_custody(struct peerage *);

#endif
