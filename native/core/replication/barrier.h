/* The barrier of a recovery on several hosts, and the report that each node makes of its journal.
 *
 * One host's files may have a value whose delete is only in another's (core/journal/roll.c). So a node that has values
 * from such files is *provisional*: it serves nothing, until it has everything that the other hosts have read.
 *
 *   1. A provisional node hands nothing off until every host has read its files. It then begins a new round of SYNCs.
 *   2. Its pages name its *attempt*, and make their receiver provisional too, even if that is a new host. They are
 *      taken only within the same attempt and placement.
 *   3. It stops being provisional when its handoff is over. By then it has merged every host's records.
 *   4. If an owner is lost before that, or a tombstone finds no room, the node drops the values that it had, and begins
 *      the next attempt. So does each provisional node that hears of that attempt. Tombstones stay, since they are
 *      always true.
 *   5. It does the same after PEER_LOAD_TIMEOUT without progress at any node, and then serves for a while.
 *
 * Call these functions under the node's lock.
 */
#ifndef PEERAGE_REPLICATION_BARRIER_H
#define PEERAGE_REPLICATION_BARRIER_H

#include "core/base/bytes.h"

#define ROLL_REPORT_BYTES 50u

/* How far a node has come with its host's files. core/journal/roll.c draws the transitions. */
enum roll_step {
    ROLL_UNHEARD,               /* the member has sent no report yet */
    ROLL_UNREADY,               /* the node has yet to check its files, or rests after rule 5 */
    ROLL_PARKED,                /* the node waits for the other hosts, or reads its share */
    ROLL_READ,                  /* all workers of its host have read their shares */
    ROLL_SHARING,               /* all hosts have read their files, and the handoff runs */
    ROLL_FOLLOWING,             /* the node reads nothing, because an *elder* hands it the entries */
    ROLL_RUNNING,               /* the node's memory is authoritative, and the files track it */
};

enum roll_flags {
    ROLL_KEEPS = 1,             /* the node appends its writes whenever there are files */
    ROLL_NAMES = 2,             /* the node's files have a roll (core/journal/roll.c) */
    ROLL_WHOLE = 4,
    ROLL_DURABLE = 8,
};

/* What a node says of its host's files. Times are those of the version clock. */
struct roll_files {
    uint64_t lineage, former;   /* the current lineage, and the last one that the node has seen end; 0: none */
    uint64_t digest;            /* a digest of the lineage and of everything on its roll */
    uint64_t stray_ms;          /* the files may have values that deletes since this time have missed; NEVER_MS: none */
    uint64_t forgot_ms;         /* the files may lack the tombstones from before this time */
    uint64_t flags;
};

/* The report in each SYNC. A node without a journal, or of release 0.14.0, counts as ROLL_RUNNING with no flags. */
struct roll_report {
    enum roll_step step;
    uint32_t serial, attempt;   /* `serial` grows with each change, and with each sign of progress */
    struct roll_files files;
};

/* An elder is a running worker with the same roll. It counts until a member crashes, even if it has left gracefully. */
enum elder { ELDER_NONE, ELDER_ELSEWHERE, ELDER_SIBLING };

struct barrier {
    struct roll_report own;
    enum elder elder;
    bool has_lost_owner;
    bool may_all_be_back;               /* no host on the roll is known to be absent */
    uint64_t elder_lost_ms, rest_until_ms;
    uint64_t begun_ms, progress_ms;     /* when the current attempt began, and last made progress */
    uint64_t losses;                    /* how often tombstones had been lost when the attempt began */
    uint64_t reads, work, work_ms;      /* the steps of reading, and all steps that the last report at work_ms covers */
};

/* What the journal needs to know about this node. */
struct barrier_status {
    struct roll_report own;
    enum elder elder;
    bool is_provisional, rests;
    bool is_placed;             /* the node holds only its own keys, and owes nobody a write */
    uint64_t cleaned_ms;        /* when the node last began to drop the entries of other replicas */
    uint64_t waited_ms;         /* how long the node's partition has run without an elder */
    uint64_t clock_ms;
};

struct message;
struct partner;
struct replication;

/* Functions that the journal calls. */

struct barrier_status barrier_status(struct replication *, uint64_t now_ms);
/* Return a member's last report, and set *is_met to whether the two nodes may exchange entries. */
struct roll_report barrier_report_of(const struct replication *, uint64_t node_id, bool *is_met);
/* Set what this node says of its files. Returns whether that has changed. */
bool barrier_describe(struct replication *, const struct roll_files *, uint64_t now_ms);
/* Note whether all hosts on the roll may be back. Reads with a function wait for the files only then. */
void barrier_note_presence(struct replication *, bool may_all_be_back, uint64_t now_ms);
/* Enter a step, unless the node has changed its step or begun a new attempt since it made the report `seen`. */
void barrier_enter(struct replication *, const struct roll_report *seen, enum roll_step, uint64_t now_ms);
/* Make the node provisional before it reads its files. Returns false if `seen` is outdated, as in barrier_enter. */
bool barrier_begin_reading(struct replication *, const struct roll_report *seen, uint64_t now_ms);
/* Note that another page has been read from the files, and return whether the store may take it. */
bool barrier_takes_page(struct replication *, const struct roll_report *seen);

/* Functions that only this folder calls. */

void barrier_put_report(const struct replication *, struct writer *);
struct roll_report barrier_take_report(struct reader *);
void barrier_hear(struct replication *, struct partner *, const struct roll_report *);
/* Return whether this node is about to drop its values, and so must not say that its handoff is done. */
bool barrier_is_broken(const struct replication *);
/* Return whether the partner may get pages from this node. */
bool barrier_lets_send(const struct replication *, const struct partner *);
/* Return the `delete_id` of a HANDOFF. */
uint64_t barrier_page_id(const struct replication *);
/* Return whether this node may take a HANDOFF, and if so apply rule 2. */
bool barrier_admits(struct replication *, const struct message *);
/* Return whether this node and the partner have files with the same roll, and neither runs yet. */
bool barrier_recovers_with(const struct replication *, const struct partner *);
/* Return whether this node expects values from its own or other hosts' files. */
bool barrier_awaits_hosts(const struct replication *);
/* Apply rules 3 to 5. Call it at each tick, and after each change of the members. */
void barrier_follow(struct replication *);

#endif
