/* Whom a TLS session with Redis trusts, and what it shows: the ssl_ options of the URL. */
#include "shell/redis/redis_tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "core/base/address.h"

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

/* Trusts the authorities that OpenSSL finds (SSL_CERT_FILE, SSL_CERT_DIR), and those of the
 * settings. NULL, or what is wrong. */
static const char *configure(SSL_CTX *context, const struct redis_url *url)
{
    const struct redis_tls *o = &url->ssl;

    SSL_CTX_set_verify(context, o->any_certificate ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
    /* Also an empty one, or OpenSSL would prompt on the terminal. */
    SSL_CTX_set_default_passwd_cb_userdata(context, (void *)o->password);
    if (SSL_CTX_set_default_verify_paths(context) != 1 ||
        (url->authorities[0] && SSL_CTX_load_verify_store(context, url->authorities) != 1))
        return "the system's certificates can't be read";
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
    return NULL;
}

static bool expect_name(SSL *tls, const char *host, bool any_name)
{
    struct addr numeric;

    if (addr_parse(host, &numeric))
        return any_name || X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls), host) == 1;
    return SSL_set_tlsext_host_name(tls, host) == 1 && (any_name || SSL_set1_host(tls, host) == 1);
}

const char *redis_tls_new(const struct redis_url *url, const char *host, SSL **out)
{
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    const char *wrong = context ? configure(context, url) : "out of memory";
    SSL *tls = wrong ? NULL : SSL_new(context);

    SSL_CTX_free(context);      /* tls has a reference of its own */
    if (tls && expect_name(tls, host, url->ssl.any_name)) {
        SSL_set_connect_state(tls);
        *out = tls;
    } else {
        SSL_free(tls);
        wrong = wrong ? wrong : "TLS could not be set up";
    }
    ERR_clear_error();
    return wrong;
}
