/* A call: one EFFECT_CALL of the core as a request on a connection. The loop thread sends most of them
 * (loop/calls.c). The caller of a write sends its own (own_calls.c). The two differ only in whom they
 * tell of the answer, and in what they do if a connection breaks.
 */
#ifndef PEERAGE_SHELL_CLIENT_CALL_H
#define PEERAGE_SHELL_CLIENT_CALL_H

#include "core/cache/effects.h"
#include "shell/client/connection.h"

struct call {
    struct list of;             /* in a list of the call's sender */
    struct request request;
    void *sender;
    uint64_t due_ms;
    struct effect wanted;       /* the node to ask, the message and its value */
};

static inline struct call *call_of(struct request *r) { return CONTAINER_OF(r, struct call, request); }

/* Make a call from an effect, whose text and value it takes. Returns NULL if memory is short, and the effect is then
 * unchanged. */
struct call *call_new(struct effect *, const struct request_kind *, void *sender, struct list *);
void call_free(struct call *);
/* Queue the call on a connection to its node. Returns false if it has failed at once. */
bool call_send(struct call *, struct connections *);
/* Write a call's message to a stream. This is the `send` of a call's request_kind. */
bool call_queue(struct request *, struct stream *);

#endif
