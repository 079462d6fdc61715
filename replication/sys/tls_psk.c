#include "replication/sys/tls_psk.h"

#include <openssl/hmac.h>

#include "base/mem.h"
#include "replication/sys/tls_internal.h"

/* A pre-shared key is bound to one hash function, so there is only one cipher suite. */
static const char suite_name[] = "TLS_AES_128_GCM_SHA256";
static const unsigned char suite_id[] = {0x13, 0x01};

static const struct tls_context *context_of(SSL *ssl)
{
    return SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
}

/* OpenSSL takes the key in the form of a session, and frees that. */
static SSL_SESSION *create_session(SSL *ssl)
{
    const struct tls_context *c = context_of(ssl);
    const SSL_CIPHER *cipher = SSL_CIPHER_find(ssl, suite_id);
    SSL_SESSION *session = SSL_SESSION_new();
    CHECK(cipher && session);
    CHECK(SSL_SESSION_set1_master_key(session, c->psk, sizeof c->psk));
    CHECK(SSL_SESSION_set_cipher(session, cipher));
    CHECK(SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION));
    return session;
}

static int use_session(SSL *ssl, const EVP_MD *digest, const unsigned char **identity, size_t *size,
                       SSL_SESSION **session)
{
    (void)digest;
    *identity = (const unsigned char *)context_of(ssl)->settings.key;
    *size = strlen(context_of(ssl)->settings.key);
    *session = create_session(ssl);
    return 1;
}

static int find_session(SSL *ssl, const unsigned char *identity, size_t size, SSL_SESSION **session)
{
    *session = slice_is(slice_of(identity, size), context_of(ssl)->settings.key) ? create_session(ssl) : NULL;
    return 1;
}

struct tls_context *tls_context_open_psk(struct slice secret, const char *purpose, bool client)
{
    struct tls_context *c = mem_zalloc(sizeof *c);
    SSL_CTX *ctx = SSL_CTX_new(client ? TLS_client_method() : TLS_server_method());
    CHECK(ctx);
    atomic_init(&c->references, 1);
    pthread_mutex_init(&c->lock, NULL);
    c->settings = (struct tls_settings){.key = purpose, .client = client};
    c->method = tls_bio_method();
    c->loaded.main = ctx;
    CHECK(HMAC(EVP_sha256(), secret.data, (int)secret.size, (const uint8_t *)purpose, strlen(purpose), c->psk, NULL));
    CHECK(SSL_CTX_set_app_data(ctx, c));
    CHECK(SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION));
    CHECK(SSL_CTX_set_ciphersuites(ctx, suite_name));
    SSL_CTX_clear_options(ctx, SSL_OP_ALLOW_NO_DHE_KEX);
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(ctx, 0);
    SSL_CTX_set_max_early_data(ctx, 0);
    if (client) {
        /* A server may ignore the key and present a certificate. No authority is trusted, so that fails. */
        SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, NULL);
        SSL_CTX_set_psk_use_session_callback(ctx, use_session);
    } else {
        /* The server has no certificate, so it cannot complete a handshake without the key. */
        SSL_CTX_set_psk_find_session_callback(ctx, find_session);
    }
    return c;
}
