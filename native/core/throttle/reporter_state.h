/* The reporter's private state. Only session.c and reporter.c include this file. */
#ifndef PEERAGE_THROTTLE_REPORTER_STATE_H
#define PEERAGE_THROTTLE_REPORTER_STATE_H

#include "core/throttle/feed.h"
#include "core/throttle/throttle_state.h"

/* What begins and ends with this node's session. All zero: it has none. */
struct reporter_session {
    uint64_t id;
    int64_t heard_ms;           /* the decider's last page, or the beginning of the session */
    int64_t asked_ms;           /* of the latest ticket that it has granted; 0: none */
    bool is_in_force;           /* the decider has sent that record */
    bool is_dismissed;          /* the same */
};

struct throttle_reporter {
    struct addr addr;           /* the decider's */
    uint64_t node_id;           /* the same; 0: this node decides, or has left */
    uint64_t term;
    struct reporter_session session;
    struct throttle_feed feed;  /* the session's; without one, a sharing node sends it empty */
    struct throttle_former former;
    struct throttle_feed charges;       /* for the next session; one that is in force has them only in its own feed */
    uint64_t charged_id;        /* the decider that has had them last */
    bool has_inquired;          /* since the decider's last page */
    unsigned inquiries;         /* calls under way that ask members for their copies */
    bool is_due_to_share;       /* once one of those is answered, or all have ended */
};

/* Begin a session in place of the present one, whose unconfirmed pauses, resumes and charges it repeats. */
void session_begin(struct throttles *);
/* End the session, and keep its unconfirmed charges for the next one. */
void session_end(struct throttles *);
/* Take the next PAUSE or RESUME off a page. */
bool session_next_order(const struct throttles *, struct throttle_page *, struct throttle_record *out);

#endif
