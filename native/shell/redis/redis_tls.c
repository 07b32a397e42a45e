/* Setting up TLS sessions with Redis from the ssl_ options of the URL: the authorities to trust, and the client's
 * certificate. */
#include "shell/redis/redis_tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "core/base/address.h"
#include "shell/system/fork.h"
#include "shell/system/thread.h"

/* Return a number that changes when the file is written or replaced, or 0 if there is no such file. */
static uint64_t file_digest(const char *path)
{
    struct stat s;

    if (!path[0] || stat(path, &s) != 0)
        return 0;
#ifdef __APPLE__
    struct timespec changed = s.st_ctimespec;
#else
    struct timespec changed = s.st_ctim;
#endif
    return ((uint64_t)changed.tv_sec * 1000000000U + (uint64_t)changed.tv_nsec) ^ ((uint64_t)s.st_ino << 32U) ^
           (uint64_t)s.st_size;
}

static const char *system_file(void)
{
    const char *named = getenv(X509_get_default_cert_file_env());

    return named ? named : X509_get_default_cert_file();
}

/* Trust OpenSSL's default certificate authorities (SSL_CERT_FILE, SSL_CERT_DIR), and those in the file or directory
 * `authorities`. Missing paths are ignored. They are loaded as files or directories, never as an OpenSSL "store",
 * which would be parsed again during each handshake. */
static void trust_system(SSL_CTX *context, const char *authorities)
{
    SSL_CTX_set_default_verify_file(context);
    SSL_CTX_set_default_verify_dir(context);
    if (authorities[0] && file_digest(authorities) != file_digest(system_file()) &&
        SSL_CTX_load_verify_file(context, authorities) != 1)
        SSL_CTX_load_verify_dir(context, authorities);
}

static bool trust_pem(SSL_CTX *context, const char *pem)
{
    BIO *in = BIO_new_mem_buf(pem, -1);
    bool trusted = false;

    while (in) {
        X509 *certificate = PEM_read_bio_X509(in, NULL, NULL, NULL);
        if (!certificate)
            break;
        trusted |= X509_STORE_add_cert(SSL_CTX_get_cert_store(context), certificate) == 1;
        X509_free(certificate);
    }
    BIO_free(in);
    return trusted;
}

/* Apply the URL's ssl_ options to a context. Returns NULL on success, or an error message. The slow parsing of the
 * system's certificates comes last, so that retries with a wrong option fail cheaply. */
static const char *configure(SSL_CTX *context, const struct redis_url *url)
{
    const struct redis_tls *o = &url->ssl;

    SSL_CTX_set_verify(context, o->any_certificate ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
    /* Set the key's password even if it is empty, or OpenSSL would prompt on the terminal. */
    SSL_CTX_set_default_passwd_cb_userdata(context, (void *)o->password);
    /* Accept a chain that ends at a trusted intermediate certificate, as Python does from 3.13 on. */
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
    if ((o->ca_certs[0] && SSL_CTX_load_verify_file(context, o->ca_certs) != 1) ||
        (o->ca_path[0] && SSL_CTX_load_verify_dir(context, o->ca_path) != 1) ||
        (o->ca_data[0] && !trust_pem(context, o->ca_data)))
        return "ssl_ca_certs, ssl_ca_path or ssl_ca_data can't be read";
    if (o->certfile[0] && (SSL_CTX_use_certificate_chain_file(context, o->certfile) != 1 ||
                           SSL_CTX_use_PrivateKey_file(context, o->keyfile[0] ? o->keyfile : o->certfile,
                                                       SSL_FILETYPE_PEM) != 1))
        return "ssl_certfile or ssl_keyfile can't be read";
    if ((o->ciphers[0] && SSL_CTX_set_cipher_list(context, o->ciphers) != 1) ||
        (o->min_version && SSL_CTX_set_min_proto_version(context, o->min_version) != 1))
        return "ssl_ciphers or ssl_min_version is unknown";
    if (!o->any_certificate)
        trust_system(context, url->authorities);
    return NULL;
}

static void *load_certificates(void *argument)
{
    struct redis_trust *t = argument;
    struct fork_delay delay;

    fork_delay_begin(&delay, FORK_DELAY_MS);
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    const char *wrong = context ? configure(context, t->url) : "out of memory";

    if (wrong)
        SSL_CTX_free(context);
    fork_delay_end(&delay);
    t->next = (struct redis_certificates){.context = wrong ? NULL : context, .wrong = wrong};
    atomic_store(&t->is_loaded, true);
    return NULL;
}

static void free_context(SSL_CTX *context)
{
    fork_hold();
    SSL_CTX_free(context);
    fork_release();
}

static void finish_load(struct redis_trust *t)
{
    pthread_join(t->thread, NULL);
    t->has_thread = false;
    free_context(t->current.context);   /* open sessions stay valid: each has its own reference to the context */
    t->current = t->next;
}

bool redis_trust_is_loading(struct redis_trust *t)
{
    if (t->has_thread && atomic_load(&t->is_loaded))
        finish_load(t);
    return t->has_thread;
}

void redis_trust_refresh(struct redis_trust *t, const struct redis_url *url)
{
    const char *paths[] = {system_file(), url->authorities, url->ssl.ca_certs, url->ssl.ca_path,
                           url->ssl.certfile, url->ssl.keyfile};
    uint64_t digest = 0;

    for (size_t i = 0; i < ARRAY_COUNT(paths); i++)
        digest = digest * 31 + file_digest(paths[i]);
    if (redis_trust_is_loading(t) || (t->current.context && digest == t->files_digest))
        return;
    t->url = url;
    atomic_store(&t->is_loaded, false);
    t->has_thread = thread_start(&t->thread, load_certificates, t) == 0;
    if (t->has_thread)
        t->files_digest = digest;
    else
        t->current.wrong = "no thread can be started";
}

void redis_trust_deinit(struct redis_trust *t)
{
    if (t->has_thread)
        finish_load(t);
    free_context(t->current.context);
}

static bool expect_name(SSL *tls, const char *host, bool any_name)
{
    struct addr numeric;

    if (addr_parse(host, &numeric))
        return any_name || X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls), host) == 1;
    return SSL_set_tlsext_host_name(tls, host) == 1 && (any_name || SSL_set1_host(tls, host) == 1);
}

const char *redis_tls_new(const struct redis_trust *t, const char *host, SSL **out)
{
    if (!t->current.context)
        return t->current.wrong;
    fork_hold();
    SSL *tls = SSL_new(t->current.context);
    BIO *socket_io = tls && expect_name(tls, host, t->url->ssl.any_name) ? BIO_new(BIO_s_socket()) : NULL;
    if (socket_io) {
        SSL_set_bio(tls, socket_io, socket_io);
        SSL_set_connect_state(tls);
        *out = tls;
    } else {
        SSL_free(tls);
        ERR_clear_error();
    }
    fork_release();
    return socket_io ? NULL : "TLS could not be set up";
}

void redis_tls_free(SSL *tls)
{
    fork_hold();
    SSL_free(tls);
    fork_release();
}
