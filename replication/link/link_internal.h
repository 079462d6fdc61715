/* Inside the link room: a peer is another node, a connection one TCP connection to it.
 *
 *                dialled by us                              dialled by the peer
 *     CONNECTING --> HELLO_SENT --> PROOF_SENT              HELLO_SENT (theirs came with link_accept)
 *                                       |                        |
 *                  their PROOF is right +----------> UP <--------+ their PROOF is right, ours is sent
 *     any of them ---------------------------------> GONE   freed by the next tick: its callbacks may be on the stack
 *
 * Two connections that meet: the one dialled by the lower node id stays, unless the other belongs to a later life
 * (epoch) of the peer. Both ends decide so, each for itself. */
#ifndef WARREN_REPLICATION_LINK_LINK_INTERNAL_H
#define WARREN_REPLICATION_LINK_LINK_INTERNAL_H

#include "base/list.h"
#include "base/map.h"
#include "base/mem.h"
#include "replication/link/encryption.h"
#include "replication/link/frame.h"
#include "replication/link/hello.h"
#include "replication/link/link.h"
#include "replication/link/pieces.h"
#include "replication/link/tokens.h"
#include "replication/link/secrets.h"
#include "replication/sys/loop.h"
#include "replication/sys/socket.h"
#include "replication/sys/throttle.h"
#include "replication/sys/tls.h"

enum {
    LINK_TICK_MS = 1000, /* pings, silence, handshakes that take too long */
    LINK_HANDSHAKE_TICKS = 5,
    LINK_SILENCE_TICKS = LINK_SILENCE_MS / LINK_TICK_MS,
    LINK_PENDING_MAX = 64, /* connections whose handshake is not over; one more is closed */
    LINK_PROBE_MS = 200,   /* after a link closed: dial fast, to learn whether the process is dead */
    LINK_PROBE_EVERY_MS = 5,
    LINK_DIAL_MIN_MS = 50, /* pause between two dials */
    LINK_DIAL_MAX_MS = 1000,
    LINK_CROSSING_TICKS = 1,      /* a dial of ours that is older does not make the peer's wait */
    LINK_NOTE_AGAIN_TICKS = 60,   /* the same words about the same peer are noted again after so long */
    LINK_READ_SIZE = 256 << 10,   /* bytes of one read */
    LINK_OWN_BLOB_MIN = 32 << 10, /* a larger frame that is not there at once is read into a blob of its own */
    LINK_REST_MAX = LINK_OWN_BLOB_MIN + LINK_FRAME_HEAD,
    LINK_TLS_READ_SIZE = 256 << 10,  /* bytes of one read of ciphertext */
    LINK_TLS_WRITE_SIZE = 256 << 10, /* plaintext that is encrypted at a time */
    LINK_REFERENCE_MIN = 8 << 10,    /* a larger part is written from its blob, smaller ones are copied together */
    LINK_IOVECS_MAX = 128,           /* of one writev */
    LINK_WHOLE_MAX = 128 << 10,      /* a larger frame travels in pieces */
    LINK_PIECE_PARTS = 64,           /* of a piece */
    LINK_RUN_MAX = 64 << 10,         /* after so many bytes of small frames others may go in between */
    LINK_STAGE_BYTES = 128 << 10,    /* of large frames that are chosen for the next write */
    LINK_FLUSH_BYTES = 1 << 20,      /* written before the loop goes on with something else */
    LINK_BULK_MIN = 6 << 20,         /* of a frame that has a large message: batches of small ones are smaller */
    LINK_BULK_STEP = 128 << 10,      /* of such frames in a millisecond, beside small messages */
    LINK_UNSENT_MAX = 128 << 10,     /* what the kernel takes ahead of the line; urgent frames wait behind it */
    LINK_SMALL_KEEP = 1 << 20,       /* the out buffer is given back when it grew beyond this and is empty */
};

enum { LINK_WARN = 1 }; /* a level of params.note */

enum link_state {
    LINK_CONNECTING,
    LINK_HELLO_SENT,
    LINK_PROOF_SENT,
    LINK_UP,
    LINK_GONE,
    LINK_STATES,
};

/* What waits to be written, in order: runs of the out buffer (blob NULL) and parts of blobs. */
struct link_piece {
    struct blob *blob;
    uint32_t offset;
    bool begins; /* a frame starts with it, and nothing of it is written */
    uint64_t size;
};

struct link_out {
    struct buf small; /* bytes of the runs */
    size_t small_at;  /* the first that is not written */
    struct link_piece *pieces;
    size_t at, count, capacity;
    uint64_t bytes; /* waiting, of both kinds */
    uint64_t put;   /* all that ever came */
};

static inline uint64_t link_out_done(const struct link_out *o)
{
    return o->put - o->bytes;
}

/* Large frames (large.c). */
struct link_large {
    struct map_u64 by_key; /* ways that have something here */
    struct list ways;      /* those with frames, in turn */
    uint64_t bytes;        /* of frames, not chosen yet */
    uint32_t free_slots;
    uint64_t bulk_left;  /* bytes of bulk frames that may be chosen ... */
    uint64_t bulk_ms;    /* ... in this millisecond */
    bool paused;         /* nothing can be chosen before the next */
    struct link_out out; /* what is chosen */
};

/* What a write consists of: a part of each lane, in this order. */
struct link_write {
    int count;
    size_t bytes;
    struct {
        struct link_out *out;
        size_t bytes;
    } of[4];
    unsigned lanes;
};

struct link_conn {
    struct links *links;
    struct link_peer *peer;
    struct list link;       /* links.conns or links.gone */
    struct list dirty_link; /* links.dirty */
    struct loop_watch *watch;
    int fd;
    struct tls *tls; /* NULL: plain, or the dialler's hello is not sent yet */
    enum link_state state;
    bool dialled;                 /* by us */
    bool blocked;                 /* the kernel took less than there was */
    bool overrun;                 /* the peer does not read: cut by the next flush */
    bool written;                 /* since the last tick */
    size_t flushed;               /* by the flush at hand */
    unsigned ticks;               /* since the last byte came (up) or since the start */
    uint32_t epoch, generation;   /* the peer's, of this connection's hello */
    struct buf hello, peer_hello; /* payloads */
    enum link_secret secret;      /* what the peer has proven */
    struct buf peer_offer;        /* the latest; empty if the peer has no tokens */
    uint64_t process;             /* from tokens_judge(); 0 before */
    struct buf rest;              /* a part of a frame */
    struct blob *big;             /* a frame that gets a blob of its own */
    /* Where the rest of the frame at hand goes without a copy: into `big`, or where the piece belongs. */
    uint8_t *into;
    size_t into_left;
    struct {
        uint8_t head[LINK_FRAME_HEAD + LINK_FIRST_HEAD];
        struct link_place place;
        uint32_t size;
    } piece; /* when `big` is NULL */
    struct link_join join;
    struct link_out urgent, out;
    struct link_large large;
};

struct link_peer {
    struct links *links;
    uint8_t node;
    uint8_t found; /* of a seed, whose `node` is 0: the node that answered last */
    uint32_t generation;
    bool added; /* with an address to dial; else it is only a number that somebody has told, until it was up */
    bool ever_up;
    bool dead_told; /* since the last link broke */
    bool removed;   /* refused, for `why_removed` */
    bool expects;   /* `data_id` is the only one that may be */
    uint8_t data_id[LINK_DATA_ID_SIZE];
    char why_removed[LINK_NAME_MAX + 1];
    bool known_name; /* the dialled address is a name: what the peer tells does not replace it */
    uint8_t dialled_address;
    struct link_past past;
    char name[LINK_NAME_MAX + 1];
    char address[2][LINK_NAME_MAX + 1]; /* the one to dial, and another that was told or configured (may be empty) */
    struct link_conn *up, *dialling;
    struct loop_timer *timer; /* the next dial */
    struct loop_lookup *lookup;
    struct sockaddr_storage resolved; /* of address[0], when a dial to it succeeded */
    socklen_t resolved_size;
    uint64_t probe_until_ms;
    uint32_t backoff_ms;
    bool witness;
    uint16_t shards;           /* that it has */
    char noted[ERR_TEXT_SIZE]; /* the last words about it */
    unsigned noted_ticks;
    char *refusal; /* its words, owned; NULL: it took this node, or was not asked */
};

struct links {
    struct link_params params;
    struct link_data_ids known; /* see link_know_data_ids() */
    bool open;                  /* see link_set_open() */
    uint16_t level;             /* see link_demand_level() */
    uint8_t data_id[LINK_DATA_ID_SIZE], life[LINK_LIFE_SIZE];
    char *node_name, *listen_address;
    struct buf secret, old_secret;
    struct link_peer *peers[LINK_NODES_MAX];
    struct link_peer *seeds[LINK_SEEDS_MAX]; /* see link_join() */
    unsigned seed_count;
    bool seeking;
    struct list conns, gone, dirty;
    unsigned pending; /* connections whose handshake is not over */
    struct loop_timer *tick;
    struct loop_timer *resume; /* of connections whose large frames pause */
    bool resuming, closing;
};

/* link.c */
void link_resume_soon(struct links *l); /* connections that pause are flushed in the next millisecond */

/* conn.c: a connection's bytes */
struct iovec;
struct link_conn *link_conn_open(struct links *l, struct link_peer *peer, int fd, bool dialled, enum link_state state);
void link_conn_cut(struct link_conn *c, const char *why); /* closes; the peer is told (peer.c) */
void link_conn_put(struct link_conn *c, uint64_t way, uint8_t type, struct slice head, const struct part *parts,
                   uint32_t count);
void link_conn_flush(struct link_conn *c);           /* may cut */
bool link_conn_may_flush(const struct link_conn *c); /* there is something, and this flush has not written much */
void link_conn_want(struct link_conn *c);            /* what to watch the socket for */
void link_conn_tick(struct link_conn *c);            /* may cut */
void link_conn_move(struct link_conn *c, enum link_state to);
void link_conn_free(struct link_conn *c);
void link_conn_end(struct link_conn *c, int error, const char *why); /* the same; `error`: of the connect */
void link_conn_take(struct link_conn *c, uint8_t *bytes, size_t kept, size_t got); /* of which `kept` are c->rest */
bool link_conn_write(struct link_conn *c, struct iovec *iovecs, int count, size_t bytes, size_t *sent); /* may cut */

/* conn_tls.c */
void link_conn_secure(struct link_conn *c);    /* what follows is TLS */
void link_conn_tls_flush(struct link_conn *c); /* may cut */
void link_conn_tls_read(struct link_conn *c);  /* may cut */

/* out.c: a lane */
void link_out_put(struct link_out *o, uint8_t type, struct slice head, const struct part *parts, uint32_t count);
bool link_out_is_between(const struct link_out *o); /* not in the middle of a frame */
/* Whole frames up to some `limit` bytes, one at least. `whole`: they did fit into `max` iovecs. */
int link_out_iovecs(const struct link_out *o, struct iovec *iovecs, int max, size_t limit, size_t *bytes, bool *whole);
void link_out_written(struct link_out *o, size_t bytes);
void link_out_close(struct link_out *o);

/* large.c: frames that travel in pieces, and what stays in order with them */
void link_large_open(struct link_large *l);
void link_large_close(struct link_large *l);
bool link_large_has(struct link_large *l, uint64_t way);
uint64_t link_large_bytes(struct link_large *l, uint64_t way); /* of one way */
/* `after`: so much of the small lane comes before it. */
void link_large_put(struct link_large *l, uint64_t way, uint64_t after, uint8_t type, struct slice head,
                    const struct part *parts, uint32_t count);
/* Fills the lane up to some `limit` bytes. `small_done`: so much of the small lane is written. */
void link_large_stage(struct link_large *l, uint64_t small_done, size_t limit);

/* lanes.c: what is written next */
void link_lanes_begin(struct link_conn *c);           /* a flush */
bool link_lanes_ready(const struct link_conn *c);     /* something may be written now */
uint64_t link_lanes_bytes(const struct link_conn *c); /* waiting in all */
void link_lanes_choose(struct link_conn *c, struct iovec *iovecs, struct link_write *w);
void link_lanes_written(struct link_write *w, size_t bytes);
void link_lanes_close(struct link_conn *c);

/* handshake.c */
void link_handshake_start(struct link_conn *c);                                     /* we dialled and are connected */
void link_handshake_frame(struct link_conn *c, uint8_t type, struct slice payload); /* may cut */
void link_handshake_lacks_key(struct link_conn *c); /* TLS has found no common secret; cuts */
bool link_handshake_is_too_old(const struct link_conn *c); /* for a connection that is up */

/* peer.c: which connection is the link; dialling */
struct link_peer *link_peer_get(struct links *l, uint8_t node); /* NULL: not a member */
bool link_has_peers(const struct links *l);
void link_peer_note(struct link_peer *p, int level, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Whom a hello comes from; a peer is made of a stranger who may be taken in. NULL: a stranger who may not. */
struct link_peer *link_peer_of_hello(struct links *l, const struct link_hello *h);
/* May this connection become (or, early, try to become) the link? */
bool link_peer_wants(const struct link_peer *p, const struct link_conn *c);
void link_peer_up(struct link_conn *c);
void link_peer_lost(struct link_conn *c, int error); /* a connection ended; `error`: of the connect, else 0 */
void link_peer_dial_later(struct link_peer *p);
/* Forgets all that was known of the previous holder of the node ID, and cuts its connections. */
void link_peer_renew(struct link_peer *p, uint32_t generation);
/* The address that the peer at the other end of `fd` means by `told`. Returns false if it is invalid. */
bool link_told_address(int fd, struct slice told, char text[static LINK_NAME_MAX + 1]);
void link_peer_close(struct link_peer *p);

#endif
