/* Moves bytes between hiredis and a TLS session (see redis_tls.h). */
#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/memory.h"
#include "shell/redis/redis_tls.h"
#include "shell/system/fork.h"

/* A buffer for one direction of the tunnel. The bytes from `start` to `end` wait for their receiver. Until they have
 * left, nothing more is read in that direction. */
struct backlog {
    size_t start, end;
    char bytes[SSL3_RT_MAX_PLAIN_LENGTH];
};

struct redis_tunnel {
    struct ev_loop *ev;
    SSL *tls;
    ev_io server, client;       /* the watchers of the TCP socket, and of the tunnel's end of the socket pair */
    int plain;                  /* hiredis's end of the socket pair; -1 once redis_tunnel_start has returned it */
    ev_io *reader;
    bool ended;                 /* the connection has closed or failed, so no SSL_read or SSL_write may follow */
    bool refused;
    char failure[128];
    struct backlog commands, replies;
};

/* The events that each of the tunnel's sockets has to wait for: EV_READ, EV_WRITE, both or none. */
struct waits {
    int server, client;
};

static bool refuses_certificate(int reason)
{
    int alert = reason - SSL_AD_REASON_OFFSET;      /* the alert that the server has sent (RFC 8446, 6.2) */

    return reason == SSL_R_CERTIFICATE_VERIFY_FAILED || alert == SSL_AD_CERTIFICATE_REQUIRED ||
           (alert >= SSL_AD_HANDSHAKE_FAILURE && alert <= SSL_AD_ACCESS_DENIED);
}

static void note_failure(struct redis_tunnel *t, int error)
{
    int reason = ERR_GET_REASON(ERR_peek_last_error());
    const char *text = ERR_reason_error_string(ERR_peek_last_error());

    t->refused = refuses_certificate(reason);
    if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED)
        (void)snprintf(t->failure, sizeof t->failure, "certificate verify failed: %s",
                       X509_verify_cert_error_string(SSL_get_verify_result(t->tls)));
    else if (error == SSL_ERROR_SYSCALL && errno)
        (void)snprintf(t->failure, sizeof t->failure, "%s", strerror(errno));
    else if (text && reason != SSL_R_UNEXPECTED_EOF_WHILE_READING)
        (void)snprintf(t->failure, sizeof t->failure, "TLS: %s", text);
}

/* Handle an SSL_read or SSL_write that has moved nothing. Returns the event to wait for, or 0 if TLS has ended. */
static int tls_stalled(struct redis_tunnel *t, int result)
{
    int error = SSL_get_error(t->tls, result);

    if (error == SSL_ERROR_WANT_READ)
        return EV_READ;
    if (error == SSL_ERROR_WANT_WRITE)
        return EV_WRITE;
    t->ended = true;
    note_failure(t, error);
    ERR_clear_error();
    return 0;
}

/* Handle a read or write on the socket pair that has moved nothing. Returns the event to wait for, or 0 if the pair
 * has ended. */
static int pair_stalled(struct redis_tunnel *t, ssize_t result, int event)
{
    if (result < 0 && (errno == EAGAIN || errno == EINTR || errno == ENOBUFS))
        return event;
    t->ended = true;
    return 0;
}

/* Decrypt the server's replies and pass them to hiredis, until a socket would block. move_commands does the same in
 * the other direction. Neither loop can run for long: hiredis does not run meanwhile, so each moves at most what the
 * socket pair can buffer. */

static void move_replies(struct redis_tunnel *t, struct waits *waits)
{
    struct backlog *b = &t->replies;

    for (;;) {
        if (b->start == b->end) {
            if (t->ended)
                return;
            errno = 0;
            int got = SSL_read(t->tls, b->bytes, sizeof b->bytes);
            if (got <= 0) {
                waits->server |= tls_stalled(t, got);
                return;
            }
            b->start = 0;
            b->end = (size_t)got;
        }
        ssize_t sent = write(t->client.fd, b->bytes + b->start, b->end - b->start);
        if (sent <= 0) {
            waits->client |= pair_stalled(t, sent, EV_WRITE);
            return;
        }
        b->start += (size_t)sent;
        ev_feed_event(t->ev, t->reader, EV_READ);
    }
}

static void move_commands(struct redis_tunnel *t, struct waits *waits)
{
    struct backlog *b = &t->commands;

    while (!t->ended) {
        if (b->start == b->end) {
            ssize_t got = read(t->client.fd, b->bytes, sizeof b->bytes);
            if (got <= 0) {
                waits->client |= pair_stalled(t, got, EV_READ);
                return;
            }
            b->start = 0;
            b->end = (size_t)got;
        }
        errno = 0;
        int sent = SSL_write(t->tls, b->bytes + b->start, (int)(b->end - b->start));
        if (sent <= 0) {
            waits->server |= tls_stalled(t, sent);
            return;
        }
        b->start += (size_t)sent;
    }
}

static void watch(struct ev_loop *ev, ev_io *watcher, int events)
{
    if (ev_is_active(watcher) && (watcher->events & (EV_READ | EV_WRITE)) == events)
        return;
    ev_io_stop(ev, watcher);
    ev_io_set(watcher, watcher->fd, events);
    if (events)
        ev_io_start(ev, watcher);
}

/* Move bytes in both directions, whenever either socket is ready. OpenSSL does the handshake within the first reads
 * and writes. */
static void pump(struct ev_loop *ev, ev_io *watcher, int events)
{
    struct redis_tunnel *t = watcher->data;
    struct waits waits = {0, 0};
    struct fork_delay delay;

    (void)events;
    fork_delay_begin(&delay, FORK_DELAY_MS);
    ERR_clear_error();          /* otherwise SSL_get_error would report errors of unrelated OpenSSL calls */
    move_replies(t, &waits);
    move_commands(t, &waits);
    fork_delay_end(&delay);
    if (t->ended) {
        waits = (struct waits){.client = waits.client & EV_WRITE};
        if (!waits.client)
            shutdown(t->client.fd, SHUT_WR);
    }
    watch(ev, &t->server, waits.server);
    watch(ev, &t->client, waits.client);
}

static bool open_pair(int ends[2])
{
    fork_hold();
    bool made = socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0;
    for (int i = 0; i < 2; i++) {
        ends[i] = made ? fork_keep(ends[i]) : -1;
        if (ends[i] >= 0) {
            fcntl(ends[i], F_SETFD, FD_CLOEXEC);
            fcntl(ends[i], F_SETFL, O_NONBLOCK);
        }
    }
    fork_release();
    return ends[0] >= 0 && ends[1] >= 0;
}

struct redis_tunnel *redis_tunnel_new(struct ev_loop *ev, SSL *tls)
{
    struct redis_tunnel *t = mem_zalloc(sizeof *t);
    int ends[2];

    if (!t) {
        redis_tls_free(tls);
        errno = ENOMEM;
        return NULL;
    }
    bool is_open = open_pair(ends);
    int error = errno;
    t->ev = ev;
    t->tls = tls;
    t->plain = ends[1];
    ev_io_init(&t->server, pump, -1, 0);
    ev_io_init(&t->client, pump, ends[0], 0);
    t->server.data = t->client.data = t;
    if (is_open)
        return t;
    redis_tunnel_free(t);
    errno = error;
    return NULL;
}

int redis_tunnel_start(struct redis_tunnel *t, int connected, ev_io *reader)
{
    int plain = t->plain;

    t->plain = -1;
    t->reader = reader;
    BIO_set_fd(SSL_get_rbio(t->tls), connected, BIO_NOCLOSE);
    ev_io_set(&t->server, connected, EV_WRITE);
    ev_io_start(t->ev, &t->server);
    return plain;
}

const char *redis_tunnel_failure(const struct redis_tunnel *t)
{
    return t && t->failure[0] ? t->failure : NULL;
}

bool redis_tunnel_was_refused(const struct redis_tunnel *t) { return t && t->refused; }

void redis_tunnel_free(struct redis_tunnel *t)
{
    if (!t)
        return;
    ev_io_stop(t->ev, &t->server);
    ev_io_stop(t->ev, &t->client);
    redis_tls_free(t->tls);
    fork_close(t->server.fd);
    fork_close(t->client.fd);
    fork_close(t->plain);
    mem_wipe(t, sizeof *t);     /* the buffer of commands may still contain the Redis password */
    mem_free(t);
}
