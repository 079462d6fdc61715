/* A shard: one thread, one libuv loop, and everything born on it: connections, sessions, groups, log, links. No lock
 * guards any of that. The heartbeat is turn.c: read it first.
 *
 * Thread:   the functions of a running shard are its own thread's, except those ending in `_any`.
 * Lifetime: shard_open() (blocking: recovers log and groups) .. shard_start() .. shard_stop_any(), shard_join() ..
 * shard_close(). */
#ifndef WARREN_NODE_SHARD_SHARD_H
#define WARREN_NODE_SHARD_SHARD_H

#include "base/err.h"
#include "node/access/auth/certificate.h"
#include "node/cluster/broker/broker.h"
#include "node/protocols/amqp10/session/connection.h"
#include "node/protocols/kafka/session/session.h"
#include "node/protocols/mqtt/session/session.h"
#include "node/protocols/stomp/session.h"
#include "node/protocols/stream/session.h"
#include "node/queue/client/session.h"
#include "node/runtime/engine/scrub.h"
#include "node/system/logger/logger.h"
#include "replication/cluster/placement.h"
#include "replication/sys/fs_counted.h"

struct shard;
struct node;
struct net_entrance;
struct tls_context;
struct tokens;

enum {
    SHARD_STOP_TRANSFER_MS = 3000, /* how long a planned stop tries to hand leaderships over */
    SHARD_STOP_CLIENTS_MS = 1000,  /* how long it waits for clients to read their close */
};

/* What clients speak at an entrance. */
enum shard_speaks {
    SHARD_SPEAKS_AMQP,
    SHARD_SPEAKS_STREAM,
    SHARD_SPEAKS_STOMP,
    SHARD_SPEAKS_WEB_STOMP,
    SHARD_SPEAKS_WEB_AMQP,
    SHARD_SPEAKS_MQTT,
    SHARD_SPEAKS_WEB_MQTT,
    SHARD_SPEAKS_KAFKA,
    SHARD_SPEAKS_AMQP10, /* No entrance has it. It is that of a client on an AMQP port, once its first bytes show it. */
    SHARD_PROTOCOLS
};

static inline bool shard_speaks_amqp10(enum shard_speaks speaks)
{
    return speaks == SHARD_SPEAKS_AMQP10 || speaks == SHARD_SPEAKS_WEB_AMQP;
}

static inline bool shard_speaks_stomp(enum shard_speaks speaks)
{
    return speaks == SHARD_SPEAKS_STOMP || speaks == SHARD_SPEAKS_WEB_STOMP;
}

static inline bool shard_speaks_mqtt(enum shard_speaks speaks)
{
    return speaks == SHARD_SPEAKS_MQTT || speaks == SHARD_SPEAKS_WEB_MQTT;
}

/* The protocols by which clients' statistics are told apart. The first includes the stream protocol. */
enum shard_counted_as {
    SHARD_COUNTED_AMQP091,
    SHARD_COUNTED_STOMP,
    SHARD_COUNTED_AMQP10,
    SHARD_COUNTED_MQTT310,
    SHARD_COUNTED_MQTT311,
    SHARD_COUNTED_MQTT50,
    SHARD_COUNTED_KAFKA,
    SHARD_COUNTED_PROTOCOLS
};

/* What all shards of a node share; constant while they run. */
struct identity_provider;
struct outside;
struct audit_actor;
struct audit_trail;

/* How the process starts. All but the first are for the restarts of node/runtime/start/restart.h, and begin with suspended listeners. */
enum node_start_mode {
    NODE_START_NORMAL,
    NODE_START_JOINED,  /* after join_cluster */
    NODE_START_BLANK,   /* after reset, as a stand-in without data */
    NODE_START_REMOVED, /* as a stand-in for a removed node whose data is still there */
};

static inline bool node_start_is_blank(enum node_start_mode mode)
{
    return mode == NODE_START_BLANK || mode == NODE_START_REMOVED;
}

struct node_settings {
    uint8_t node;                     /* from the configuration, until identity_check() has read it */
    uint8_t configured_node;          /* 0: the configuration names no ID */
    uint8_t listed_as;                /* this node's number in `peers`, or the ID that it asked for; may be 0 */
    uint32_t generation;              /* of the ID; 0 unless the cluster has assigned it */
    const struct group_floor *floors; /* as in membership_params; only while the shards open */
    struct tokens *tokens;            /* replication/link/tokens.h; while the node is open */
    enum node_start_mode start_mode;
    const char *name;
    const char *data_dir;
    uint16_t shard_count;       /* wanted; once the node is open those that it has */
    uint8_t side;               /* enum layout_side */
    bool shards_may_differ;     /* no node of the cluster has a program that wants the same number everywhere */
    bool identity_has_checksum; /* and so every shard was given its file `reached` (identity.h) */
    struct placement placement;
    struct session_settings session;
    struct stream_settings stream;
    struct stomp_settings stomp, web_stomp;
    struct amqp10_settings amqp10, web_amqp;
    struct mqtt_settings mqtt, web_mqtt;
    struct kafka_settings kafka;
    const struct certificate_login *mqtt_client_id; /* The name that a client ID has to equal; NULL: none. */
    bool skips_markers; /* identity_check() adds no marker files, because the node is not being started. */
    bool witness, forbids_degraded;                 /* as in engine_params */
    uint8_t target_cluster_size;                    /* cluster_formation.target_cluster_size_hint, or 0 */
    const char *zone;                               /* machines that share a fate; empty: unknown */
    const char *tags;                               /* node_tags.*: NAME=VALUE, a line each */
    const char *placement_tag;                      /* replicas are spread by this one; empty: by zone */
    const char *preferred_leaders;                  /* cluster.preferred_leaders */
    int64_t agent_takes_back_until_s; /* of the monotonic clock; 0: it has nothing to take back (agent.c) */
    uint8_t data_id[16];
    const char *join[2];         /* addresses of members to ask; NULL: none */
    const char *cluster_listen;  /* NULL: alone */
    const char *cluster_address; /* as told to peers; NULL: alone */
    const char *peers[64];       /* address by node id; NULL: none */
    const uint8_t *secret;
    size_t secret_size;
    struct slice old_secret; /* also accepted, during a rotation; may be empty */
    uint32_t election_timeout_ms, heartbeat_ms, node_timeout_ms;
    struct slice cluster_wide;              /* this node's values of the keys in router/cluster_settings.h */
    uint64_t disconnected_timeout_ms;       /* 0: consumers of a silent node go with it */
    uint64_t disk_free_limit, memory_limit; /* bytes, at the start (node_limit_any()); 0: no alarm */
    bool disk_free_limit_is_default;        /* The configuration sets no limit, so the node may raise it. */
    uint64_t memory_total;                  /* of the machine */
    uint64_t log_file_size, log_bytes_max, log_cache_size, checkpoint_log_bytes, transfer_rate;
    const char *standby_listen;
    bool standby_compression;
    uint64_t standby_wal_bytes;
    struct scrub_params scrub;                                /* only the intervals and the rate */
    bool throttles;                                           /* bulk work makes way for small messages */
    struct net_entrance *entrances;                           /* by listener; node_add_listener() appends */
    const struct net_entrance *plain_entrances;               /* by enum shard_speaks, for node_add_listener() */
    struct tls_context *link_listener_tls, *link_dialler_tls; /* NULL: links have no certificates */
    struct link_encryption *link_encryption;                  /* NULL: they have */
    struct tls_watch *certificates;                           /* optional */
    struct certificate_login certificate_login;
    uint32_t tls_handshake_timeout_ms;
    uint32_t graceful_close_timeout_ms;
    uint64_t vhost_max; /* from so many on, none is made through this node; 0: no limit */
    /* What a new cluster starts with; empty user: none. */
    const char *default_vhost, *user, *password, *default_tags;
    const char *default_permissions[AUTH_PERMISSION_COUNT];
    struct identity_provider *identity_provider; /* of OAuth 2 tokens, owned by `outside`; NULL: none */
    struct outside *outside;                     /* users that an HTTP server knows; NULL: none */
    const struct auth_defaults *vhost_defaults;  /* what each new vhost begins with */
    struct auth_password_rules password_rules;
    const char *const *local_users; /* they may log in from loopback addresses only; ends with NULL */
    struct logger *logger;
    struct audit_trail *audit;    /* NULL: audited events are only logged */
    const char *event_vhost;      /* of the event exchange; NULL: events are not published */
    bool declares_event_exchange; /* at start */
};

int shard_open(struct shard **out, struct node *node, const struct node_settings *settings, uint16_t id, uint32_t epoch,
               struct err *err);
void shard_start(struct shard *s);
void shard_stop_any(struct shard *s); /* hand over, close clients with 320, sync, leave the thread */
void shard_join(struct shard *s);
void shard_close(struct shard *s);

/* Runs `call` on the shard's thread and waits for it. For the HTTP thread and for signals; never from a shard. */
void shard_call_any(struct shard *s, void (*call)(struct shard *s, void *arg), void *arg);

/* Gives a client's socket that the listener accepted, or a peer's connection, to a shard. From any shard's thread of
 * this node. */
void shard_give_client(struct shard *from, uint16_t to, int fd, unsigned listener);
void shard_give_link(struct shard *from, uint16_t to, int fd, struct slice hello);

/* --- on its thread --- */
/* Questions to other nodes, by shard 0's links. The events come on shard 0; slices are borrowed. */
enum { SHARD_ANSWER_CONGESTION = 1 << 20 /* bytes towards a peer beyond which answers wait: replication goes first */ };
struct question_events {
    void *self;
    void (*asked)(void *self, uint8_t node, uint64_t id, struct slice question);
    void (*answered)(void *self, uint8_t node, uint64_t id, bool last, struct slice part);
    void (*gone)(void *self, uint8_t node); /* its link broke: it answers no more */
};
void shard_on_questions(struct shard *s, const struct question_events *events);
bool shard_ask(struct shard *s, uint8_t node, uint64_t id, struct slice question); /* false: not linked */
uint64_t shard_peer_silence_ms(const struct shard *s, uint8_t node);               /* 0: not linked */
enum question_outcome { QUESTION_SENT, QUESTION_LATER, QUESTION_NOBODY };
enum question_outcome shard_answer(struct shard *s, uint8_t node, uint64_t id, bool last, struct slice part);
/* Takes over `fd`, a socket whose peer is the local end of a shovel or federation link. It acts as `owner`
 * (session_trust()), and is neither listed nor counted. `exemptions` has bits of enum publish_exemption. */
void shard_open_link(struct shard *s, int fd, struct slice owner, unsigned exemptions);
uint8_t shard_alarms(const struct shard *s, uint8_t node); /* enum alarm of a node, as last heard */
const char *alarm_reason(const struct shard *s);           /* NULL unless all publishers are blocked */
struct broker *shard_broker(struct shard *s);
struct standby; /* node/sites/standby/standby.h */
struct standby *shard_standby(struct shard *s);
/* Returns the number of messages of all kinds in the shard's replicas. After shard_join(), any thread gets the final
 * number. */
uint64_t shard_held_messages(struct shard *s);
struct repair_status; /* node/runtime/engine/engine.h */
void shard_repair_status(const struct shard *s, uint32_t group, struct repair_status *status);
struct group_testimony; /* node/cluster/control/recreation_check.h */
void shard_testify(const struct shard *s, uint32_t group, struct group_testimony *testimony); /* as engine_testify() */
uint16_t shard_id(const struct shard *s);
struct uv_loop_s *shard_loop(struct shard *s);
uint64_t shard_now_ms(const struct shard *s);
bool shard_stopping(const struct shard *s);
/* Before a planned stop: refuses new clients, and closes the others when their requests have been answered. */
void shard_close_clients(struct shard *s);
/* Returns true until those clients have had their replies, and their acknowledgements have been applied. */
bool shard_awaits_clients(struct shard *s);
bool shard_peer_connected(const struct shard *s, uint8_t node);
/* Returns a bit for each other member that is not connected with this node's current secret. */
uint64_t shard_members_without_secret(const struct shard *s);
/* A member that does not take this node, and its words in `why`; 0: none says so. */
uint8_t shard_refused_by(const struct shard *s, const char **why);
/* The members' ids, rising; before the first start's leader wrote them down: the configuration's. At least one. */
uint32_t shard_members(const struct shard *s, uint8_t nodes[static 64]);
/* Where a group's replicas belong; returns how many. */
uint32_t shard_replicas(struct shard *s, uint32_t group, uint8_t nodes[static GROUP_MEMBERS_MAX]);
bool shard_drains(const struct shard *s); /* this node is draining or leaving: it should lead nothing */
const char *shard_node_name(const struct shard *s, uint8_t node); /* "unknown" while it was never met */
const struct node_settings *shard_settings(const struct shard *s);

struct shard_connection_info {
    uint8_t counted_as; /* enum shard_counted_as */
    struct session_info session;
    const struct session *handle; /* for its channels and consumers */
    const struct broker_connection *broker;
    uint64_t bytes_in, bytes_out, connected_at_ms;
    uint64_t socket_bytes; /* in the kernel's buffers */
};
/* Walks the clients; false at the end. Start with *cursor = 0. */
/* A cursor stays good while clients come and go: a walk may go on in another call. */
bool shard_next_connection(struct shard *s, uint64_t *cursor, struct shard_connection_info *info);
/* Closes it with 320 and this reason ("Closed via management plugin"); `name` as listed. False: there is none. */
/* What connections published that are gone; a walk must end within the call. False at the end. */
bool shard_next_closed_exchange(const struct shard *s, size_t *cursor, struct slice *vhost,
                                struct session_exchange_info *info);
bool shard_close_connection(struct shard *s, struct slice name, struct slice reason);
size_t shard_connection_count(const struct shard *s);
/* For session_settings.work_clock_ms. Any thread. */
uint64_t shard_work_clock_ms(void);

void shard_scrub_start(struct shard *s); /* as engine_scrub_start() */
void shard_scrub_status(const struct shard *s, struct scrub_status *status);
struct shard_repairs {
    uint64_t running, without_good_copy; /* replicas */
    uint64_t completed, failed;          /* since the start */
};
void shard_add_repairs(const struct shard *s, struct shard_repairs *sum);

uint64_t shard_longest_step_any(const struct shard *s); /* ns; of a turn, in the last one or two minutes */
unsigned shard_busy_any(const struct shard *s); /* thousandths of the last seconds that its thread was at work */

/* Why a connection was made to wait. */
enum shard_wait {
    WAIT_UNANSWERED, /* too much that it published has no answer: its queues are slow */
    WAIT_SHARDS,     /* another shard does not keep up with the mail of this one */
    WAIT_READER,     /* it does not read what it gets: deliveries to it pause */
    SHARD_WAITS
};
/* Words that clients and this node have sent. */
struct shard_traffic {
    uint64_t bytes_in, bytes_out, frames_in, frames_out;
    struct session_stats by_protocol[SHARD_COUNTED_PROTOCOLS];
};

struct shard_figures {
    uint64_t connections_opened, connections_closed, logins_failed, logins_succeeded;
    uint64_t refusals[BACKEND_CODES]; /* of the stream protocol, by code */
    struct session_stats clients;     /* what all connections did, the closed ones, too: it never falls */
    struct shard_traffic traffic;     /* the same */
    uint64_t log_bytes, log_syncs;
    uint64_t files[FS_COUNTS];   /* enum fs_count: log and segments */
    struct store_figures stores; /* all together */
    uint64_t waits[SHARD_WAITS]; /* by cause: how often */
};
void shard_figures(const struct shard *s, struct shard_figures *f);
void shard_store_figures(const struct shard *s, uint32_t group, struct store_figures *f); /* zeros: it is not here */
/* Returns the resident memory of the process, or 0 if it is unknown. Any thread. */
uint64_t process_resident_bytes(void);

#endif
