/* One thread's connections to other nodes: one to each node, shared by many requests.
 *
 * Each client has its own (client.h), and so has the loop thread (calls.h). No other thread touches
 * them, so reading and writing need no lock. To dial a node, the thread connects and reads the
 * node's challenge, which names the node. Then it sends HELLO. Requests wait for the WELCOME.
 *
 * Only connections_flush() frees a connection. So a request that gets a frame may send others, or
 * leave, while the connection is in use.
 */
#ifndef PEERAGE_SHELL_CLIENT_CONNECTION_H
#define PEERAGE_SHELL_CLIENT_CONNECTION_H

#include "core/base/map.h"
#include "shell/connection/stream.h"
#include "shell/runtime/notices.h"
#include "shell/system/poller.h"

struct peerage;
struct request;

struct connections {
    struct peerage *peerage;
    struct poller poller;       /* the caller's. Watches them, unless its fd is -1 */
    struct list all, dirty;     /* struct connection by `of` and `of_dirty` */
    struct map by_node;
    uint64_t next_id;
    bool ended;                 /* connections_end */
    struct log_limit refused;   /* of log lines about nodes that don't verify */
};

enum connection_end {
    CONNECTION_OPEN,
    CONNECTION_BROKEN,          /* no answer, closed, or its bytes don't verify */
    CONNECTION_REFUSED,         /* nobody listens there */
    CONNECTION_REPLACED,        /* another node has the address */
    CONNECTION_FULL,            /* too many values are arriving at this node */
    CONNECTION_GONE,            /* its node is no live member any more */
};

struct connection {
    struct list of, of_dirty;
    struct map_link of_node;
    struct connections *in;
    struct addr addr;
    uint64_t node_id, id;
    struct stream *stream;
    bool own;                   /* it serves one request alone */
    struct list requests;       /* struct request by `of` */
    struct map sent;            /* those with an id, by it */
    uint64_t answers;           /* frames that a request has waited for */
    uint64_t answered_ms;       /* when the last of them came */
    int events;                 /* what the poller watches for */
    unsigned permits;           /* their values will be sent over it */
    enum connection_end end;    /* not OPEN: connections_flush will free it */
};

/* The behaviour of each kind of request: questions (question.c), calls (calls.c), probes
 * (neighbours.c). */
struct request_kind {
    /* Queue the request under its id. Returns false if that fails. */
    bool (*send)(struct request *, struct stream *);
    /* A frame of the answer, with its value or NULL. Borrows both. */
    void (*frame)(struct request *, const struct message *, struct blob *value);
    void (*progress)(struct request *);     /* a part of a value has come; or NULL */
    /* The connection has ended. `reused`: it had served other requests, and no byte of this answer
     * had come. */
    void (*ended)(struct request *, enum connection_end, bool reused);
};

struct request {
    struct list of;             /* connection.requests */
    struct map_link of_id;      /* connection.sent */
    struct connection *on;      /* or NULL */
    const struct request_kind *kind;
    uint64_t id;                /* 0: not sent yet */
    bool answering;             /* bytes of its answer have come */
};

void connections_init(struct connections *, struct peerage *);
/* Close all of them. Their requests are not told. */
void connections_close(struct connections *);
/* End all of them, and open no more. Each request is told. */
void connections_end(struct connections *);

/* Send a request to this node: over its connection, an idle one from the pool, or a new one.
 * Returns false if that fails. */
bool connections_send(struct connections *, struct request *, const struct addr *,
                      uint64_t node_id);
/* Dial the node for this request alone, over TCP as from other hosts. `send` is called when the
 * node has proven itself, `ended` when the connection has ended. Without `frame`, no answer comes.
 * Returns false if dialling fails. */
bool connections_probe(struct connections *, struct request *, const struct addr *,
                       uint64_t node_id);
/* The same, but over the Unix socket if there is one. When `send` has been called and the connections
 * were flushed, request_take_stream may take the connection's stream, and ends both. */
bool connections_dial(struct connections *, struct request *, const struct addr *,
                      uint64_t node_id);
struct stream *request_take_stream(struct request *);
/* Nobody waits for the answer any more. `cancel`: tell the node that was asked. */
void request_leave(struct request *, bool cancel);

/* Begin a connection to this node, over its Unix socket if it has one and `tcp` is false. NULL: it has
 * failed at once. */
struct stream *connection_dial(struct peerage *, const struct addr *, uint64_t node_id, bool tcp);

/* The poller has reported these events. */
void connection_ready(struct connection *, int events);
/* The longest round trip to expect to its node. The socket has measured one once it is
 * connected. */
uint32_t connection_trip_ms(struct connection *);
struct connection *connections_find(struct connections *, uint64_t id);     /* or NULL */
/* The first `most` connections that a thread waits for, or has to write to. Returns how many. */
unsigned connections_busy(struct connections *, struct connection **out, unsigned most);
/* The next connections_flush frees it, and tells its requests why. */
void connection_end(struct connection *, enum connection_end);
/* Write what is queued, and free the connections that have ended. */
void connections_flush(struct connections *);
/* Write it in the next connections_flush. */
void connection_flush_later(struct connection *);
/* Read the last answers of members that are gone, then end the connections to them. */
void connections_check_members(struct connections *);
/* Close what nobody has used for long. */
void connections_sweep(struct connections *, uint64_t now_ms);
/* Give idle connections to the node's pool. */
void connections_return_idle(struct connections *);

/* Any thread: tell membership what a connection has shown about a member, so that it probes that
 * member next. `other_id`: the node that answers at its address now, or 0 if the member is
 * silent. */
void hint_membership(struct peerage *, const struct addr *, uint64_t other_id);

#endif
