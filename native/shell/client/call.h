/* A call: one EFFECT_CALL of the core as a request on a connection. The loop thread sends most of them
 * (loop/calls.c). The caller of a write sends its own (own_calls.c). The two differ only in whom they
 * tell of the answer, and in what they do if a connection breaks.
 */
#ifndef PEERAGE_SHELL_CLIENT_CALL_H
#define PEERAGE_SHELL_CLIENT_CALL_H

#include "core/cache/effects.h"
#include "shell/client/connection.h"

struct call {
    struct list of;             /* a list of its sender */
    struct request request;
    void *sender;
    uint64_t due_ms;
    struct effect wanted;       /* node, message, value */
};

static inline struct call *call_of(struct request *r) { return CONTAINER_OF(r, struct call, request); }

/* Takes what the effect holds. NULL: out of memory, and the effect is unchanged. */
struct call *call_new(struct effect *, const struct request_kind *, void *sender, struct list *);
void call_free(struct call *);
bool call_send(struct call *, struct connections *);        /* false: it has failed at once */
/* The `send` of a call's request_kind. */
bool call_queue(struct request *, struct stream *);

#endif
