/* A connection for a short exchange of small messages, with or without TLS. It buffers both directions, and ends at a
 * deadline.
 *
 * Thread:   the loop's.
 * Lifetime: short_conn_accept() or short_conn_dial() .. `ended`. `ended` is called exactly once, and never from inside
 *           these two functions. The connection must not be used afterwards. */
#ifndef WARREN_REPLICATION_SYS_SHORT_CONN_H
#define WARREN_REPLICATION_SYS_SHORT_CONN_H

#include "base/buf.h"

struct short_conn;
struct tls;
struct uv_loop_s;

struct short_conn_params {
    struct uv_loop_s *loop;
    uint32_t timeout_ms; /* for the whole life of the connection */
    size_t input_max;    /* The connection ends if more than this waits in `input`. */
    void *self;
    /* More plaintext has arrived. The callee consumes what it has used. */
    void (*received)(void *self, struct buf *input);
    /* `why` is NULL after short_conn_finish(). `raw` has the bytes of a peer that answered TLS with something else. */
    void (*ended)(void *self, const char *why, struct slice raw);
};

/* Takes over `fd`, which must be non-blocking. */
struct short_conn *short_conn_accept(const struct short_conn_params *params, int fd);
/* Looks the host up and connects. What is sent meanwhile is buffered. */
struct short_conn *short_conn_dial(const struct short_conn_params *params, const char *address);
/* All bytes after those sent so far use `tls`, which the connection takes over. */
void short_conn_secure(struct short_conn *c, struct tls *tls);
void short_conn_send(struct short_conn *c, struct slice bytes);
/* Ends the connection once everything has been sent. Nothing more is received. */
void short_conn_finish(struct short_conn *c);
/* Ends the connection now. Must not be called from `received`. */
void short_conn_abort(struct short_conn *c);
int short_conn_fd(const struct short_conn *c);

#endif
