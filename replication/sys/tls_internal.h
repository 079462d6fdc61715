/* What the files of the TLS engine share: the context. */
#ifndef WARREN_REPLICATION_SYS_TLS_INTERNAL_H
#define WARREN_REPLICATION_SYS_TLS_INTERNAL_H

#include <openssl/ssl.h>
#include <pthread.h>
#include <stdatomic.h>

#include "replication/sys/tls.h"

enum { TLS_PSK_SIZE = 32, TLS_PSK_SECRETS_MAX = 2 };

struct tls_loaded {
    SSL_CTX *main;
    SSL_CTX *names[TLS_SERVER_NAMES_MAX]; /* in the order of the settings' names */
};

struct tls_context {
    atomic_uint references; /* its owner's and one of each tls */
    struct tls_settings settings;
    BIO_METHOD *method;
    /* tls_psk.c: a key for each secret. Their purpose is settings.key. */
    uint8_t psks[TLS_PSK_SECRETS_MAX][TLS_PSK_SIZE];
    size_t psk_count;
    pthread_mutex_t lock;     /* guards what follows: a reload may come from another thread than handshakes */
    struct tls_loaded loaded; /* in force */
    uint64_t stamp;           /* of the files that were read, or tried, last */
};

/* tls_context.c */
SSL *tls_context_new_ssl(struct tls_context *c);
/* Returns `stamp` mixed with a value that changes when the file does. */
uint64_t tls_stamp_file(uint64_t stamp, const char *file);

/* tls_files.c: each puts what a PEM file has into the context; errors name `key` and the file. */
int tls_use_certificate(SSL_CTX *ctx, const struct tls_settings *s, const char *key, const char *file, struct err *err);
int tls_use_key(SSL_CTX *ctx, const struct tls_settings *s, const char *key, const char *file, struct err *err);
int tls_use_authorities(SSL_CTX *ctx, const struct tls_settings *s, struct err *err); /* and what they revoked */
int tls_use_revocation(SSL_CTX *ctx, const struct tls_settings *s, struct err *err);
int tls_use_dh(SSL_CTX *ctx, const struct tls_settings *s, struct err *err);
/* Return an expiry time in seconds since 1970, or INT64_MAX if there is none. That of a chain is its earliest. A bundle may
 * keep roots that nobody uses any more, so that of a CA file is its latest, unless an intermediate or its issuer ends
 * earlier and the file has no renewal of it. */
int64_t tls_not_after(const X509 *certificate);
int64_t tls_file_not_after(const char *file, bool is_ca_file);
bool tls_given(const char *text); /* neither NULL nor empty */
/* The first words of OpenSSL's queue of errors, which is empty afterwards. */
const char *tls_reason(void);

/* tls.c */
BIO_METHOD *tls_bio_method(void);

#endif
