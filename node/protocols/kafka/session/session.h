/* A client that speaks Kafka's protocol. node/queue/client/session.h says how to use the session. */
#ifndef WARREN_NODE_KAFKA_SESSION_SESSION_H
#define WARREN_NODE_KAFKA_SESSION_SESSION_H

#include <stdatomic.h>

#include "node/protocols/common/advertised.h"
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
    uint32_t consumer_session_timeout_ms; /* of members with the consumer protocol */
    uint32_t offsets_retention_minutes; /* 0: for ever */
    uint32_t connection_max;  /* 0: no limit. */
    atomic_uint *connections; /* Shared by all shards. Used only if there is a limit. */
};

/* The settings and `backend` must outlive the session. `peer` is "HOST:PORT -> HOST:PORT", and is copied. */
struct session *kafka_session_create(const struct session_settings *settings, const struct kafka_settings *kafka,
                                     const struct backend *backend, const char *peer, bool peer_is_loopback,
                                     uint64_t now_ms);

/* How a client has reached the node, which decides what it is told about the brokers. */
struct kafka_arrival {
    const struct advertised_listener *listener; /* It must outlive the session. NULL: nothing is configured. */
    bool is_proxied;                            /* The proxy's address is the second one in `peer`. */
    /* With TLS, returns true if this node's certificate is valid for `host`. It is not called after the session's end. */
    bool (*certificate_covers)(const void *tls, const char *host);
    const void *tls;
};

/* Call it before the first input. Copies `arrival`. */
void kafka_session_set_arrival(struct session *session, const struct kafka_arrival *arrival);

/* Prepares a planned close. If the connection ends during a transaction, kafkajs repeats only the requests of a send().
 * A session that may be such a producer's returns true, and should be served a while longer. If the client knows one broker,
 * the session ends itself at the next send(). With several, kafkajs can skip a partition when it repeats a send(), so it is
 * made to turn to the other brokers instead. Returns false for any other session, which may be of any protocol. */
bool kafka_session_prepare_close(struct session *session);

#endif
