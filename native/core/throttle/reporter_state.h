/* The reporter's private state. Only session.c and reporter.c include this file. */
#ifndef PEERAGE_THROTTLE_REPORTER_STATE_H
#define PEERAGE_THROTTLE_REPORTER_STATE_H

#include "core/throttle/feed.h"
#include "core/throttle/throttle_state.h"

/* What begins and ends with this node's session. All zero: it has none. */
struct reporter_session {
    uint64_t id;
    int64_t heard_ms;           /* when the decider's last page came, or the session began */
    int64_t asked_ms;           /* when the latest granted ticket was asked for; 0: none was granted */
    bool is_in_force;           /* the decider has sent THROTTLE_IN_FORCE */
    bool is_dismissed;          /* the decider has sent THROTTLE_DISMISS */
};

struct throttle_reporter {
    struct addr addr;           /* the decider's address */
    uint64_t node_id;           /* the decider's id; 0: this node decides, or has left */
    uint64_t term;
    struct reporter_session session;
    struct throttle_feed feed;  /* belongs to the session; without a session, a sharing node sends it empty */
    struct throttle_former former;
    /* Kept for the next session; a session that is in force has them only in its own feed. */
    struct throttle_feed charges;
    uint64_t charged_id;        /* the id of the decider to which those charges were last sent */
    bool has_inquired;          /* the members have been asked for their copies since the decider's last page */
    unsigned inquiries;         /* calls under way that ask members for their copies */
    bool is_due_to_share;       /* this node begins to share once one of those calls is answered, or all have ended */
};

/* Begin a session in place of the present one, whose unconfirmed pauses, resumes and charges it repeats. */
void session_begin(struct throttles *);
/* End the session, and keep its unconfirmed charges for the next one. */
void session_end(struct throttles *);
/* Take the next PAUSE or RESUME off a page. */
bool session_next_order(const struct throttles *, struct throttle_page *, struct throttle_record *out);

#endif
