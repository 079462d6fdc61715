/* What the files of a socket share.
 *
 *     PROXY --> TLS --> OPEN      each stage only where the entrance has it
 *
 * The bytes behind a proxy's header go to the next stage at once. */
#ifndef WARREN_NODE_NET_SOCKET_INTERNAL_H
#define WARREN_NODE_NET_SOCKET_INTERNAL_H

#include "base/mem.h"
#include "node/system/net/net.h"
#include "node/system/net/socket_buffers.h"
#include "replication/sys/loop.h"
#include "replication/sys/socket.h"

enum net_stage { NET_STAGE_PROXY, NET_STAGE_TLS, NET_STAGE_OPEN };

struct net_socket {
    struct loop_watch *watch;
    struct loop_timer *closer; /* exists from net_socket_close() on, to call `closed` from the loop */
    struct uv_loop_s *loop;
    const struct net_entrance *entrance;
    const struct net_socket_events *events;
    void *self;
    struct tls *tls; /* NULL: plain */
    struct buf kept; /* bytes that arrived and were not used yet */
    struct buf *out; /* what waits for the kernel; NULL: nothing */
    uint64_t bytes_in, bytes_out;
    struct net_buffers buffers;
    int fd;
    int write_error; /* errno of a send() that failed; told from the loop, not from inside net_socket_write() */
    uint8_t stage;   /* enum net_stage */
    bool opened;     /* `opened` was called */
    bool wrote_part; /* a net_socket_write() waits for the kernel: `drained` is owed */
    bool read_enabled;
    bool minds_hangup; /* net_socket_mind_hangup() */
    bool hung_up;      /* `hung_up` was called */
    bool ended;        /* `ended` was called: neither read nor written any more */
    bool closing;
    bool loopback;
    char peer[NET_ADDRESS_MAX], local[NET_ADDRESS_MAX];
    bool is_proxied;
};

/* socket.c */
void net_socket_watch(struct net_socket *s);
void net_socket_offer(struct net_socket *s, const uint8_t *data, size_t size); /* kept bytes and new ones, to `data` */
void net_socket_end(struct net_socket *s, const struct err *err);              /* NULL: in order */
void net_socket_write_rest(struct net_socket *s); /* what waits for the kernel; then `drained`, if it is owed */
/* Returns how many bytes the owner allows for the next read, which may be 0. */
size_t net_socket_read_size(struct net_socket *s, size_t max);
/* One send(); false: the kernel is full, or it failed (write_error). Consumes what was sent. */
bool net_socket_send(struct net_socket *s, struct buf *bytes);
/* Returns true if input can collect in the kernel. */
bool net_socket_is_paused(const struct net_socket *s);

/* socket_buffers.c. These also accept a socket without a budget. */
/* Call it before anything that can enlarge the receive buffer. */
void net_socket_allow_growth(struct net_socket *s);
/* Charges the receive buffer's present size. */
void net_socket_count_growth(struct net_socket *s);
/* Adds what has been read to `bytes_in`, and charges the growth that this has caused. */
void net_socket_count_input(struct net_socket *s, size_t bytes);
/* Call it when the socket may have become paused. */
void net_socket_note_pause(struct net_socket *s);
/* Call it before so many bytes are sent. */
void net_socket_limit_output(struct net_socket *s, size_t bytes);
/* Adds what has been sent to `bytes_out`. */
void net_socket_count_output(struct net_socket *s, size_t bytes);
/* Returns true if closing the descriptor will reset the connection. */
bool net_socket_leave_budget(struct net_socket *s);

/* socket_proxy.c: bytes that come before the client is known. Returns how many are used up; the stage may be another
 * then. */
size_t net_socket_proxy_input(struct net_socket *s, const uint8_t *data, size_t size);
bool net_socket_expects_proxy(const struct net_entrance *e, const struct sockaddr_storage *peer);

/* socket_tls.c */
void net_socket_tls_start(struct net_socket *s);
void net_socket_tls_input(struct net_socket *s, const uint8_t *cipher, size_t size); /* may end the socket */
void net_socket_tls_read(struct net_socket *s);
void net_socket_tls_write(struct net_socket *s);       /* what is encrypted, then s->out */
bool net_socket_tls_waits(const struct net_socket *s); /* ciphertext waits for the kernel */
void net_socket_tls_close(struct net_socket *s);

#endif
