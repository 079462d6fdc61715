/* Inquiries: one request and one reply between nodes that know the cluster secret, of which one may have no node ID yet
 * (docs/internals/formats/link.md). They use the port, the handshake and the TLS of peer connections.
 *
 * Thread: the loop's. Lifetime: inquiries_open() .. inquiries_close(). Callbacks borrow their arguments. */
#ifndef WARREN_REPLICATION_LINK_INQUIRY_H
#define WARREN_REPLICATION_LINK_INQUIRY_H

#include "base/err.h"
#include "replication/link/hello.h"

struct inquiries;
struct link_encryption;
struct tls_context;
struct uv_loop_s;

enum {
    INQUIRY_TIMEOUT_MS = 3000,
    INQUIRY_PAYLOAD_MAX = 64 << 10,
    INQUIRIES_ACCEPTED_MAX = 64, /* at a time; a further connection is closed */
};

struct inquiries_params {
    struct uv_loop_s *loop;
    struct slice secret, old_secret;                /* borrowed, as are the contexts */
    struct tls_context *tls_listener, *tls_dialler; /* both or none */
    struct link_encryption *encryption;             /* NULL with certificates */
    const char *address;                            /* at which this node can be reached; its host may be a wildcard */
    void *self;
    /* Appends the reply to a request. `address` is that of the asking node, with a wildcard resolved. */
    void (*asked)(void *self, struct slice request, const char *address, struct buf *reply);
    /* A member of a cluster, which listens at `address`, has dialled this node as its peer. May be NULL. */
    void (*dialled)(void *self, const char *address);
    /* A peer was turned away. May be NULL. */
    void (*refused)(void *self, const char *why);
};

struct inquiries *inquiries_open(const struct inquiries_params *params);
/* Ends all connections. Unfinished inquiries get their `done` call. */
void inquiries_close(struct inquiries *set);

/* Takes over a connection from link_listen() whose hello has node ID 0. A node without an ID also passes peer
 * connections, for `dialled`. */
void inquiry_accept(struct inquiries *set, int fd, struct slice hello);

/* Sends `request` to `address`, and calls `done` once, later. Without a reply, `failure` says why: ERR_NOT_FOUND if the
 * node cannot be reached, ERR_REFUSED if its secret or TLS differs, and ERR_VERSION if it is too old for inquiries. */
void inquiry_send(struct inquiries *set, const char *address, struct slice request,
                  void (*done)(void *arg, const struct err *failure, struct slice reply), void *arg);

#endif
