/* The functions of peerage_deprecated.h. Nothing else in the library calls them. */
#include "core/base/errors.h"
#include "core/base/memory.h"
#include "peerage_deprecated.h"
#include "shell/client/client.h"
#include "shell/runtime/locked.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"

peerage *peerage_unconst(const peerage *p) { return (peerage *)p; }

peerage_blob *peerage_blob_ref(peerage_blob *b)
{
    return b ? (peerage_blob *)blob_ref((struct blob *)b) : NULL;
}

void peerage_ring_release(peerage *p)
{
    if (!shell_is_foreign(p))
        notice_latest(&p->notices, PEERAGE_NOTICE_RELEASE, "");
}

int peerage_refresh_early(peerage *p, const void *loader, size_t bytes, uint32_t early_ms)
{
    struct locked t;

    if (shell_is_foreign(p))
        return ERR_FORKED;
    locked_begin(p, &t);
    cache_set_early(node_cache(p->node), span_of(loader, bytes), early_ms);
    locked_end(p, &t);
    return 0;
}

static struct peerage_change change_of(const struct peerage_item *item, int by_channel)
{
    int deletes = by_channel ? PEERAGE_DELETE_CHANNEL : PEERAGE_DELETE;

    return (struct peerage_change){.verb = item ? PEERAGE_SET : deletes, .item = item};
}

int peerage_old_change(peerage *p, const struct peerage_ask *name, const struct peerage_item *item,
                       int by_channel, struct peerage_report *report)
{
    struct peerage_change change = change_of(item, by_channel);
    struct peerage_report unwanted = {0};
    int rc = peerage_change(p, name, &change, report ? report : &unwanted, NULL, NULL);

    peerage_report_free(&unwanted);
    return rc;
}

int peerage_old_take(peerage *p, uint32_t timeout_ms, struct peerage_load *out)
{
    uint64_t until_ms = clock_now_ms() + timeout_ms;

    for (;;) {
        uint64_t now_ms = clock_now_ms();
        int rc = peerage_wait_for_load(p, now_ms < until_ms ? (uint32_t)(until_ms - now_ms) : 0);
        if (rc != 1)
            return rc;
        rc = peerage_take(p, out);
        if (rc != 0)
            return rc;
    }
}

int peerage_old_fail(peerage *p, uint64_t load_id, const void *error, size_t bytes,
                     uint32_t negative_ttl_ms)
{
    return peerage_fail(p, load_id, error, bytes, NULL, negative_ttl_ms);
}

int peerage_old_register(peerage *p, const void *loader, size_t bytes, int is_async)
{
    return peerage_register(p, loader, bytes, is_async, 0);
}

/* Ports. */

struct peerage_port {
    peerage *node;
    peerage_client *client;
    struct list calls;          /* the calls under way; those that have their answer come first */
    struct peerage_answer returned;
};

/* A call of a port that awaits its completion. The client knows it as the token. */
struct port_call {
    struct list link;
    void *token;
    bool is_tally;
    struct peerage_answer answer;       /* of kind PEERAGE_PENDING until the client completes the call */
    struct peerage_ask ask;     /* the request, which points to the copies below */
    uint64_t chain[CHAIN_MAX];
    uint8_t key[KEY_BYTES_MAX], channel[CHANNEL_BYTES_MAX], loader[LOADER_BYTES_MAX];
};

static struct port_call *begin_call(peerage_port *port, void *token)
{
    struct port_call *call = mem_zalloc(sizeof *call);

    if (call) {
        call->token = token;
        list_add_tail(&port->calls, &call->link);
    }
    return call;
}

static void end_call(struct port_call *call)
{
    list_remove(&call->link);
    peerage_blob_free(call->answer.blob);
    mem_free(call);
}

static const void *copy_to(void *to, const void *from, size_t bytes)
{
    return bytes ? memcpy(to, from, bytes) : to;
}

/* Copy a request into its call. The client has accepted it, so its lengths are within their bounds. */
static void keep_ask(struct port_call *call, const struct peerage_ask *ask)
{
    call->ask = *ask;
    call->ask.key = copy_to(call->key, ask->key, ask->key_bytes);
    call->ask.channel = copy_to(call->channel, ask->channel, ask->channel_bytes);
    call->ask.loader = copy_to(call->loader, ask->loader, ask->loader_bytes);
    call->ask.chain_count = ask->chain_count < CHAIN_MAX ? ask->chain_count : CHAIN_MAX;
    call->ask.chain = copy_to(call->chain, ask->chain, call->ask.chain_count * sizeof(uint64_t));
    call->ask.trace = NULL;
}

static void move_answer(struct peerage_answer *to, struct peerage_answer *from)
{
    *to = *from;
    if (from->at == from->inline_bytes)
        to->at = to->inline_bytes;
    from->blob = NULL;
}

/* Go on with a call that has got an answer. After PEERAGE_LOAD it asks again, and so waits for its own load. If an
 * older value answers that at once, the port keeps it as the completion. */
static void take_answer(peerage_port *port, struct port_call *call, struct peerage_answer *answer)
{
    if (answer->kind != PEERAGE_LOAD) {
        if (answer->kind != PEERAGE_PENDING)
            end_call(call);
        return;
    }
    call->ask.flags = PEERAGE_LOADS;
    peerage_client_ask(port->client, &call->ask, call, &call->answer);
    if (call->answer.kind != PEERAGE_PENDING) {
        list_remove(&call->link);
        list_add_head(&port->calls, &call->link);
        wakeup_set(&port->client->queue.wakeup);
    }
}

static int next_completion(peerage_port *port, struct peerage_event *event)
{
    struct port_call *first =
        list_empty(&port->calls) ? NULL : CONTAINER_OF(port->calls.next, struct port_call, link);

    if (!first || first->answer.kind == PEERAGE_PENDING)
        return peerage_client_next(port->client, event);
    move_answer(&port->returned, &first->answer);
    list_remove(&first->link);
    list_add_tail(&port->calls, &first->link);
    *event = (struct peerage_event){
        .kind = PEERAGE_EVENT_ANSWER, .token = first, .answer = &port->returned};
    return 1;
}

/* Free a call whose completion nobody will take, and give up its load if it has one. */
static void abandon_call(peerage_port *port, struct port_call *call)
{
    if (call->answer.kind == PEERAGE_LOAD)
        peerage_lose(port->node, call->answer.load_id);
    end_call(call);
}

int peerage_port_new(peerage *p, peerage_port **out)
{
    peerage_port *port = mem_zalloc(sizeof *port);

    if (!port)
        return ERR_NOMEM;
    int rc = peerage_client_new(p, &port->client);
    if (rc < 0) {
        mem_free(port);
        return rc;
    }
    port->node = p;
    list_init(&port->calls);
    *out = port;
    return 0;
}

int peerage_port_fd(const peerage_port *port) { return peerage_client_fd(port->client); }

void peerage_port_run(peerage_port *port) { peerage_client_run(port->client); }

void peerage_start_port(peerage *p, peerage_port *port)
{
    peerage_set_load_client(p, port ? port->client : NULL);
}

void peerage_port_ask(peerage_port *port, const struct peerage_ask *ask, void *token,
                      struct peerage_answer *answer)
{
    struct port_call *call = begin_call(port, token);

    if (!call) {
        *answer = (struct peerage_answer){.kind = PEERAGE_TROUBLE, .error = ERR_NOMEM};
        return;
    }
    peerage_client_ask(port->client, ask, call, answer);
    if (answer->kind == PEERAGE_PENDING || answer->kind == PEERAGE_LOAD)
        keep_ask(call, ask);
    take_answer(port, call, answer);
}

int peerage_port_change(peerage_port *port, const struct peerage_ask *name,
                        const struct peerage_item *item, int by_channel, void *token)
{
    struct peerage_change change = change_of(item, by_channel);
    struct port_call *call = begin_call(port, token);

    if (!call)
        return ERR_NOMEM;
    int rc = peerage_client_change(port->client, name, &change, call);
    if (rc < 0)
        end_call(call);
    return rc;
}

int peerage_port_tally(peerage_port *port, const struct peerage_counter *counter, uint64_t amount,
                       uint64_t limit, void *token, uint64_t *total)
{
    struct port_call *call = begin_call(port, token);

    if (!call)
        return ERR_NOMEM;
    call->is_tally = true;
    int rc = peerage_client_counter(port->client, counter, amount, limit, call, total);
    if (rc != PEERAGE_PENDING_COUNTER)
        end_call(call);
    return rc;
}

int peerage_port_next(peerage_port *port, struct peerage_event *event)
{
    int rc = next_completion(port, event);

    if (rc != 1 || (event->kind != PEERAGE_EVENT_ANSWER && event->kind != PEERAGE_EVENT_REPORT))
        return rc;
    struct port_call *call = event->token;
    event->token = call->token;
    if (call->is_tally) {
        event->kind = PEERAGE_EVENT_TALLY;
        event->added = event->report.changed;
        event->total = (uint64_t)event->report.sum;
        peerage_report_free(&event->report);
    }
    if (event->kind == PEERAGE_EVENT_ANSWER)
        take_answer(port, call, event->answer);
    else
        end_call(call);
    return 1;
}

int peerage_port_leave(peerage_port *port, void *token)
{
    LIST_FOREACH(&port->calls, l) {
        struct port_call *call = CONTAINER_OF(l, struct port_call, link);
        if (call->token == token &&
            (call->answer.kind != PEERAGE_PENDING || peerage_client_leave(port->client, call) == 1)) {
            abandon_call(port, call);
            return 1;
        }
    }
    return 0;
}

void peerage_port_gone(peerage_port *port, void (*token_gone)(void *token, void *argument),
                       void *argument)
{
    if (!port)
        return;
    peerage_client_free(port->client);
    LIST_FOREACH_SAFE(&port->calls, l) {
        struct port_call *call = CONTAINER_OF(l, struct port_call, link);
        if (token_gone)
            token_gone(call->token, argument);
        abandon_call(port, call);
    }
    mem_free(port);
}
