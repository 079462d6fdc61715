/* A client that speaks MQTT, directly or over a WebSocket. node/queue/client/session.h says how to use the session. */
#ifndef WARREN_NODE_MQTT_SESSION_SESSION_H
#define WARREN_NODE_MQTT_SESSION_SESSION_H

#include <stdatomic.h>

#include "node/formats/mqtt/details.h"
#include "node/protocols/websocket/websocket.h"
#include "node/queue/client/session.h"

/* The WebSocket subprotocols of MQTT, for struct websocket_settings. */
extern const char *const mqtt_subprotocols[];

/* The settings of one kind of listener. docs/reference/configuration.md explains the keys `mqtt.*` behind them. */
struct mqtt_settings {
    const char *vhost, *exchange;
    const char *anonymous_user, *anonymous_password; /* NULL: a client without credentials is refused. */
    bool ssl_cert_login;
    bool ignores_colons; /* A user name is never read as VHOST:USER. */
    bool disconnect_on_unauthorized;
    bool annotates_client_id; /* Published messages get the header x-opt-mqtt-client-id. */
    unsigned key_style;       /* MQTT_KEYS_ flags of node/formats/mqtt/topic.h */
    uint32_t login_timeout_ms;
    uint32_t connect_size_max, packet_size_max; /* Of a packet before and after the login, in bytes. */
    uint32_t session_expiry_max_s;              /* UINT32_MAX: a session may last forever. */
    uint16_t keepalive_max_s;                   /* 0: the client decides. */
    uint16_t prefetch;                          /* At least 1. */
    uint16_t topic_alias_max;
    uint32_t session_max; /* Of a vhost, in the whole cluster; at least 1. */
    struct mqtt_retained_limits retained;
    uint32_t connection_max;                    /* 0: no limit. */
    atomic_uint *connections;                   /* Shared by all shards. Used only if there is a limit. */
    const struct websocket_settings *websocket; /* NULL: MQTT over TCP. */
};

/* The settings and `backend` must outlive the session. `peer` is "HOST:PORT -> HOST:PORT", and is copied.
 *
 * If session_set_tls() passes a `client_id` that is not empty, CONNECT must have that client ID. */
struct session *mqtt_session_create(const struct session_settings *settings, const struct mqtt_settings *mqtt,
                                    const struct backend *backend, const char *peer, bool peer_is_loopback,
                                    uint64_t now_ms);

#endif
