/* A client that speaks STOMP, directly or over a WebSocket. node/queue/client/session.h says how to use the session. */
#ifndef WARREN_NODE_STOMP_SESSION_H
#define WARREN_NODE_STOMP_SESSION_H

#include <stdatomic.h>

#include "node/protocols/websocket/websocket.h"
#include "node/queue/client/session.h"

/* The WebSocket subprotocols of STOMP, for struct websocket_settings. */
extern const char *const stomp_subprotocols[];

/* The settings of one kind of listener. docs/reference/configuration.md explains the keys of the same names. */
struct stomp_settings {
    const char *default_user, *default_pass, *default_vhost, *topic_exchange;
    bool nack_requeue, implicit_connect, ssl_cert_login, hide_server_info, use_http_auth, activemq_conventions;
    uint32_t login_timeout_ms;
    uint32_t frame_max;
    uint32_t connection_max;                    /* 0: no limit. */
    atomic_uint *connections;                   /* Shared by all shards. Used only if there is a limit. */
    const struct websocket_settings *websocket; /* NULL: STOMP over TCP. */
};

/* The settings and `backend` must outlive the session. `peer` is "HOST:PORT -> HOST:PORT", and is copied. */
struct session *stomp_session_create(const struct session_settings *settings, const struct stomp_settings *stomp,
                                     const struct backend *backend, const char *peer, bool peer_is_loopback,
                                     uint64_t now_ms);

#endif
