/* How long callers wait for a node that knows whether their key exists (knowledge.h).
 *
 * Waiting callers hold the application's threads. So all callers of a node share one limit: they wait until
 * PEER_LOAD_TIMEOUT has passed since the first of them began, or since the last *progress*. From then on they give up at
 * once. The outage is over when no caller has met it for a while.
 *
 * Progress is a sign that waiting pays:
 *
 *   - a recovery has read further, here or at a node that this one waits for;
 *   - a member that did not answer has answered again, or has handed entries off;
 *   - the view has settled, or a caller that waited has got its answer;
 *   - this process has woken from a stall, which is nobody else's fault.
 *
 * A node that makes others wait tells them the age of its last progress. So a chain of nodes waits no longer than one.
 *
 * Call these functions under the node's lock.
 */
#ifndef PEERAGE_OWNERSHIP_PATIENCE_H
#define PEERAGE_OWNERSHIP_PATIENCE_H

#include "core/base/base.h"

struct patience {
    uint32_t limit_ms;          /* PEER_LOAD_TIMEOUT */
    uint32_t attempt_ms;        /* a waiting caller asks again within this time */
    uint64_t since_ms;          /* the start of the outage, or the last progress if that is later */
    uint64_t progress_ms;       /* the last progress */
    uint64_t met_ms;            /* when a caller last met the outage; 0: none has */
    uint64_t waited_ms;         /* when a caller last waited, also for a recovery; 0: none has */
};

/* Return the patience of a new node, given PEER_TIMEOUT and PEER_LOAD_TIMEOUT. */
struct patience patience_of(uint32_t timeout_ms, uint32_t load_timeout_ms);
/* Note that a caller which asked at `asked_ms` has met the outage, and return whether it waits on. */
bool patience_lasts(struct patience *, uint64_t asked_ms, uint64_t now_ms);
void patience_note_progress(struct patience *, uint64_t at_ms);

/* Return the age of the last progress, for a message that makes another node wait. */
uint32_t patience_tell(struct patience *, uint64_t now_ms);
/* Note such a message from another node. */
void patience_hear(struct patience *, uint32_t age_ms, uint64_t now_ms);

/* Return whether a caller has just waited. */
bool patience_is_in_use(const struct patience *, uint64_t now_ms);

#endif
