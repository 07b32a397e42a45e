/* Gossip payloads, and the updates in table pages. docs/dev/PROTOCOL.md draws the layout ("The gossip
 * payload").
 *
 * "Disputed" marks a suspicion that comes from a tombstone, see merge.c. A suspicion carries all
 * hosts that are known to accuse, so loss and reordering of messages lose no confirmation.
 */
#ifndef PEERAGE_MEMBERSHIP_GOSSIP_FORMAT_H
#define PEERAGE_MEMBERSHIP_GOSSIP_FORMAT_H

#include "core/base/bytes.h"
#include "core/membership/suspicion.h"

#define SWIM_WIRE_VERSION 1u
#define UPDATE_BYTES_MAX 128u

enum swim_message_kind {
    SWIM_PING = 1,
    SWIM_ACK,
    SWIM_PING_REQ,       /* to a helper: ping the target for me */
    SWIM_REACHED,        /* the helper's answer: the target acked */
    SWIM_NACK,           /* the helper's answer: not yet, but I am here */
    SWIM_GOSSIP,
    SWIM_JOIN,
    SWIM_CHALLENGE,
    SWIM_PROOF,
    SWIM_WELCOME,
    SWIM_MESSAGE_KINDS,
};

struct swim_message {
    uint8_t version, kind;
    struct addr sender;
    uint32_t sequence, live;
    uint64_t digest, token, target_id;
    struct addr target;
    bool complete;
    struct span updates;
};

struct member_update {
    struct member m;            /* up to `version`; the rest is not sent */
    uint32_t age_s;
    bool disputed;
    uint8_t accuser_count;
    struct addr accusers[ACCUSERS_MAX];         /* hosts: the port is not carried */
};

/* The head of a payload; updates follow with member_update_put(). */
void swim_message_put(struct writer *, const struct swim_message *);

/* Borrows. SWIM_UNKNOWN_KIND leaves sender and updates readable. */
enum swim_verdict swim_message_take(struct span payload, struct swim_message *);

/* False, and nothing written, if there is no room. */
bool member_update_put(struct writer *, const struct member_update *);

/* The next update, or false at the end. A bad one sets r->failed. */
bool member_update_take(struct reader *r, struct member_update *);

#endif
