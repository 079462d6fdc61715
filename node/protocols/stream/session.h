/* A client that speaks the stream protocol, as one of the sessions that the shard and the broker know
 * (node/queue/client/session.h). */
#ifndef WARREN_NODE_STREAM_SESSION_H
#define WARREN_NODE_STREAM_SESSION_H

#include "node/queue/client/session.h"

struct stream_settings {
    uint32_t frame_max; /* bytes; 0: STREAM_FRAME_MAX */
};

/* `peer`: "host:port -> host:port", the client's address and ours. */
struct session *stream_session_create(const struct session_settings *settings, const struct stream_settings *stream,
                                      const struct backend *backend, const char *peer, bool peer_is_loopback,
                                      uint64_t now_ms);

struct advertised_listener;
/* Before the first input: names the client's listener, which must outlive the session. Its address is advertised for
 * every stream, because every node serves all of them. */
void stream_session_set_listener(struct session *session, const struct advertised_listener *listener);

#endif
