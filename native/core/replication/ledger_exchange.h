/* Where a node stands with one partner in the exchange of ledgers (ledgers.c).
 *
 *     IDLE --wanted--> WANTED --sent--> AWAITED --answered--> IDLE
 *                        ^               |   |
 *                        +----failed-----+   | wanted
 *                        |                   v
 *                        +---ended--- AWAITED_TOO_EARLY
 */
#ifndef PEERAGE_REPLICATION_LEDGER_EXCHANGE_H
#define PEERAGE_REPLICATION_LEDGER_EXCHANGE_H

#include "core/base/base.h"

enum exchange_state { EXCHANGE_IDLE, EXCHANGE_WANTED, EXCHANGE_AWAITED, EXCHANGE_AWAITED_TOO_EARLY };

/* Whether a partner understands MESSAGE_LEDGER, as its SYNC says. */
enum ledger_support { SUPPORT_UNKNOWN, SUPPORT_ABSENT, SUPPORT_PRESENT };

/* Which writes of the others reach this node. */
enum hearing { HEARING_NOTHING, HEARING_SOME, HEARING_ALL };

/* What concerns all partners. */
struct ledgers {
    bool is_declared;           /* this node's own program has dependent results */
    enum hearing hearing;
    uint64_t first_asked_ms;    /* when the ledger's first request was sent; 0: none was; NEVER_MS: one is answered */
    uint64_t catch_up_number;   /* the ledger's number when replication_catch_up last began a fetch */
    /* From this time on, a settled node begins an epoch, unless it is in `renewal_epoch` or a later one. 0: none is due. */
    uint64_t renewal_ms, renewal_epoch;
};

/* All zero for a new partner. */
struct ledger_exchange {
    enum exchange_state state;
    enum ledger_support support;
    unsigned flags;             /* of the next request: enum ledger_request_flags */
    bool has_warned;            /* it has said that this node has missed writes, and has not sent its ledger since */
    uint64_t due_ms;            /* the next request is not sent before this time */
    /* The clock of the first write that the partner has missed, or 0: since this node last answered, and before that. */
    uint64_t lacks_since, lacked_since;
};

#endif
