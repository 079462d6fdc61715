/* What the files of the site link share. Everything without a remark belongs to the link's thread. */
#ifndef WARREN_NODE_SITE_LINK_SITE_LINK_INTERNAL_H
#define WARREN_NODE_SITE_LINK_SITE_LINK_INTERNAL_H

#include "base/list.h"
#include "node/sites/site_link/connection.h"
#include "node/sites/site_link/peers.h"
#include "node/sites/site_link/site_link.h"

enum {
    SITE_NOTE_WARN = 1,
    SITE_NOTE_INFO = 2,
    SITE_NOTE_INTERVAL_MS = 60000, /* between two log lines about the same kind of failure */
};

struct site_pairing {
    bool is_paired;
    uint8_t secret[SITE_SECRET_SIZE];
    char peers[SITE_PEERS_MAX + 1];
};

struct site_dialler {
    struct tls_context *tls; /* NULL: it is stopped */
    struct site_peers peers;
    unsigned at;       /* the peer of the present or next attempt */
    unsigned failures; /* since the last answer */
    struct site_connection *connection;
    struct loop_timer *timer;
    bool is_announced; /* The log says that the connection is open. */
    enum site_failure reported; /* the failure in the status */
    unsigned reported_at;       /* and its peer */
    uint64_t noted_ms[SITE_WRONG_SECRET + 1];
};

struct site_acceptor {
    struct tls_context *tls; /* NULL: it is stopped */
    struct listener *listener;
    struct loop_timer *timer;
    struct list connections; /* oldest first */
    uint32_t accepted;
    uint64_t listen_noted_ms, refusal_noted_ms;
    uint64_t refusals; /* since the last log line */
};

struct site_link {
    struct site_link_params params;
    struct loop_thread *thread;
    struct uv_loop_s *loop;
    struct site_mailbox outbox, inbox;

    pthread_mutex_t lock;
    struct site_pairing wanted;     /* written by the owner, under the lock */
    bool wanted_is_new;             /* guarded by the lock */
    struct site_link_status status; /* guarded by the lock */

    struct site_pairing pairing;
    struct site_dialler dialler;
    struct site_acceptor acceptor;
};

/* site_link.c */
void site_link_deliver(struct site_link *l, uint32_t connection, struct blob *message); /* Takes over the reference. */
void site_link_note(struct site_link *l, int level, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Returns true, and sets `*noted_ms`, if that is 0 or SITE_NOTE_INTERVAL_MS ago. */
bool site_link_may_note(struct site_link *l, uint64_t *noted_ms);

/* dialler.c and acceptor.c. They start with `l->pairing`. Stopping one that is stopped does nothing. */
void site_dialler_start(struct site_link *l);
void site_dialler_stop(struct site_link *l);
void site_acceptor_start(struct site_link *l);
void site_acceptor_stop(struct site_link *l);
struct site_connection *site_acceptor_find(struct site_link *l, uint32_t number); /* NULL: it has ended */

#endif
