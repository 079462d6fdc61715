/* Simulated TCP within and between sites. A WAN link has a delay and a bandwidth, and can be silent or refuse
 * connections. Buffers are bounded, so a reader that stops holds up its writer.
 *
 * The shipped code reaches this module through its system calls (syscalls.c). There is one network in a process. */
#ifndef WARREN_TESTS_SIM_LINKS_TCP_H
#define WARREN_TESTS_SIM_LINKS_TCP_H

#include "base/buf.h"
#include "base/list.h"
#include "tests/sim/links/scenario.h"

enum { TCP_FIRST_FD = 1 << 20 /* above every real descriptor */ };

struct address {
    uint8_t site;
    uint8_t node; /* 0: the machine of the site's applications */
};

/* One direction between two sites. */
struct path {
    uint32_t delay_ms;
    uint32_t bytes_per_ms; /* shared equally by the connections that have something to send */
    uint64_t silent_until_ms, refuses_until_ms;
    unsigned senders, senders_before; /* in this millisecond and the one before */
};

struct tcp_end {
    struct tcp_connection *connection;
    struct address address;
    int fd;
    int error; /* an errno value */
    bool closed, peer_closed;
    struct buf sending;  /* not acknowledged yet */
    size_t on_the_wire;  /* bytes at the front of `sending` */
    struct buf segments; /* struct segment for those bytes */
    uint64_t credit;     /* bytes that its share of the bandwidth allows */
    uint64_t acked_bytes, heard_ms;
    struct buf received;
};

struct tcp_connection {
    struct list link;
    struct tcp_end ends[2]; /* the first one connects */
    enum { TCP_NEW, TCP_CONNECTING, TCP_OPEN } state;
    uint64_t opens_ms;
    bool is_pair; /* a socket pair */
    bool is_lost; /* nothing passes any more, and neither end is told */
};

struct network {
    uint64_t now_ms;
    size_t buffer_bytes; /* for sending, and as many for receiving */
    struct path paths[SITES_MAX][SITES_MAX];
    struct list connections;
    struct tcp_end **ends; /* by descriptor - TCP_FIRST_FD; descriptors are not used again */
    size_t end_count, end_capacity;
    /* Takes over the server's end and returns true, or returns false to refuse the connection. */
    bool (*accept)(void *self, struct tcp_end *end);
    void *self;
};

void network_open(struct network *n);
void network_close(struct network *n);
void network_tick(struct network *n, uint64_t now_ms);

/* How a fault ends a connection. With BREAK_ONE_END, the other end stays open and hears nothing. */
enum tcp_break { BREAK_BOTH_ENDS, BREAK_ONE_END, BREAK_SILENTLY };
void network_break(struct network *n, unsigned site, unsigned other_site, enum tcp_break how);
/* The node's process has ended. After a power cut, peers are not told. */
void network_node_gone(struct network *n, struct address node, bool silently);
bool network_has_lost_connections(const struct network *n);

struct tcp_end *tcp_open(struct address from);
struct tcp_end *tcp_find(int fd); /* NULL: a real descriptor */
struct tcp_end *tcp_peer(struct tcp_end *end);
void tcp_connect(struct tcp_end *end, struct address to);
struct tcp_end *tcp_pair(struct tcp_end *end);           /* connects it within its machine; returns the other end */
size_t tcp_send(struct tcp_end *end, struct slice data); /* returns how many bytes fitted */
unsigned tcp_events(const struct tcp_end *end);          /* LOOP_READ and so on, as poll() would report them */
uint64_t tcp_silence_ms(const struct tcp_end *end);
uint32_t tcp_round_trip_ms(const struct tcp_end *end);
void tcp_close(struct tcp_end *end);

#endif
