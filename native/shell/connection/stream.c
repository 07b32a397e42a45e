/* Verified messages over a socket (see stream.h). */
#include "shell/connection/stream.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "core/base/errors.h"
#include "core/base/memory.h"
#include "shell/system/fork.h"
#include "shell/system/sockets.h"

#define IN_BYTES 8192u          /* four of the largest heads, or many small requests */
#define IOVS_MAX 64
#define FILL_BYTES_MAX (256u << 10)  /* in one read: the thread serves other connections too */
#ifndef MSG_NOSIGNAL
#define MSG_NOSIGNAL 0
#endif

#define COPIED_BYTES_MAX 4096u  /* copying costs less than one more piece for the system */
#define SHARED_CHUNK_BYTES 16384u
#define WHOLE_BYTES_MAX 32768u  /* encrypting more takes longer than waking a thread */
#define PART_BYTES 16384u       /* of a larger value */
#define BLOCK_BYTES 64u         /* ChaCha20's; Poly1305 has 16 */

/* A piece to write: its own bytes, then a shared value. Small frames that wait together share a
 * chunk, because the system writes one piece faster than many. */
struct chunk {
    struct list of;
    size_t at, bytes;           /* of own and value together */
    size_t own_bytes, own_room;
    struct blob *value;         /* a reference, or NULL */
    uint8_t own[];
};

/* The last chunk if it has room for so much, else a new one; NULL: out of memory. The first has no
 * room to spare, because most answers leave before the next one is there. */
static struct chunk *chunk_with_room(struct stream *c, size_t bytes)
{
    bool first = list_empty(&c->chunks);
    struct chunk *last = first ? NULL : CONTAINER_OF(c->chunks.prev, struct chunk, of);

    if (last && !last->value && last->own_room - last->own_bytes >= bytes)
        return last;
    size_t room = first || bytes > SHARED_CHUNK_BYTES ? bytes : SHARED_CHUNK_BYTES;
    struct chunk *k = mem_alloc(sizeof *k + room);
    if (!k)
        return NULL;
    k->at = k->bytes = k->own_bytes = 0;
    k->own_room = room;
    k->value = NULL;
    list_add_tail(&c->chunks, &k->of);
    return k;
}

static void grow(struct stream *c, struct chunk *k, size_t bytes)
{
    k->bytes += bytes;
    c->queued_bytes += bytes;
}

static bool queue_chunk(struct stream *c, struct span own, struct blob *value)
{
    size_t value_bytes = value ? value->bytes : 0;
    bool copy = value_bytes && value_bytes <= COPIED_BYTES_MAX;
    struct chunk *k = chunk_with_room(c, own.bytes + (copy ? value_bytes : 0));

    if (!k)
        return false;
    memcpy(k->own + k->own_bytes, own.at, own.bytes);
    k->own_bytes += own.bytes;
    if (copy) {
        memcpy(k->own + k->own_bytes, value->at, value_bytes);
        k->own_bytes += value_bytes;
    } else {
        k->value = blob_ref(value);
    }
    grow(c, k, own.bytes + value_bytes);
    return true;
}

static void free_chunk(struct stream *c, struct chunk *k)
{
    c->queued_bytes -= k->bytes;
    list_remove(&k->of);
    blob_unref(k->value);
    mem_free(k);
}

static bool init_records(struct record_layer *l, const struct seal *seal, uint64_t self_id, bool server)
{
    struct {
        uint8_t random[FRAME_RANDOM_BYTES], scalar[EXCHANGE_BYTES];
    } drawn;
    bool is_ready = getentropy(&drawn, sizeof drawn) == 0 && record_layer_init(l, seal, self_id, server, drawn.random) == 0;

    if (is_ready)
        exchange_arm(&l->exchange, drawn.scalar);
    mem_wipe(&drawn, sizeof drawn);
    return is_ready;
}

struct stream *stream_new(int fd, const struct addr *peer, const struct seal *seal,
                          uint64_t self_id, bool server)
{
    struct stream *c = mem_zalloc(sizeof *c);
    uint8_t *in = mem_alloc(IN_BYTES);

    if (!c || !in || !init_records(&c->records, seal, self_id, server)) {
        mem_free(in);
        mem_free(c);
        fork_close(fd);
        return NULL;
    }
    c->fd = fd;
    c->descriptors_in[0] = c->descriptors_in[1] = -1;
    c->in = in;
    c->peer = *peer;
    c->reading = server ? STREAM_HEAD : STREAM_CHALLENGE;
    c->next_request_id = 1;
    list_init(&c->of);
    list_init(&c->chunks);
    return c;
}

bool stream_challenge(struct stream *c)
{
    uint8_t challenge[RECORD_CHALLENGE_BYTES];

    record_challenge(&c->records, challenge);
    return queue_chunk(c, span_of(challenge, sizeof challenge), NULL);
}

/* The value is complete, or its connection has ended. */
static void end_value(struct stream *c)
{
    if (c->reading == STREAM_VALUE && c->intake)
        atomic_fetch_sub(&c->intake->bytes, c->value_wire_bytes);
    c->reading = STREAM_HEAD;
}

void stream_free(struct stream *c)
{
    if (!c)
        return;
    LIST_FOREACH_SAFE(&c->chunks, l)
        free_chunk(c, CONTAINER_OF(l, struct chunk, of));
    list_remove(&c->of);
    end_value(c);
    blob_unref(c->value);
    record_layer_deinit(&c->records);
    fork_close(c->descriptors_in[0]);
    fork_close(c->descriptors_in[1]);
    fork_close(c->fd);
    mem_free(c->in);
    mem_free(c);
}

/* Reading. */

void stream_take_descriptors(struct stream *c, int out[2])
{
    memcpy(out, c->descriptors_in, sizeof c->descriptors_in);
    c->accepts_descriptors = false;
    c->descriptors_in[0] = c->descriptors_in[1] = -1;
}

static ssize_t read_socket(struct stream *c, struct iovec *to, int count)
{
    if (c->accepts_descriptors && c->descriptors_in[0] < 0) {
        ssize_t n = sockets_receive_descriptors(c->fd, to, count, c->descriptors_in);
        if (n >= 0 || errno == EAGAIN || errno == EINTR)
            return n;
        c->accepts_descriptors = false;     /* a system call filter may refuse only that call */
    }
    return count == 1 ? recv(c->fd, to[0].iov_base, to[0].iov_len, 0) : readv(c->fd, to, count);
}

int stream_fill(struct stream *c)
{
    struct iovec to[2];
    int count = 0;
    size_t value_left = 0, room;

    if (c->reading == STREAM_VALUE) {
        /* The head must stay in front of in_at. */
        value_left = min_size(c->value_wire_bytes - c->value_at, FILL_BYTES_MAX);
        if (value_left)
            to[count++] = (struct iovec){blob_fill(c->value) + c->value_at, value_left};
    } else if (c->in_at == c->in_end) {
        c->in_at = c->in_end = 0;
    } else if (c->in_at && IN_BYTES - c->in_end < HEAD_BYTES_MAX) {
        memmove(c->in, c->in + c->in_at, c->in_end - c->in_at);
        c->in_end -= c->in_at;
        c->in_at = 0;
    }
    room = value_left < FILL_BYTES_MAX ? IN_BYTES - c->in_end : 0;
    if (room)
        to[count++] = (struct iovec){c->in + c->in_end, room};
    if (!count)
        return 0;

    ssize_t n;
    do {
        n = read_socket(c, to, count);
    } while (n < 0 && errno == EINTR);
    if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) {
        c->drained = true;
        return 0;
    }
    if (n <= 0) {
        c->ended = true;
        c->drained = true;
        return -1;
    }
    size_t got = (size_t)n;
    c->bytes_in += got;
    /* Stop after the last bytes of a large value, too. The poller reports it if more follows, and
     * trying to read costs a system call for each such value. */
    c->drained = got < value_left + room || (room == 0 && got == value_left);
    c->value_at += min_size(got, value_left);
    if (got > value_left)
        c->in_end += got - value_left;
    return 1;
}

static enum stream_next bad(struct stream *c, enum verdict v)
{
    c->verdict = v;
    return STREAM_BAD;
}

static enum stream_next take_challenge(struct stream *c)
{
    if (c->in_end - c->in_at < RECORD_CHALLENGE_BYTES)
        return STREAM_MORE;
    enum verdict v = record_challenged(&c->records, c->in + c->in_at);
    if (v != VERDICT_OK)
        return bad(c, v);
    c->in_at += RECORD_CHALLENGE_BYTES;
    c->reading = STREAM_HEAD;
    return STREAM_CHALLENGED;
}

/* Returns STREAM_FRAME if the message has no value, and so is complete. */
static enum stream_next take_head(struct stream *c, uint64_t wall_ms, struct message *m)
{
    size_t head_bytes, wire_bytes, have = c->in_end - c->in_at;
    enum verdict v = record_open(&c->records, c->in + c->in_at, have, wall_ms, m, &head_bytes,
                                 &wire_bytes);

    if (v == VERDICT_MORE)
        return STREAM_MORE;
    if (v != VERDICT_OK)
        return bad(c, v);
    c->in_at += head_bytes;
    if (!wire_bytes)
        return STREAM_FRAME;
    if (c->intake && atomic_fetch_add(&c->intake->bytes, wire_bytes) > c->intake->bytes_max) {
        atomic_fetch_sub(&c->intake->bytes, wire_bytes);
        return bad(c, VERDICT_FULL);
    }
    c->message = *m;
    c->value_wire_bytes = wire_bytes;
    c->reading = STREAM_VALUE;
    c->value = blob_new(wire_bytes);
    if (!c->value) {
        end_value(c);
        return bad(c, VERDICT_OK);
    }
    c->opened = 0;
    c->value_at = min_size(have - head_bytes, wire_bytes);
    memcpy(blob_fill(c->value), c->in + c->in_at, c->value_at);
    c->in_at += c->value_at;
    return STREAM_MORE;
}

/* Check and decrypt what has arrived of the value, in whole blocks of the cipher or the hash. */
static void open_arrived(struct stream *c)
{
    size_t there = min_size(c->value_at, c->message.value_bytes);

    if (c->value_at < c->value_wire_bytes)
        there -= there % BLOCK_BYTES;
    if (there > c->opened)
        record_open_part(&c->records, blob_fill(c->value) + c->opened, there - c->opened);
    c->opened = there;
}

static enum stream_next take_value(struct stream *c)
{
    open_arrived(c);
    if (c->value_at < c->value_wire_bytes)
        return STREAM_MORE;
    const uint8_t *rest = blob_fill(c->value) + c->message.value_bytes;
    enum verdict v = record_open_end(&c->records, span_of(rest, c->value_wire_bytes - c->opened));
    end_value(c);
    if (v != VERDICT_OK) {
        blob_unref(c->value);
        c->value = NULL;
        return bad(c, v);
    }
    c->value->bytes = c->message.value_bytes;
    return STREAM_FRAME;
}

/* Has this message a value? An empty one has no bytes on the wire. */
static bool carries_value(const struct message *m)
{
    switch (m->kind) {
    case MESSAGE_VALUE:
    case MESSAGE_FAILED:
    case MESSAGE_LOADED:
    case MESSAGE_RAISED:
    case MESSAGE_PUSH:
        return true;
    default:
        return m->flags & MESSAGE_SET;
    }
}

enum stream_next stream_next(struct stream *c, uint64_t wall_ms, struct message *m,
                             struct blob **value)
{
    enum stream_next next = STREAM_MORE;

    *value = NULL;
    if (c->reading == STREAM_CHALLENGE)
        return take_challenge(c);
    if (c->reading == STREAM_HEAD)
        next = take_head(c, wall_ms, m);
    if (c->reading == STREAM_VALUE) {
        next = take_value(c);
        *m = c->message;
    }
    if (next != STREAM_FRAME)
        return next;
    if (!c->value && carries_value(m) && !(c->value = blob_new(0)))
        return bad(c, VERDICT_OK);
    c->frames_in++;
    *value = c->value;
    c->value = NULL;
    return STREAM_FRAME;
}

/* Writing. */

static int queue_part(struct stream *c, struct span head, struct span part, bool last)
{
    size_t bytes = head.bytes + part.bytes + (last ? SEAL_TAG_AEAD_BYTES : 0);
    struct chunk *k = chunk_with_room(c, bytes);

    if (!k)
        return ERR_NOMEM;
    uint8_t *to = k->own + k->own_bytes;
    if (head.bytes)
        memcpy(to, head.at, head.bytes);
    if (record_seal_part(&c->records, part, last, to + head.bytes) < 0) {
        if (!k->bytes)
            free_chunk(c, k);
        return ERR_NOMEM;
    }
    k->own_bytes += bytes;
    grow(c, k, bytes);
    return 0;
}

/* The head of a large value leaves before the value is encrypted, and each part as soon as it is.
 * So the receiver wakes up early, and has decrypted most of the value when the last part
 * arrives. */
static int queue_encrypted(struct stream *c, struct span head, struct span value)
{
    int rc = 0;

    if (value.bytes <= WHOLE_BYTES_MAX)
        return queue_part(c, head, value, true);
    if (!queue_chunk(c, head, NULL))
        return ERR_NOMEM;
    for (size_t at = 0, bytes; rc == 0 && at < value.bytes; at += bytes) {
        (void)stream_flush(c);      /* the next flush reports an error */
        bytes = min_size(PART_BYTES, value.bytes - at);
        rc = queue_part(c, SPAN_NONE, span_of(value.at + at, bytes), at + bytes == value.bytes);
    }
    if (rc < 0)
        shutdown(c->fd, SHUT_RDWR);     /* a part of the message has left: no other may follow */
    return rc;
}

int stream_queue(struct stream *c, struct message *m, struct blob *value, uint64_t wall_ms)
{
    uint8_t head[HEAD_BYTES_MAX];

    if (c->queued_bytes + HEAD_BYTES_MAX + (value ? value->bytes : 0) > QUEUED_BYTES_MAX)
        return ERR_FULL;
    if (value && value->bytes <= COPIED_BYTES_MAX)
        span_prefetch(blob_span(value));    /* 7% of an owner's time for 1 KB */
    int bytes = record_seal_head(&c->records, m, value, wall_ms, head);
    if (bytes < 0)
        return bytes;
    /* If this fails now, its counter is lost. The receiver only checks that counters rise. */
    struct span own = span_of(head, (size_t)bytes);
    int rc;
    if (m->value_bytes && c->records.mode == FRAME_AEAD)
        rc = queue_encrypted(c, own, blob_span(value));
    else
        rc = queue_chunk(c, own, m->value_bytes ? value : NULL) ? 0 : ERR_NOMEM;
    c->frames_out += rc == 0;
    return rc;
}

static int gather(struct stream *c, struct iovec *out)
{
    int count = 0;

    LIST_FOREACH(&c->chunks, l) {
        struct chunk *k = CONTAINER_OF(l, struct chunk, of);
        size_t at = k->at;
        if (count + 2 > IOVS_MAX)
            break;
        if (at < k->own_bytes)
            out[count++] = (struct iovec){k->own + at, k->own_bytes - at};
        if (k->value && k->value->bytes) {
            size_t skip = at > k->own_bytes ? at - k->own_bytes : 0;
            /* iovec has no const; sendmsg only reads */
            out[count++] = (struct iovec){(void *)(uintptr_t)(k->value->at + skip),
                                          k->value->bytes - skip};
        }
    }
    return count;
}

/* The system may refuse descriptors, for example if too many are in flight. The bytes then leave without them. */
static ssize_t write_socket(struct stream *c, struct iovec *from, int count)
{
    struct msghdr header = {.msg_iov = from};

    header.msg_iovlen = (size_t)count;
    if (c->descriptors_out) {
        ssize_t n = sockets_send_descriptors(c->fd, from, count, c->descriptors_out);
        c->descriptors_out = NULL;
        if (n >= 0)
            return n;
    }
    return count == 1 ? send(c->fd, from[0].iov_base, from[0].iov_len, MSG_NOSIGNAL) : sendmsg(c->fd, &header, MSG_NOSIGNAL);
}

/* The system copies the values, which takes a third of an owner's time for 56 KB. With vmsplice() and
 * splice() it would send their pages instead. But then a member that reads late sees what the process
 * keeps in these pages next, for example a password. */
int stream_flush(struct stream *c)
{
    while (stream_wants_write(c)) {
        struct iovec from[IOVS_MAX];
        ssize_t n = write_socket(c, from, gather(c, from));
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return errno == EAGAIN || errno == EWOULDBLOCK ? 0 : -1;
        size_t sent = (size_t)n;
        c->bytes_out += sent;
        while (sent) {
            struct chunk *k = CONTAINER_OF(c->chunks.next, struct chunk, of);
            size_t step = min_size(sent, k->bytes - k->at);
            k->at += step;
            sent -= step;
            if (k->at == k->bytes)
                free_chunk(c, k);
        }
    }
    return 1;
}
