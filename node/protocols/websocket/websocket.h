/* The server's side of a WebSocket (RFC 6455), for any protocol that a session carries over it.
 *
 *     websocket_input() for all received bytes; websocket_wrap() for each message to send; websocket_close()
 *
 * It does no I/O. Received messages become one byte stream, because a protocol's frames need not coincide with them.
 * Thread: the session's. Lifetime: websocket_create() .. websocket_destroy(). */
#ifndef WARREN_NODE_WEBSOCKET_WEBSOCKET_H
#define WARREN_NODE_WEBSOCKET_WEBSOCKET_H

#include "base/buf.h"

enum { WEBSOCKET_REQUEST_MAX = 32 << 10 /* bytes of the HTTP request, which includes the browser's cookies */ };

struct websocket_settings {
    const char *path;
    const char *const *subprotocols; /* The preferred one first; ends with NULL. */
    const char *const *origins;      /* The allowed values of Origin; ends with NULL. An empty list allows all. */
    bool text;                       /* Messages that are valid UTF-8 are sent as text. All others are binary. */
    bool is_strict;                  /* A client must offer one of the subprotocols, and send only binary messages. */
};

struct websocket;

/* `settings` must outlive the WebSocket. */
struct websocket *websocket_create(const struct websocket_settings *settings);

/* Accepts NULL. */
void websocket_destroy(struct websocket *w);

/* Appends the content of messages to `payload`, and the HTTP response and pongs to `output`. Returns the number of
 * bytes used: none while the HTTP request is incomplete, and otherwise all. */
size_t websocket_input(struct websocket *w, struct slice input, struct buf *payload, struct buf *output);

/* Returns NULL while more input may follow. Otherwise returns a constant text that says what the client did wrong, or
 * "" if it closed the WebSocket properly. The caller then processes the remaining payload and closes. */
const char *websocket_ended(const struct websocket *w);

/* Returns false unless the HTTP request had Basic credentials. The results borrow from `w`. */
bool websocket_credentials(const struct websocket *w, struct slice *user, struct slice *password);

/* Turns the bytes of `output` from `start` on into one message. Removes them if the handshake has not succeeded. */
void websocket_wrap(const struct websocket *w, struct buf *output, size_t start);
/* The same for a message that the caller continues with `body`, and then with `ascii_size` bytes of ASCII. */
void websocket_wrap_start(const struct websocket *w, struct buf *output, size_t start, struct slice body,
                          size_t ascii_size);

/* Appends the close frame, if the handshake has succeeded. Nothing may be sent after it. */
void websocket_close(struct websocket *w, struct buf *output);

#endif
