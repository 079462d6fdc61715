#include "replication/sys/tls_psk.h"

#include <openssl/hmac.h>
#include <openssl/rand.h>

#include "base/mem.h"
#include "replication/sys/tls_internal.h"

enum { NONCE_SIZE = 16 };

/* The identity of a connection's own key, which is random. OpenSSL offers only one key in a handshake, so the identity
 * carries that key once for each of the client's secrets. */
struct wrapped_key {
    uint8_t nonce[NONCE_SIZE];
    uint8_t copies[TLS_PSK_SECRETS_MAX][TLS_PSK_SIZE]; /* key XOR HMAC(the secret's key, nonce), or else random */
    uint8_t check[TLS_PSK_SIZE];                       /* HMAC(key, nonce) */
};

/* A pre-shared key is bound to one hash function, so there is only one cipher suite. */
static const char suite_name[] = "TLS_AES_128_GCM_SHA256";
static const unsigned char suite_id[] = {0x13, 0x01};

static const struct tls_context *context_of(SSL *ssl)
{
    return SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
}

static void derive(uint8_t out[static TLS_PSK_SIZE], struct slice key, struct slice text)
{
    CHECK(HMAC(EVP_sha256(), key.size ? (const void *)key.data : "", (int)key.size, text.data, text.size, out, NULL));
}

/* OpenSSL takes the key in the form of a session, and frees that. */
static SSL_SESSION *create_session(SSL *ssl, const uint8_t key[static TLS_PSK_SIZE])
{
    const SSL_CIPHER *cipher = SSL_CIPHER_find(ssl, suite_id);
    SSL_SESSION *session = SSL_SESSION_new();
    CHECK(cipher && session);
    CHECK(SSL_SESSION_set1_master_key(session, key, TLS_PSK_SIZE));
    CHECK(SSL_SESSION_set_cipher(session, cipher));
    CHECK(SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION));
    return session;
}

/* --- one secret --- */

static int use_session(SSL *ssl, const EVP_MD *digest, const unsigned char **identity, size_t *size,
                       SSL_SESSION **session)
{
    (void)digest;
    *identity = (const unsigned char *)context_of(ssl)->settings.key;
    *size = strlen(context_of(ssl)->settings.key);
    *session = create_session(ssl, context_of(ssl)->psks[0]);
    return 1;
}

static int find_session(SSL *ssl, const unsigned char *identity, size_t size, SSL_SESSION **session)
{
    const struct tls_context *c = context_of(ssl);
    *session = slice_is(slice_of(identity, size), c->settings.key) ? create_session(ssl, c->psks[0]) : NULL;
    return 1;
}

/* --- a secret that can be rotated --- */

/* Wraps a key, or unwraps it. */
static void apply_pad(uint8_t out[static TLS_PSK_SIZE], const uint8_t in[static TLS_PSK_SIZE],
                      const uint8_t psk[static TLS_PSK_SIZE], const struct wrapped_key *wrapped)
{
    derive(out, slice_of(psk, TLS_PSK_SIZE), slice_of(wrapped->nonce, NONCE_SIZE));
    for (size_t i = 0; i < TLS_PSK_SIZE; i++) out[i] ^= in[i];
}

static int use_wrapped_session(SSL *ssl, const EVP_MD *digest, const unsigned char **identity, size_t *size,
                               SSL_SESSION **session)
{
    const struct tls_context *c = context_of(ssl);
    struct wrapped_key wrapped;
    uint8_t key[TLS_PSK_SIZE];
    void *kept = NULL;
    (void)digest;
    CHECK(RAND_bytes(key, sizeof key) == 1);
    CHECK(RAND_bytes((uint8_t *)&wrapped, sizeof wrapped) == 1);
    for (size_t i = 0; i < c->psk_count; i++) apply_pad(wrapped.copies[i], key, c->psks[i], &wrapped);
    derive(wrapped.check, slice_of(key, sizeof key), slice_of(wrapped.nonce, NONCE_SIZE));
    *session = create_session(ssl, key);
    OPENSSL_cleanse(key, sizeof key);
    /* OpenSSL reads the identity after this function has returned, so the session holds it. */
    CHECK(SSL_SESSION_set1_ticket_appdata(*session, &wrapped, sizeof wrapped));
    CHECK(SSL_SESSION_get0_ticket_appdata(*session, &kept, size));
    *identity = kept;
    return 1;
}

static int find_wrapped_session(SSL *ssl, const unsigned char *identity, size_t size, SSL_SESSION **session)
{
    const struct tls_context *c = context_of(ssl);
    struct wrapped_key wrapped;
    uint8_t key[TLS_PSK_SIZE];
    uint8_t check[TLS_PSK_SIZE];
    *session = NULL;
    if (size != sizeof wrapped) return 1;
    memcpy(&wrapped, identity, sizeof wrapped);
    for (size_t own = 0; own < c->psk_count; own++)
        for (size_t copy = 0; copy < TLS_PSK_SECRETS_MAX && !*session; copy++) {
            apply_pad(key, wrapped.copies[copy], c->psks[own], &wrapped);
            derive(check, slice_of(key, sizeof key), slice_of(wrapped.nonce, NONCE_SIZE));
            if (!CRYPTO_memcmp(check, wrapped.check, sizeof check)) *session = create_session(ssl, key);
        }
    OPENSSL_cleanse(key, sizeof key);
    return 1;
}

/* --- contexts --- */

static void add_secret(struct tls_context *c, struct slice secret)
{
    CHECK(c->psk_count < TLS_PSK_SECRETS_MAX);
    derive(c->psks[c->psk_count++], secret, slice_str(c->settings.key));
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
    add_secret(c, secret);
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

struct tls_context *tls_context_open_rotating_psk(struct slice secret, struct slice old_secret, const char *purpose,
                                                  bool client)
{
    struct tls_context *c = tls_context_open_psk(secret, purpose, client);
    if (old_secret.size) add_secret(c, old_secret);
    if (client) SSL_CTX_set_psk_use_session_callback(c->loaded.main, use_wrapped_session);
    else SSL_CTX_set_psk_find_session_callback(c->loaded.main, find_wrapped_session);
    return c;
}
