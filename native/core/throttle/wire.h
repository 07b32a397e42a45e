/* The value of a message about throttles: a head, and then records. docs/dev/PROTOCOL.md has the bytes ("Throttles").
 *
 * Times travel on the sender's clock, so a record stays right if it is sent again. Reading converts them.
 *
 * A record may end with an *annex*: the revision of the format, and the fields that each revision has added. An annex
 * without news is left out, and saved records of revision 1 have none. The memos that 0.12.0 has saved have revision 2.
 */
#ifndef PEERAGE_THROTTLE_WIRE_H
#define PEERAGE_THROTTLE_WIRE_H

#include "core/throttle/memo.h"

#define THROTTLE_RECORD_BYTES_MAX 1024u
#define THROTTLE_REVISION 4u

enum throttle_record_kind {
    /* From a reporter. */
    THROTTLE_WANT = 1,          /* a ticket waits, or waits again */
    THROTTLE_HOLD,              /* a ticket has a slot from before this session */
    THROTTLE_COMPLETE,          /* the session has reported all tickets and memos from before its start */
    THROTTLE_OVERDUE,           /* a ticket's wait is over, so it needs a verdict now */
    THROTTLE_EXIT,
    THROTTLE_PAUSE,
    THROTTLE_RESUME,
    THROTTLE_LEAVING,           /* the node closes, but its blocks may run on */
    /* From the decider. */
    THROTTLE_GRANT,
    THROTTLE_REFUSE,
    THROTTLE_DISMISS,           /* the answer to LEAVING: the slots linger, so the node may go */
    /* From both. */
    THROTTLE_MEMO,
    /* From the decider. */
    THROTTLE_IN_FORCE,          /* the roll call has ended, so what is acknowledged binds all members */
    THROTTLE_SESSION,           /* from both: the first record of a session, for its annex */
    THROTTLE_CHARGE,            /* from a reporter: what it has used beyond the decider's grants; its ticket id is its own */
    THROTTLE_INQUIRY,           /* in a note: the sender has never had a decider, and asks for the receiver's memos */
};

struct throttle_charge {
    uint32_t turns;             /* of the rate */
    int64_t units;              /* of the quota; negative: a refund */
};

/* A reporter's last session, and how many bytes of the decider's feed it has read in that. */
struct throttle_former {
    uint64_t session, received;
};

/* A kind uses only some of these fields. */
struct throttle_record {
    enum throttle_record_kind kind;
    uint64_t ticket_id;
    struct span name;
    struct throttle_limits limits;
    uint32_t cost;
    int64_t since_ms;           /* when the ticket began to wait, or was granted */
    int64_t until_ms;           /* the end of a wait, a pause or a refusal's cause */
    enum throttle_outcome outcome;
    enum throttle_answer refusal;
    struct throttle_memo memo;
    struct throttle_charge charge;
    struct charge_stamp stamp;
    struct throttle_former former;
    bool is_repeated;           /* another decider may have counted the charge */
    bool is_sifted;             /* a decider that holds it has looked for its receipt; that flag never leaves the node */
    bool is_trial;
    bool is_withdrawn;          /* the ticket has left before its block began */
};

struct throttle_page {
    uint64_t term;              /* the decider's number for what it knows of this reporter; 0: not known yet */
    uint64_t session;           /* the reporter's number for both feeds; 0: none */
    uint64_t members_digest;
    uint64_t version;           /* the sender's logical clock */
    uint64_t sent_ms;
    uint64_t received;          /* how many bytes of the receiver's feed the sender has */
    uint64_t offset;            /* of `records` in the sender's feed */
    struct span records;
};

void throttle_record_put(struct writer *, const struct throttle_record *);
/* Return the size of the well-formed record that begins here. */
static inline size_t throttle_record_bytes(const uint8_t *at) { return 2 + ((size_t)at[0] << 8 | at[1]); }

struct blob *throttle_page_encode(const struct throttle_page *);        /* NULL: out of memory */
/* Read a page, which borrows from `in`. Returns false if it or one of its records is malformed. */
bool throttle_page_decode(struct span in, struct throttle_page *out);
/* Take the first record off a page. Returns false if there is none. */
bool throttle_page_next(struct throttle_page *, int64_t now_ms, struct throttle_record *out);

#endif
