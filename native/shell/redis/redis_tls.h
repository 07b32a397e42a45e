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

/* The certificates that all TLS sessions of a node share (redis_tls.c). Initialize the struct with zeros. A
 * background thread loads them, because parsing the system's certificates would stall the event loop. They are
 * reloaded only when a file has changed. */
struct redis_trust {
    const struct redis_url *url;
    struct redis_certificates {
        SSL_CTX *context;
        const char *wrong;      /* the error message if `context` is NULL */
    } current, next;            /* only the loading thread may access `next` until `is_loaded` is set */
    uint64_t files_digest;      /* a digest of the certificates' files when the last load began */
    pthread_t thread;
    bool has_thread;
    atomic_bool is_loaded;
};

/* Begin to load the certificates, unless that is under way, or they are loaded and no file has changed. */
void redis_trust_refresh(struct redis_trust *, const struct redis_url *);
/* Return whether a load of the certificates is under way. If one has just ended, adopt its result. */
bool redis_trust_is_loading(struct redis_trust *);
/* Free the certificates, after waiting for a load that is under way. */
void redis_trust_deinit(struct redis_trust *);
/* Create a TLS client session in `*out`, which verifies `host` according to the URL's ssl_ options. Call it after
 * the certificates have been loaded. Returns NULL on success, or an error message. */
const char *redis_tls_new(const struct redis_trust *, const char *host, SSL **out);
void redis_tls_free(SSL *);

/* redis_tunnel.c */
struct redis_tunnel;

/* Create a tunnel, which owns the session from now on. On failure it frees the session, sets errno and returns NULL. */
struct redis_tunnel *redis_tunnel_new(struct ev_loop *, SSL *);
/* Start the tunnel on the TCP socket `connected`, which the tunnel then owns. Returns the plain-text socket for
 * hiredis, which the caller must close.
 *
 * `reader` is the caller's watcher for the returned socket. The tunnel triggers it in the same loop iteration in
 * which a reply arrives, so that no timeout fires for a reply that is already here. */
int redis_tunnel_start(struct redis_tunnel *, int connected, ev_io *reader);
/* Return why TLS has failed, or NULL if it has not or there is no tunnel. */
const char *redis_tunnel_failure(const struct redis_tunnel *);
/* Return whether TLS has failed because either side has refused the other's certificate. */
bool redis_tunnel_was_refused(const struct redis_tunnel *);
/* Close the tunnel's sockets, and free it. NULL is fine. */
void redis_tunnel_free(struct redis_tunnel *);

#endif
