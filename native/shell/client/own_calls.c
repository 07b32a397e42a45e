/* Requests of a write that its caller sends itself (effect.client). That spares the loop thread two
 * wakeups for each write. Whatever the caller can't finish goes to the loop thread after all.
 */
#include "shell/client/call.h"
#include "shell/client/client.h"
#include "shell/journal/files.h"
#include "shell/runtime/locked.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"
#include "shell/system/sockets.h"

static struct peerage *peerage_of(const struct call *call)
{
    return ((struct client_question *)call->sender)->client->peerage;
}

static void give_to_loop(struct call *call)
{
    struct locked t;

    locked_begin(peerage_of(call), &t);
    effects_move(&t.effects, &call->wanted);
    locked_end(peerage_of(call), &t);
    call_free(call);
}

static void queue_new(struct client_question *);

/* Give an answer to the core. After the last owner's answer, the core makes the requests to the backups, which are
 * sent here too. */
static void take_answer(struct request *r, const struct message *m, struct blob *value)
{
    struct call *call = call_of(r);
    struct client_question *q = call->sender;
    struct locked t;

    client_locked_begin(q->client, &t);
    node_reply(q->client->peerage->node, call->wanted.call_id, m, value, t.now_ms, &t.effects);
    bool has_new = m && own_calls_take(q, &t);
    t.appends = m && !q->client->is_loop;
    client_locked_end(q->client, &t);
    call_free(call);
    q->has_records |= t.appends && t.has_records;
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

static const struct request_kind own_calls = {call_queue, take_answer, NULL, lose_connection};

bool own_calls_take(struct client_question *q, struct locked *t)
{
    size_t kept = 0;

    for (struct effect *e = t->effects.at; e && e < t->effects.at + t->effects.count; e++) {
        bool is_own = e->kind == EFFECT_CALL && e->client == &q->client->queue;
        struct call *call = is_own ? call_new(e, &own_calls, q, &q->calls) : NULL;
        if (call)
            call->due_ms = t->now_ms + e->message.budget_ms;
        else
            t->effects.at[kept++] = *e;
    }
    bool has_taken = kept < t->effects.count;
    t->effects.count = kept;
    return has_taken;
}

static void queue_new(struct client_question *q)
{
    struct client *c = q->client;

    LIST_FOREACH_SAFE(&q->calls, l) {
        struct call *call = CONTAINER_OF(l, struct call, of);
        if (call->request.on)
            continue;
        /* An event loop may be blocked before a new connection stands. It still dials, for next time. */
        if (!call_send(call, &c->connections) || (c->is_loop && !call->request.id)) {
            give_to_loop(call);
            continue;
        }
        /* Send at once, so that the other node works while the next request is sealed. The next flush reports an
         * error. */
        if (!c->is_loop && call->request.id)
            (void)stream_flush(call->request.on->stream);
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

static void begin_section(struct file_port *f)
{
    client_locked_begin(((struct client_question *)f->context)->client, &f->section);
}

static void end_section(struct file_port *f)
{
    struct client_question *q = f->context;

    own_calls_take(q, &f->section);
    client_locked_end(q->client, &f->section);
}

/* A thread that would block anyway appends to the journal itself, which spares the loop thread's wakeups. An event
 * loop must not wait for a disk. */
void own_calls_work(struct client_question *q)
{
    struct file_port port;

    if (!q->has_records)
        return;
    q->has_records = false;
    connections_flush(&q->client->connections);     /* the other nodes work meanwhile */
    files_port_init(&port, q->client->peerage);
    port.begin = begin_section;
    port.end = end_section;
    port.context = q;
    journal_append(q->client->peerage->journaling.core, &port.port);
    queue_new(q);
}

/* Fail a call that has got no answer in time, and close its connection if nothing else uses it. After a partition TCP
 * may wait long before it tries again, so a new connection is faster. */
static void time_out(struct call *call)
{
    struct connection *k = call->request.on;

    hint_membership(peerage_of(call), &call->wanted.addr, 0);
    take_answer(&call->request, NULL, NULL);
    if (k && list_empty(&k->requests) && !k->permits) {
        sockets_reset(k->stream->fd);
        connection_end(k, CONNECTION_BROKEN);
    }
}

void own_calls_tick(struct client_question *q, uint64_t now_ms)
{
    LIST_FOREACH_SAFE(&q->calls, l) {
        struct call *call = CONTAINER_OF(l, struct call, of);
        uint64_t due_ms = call->due_ms + shell_grace_ms(q->client->peerage, now_ms);
        if (now_ms < due_ms)
            client_due(q->client, due_ms);
        else
            time_out(call);
    }
}

/* A WRITE that was sent must not run twice, so it is dropped. A REPLICATE may, and its answer is still needed, so the
 * loop thread takes it. */
void own_calls_leave(struct client_question *q)
{
    LIST_FOREACH_SAFE(&q->calls, l) {
        struct call *call = CONTAINER_OF(l, struct call, of);
        if (call->request.id && call->wanted.message.kind == MESSAGE_WRITE)
            call_free(call);
        else
            give_to_loop(call);
    }
}
