/* TLS 1.3 with an external pre-shared key (RFC 8446, RFC 9257) in place of certificates. The handshake succeeds only if
 * both ends have the key. It includes a Diffie-Hellman exchange, so a key that leaks later reveals no recorded traffic.
 * There is no early data and no resumption.
 *
 * Thread: any. Use the context with tls_accept() or tls_connect() and tls_context_close() only; it has no files. */
#ifndef WARREN_REPLICATION_SYS_TLS_PSK_H
#define WARREN_REPLICATION_SYS_TLS_PSK_H

#include "replication/sys/tls.h"

/* Derives the key from `secret` and `purpose`, so that one secret gives each protocol its own key. `purpose` is a
 * constant, and is sent in plain text as the key's identity. `client` selects tls_connect(). Cannot fail. */
struct tls_context *tls_context_open_psk(struct slice secret, const char *purpose, bool client);

/* The same for a secret that is rotated one end at a time: the handshake succeeds if the two ends have any secret in common.
 * `old_secret` is empty outside a rotation. Both ends must use this function. `purpose` is not sent. */
struct tls_context *tls_context_open_rotating_psk(struct slice secret, struct slice old_secret, const char *purpose,
                                                  bool client);

#endif
