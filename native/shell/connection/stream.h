/* Verified messages over a non-blocking socket.
 *
 * One thread at a time uses a stream, so it needs no lock. The head of a message is read through a
 * small buffer. The value goes straight into a blob of its size, and is checked as it arrives.
 * Messages to send are sealed and queued, and one sendmsg() writes as many as there are. A large
 * value that must be encrypted leaves in parts, so that one side decrypts while the other encrypts.
 */
#ifndef PEERAGE_SHELL_CONNECTION_STREAM_H
#define PEERAGE_SHELL_CONNECTION_STREAM_H

#include <stdatomic.h>

#include "core/base/address.h"
#include "core/base/map.h"
#include "core/protocol/record_layer.h"
#include "shell/connection/busy_poll.h"

enum stream_reading { STREAM_CHALLENGE, STREAM_HEAD, STREAM_VALUE };

/* The values that are arriving over all connections of a node. Each takes its memory as soon as its
 * head is there. Without a limit, peers that never finish could fill the memory. */
struct intake {
    atomic_size_t bytes;
    size_t bytes_max;
};

struct stream {
    int fd;
    bool is_unix;                   /* the socket is a Unix socket, so the peer is on this host */
    struct intake *intake;          /* NULL: not counted */
    struct record_layer records;
    struct addr peer;               /* the address that connected, or was dialled */
    struct list of;                 /* peerage.relays; in the pool only while it closes them */
    struct map_link idle;           /* in the pool */
    enum stream_reading reading;
    bool drained;                   /* the last read took less than it had room for */
    bool ended;                     /* the peer has closed its side */
    uint64_t node_id;               /* client: the node that is expected there */
    bool proven;                    /* client: the node has sent WELCOME, so requests may leave. Also
                                       set for a relay that the application has accepted */
    bool reused;                    /* has served a request before */
    enum verdict verdict;           /* why it broke; VERDICT_OK: not because of its bytes */
    uint64_t next_request_id;
    struct busy_poll busy_poll;     /* of a thread that waits for answers */
    uint64_t used_ms;               /* when bytes last moved */
    /* Reading: in[in_at..in_end) is yet to be used. */
    uint8_t *in;
    size_t in_at, in_end;
    struct message message;         /* STREAM_VALUE: its head, with spans into `in` */
    struct blob *value;             /* STREAM_VALUE: being filled */
    size_t value_at, value_wire_bytes;
    size_t opened;                  /* so much of it is checked and decrypted */
    bool accepts_descriptors;       /* stream_fill keeps the next descriptors that the peer passes */
    int descriptors_in[2];          /* those, until stream_take_descriptors; or -1 */
    /* Writing. */
    const int *descriptors_out;     /* borrowed; the next bytes pass these two to the peer, if the system allows. Or NULL */
    struct list chunks;
    size_t queued_bytes;
    uint64_t frames_in, frames_out, bytes_in, bytes_out;
};

/* Takes fd, even if it fails (NULL: no memory or randomness). */
struct stream *stream_new(int fd, const struct addr *peer, const struct seal *, uint64_t self_id,
                          bool server);
void stream_free(struct stream *);        /* closes; NULL is fine */
/* A server's first step: queue the challenge. False: out of memory. */
bool stream_challenge(struct stream *);

/* Read once from the socket. 1: something came; 0: nothing there now; -1: the connection has ended.
 * stream_next still returns the frames that came before. */
int stream_fill(struct stream *);

/* Accept no descriptors any more, and take those that have come, or -1 for each. The caller closes them with fork_close. */
void stream_take_descriptors(struct stream *, int out[2]);

enum stream_next {
    STREAM_MORE,        /* nothing complete yet: stream_fill, or wait */
    STREAM_CHALLENGED,  /* client: records.peer_id is known now */
    STREAM_FRAME,       /* *m and *value are set */
    STREAM_BAD,         /* does not verify, malformed or out of memory: close the stream */
};

/* The next complete frame. The spans of *m are valid until the next stream_fill. The caller frees
 * *value (NULL: this kind has none). Don't call it after STREAM_BAD. */
enum stream_next stream_next(struct stream *, uint64_t wall_ms, struct message *m,
                             struct blob **value);

/* The request whose value is arriving right now; 0: none. */
static inline uint64_t stream_arriving(const struct stream *c)
{
    return c->reading == STREAM_VALUE ? c->message.request_id : 0;
}

/* A frame has begun and is not complete. */
static inline bool stream_is_within(const struct stream *c)
{
    return c->reading == STREAM_VALUE || c->in_at < c->in_end;
}

/* Seal and queue a message. Borrows everything. Returns 0, or an error and nothing is queued:
 * ERR_FULL (the peer reads too slowly: QUEUED_BYTES_MAX), ERR_TOO_BIG, ERR_NOMEM. */
int stream_queue(struct stream *, struct message *, struct blob *value, uint64_t wall_ms);

/* Write what is queued. 1: everything is written; 0: the socket is full; -1: the connection is
 * broken. */
int stream_flush(struct stream *);
static inline bool stream_wants_write(const struct stream *c) { return !list_empty(&c->chunks); }
/* Are there so many bytes that they fill more than one chunk? */
static inline bool stream_has_many_chunks(const struct stream *c)
{
    return c->chunks.next != c->chunks.prev;
}

#endif
