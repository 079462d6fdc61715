/* Which cluster secret a handshake uses while the secret is being rotated (docs/internals/formats/link.md).
 *
 * The dialler proves both of its secrets at once, and the listener replies with the one that it has accepted. Any two nodes
 * that have a secret in common therefore connect at the first attempt, whichever of them dials.
 *
 * Pure. Thread: any. All arguments are borrowed. */
#ifndef WARREN_REPLICATION_LINK_SECRETS_H
#define WARREN_REPLICATION_LINK_SECRETS_H

#include "replication/link/hello.h"

/* One side of a handshake, after both hellos. */
struct link_handshake {
    struct slice secret, old_secret; /* The old one is empty outside a rotation. */
    struct slice hello, peer_hello;  /* payloads */
    bool is_dialler;
};

enum link_secret {
    LINK_SECRET_NONE,   /* The peer has proven neither secret. */
    LINK_SECRET_SHARED, /* The peer's first proof is that of this node's current secret. */
    LINK_SECRET_SECOND, /* The peer has this node's current secret as its old one. */
    LINK_SECRET_OLD,    /* The peer has proven only this node's old secret. */
};

/* Appends the payload of this side's PROOF frame. A listener passes the result of link_secrets_check() as `accepted`,
 * which a dialler does not have yet. */
void link_secrets_prove(struct buf *out, const struct link_handshake *h, enum link_secret accepted);

/* Checks the payload of the peer's PROOF frame, which may have any size. */
enum link_secret link_secrets_check(const struct link_handshake *h, struct slice payload);

#endif
