/* The HTTP service of a node: what all its requests share.
 *
 * http_open() (node/http/http.c) fills it before a port is open; afterwards the members that are not atomic or guarded
 * only change in http_close(). */
#ifndef WARREN_NODE_HTTP_REQUEST_SERVICE_H
#define WARREN_NODE_HTTP_REQUEST_SERVICE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "config/config.h"
#include "node/access/auth/sources.h"
#include "node/http/request/quota.h"
#include "node/runtime/shard/node.h"

struct MHD_Daemon;
struct config;
struct config_management;
struct tls_context;
struct http_definitions;
struct request;
struct answer;
struct boot;
struct certificates;
struct configured_links;
struct findings;
struct guesses;
struct history;
struct http_budget;
struct https;
struct json_t;
struct lobby;
struct peers;
struct restore_inbox;
struct sampler;
struct telemetry;

enum {
    HTTP_CONNECTIONS_MAX = 256, /* of all ports together; one more takes the place of one that is not being served */
    HTTP_LEAVING_MAX = 64,      /* besides: those who were told to go, and have not noticed yet */
    HTTP_TIMEOUT_S = 30,
    HTTP_UNSENT_BYTES_MAX = 128 << 10, /* in the kernel, for each connection */
    HTTP_HEALTH_CHECKERS = 64,
    HTTP_PLUGIN_PORTS = 8, /* of enum config_plugin_port */
};

/* A port that speaks TLS. */
struct http_tls_port {
    struct tls_context *tls; /* NULL: there is none; outlives this */
    const char *address;     /* host:port, or port alone */
};

/* Texts are borrowed until http_close(). */
struct http_params {
    struct node *node;
    const char *address;                        /* host:port, or port alone; "": no plain port */
    struct http_tls_port tls, metrics_tls;      /* HTTPS: the API; metrics alone */
    const struct http_definitions *definitions; /* NULL: none; outlives this */
    const char *socket;                         /* path of the API's local socket; "": none */
    bool default_socket;                        /* instead: an abstract one (server/local_default.h) */
    const char *metrics_address;                /* of /metrics alone; "": none */
    bool metrics_per_object;                    /* /metrics is /metrics/per-object */
    bool metrics_login;                         /* metrics_address asks for credentials, too */
    const char *metrics_path;                   /* "/metrics", or what it is called on metrics_address */
    const char *product, *version, *cluster_name;
    const struct config_management *management; /* of `config`; outlives this */
    const struct config *config;                /* what config/effective shows; outlives this */
    /* These are the functions of node/runtime/start/join.h and restart.h, which this folder cannot call itself. */
    bool (*join_is_removed)(struct node *node);
    int (*join_check)(const struct node_settings *s, const char *address, struct err *err);
    int (*reset_after_leaving)(const struct node_settings *s, struct err *err);
};

/* How a request finds its answer; the server calls these, and the table of paths is behind them. */
struct http_routes {
    void (*look)(struct request *r, const char *method, const char *path); /* the head is there */
    bool (*knows_caller)(struct request *r); /* who may send more than HTTP_STRANGER_BODY_MAX */
    void (*answer)(struct request *r, const char *method, struct answer *a);
};

/* What the layer above tells of links between clusters. Any thread. */
struct http_links {
    void *self;
    void (*status)(void *self, struct buf *json); /* appends a JSON array: RabbitMQ's shapes of shovels and links */
    /* If it runs here. kind: "shovel", or "federation": then with its upstream, else "". */
    void (*restart)(void *self, const char *kind, const char *vhost, const char *name, const char *upstream);
    /* Is the value of a parameter sound? 0, or `err` has the sentence that RabbitMQ's validation would say. */
    int (*check)(void *self, const char *component, const char *name, struct slice value, struct err *err);
};

struct http {
    struct http_params params;
    const struct http_routes *routes;
    struct peers *peers;
    pthread_mutex_t rehearsal_lock; /* see definitions/rehearsal.h */
    struct boot *boot;   /* NULL: no definitions to load */
    atomic_bool loading; /* it is still at it: clients would miss their queues */
    struct certificates *certificates;
    struct configured_links *configured_links;
    struct findings *findings;
    struct history *history; /* what charts mark */
    struct restore_inbox *restore_inbox;
    struct sampler *sampler;
    struct set_aside_watch *set_aside_watch;
    struct telemetry *telemetry;              /* what scrapes cost */
    _Atomic(const struct http_links *) links; /* NULL: not told yet */
    /* Logins since start: attempts on this port, and what was counted of AMQP's when somebody reset them. */
    atomic_ullong logins_failed, logins_succeeded;
    atomic_ullong amqp_failed_before, amqp_succeeded_before;
    struct MHD_Daemon *local;    /* NULL: no socket of this machine */
    struct https *metrics_https; /* NULL: none with TLS */
    /* Requests ask for these while ports are still being opened. */
    pthread_mutex_t sources_lock;
    struct login_sources sources; /* attempts on this port; guarded by the lock */
    struct guesses *guesses;      /* the same */
    struct lobby *lobby;          /* connections of all ports but the local one */
    struct closer *closer;
    struct http_budget *budget;
    struct quota requests, changes, sign_ons, auth_backends[AUTH_BACKEND_COUNT];
    atomic_ullong fetched_bytes; /* api/get_reply.c: of the replies that have not been sent yet */
    atomic_bool closing;             /* See interruption.h. */
    atomic_uint unanswered_requests; /* From the call of their handlers until their responses are written. */
    atomic_bool refuses_changes;     /* See http_refuse_changes(). */
    atomic_uint unanswered_changes;  /* Requests that may change something, until their responses are written. */
    _Atomic(struct MHD_Daemon *) daemon; /* NULL: no plain port */
    _Atomic(struct https *) https;       /* NULL: no port with TLS */
    char address[CONFIG_TEXT_MAX];
    _Atomic(struct MHD_Daemon *) metrics; /* NULL: no port of metrics alone */
    /* api/this_node.c: load balancers, by a hash of their address, and when each last checked this node. */
    atomic_ullong health_checkers[HTTP_HEALTH_CHECKERS];
    /* api/plugins.c may open `daemon` and `metrics` later, and then sets their addresses first. */
    pthread_mutex_t plugins_lock;
    struct json_t *plugins_unsaved;            /* names that enabled_plugins could not take, or NULL; guarded */
    char *plugin_addresses[HTTP_PLUGIN_PORTS]; /* owned; of the ports that were opened later; guarded */
};

#endif
