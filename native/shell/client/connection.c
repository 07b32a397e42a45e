/* Connections to other nodes: opening, writing, reading, ending (see connection.h). */
#include "shell/client/connection.h"

#include <errno.h>

#include "core/base/memory.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"
#include "shell/system/sockets.h"

#define READS_MAX 8
#define LAST_READS_MAX 64           /* from a node that is gone */
#define IDLE_MS_MAX 30000u

void connections_init(struct connections *s, struct peerage *p)
{
    *s = (struct connections){.peerage = p, .poller = {.fd = -1, .timer_fd = -1}};
    list_init(&s->all);
    list_init(&s->dirty);
    map_init(&s->by_node);
}

static void free_one(struct connection *k)
{
    list_remove(&k->of);
    list_remove(&k->of_dirty);
    map_remove(&k->in->by_node, &k->of_node);
    if (!k->in->by_node.count) {        /* an empty set holds no memory */
        map_deinit(&k->in->by_node);
        map_init(&k->in->by_node);
    }
    if (k->events)
        poller_forget(&k->in->poller, k->stream->fd);
    stream_free(k->stream);
    map_deinit(&k->sent);
    mem_free(k);
}

void connections_close(struct connections *s)
{
    while (!list_empty(&s->all)) {
        struct connection *k = CONTAINER_OF(s->all.next, struct connection, of);
        while (!list_empty(&k->requests))
            request_leave(CONTAINER_OF(k->requests.next, struct request, of), false);
        free_one(k);
    }
}

struct connection *connections_find(struct connections *s, uint64_t id)
{
    LIST_FOREACH(&s->all, l) {
        struct connection *k = CONTAINER_OF(l, struct connection, of);
        if (k->id == id && !k->end)
            return k;
    }
    return NULL;
}

unsigned connections_busy(struct connections *s, struct connection **out, unsigned most)
{
    unsigned found = 0;

    LIST_FOREACH(&s->all, l) {
        struct connection *k = CONTAINER_OF(l, struct connection, of);
        if (found < most && (!list_empty(&k->requests) || stream_wants_write(k->stream)))
            out[found++] = k;
    }
    return found;
}

/* Writing. */

void connection_flush_later(struct connection *k)
{
    if (list_empty(&k->of_dirty))
        list_add_tail(&k->in->dirty, &k->of_dirty);
}

void connection_end(struct connection *k, enum connection_end how)
{
    if (!k->end)
        k->end = how;
    connection_flush_later(k);
}

void connections_end(struct connections *s)
{
    s->ended = true;
    LIST_FOREACH(&s->all, l)
        connection_end(CONTAINER_OF(l, struct connection, of), CONNECTION_BROKEN);
    connections_flush(s);
}

static void take_off(struct request *r)
{
    map_remove(&r->on->sent, &r->of_id);
    r->on = NULL;
}

/* Requests are told after the connection was freed, because some of them dial again. */
static void finish(struct connection *k)
{
    enum connection_end how = k->end;
    bool reused = k->stream->reused;
    struct list left;

    list_init(&left);
    list_move_all(&left, &k->requests);
    LIST_FOREACH(&left, l)
        take_off(CONTAINER_OF(l, struct request, of));
    if (!k->stream->proven && how != CONNECTION_GONE)
        count(&k->in->peerage->totals.dials_failed);
    if (how == CONNECTION_BROKEN && reused)     /* then idle ones are broken too */
        pool_drop(&k->in->peerage->pool, &k->addr, k->node_id);
    free_one(k);
    while (!list_empty(&left)) {
        struct request *r = CONTAINER_OF(left.next, struct request, of);
        list_remove(&r->of);
        r->kind->ended(r, how, reused && !r->answering);
    }
}

static void watch(struct connection *k)
{
    struct poller *poller = &k->in->poller;
    int events = POLLER_READ | (stream_wants_write(k->stream) ? POLLER_WRITE : 0);

    if (poller->fd >= 0 && events != k->events &&
        poller_watch(poller, k->stream->fd, events, k, k->events != 0))
        k->events = events;
}

void connections_flush(struct connections *s)
{
    while (!list_empty(&s->dirty)) {
        struct connection *k = CONTAINER_OF(s->dirty.next, struct connection, of_dirty);
        list_remove(&k->of_dirty);
        if (!k->end && stream_flush(k->stream) < 0)
            k->end = CONNECTION_BROKEN;
        if (k->end)
            finish(k);
        else
            watch(k);
    }
}

/* Dialling. */

struct stream *connection_dial(struct peerage *p, const struct addr *a, uint64_t node_id, bool tcp)
{
    int fd = p->settings.unix_sockets && !tcp ? sockets_connect_unix(a) : -1;
    bool near = fd >= 0;

    count(&p->totals.dials);
    if (near)
        count(&p->totals.dials_unix);
    else
        fd = sockets_connect(a);
    struct stream *c = fd < 0 ? NULL : stream_new(fd, a, &p->settings.seal, p->node_id, false);
    if (!c) {
        count(&p->totals.dials_failed);
        return NULL;
    }
    c->node_id = node_id;
    c->is_unix = near;
    c->intake = &p->intake;
    c->used_ms = clock_now_ms();
    c->busy_poll.max_ns = near ? p->settings.busy_poll_us * 1000 : 0;
    return c;
}

/* `own`: for one request alone, and over TCP if that is asked for. */
static struct connection *open_one(struct connections *s, const struct addr *a, uint64_t node_id,
                                   bool own, bool tcp)
{
    struct connection *k = s->ended ? NULL : mem_zalloc(sizeof *k);

    if (!k)
        return NULL;
    k->stream = own ? NULL : pool_take(&s->peerage->pool, a, node_id);
    if (!k->stream && !(k->stream = connection_dial(s->peerage, a, node_id, tcp))) {
        mem_free(k);
        return NULL;
    }
    k->in = s;
    k->addr = *a;
    k->node_id = node_id;
    k->id = ++s->next_id;
    k->own = own;
    list_init(&k->requests);
    map_init(&k->sent);
    list_init(&k->of_dirty);
    list_add_tail(&s->all, &k->of);
    map_add(&s->by_node, &k->of_node, node_id);
    return k;
}

uint32_t connection_trip_ms(struct connection *k)
{
    struct peerage *p = k->in->peerage;
    uint32_t ms = sockets_round_trip_ms(k->stream->fd);

    shell_lock(p);
    if (ms)
        cache_round_trip(node_cache(p->node), &k->addr, ms);
    uint32_t trip_ms = cache_trip_ms(node_cache(p->node), &k->addr);
    pthread_mutex_unlock(&p->lock);
    return trip_ms;
}

/* The challenge has come. */
static void greet(struct connection *k)
{
    struct message hello = {.kind = MESSAGE_HELLO, .request_id = k->stream->next_request_id++};
    struct peerage *p = k->in->peerage;
    uint64_t found_id = k->stream->records.peer_id;

    if (k->node_id != found_id) {
        count(&p->totals.replaced_peers);
        hint_membership(p, &k->addr, found_id);
        connection_end(k, CONNECTION_REPLACED);
    } else {
        window_sharing_request(p, k->stream, &hello);
        if (stream_queue(k->stream, &hello, NULL, clock_wall_ms()) < 0)
            connection_end(k, CONNECTION_BROKEN);
    }
    connection_trip_ms(k);
}

/* Requests. */

static bool send_on(struct connection *k, struct request *r)
{
    r->id = k->stream->next_request_id++;
    map_add(&k->sent, &r->of_id, r->id);
    count(&k->in->peerage->totals.frames_out);
    return r->kind->send(r, k->stream);
}

static bool add(struct connection *k, struct request *r)
{
    r->on = k;
    r->id = 0;
    r->of_id = (struct map_link){.hash = 0};
    r->answering = false;
    list_add_tail(&k->requests, &r->of);
    connection_flush_later(k);
    if (!k->stream->proven || send_on(k, r))
        return true;
    request_leave(r, false);
    return false;
}

bool connections_send(struct connections *s, struct request *r, const struct addr *a,
                      uint64_t node_id)
{
    struct connection *found = NULL;

    MAP_FOREACH(&s->by_node, node_id, l) {
        struct connection *k = CONTAINER_OF(l, struct connection, of_node);
        if (!k->end && !k->own && addr_equal(&k->addr, a)) {
            found = k;
            break;
        }
    }
    if (!found)
        found = open_one(s, a, node_id, false, false);
    return found && add(found, r);
}

bool connections_probe(struct connections *s, struct request *r, const struct addr *a,
                       uint64_t node_id)
{
    struct connection *k = open_one(s, a, node_id, true, true);

    return k && add(k, r);
}

bool connections_dial(struct connections *s, struct request *r, const struct addr *a,
                      uint64_t node_id)
{
    struct connection *k = open_one(s, a, node_id, true, false);

    return k && add(k, r);
}

struct stream *request_take_stream(struct request *r)
{
    struct connection *k = r->on;
    struct stream *stream = k->stream;

    assert(k->own && !k->end);
    if (k->events)
        poller_forget(&k->in->poller, stream->fd);
    k->events = 0;
    k->stream = NULL;
    list_remove(&r->of);
    take_off(r);
    free_one(k);
    return stream;
}

/* Both nodes have proven themselves. Requests that waited for it leave now. */
static void welcome(struct connection *k, const struct message *m)
{
    k->stream->proven = m->kind == MESSAGE_WELCOME;
    if (k->stream->proven) {
        totals_count_handshake(&k->in->peerage->totals, &k->stream->records);
        window_sharing_accept(k->in->peerage, k->stream, m);
    } else {
        connection_end(k, CONNECTION_BROKEN);
    }
    LIST_FOREACH_SAFE(&k->requests, l) {
        if (!k->end && !send_on(k, CONTAINER_OF(l, struct request, of)))
            connection_end(k, CONNECTION_BROKEN);
    }
}

void request_leave(struct request *r, bool cancel)
{
    struct message m = {.kind = MESSAGE_CANCEL, .request_id = r->id};
    struct connection *k = r->on;

    list_remove(&r->of);
    if (!k)
        return;
    take_off(r);
    if (k->own)
        connection_end(k, CONNECTION_BROKEN);      /* it served this request alone */
    if (!cancel || !r->id || k->end)
        return;
    /* If the value has begun to arrive, its rest would keep other requests waiting. */
    if (stream_arriving(k->stream) == r->id || stream_queue(k->stream, &m, NULL,
                                                            clock_wall_ms()) < 0)
        connection_end(k, CONNECTION_BROKEN);
    connection_flush_later(k);
}

/* Reading. */

/* NULL: the caller has left, or takes no answer. */
static struct request *find_request(struct connection *k, uint64_t id)
{
    struct map_link *l = map_find(&k->sent, id);
    struct request *r = l ? CONTAINER_OF(l, struct request, of_id) : NULL;

    return r && r->kind->frame ? r : NULL;
}

static void take_answer(struct connection *k, const struct message *m, struct blob *value)
{
    struct request *r = find_request(k, m->request_id);

    count(&k->in->peerage->totals.frames_in);
    if (!r)
        return;
    k->answers++;
    r->answering = k->stream->reused = true;
    r->kind->frame(r, m, value);
}

/* The bytes don't verify, or this node has no room for them. */
static void refuse(struct connection *k)
{
    struct peerage *p = k->in->peerage;
    enum verdict v = k->stream->verdict;
    char text[ADDR_TEXT_MAX];

    count(&p->totals.verdicts[v]);
    if (!k->stream->proven && v != VERDICT_OK)
        notice_limited(&p->notices, &k->in->refused, LOG_WARNING, "Refused a connection to %s: %s",
                       addr_format(&k->addr, text), verdict_text(v));
    connection_end(k, v == VERDICT_FULL ? CONNECTION_FULL : CONNECTION_BROKEN);
}

static void take_frames(struct connection *k)
{
    struct message m;
    struct blob *value;

    for (;;) {
        switch (stream_next(k->stream, clock_wall_ms(), &m, &value)) {
        case STREAM_CHALLENGED:
            greet(k);
            break;
        case STREAM_FRAME:
            if (k->stream->proven)
                take_answer(k, &m, value);
            else
                welcome(k, &m);
            blob_unref(value);
            break;
        case STREAM_BAD:
            refuse(k);
            return;
        case STREAM_MORE:
            return;
        }
    }
}

/* Read once. Returns false if there is nothing more to read now. */
static bool read_some(struct connection *k)
{
    uint64_t before = k->stream->bytes_in;

    errno = 0;
    int filled = stream_fill(k->stream);
    bool refused = filled < 0 && errno == ECONNREFUSED;
    take_frames(k);             /* a closed connection may still hold an answer */
    if (k->end)
        return false;
    struct request *r = find_request(k, stream_arriving(k->stream));
    if (r && r->id && k->stream->bytes_in != before) {
        r->answering = true;
        if (r->kind->progress)
            r->kind->progress(r);
    }
    if (filled < 0)
        connection_end(k, refused ? CONNECTION_REFUSED : CONNECTION_BROKEN);
    return filled >= 0 && !k->stream->drained;
}

void connection_ready(struct connection *k, int events)
{
    uint64_t before = k->stream->bytes_in, answers = k->answers;

    if (k->end)
        return;
    for (int n = 0; events & POLLER_READ && n < READS_MAX && read_some(k); n++)
        ;
    if (k->stream->bytes_in != before)
        k->stream->used_ms = clock_now_ms();
    if (k->answers != answers)
        k->answered_ms = k->stream->used_ms;
    connection_flush_later(k);
}

/* Connections that nobody needs any more. */

static bool is_gone(const struct connection *k)
{
    struct peerage *p = k->in->peerage;

    shell_lock(p);
    const struct member_list *v = cache_members(node_cache(p->node));
    int at = v ? member_list_find(v, &k->addr) : -1;
    bool gone = v && (at < 0 || v->members[at].node_id != k->node_id);
    pthread_mutex_unlock(&p->lock);
    return gone;
}

void connections_check_members(struct connections *s)
{
    LIST_FOREACH(&s->all, l) {
        struct connection *k = CONTAINER_OF(l, struct connection, of);
        if (k->end || !is_gone(k))
            continue;
        /* A node sends its last answers before it says that it leaves. */
        for (int n = 0; n < LAST_READS_MAX && read_some(k); n++)
            ;
        k->end = CONNECTION_GONE;       /* even if it broke just now */
        connection_flush_later(k);
    }
}

static bool is_idle(const struct connection *k)
{
    return list_empty(&k->requests) && !k->permits && !k->end;
}

void connections_sweep(struct connections *s, uint64_t now_ms)
{
    LIST_FOREACH_SAFE(&s->all, l) {
        struct connection *k = CONTAINER_OF(l, struct connection, of);
        uint64_t used_ms = k->stream->used_ms;      /* may be later than now_ms */
        if (!k->stream->proven && used_ms + DIAL_MS_MAX + shell_grace_ms(s->peerage, now_ms) < now_ms)
            connection_end(k, CONNECTION_BROKEN);
        else if (is_idle(k) && !stream_wants_write(k->stream) && used_ms + IDLE_MS_MAX < now_ms)
            free_one(k);
    }
}

void connections_return_idle(struct connections *s)
{
    LIST_FOREACH_SAFE(&s->all, l) {
        struct connection *k = CONTAINER_OF(l, struct connection, of);
        if (!is_idle(k))
            continue;
        pool_give(&s->peerage->pool, k->stream);
        k->stream = NULL;
        free_one(k);
    }
}

/* Hints for membership. */

struct hint {
    struct mail mail;
    struct peerage *peerage;
    struct addr addr;
    uint64_t other_id;
};

static void take_hint(struct mail *mail, struct loop *loop)
{
    struct hint *h = CONTAINER_OF(mail, struct hint, mail);
    struct swim *swim = loop ? node_swim(h->peerage->node) : NULL;

    if (swim && h->other_id)
        swim_hint_replaced(swim, clock_now_ms(), &h->addr, h->other_id);
    else if (swim)
        swim_hint_silent(swim, &h->addr);
    mem_free(h);
}

void hint_membership(struct peerage *p, const struct addr *a, uint64_t other_id)
{
    struct hint *h = mem_zalloc(sizeof *h);

    if (!h)
        return;         /* membership finds out by itself */
    *h = (struct hint){.mail.run = take_hint, .peerage = p, .addr = *a, .other_id = other_id};
    if (!mailbox_post(&p->mailbox, &h->mail))
        mem_free(h);
}
