/* Requests of a write that its caller sends itself (effect.client). That spares the loop thread two
 * wakeups for each write. Whatever the caller can't finish goes to the loop thread after all.
 */
#include "core/base/memory.h"
#include "shell/client/client.h"
#include "shell/runtime/locked.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"
#include "shell/system/sockets.h"

struct own_call {
    struct list of;             /* client_question.calls */
    struct request request;
    struct client_question *question;
    uint64_t due_ms;
    struct effect wanted;
};

static struct own_call *call_of(struct request *r) { return CONTAINER_OF(r, struct own_call, request); }

static void free_call(struct own_call *call)
{
    request_leave(&call->request, false);
    list_remove(&call->of);
    blob_unref(call->wanted.value);
    mem_free(call->wanted.text);
    mem_free(call);
}

static void give_to_loop(struct own_call *call)
{
    struct locked t;

    locked_begin(call->question->client->peerage, &t);
    effects_move(&t.effects, &call->wanted);
    locked_end(call->question->client->peerage, &t);
    free_call(call);
}

static bool send_call(struct request *r, struct stream *stream)
{
    struct effect *e = &call_of(r)->wanted;

    e->message.request_id = r->id;
    return stream_queue(stream, &e->message, e->value, clock_wall_ms()) == 0;
}

static void queue_new(struct client_question *);

/* The last answer of a batch's owners makes the requests to their backups. */
static void take_answer(struct request *r, const struct message *m, struct blob *value)
{
    struct own_call *call = call_of(r);
    struct client_question *q = call->question;
    struct locked t;

    client_locked_begin(q->client, &t);
    node_reply(q->client->peerage->node, call->wanted.call_id, m, value, t.now_ms, &t.effects);
    bool has_new = m && own_calls_take(q, &t);
    client_locked_end(q->client, &t);
    free_call(call);
    if (has_new)
        queue_new(q);
}

static void lose_connection(struct request *r, enum connection_end how, bool reused)
{
    if (reused && how != CONNECTION_GONE)
        give_to_loop(call_of(r));
    else
        take_answer(r, NULL, NULL);
}

static const struct request_kind own_calls = {send_call, take_answer, NULL, lose_connection};

bool own_calls_take(struct client_question *q, struct locked *t)
{
    size_t kept = 0;

    for (struct effect *e = t->effects.at; e && e < t->effects.at + t->effects.count; e++) {
        bool is_own = e->kind == EFFECT_CALL && e->client == &q->client->queue;
        struct own_call *call = is_own ? mem_alloc(sizeof *call) : NULL;
        if (!call) {
            t->effects.at[kept++] = *e;
            continue;
        }
        *call = (struct own_call){.request.kind = &own_calls, .question = q, .wanted = *e,
                                  .due_ms = t->now_ms + e->message.budget_ms};
        list_init(&call->request.of);
        list_add_tail(&q->calls, &call->of);
    }
    bool has_taken = kept < t->effects.count;
    t->effects.count = kept;
    return has_taken;
}

static void queue_new(struct client_question *q)
{
    struct client *c = q->client;

    LIST_FOREACH_SAFE(&q->calls, l) {
        struct own_call *call = CONTAINER_OF(l, struct own_call, of);
        if (call->request.on)
            continue;
        /* An event loop may be blocked before a new connection stands. It still dials, for next time. */
        if (!connections_send(&c->connections, &call->request, &call->wanted.addr, call->wanted.node_id) ||
            (c->is_loop && !call->request.id)) {
            give_to_loop(call);
            continue;
        }
        count(&c->peerage->totals.calls);
        client_due(c, call->due_ms);
    }
}

void own_calls_send(struct client_question *q)
{
    struct client *c = q->client;

    queue_new(q);
    if (c->running)
        return;
    connections_flush(&c->connections);
    if (!list_empty(&c->ready))
        wakeup_set(&c->queue.wakeup);
}

/* After a partition, TCP may wait long before it tries again. A new connection is sooner. */
static void time_out(struct own_call *call)
{
    struct connection *k = call->request.on;

    hint_membership(call->question->client->peerage, &call->wanted.addr, 0);
    take_answer(&call->request, NULL, NULL);
    if (k && list_empty(&k->requests) && !k->permits) {
        sockets_reset(k->stream->fd);
        connection_end(k, CONNECTION_BROKEN);
    }
}

void own_calls_tick(struct client_question *q, uint64_t now_ms)
{
    LIST_FOREACH_SAFE(&q->calls, l) {
        struct own_call *call = CONTAINER_OF(l, struct own_call, of);
        if (now_ms < call->due_ms)
            client_due(q->client, call->due_ms);
        else
            time_out(call);
    }
}

/* A WRITE that was sent must not run twice. A REPLICATE may, and its answer is still needed. */
void own_calls_leave(struct client_question *q)
{
    LIST_FOREACH_SAFE(&q->calls, l) {
        struct own_call *call = CONTAINER_OF(l, struct own_call, of);
        if (call->request.id && call->wanted.message.kind == MESSAGE_WRITE)
            free_call(call);
        else
            give_to_loop(call);
    }
}
