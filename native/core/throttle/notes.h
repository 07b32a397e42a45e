/* A *note* is a page outside any session. It passes a memo on without a decider, or asks for memos. */
#ifndef PEERAGE_THROTTLE_NOTES_H
#define PEERAGE_THROTTLE_NOTES_H

#include "core/throttle/gates.h"

/* Send a gate's pause and its lingering slots to every member, once. */
void notes_send(struct throttles *, const struct throttle_gate *);
/* Send a new pause or resume to every member. Returns the number of calls to wait for. Each is a CALL_ANNOUNCEMENT with
 * this id. */
unsigned notes_announce(struct throttles *, const struct throttle_gate *, uint64_t id);
/* Ask every member but the decider for its memos. Returns the number of calls, each of which is a CALL_INQUIRY. */
unsigned notes_inquire(struct throttles *, uint64_t decider_id);
/* Merge the memos of a note, or of an inquiry's answer. Returns whether the note is an inquiry. */
bool notes_take(struct throttles *, struct throttle_page *);

#endif
