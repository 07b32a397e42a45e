/* TLS for a connection to Redis or a Sentinel.
 *
 * hiredis has TLS only from 1.0 on, and Debian 12 has 0.14. So every version speaks plain text to
 * one end of a socket pair, and a tunnel on the same event loop does the rest with OpenSSL:
 *
 *   hiredis <-> plain socket | our socket <-> tunnel <-> TCP socket <-> server
 *
 * When TLS ends or fails, hiredis reads what has arrived, and then the end of the stream.
 * No fork happens during a call of OpenSSL (shell/system/fork.h).
 */
#ifndef PEERAGE_SHELL_REDIS_REDIS_TLS_H
#define PEERAGE_SHELL_REDIS_REDIS_TLS_H

#include <ev.h>
#include <openssl/types.h>
#include <pthread.h>
#include <stdatomic.h>

#include "shell/runtime/redis_url.h"

/* redis_tls.c: the certificates that all sessions of a node share. Parsing those of the system would
 * stall the loop thread, so another thread does it, and again only when a file has changed.
 * It begins as all zeros. */
struct redis_trust {
    const struct redis_url *url;
    struct redis_certificates {
        SSL_CTX *context;
        const char *wrong;      /* why there is none */
    } current, next;            /* `next` belongs to the thread until `is_loaded` */
    uint64_t files_digest;      /* when the last load began */
    pthread_t thread;
    bool has_thread;
    atomic_bool is_loaded;
};

void redis_trust_refresh(struct redis_trust *, const struct redis_url *);   /* begins a load if needed */
bool redis_trust_is_loading(struct redis_trust *);
void redis_trust_deinit(struct redis_trust *);      /* waits for the thread */
/* After a load: a client session that verifies `host` as the URL says. Returns NULL, or what is wrong. */
const char *redis_tls_new(const struct redis_trust *, const char *host, SSL **out);
void redis_tls_free(SSL *);

/* redis_tunnel.c */
struct redis_tunnel;

/* Takes the session, also if it fails: NULL, with errno. */
struct redis_tunnel *redis_tunnel_new(struct ev_loop *, SSL *);
/* Takes a connected socket, and returns the plain one, which the caller closes. `reader` watches
 * that one. It runs in the loop iteration in which a reply arrives, before a timer can find the
 * reply late. */
int redis_tunnel_start(struct redis_tunnel *, int connected, ev_io *reader);
/* Why TLS has failed. NULL: it has not, or there is no tunnel. */
const char *redis_tunnel_failure(const struct redis_tunnel *);
bool redis_tunnel_was_refused(const struct redis_tunnel *);     /* over either side's certificate */
void redis_tunnel_free(struct redis_tunnel *);      /* NULL is fine */

#endif
