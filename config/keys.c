#include "config/keys.h"

#include <stddef.h>

#define AT(field) offsetof(struct config, field)

/* Rows that several users of TLS have. */
#define TLS_FILES(prefix, field, what)                                                             \
    {prefix "cacertfile",                                                                          \
     KEY_TEXT,                                                                                     \
     AT(field.cacertfile),                                                                         \
     "",                                                                                           \
     0,                                                                                            \
     0,                                                                                            \
     "A PEM file with the CA certificates that are trusted to verify peers."},                     \
        {prefix "certfile",                                                                        \
         KEY_TEXT,                                                                                 \
         AT(field.certfile),                                                                       \
         "",                                                                                       \
         0,                                                                                        \
         0,                                                                                        \
         "A PEM file with the certificate and chain for " what "."},                               \
        {prefix "keyfile",                                                                         \
         KEY_TEXT,                                                                                 \
         AT(field.keyfile),                                                                        \
         "",                                                                                       \
         0,                                                                                        \
         0,                                                                                        \
         "A PEM file with the private key, unless the certificate file contains it."},             \
    {                                                                                              \
        prefix "password", KEY_TEXT, AT(field.password), "", 0, 0,                                 \
            "The password of the private key, if the key is encrypted."                            \
    }
/* What both ends of a connection can ask for. */
#define TLS_RULES(prefix, field, who)                                                                                 \
    {prefix "depth",                                                                                                  \
     KEY_INTEGER,                                                                                                     \
     AT(field.depth),                                                                                                 \
     "10",                                                                                                            \
     0,                                                                                                               \
     100,                                                                                                             \
     "The maximum number of intermediate certificates between " who " certificate and the trusted CA."},              \
        {prefix "versions.",                                                                                          \
         KEY_WORDS,                                                                                                   \
         AT(field.versions),                                                                                          \
         "",                                                                                                          \
         1,                                                                                                           \
         CONFIG_LIST_MAX - 1,                                                                                         \
         "A TLS version to enable. Only `tlsv1.2` and `tlsv1.3` take effect, and both are the default.",              \
         .choices = "tlsv1.2|tlsv1.3|tlsv1.1|tlsv1|sslv3",                                                            \
         .example = "tlsv1.3"},                                                                                       \
        {prefix "ciphers.",                                                                                           \
         KEY_WORDS,                                                                                                   \
         AT(field.ciphers),                                                                                           \
         "",                                                                                                          \
         1,                                                                                                           \
         CONFIG_LIST_MAX - 1,                                                                                         \
         "A cipher suite to enable instead of the default ones, by its OpenSSL name. A TLS version without a "        \
         "listed suite is disabled.",                                                                                 \
         .example = "TLS_AES_256_GCM_SHA384"},                                                                        \
        {prefix "crl_check",                                                                                          \
         KEY_TEXT,                                                                                                    \
         AT(field.crl_check),                                                                                         \
         "false",                                                                                                     \
         0,                                                                                                           \
         0,                                                                                                           \
         "`true` refuses revoked certificates in the whole chain, and `peer` only the peer's own. "                   \
         "best_effort tolerates a missing revocation list.",                                                          \
         .choices = "false|true|peer|best_effort"},                                                                   \
    {                                                                                                                 \
        prefix "crlfile", KEY_TEXT, AT(field.crlfile), "", 0, 0,                                                      \
            "A PEM file with certificate revocation lists (CRLs). The lists can also be in the `cacertfile`.",        \
            .example = "/etc/warren/crl.pem"                                                                          \
    }
/* What only servers can ask for. */
#define TLS_SERVER_RULES(prefix, field)                                                                          \
    {prefix "fail_if_no_peer_cert",                                                                              \
     KEY_BOOLEAN,                                                                                                \
     AT(field.fail_if_no_peer_cert),                                                                             \
     "false",                                                                                                    \
     0,                                                                                                          \
     0,                                                                                                          \
     "With verify_peer, also refuse clients that present no certificate."},                                      \
        {prefix "honor_cipher_order",                                                                            \
         KEY_BOOLEAN,                                                                                            \
         AT(field.honor_cipher_order),                                                                           \
         "false",                                                                                                \
         0,                                                                                                      \
         0,                                                                                                      \
         "Prefer the server's order of cipher suites to the client's."},                                             \
        {prefix "honor_ecc_order",                                                                               \
         KEY_BOOLEAN,                                                                                            \
         AT(field.honor_ecc_order),                                                                              \
         "false",                                                                                                \
         0,                                                                                                      \
         0,                                                                                                      \
         "Prefer the server's order of cipher suites to the client's."},                                         \
        {prefix "client_renegotiation",                                                                          \
         KEY_BOOLEAN,                                                                                            \
         AT(field.client_renegotiation),                                                                         \
         "false",                                                                                                \
         0,                                                                                                      \
         0,                                                                                                      \
         "Must be `false`. Warren always refuses TLS renegotiation."},                                           \
    {                                                                                                            \
        prefix "dhfile", KEY_TEXT, AT(field.dhfile), "", 0, 0,                                                   \
            "A PEM file with Diffie-Hellman parameters. Default: OpenSSL's built-in parameters.",                \
            .example = "/etc/warren/dh.pem"                                                                      \
    }

/* The order is that of the reference page. */
const struct key keys[] = {
/* clang-format off */
#include "config/keys_node.inc"
#include "config/keys_amqp.inc"
#include "config/keys_stomp.inc"
#include "config/keys_mqtt.inc"
#include "config/keys_kafka.inc"
#include "config/keys_amqp10.inc"
#include "config/keys_access.inc"
#include "config/keys_cluster.inc"
#include "config/keys_storage.inc"
#include "config/keys_management.inc"
#include "config/keys_logging.inc"
    /* clang-format on */
};
const size_t key_count = sizeof keys / sizeof keys[0];
