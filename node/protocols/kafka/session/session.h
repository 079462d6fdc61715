/* A client that speaks Kafka's protocol. node/queue/client/session.h says how to use the session. */
#ifndef WARREN_NODE_KAFKA_SESSION_SESSION_H
#define WARREN_NODE_KAFKA_SESSION_SESSION_H

#include <stdatomic.h>

#include "node/queue/client/session.h"

/* docs/reference/configuration.md explains the keys `kafka.*` behind these settings. */
struct kafka_settings {
    const char *vhost;
    const char *anonymous_user, *anonymous_password; /* NULL: a client without credentials is refused. */
    bool ssl_cert_login;
    bool ignores_colons; /* A user name is never read as VHOST:USER. */
    bool creates_topics; /* Metadata may create a missing topic. */
    uint32_t default_partitions;
    int64_t default_retention_ms, default_retention_bytes; /* Of new topics. 0 or less: no limit. */
    uint32_t request_size_max; /* After the login, in bytes. */
    uint32_t initial_rebalance_delay_ms;
    uint32_t connection_max;  /* 0: no limit. */
    atomic_uint *connections; /* Shared by all shards. Used only if there is a limit. */
    struct kafka_advertised {
        const char *host; /* NULL or empty: the address that the client connected to. */
        uint16_t port;    /* 0: the port that it connected to. */
    } plain, tls;
};

/* The settings and `backend` must outlive the session. `peer` is "HOST:PORT -> HOST:PORT", and is copied. */
struct session *kafka_session_create(const struct session_settings *settings, const struct kafka_settings *kafka,
                                     const struct backend *backend, const char *peer, bool peer_is_loopback,
                                     uint64_t now_ms);

/* Before the first input: the client came through a proxy, whose address is the second one in `peer`. */
void kafka_session_set_proxied(struct session *session);

#endif
