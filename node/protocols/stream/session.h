/* A client that speaks the stream protocol, as one of the sessions that the shard and the broker know
 * (node/queue/client/session.h). */
#ifndef WARREN_NODE_STREAM_SESSION_H
#define WARREN_NODE_STREAM_SESSION_H

#include "node/queue/client/session.h"

/* What clients are told to connect to: for every stream this very node, as each node takes publishers and readers of each
 * stream. One address in front of the cluster is as good. */
struct stream_settings {
    const char *advertised_host;     /* NULL: the address that the client came to */
    uint16_t advertised_port;        /* 0: the port that it came to */
    const char *advertised_tls_host; /* the same for clients with TLS */
    uint16_t advertised_tls_port;
    uint32_t frame_max; /* bytes; 0: STREAM_FRAME_MAX */
};

/* `peer`: "host:port -> host:port", the client's address and ours. */
struct session *stream_session_create(const struct session_settings *settings, const struct stream_settings *stream,
                                      const struct backend *backend, const char *peer, bool peer_is_loopback,
                                      uint64_t now_ms);

#endif
