/* Encrypts peer connections and inquiries with keys from the cluster secret (docs/internals/formats/link.md#encryption).
 *
 * Two nodes without certificates encrypt their connection if both versions can, and either node wants to. The dialler's
 * hello says what it can do and wants, and the proofs cover both hellos, so nobody between the nodes can turn encryption
 * off. Plain text remains only for older versions, until link_encryption_exclude_older().
 *
 * Thread: any. One object serves a whole node. Lifetime: link_encryption_create() .. link_encryption_destroy(). Functions
 * that take a `const` object accept NULL, which stands for a node that uses certificates instead. */
#ifndef WARREN_REPLICATION_LINK_ENCRYPTION_H
#define WARREN_REPLICATION_LINK_ENCRYPTION_H

#include "replication/link/hello.h"

struct link_encryption;
struct tls;

#define LINK_SECRET_DIFFERS "cluster.secret_file differs: the peer does not know this node's secret"
#define LINK_ENCRYPTION_MISSING "the peer has replied in plain text, although the connection must be encrypted"

enum link_protection {
    LINK_PLAIN,
    LINK_ENCRYPTED,
    LINK_PEER_TOO_OLD, /* The peer cannot encrypt, and such versions are excluded. */
};

/* Derives the keys. `old_secret` is empty outside a rotation. Borrows both for the call. Cannot fail. */
struct link_encryption *link_encryption_create(struct slice secret, struct slice old_secret, bool is_wanted);
void link_encryption_destroy(struct link_encryption *e); /* accepts NULL */

/* Refuses versions that cannot encrypt from now on. Call it when the cluster is known to have reached
 * LINK_LEVEL_OF_ENCRYPTION. Accepts NULL. */
void link_encryption_exclude_older(struct link_encryption *e);

/* Returns what this node's hellos say in `wants_encryption`. */
bool link_encryption_is_wanted(const struct link_encryption *e);

/* Returns what a connection with the sender of `peer` needs. Both ends get the same result, unless one is too old. */
enum link_protection link_encryption_choose(const struct link_encryption *e, const struct link_hello *peer);

/* Begins TLS for one end of a connection. The caller closes the result. */
struct tls *link_encryption_start(struct link_encryption *e, bool is_dialler);

#endif
