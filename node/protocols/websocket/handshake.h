/* The HTTP request that opens a WebSocket (RFC 6455, section 4.2). Pure; any thread. */
#ifndef WARREN_NODE_WEBSOCKET_HANDSHAKE_H
#define WARREN_NODE_WEBSOCKET_HANDSHAKE_H

#include "node/protocols/websocket/websocket.h"

/* Returns 0 if the request is incomplete. Otherwise appends the response to `output` and returns the number of bytes
 * used. *refusal is then NULL, or the constant reason for an error response. `credentials` receives "USER:PASSWORD" if
 * the request has Basic credentials. */
size_t websocket_handshake(const struct websocket_settings *settings, struct slice input, struct buf *output,
                           struct buf *credentials, const char **refusal);

#endif
