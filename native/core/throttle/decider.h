/* The decider's end of the protocol: it runs the roll call, takes reports, and sends what partners.h has added to the
 * feeds. */
#ifndef PEERAGE_THROTTLE_DECIDER_H
#define PEERAGE_THROTTLE_DECIDER_H

#include "core/throttle/throttle_state.h"

struct throttle_decider *decider_new(void);     /* NULL: out of memory */
void decider_free(struct throttle_decider *);   /* after decider_resign; NULL is fine */
/* Add and remove partners to match the member list. */
void decider_update_partners(struct throttles *);
/* Grant nothing until each partner has reported once more, or is silent. */
void decider_await_partners(struct throttles *);
/* Forget all partners and their tickets. */
void decider_resign(struct throttles *);
/* Take a reporter's page. Returns false if this node does not decide for it. */
bool decider_answer(struct throttles *, uint64_t node_id, struct throttle_page *, struct blob **answer);
/* Handle the end of a call to a partner. If the answer has no page, `kind` is the answer's kind, or 0. */
void decider_reply(struct throttles *, uint64_t call_id, uint8_t kind, struct throttle_page *);
/* Begin or end the roll call, if that is due. */
void decider_advance(struct throttles *);
void decider_send(struct throttles *);

#endif
