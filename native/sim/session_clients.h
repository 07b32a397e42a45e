/* The clients of host_crashes.h. They log in, log out and read, with one call at a time for each session.
 *
 * A session's writes are numbered, and a set stores its number. So a read that gets a number below that of the last
 * confirmed write has found an outdated value. Some sessions have copies, some end by a tag invalidation, and some are
 * one-time codes.
 */
#ifndef PEERAGE_SIM_SESSION_CLIENTS_H
#define PEERAGE_SIM_SESSION_CLIENTS_H

#include "core/base/random.h"
#include "sim/fleet_gossip.h"

#define SESSIONS 48u

enum session_verb { SESSION_SET, SESSION_DELETE, SESSION_MARK, SESSION_GET };

struct session {
    char key[40], tag[12];
    unsigned sure, tried;           /* the numbers of the last confirmed write, and of the last that was begun */
    enum session_verb verb;         /* the verb of the last write that was begun */
    uint64_t sure_ms, idle_until_ms;
    bool is_code, must_exist;
    const struct fleet_change *write;
    const struct fleet_ask *read;
    unsigned node;
    bool reads_parted;              /* the read under way overlaps a partition */
};

struct session_clients {
    struct fleet *fleet;
    struct prng *prng;
    uint32_t value_bytes;
    uint64_t parted_ms;             /* when the current partition began; 0: there is none */
    bool audits;
    unsigned lost;
    const char *revived;            /* the key of the first outdated value that was read */
    FILE *trace;
    struct session sessions[SESSIONS];
};

/* The writes that a fault may undo. */
enum forfeit { FORFEIT_ALL, FORFEIT_BUT_CODES, FORFEIT_BUT_DELETES };

/* Return the index of one of the set bits, at random. */
unsigned sessions_pick(struct prng *, uint32_t bits);
void sessions_init(struct session_clients *, struct fleet *, struct prng *, uint32_t value_bytes, FILE *trace);
void sessions_set_all(struct session_clients *);
/* Judge the calls that have returned, and give up those whose nodes have ended. */
void sessions_collect(struct session_clients *);
/* Let time pass, with random calls. If `ms` is long, half of the sessions get no writes. */
void sessions_work(struct session_clients *, uint32_t ms);
/* Read all sessions, and return how many values are lost. Each counts once. Codes may be missing `after_crash`. */
unsigned sessions_audit(struct session_clients *, bool after_crash);
/* Note that a partition begins or has healed. Reads may lag meanwhile. */
void sessions_set_parted(struct session_clients *, bool);
/* Note that the writes since `since_ms` may be undone. */
void sessions_forfeit(struct session_clients *, uint64_t since_ms, enum forfeit);

#endif
