/* Sending a request of the core on a connection (see call.h). */
#include "shell/client/call.h"

#include "core/base/memory.h"
#include "shell/system/clock.h"

struct call *call_new(struct effect *e, const struct request_kind *kind, void *sender, struct list *list)
{
    struct call *call = mem_alloc(sizeof *call);

    if (!call)
        return NULL;
    *call = (struct call){.request.kind = kind, .sender = sender, .wanted = *e};
    e->text = NULL;
    e->value = NULL;
    list_init(&call->request.of);
    list_add_tail(list, &call->of);
    return call;
}

void call_free(struct call *call)
{
    request_leave(&call->request, false);
    list_remove(&call->of);
    blob_unref(call->wanted.value);
    mem_free(call->wanted.text);
    mem_free(call);
}

bool call_send(struct call *call, struct connections *connections)
{
    return connections_send(connections, &call->request, &call->wanted.addr, call->wanted.node_id);
}

bool call_queue(struct request *r, struct stream *stream)
{
    struct effect *e = &call_of(r)->wanted;

    e->message.request_id = r->id;
    return stream_queue(stream, &e->message, e->value, clock_wall_ms()) == 0;
}
