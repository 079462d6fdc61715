#include "node/protocols/websocket/handshake.h"

#include <openssl/evp.h>
#include <openssl/sha.h>

#include "base/split.h"
#include "node/formats/json/base64.h"

enum { KEY_SIZE = 24, ACCEPT_SIZE = 28 }; /* Both in base64. */

/* Finds the next header with this name, and removes the lines up to it. The result's data is NULL if there is none. */
static struct slice next_header(struct slice *lines, const char *name)
{
    while (lines->size) {
        struct slice line = split_next(lines, '\n');
        if (split_is_word(split_next(&line, ':'), name)) return split_trim(line);
    }
    return (struct slice){0};
}

static struct slice header(struct slice lines, const char *name)
{
    return next_header(&lines, name);
}

static bool header_has(struct slice lines, const char *name, const char *word)
{
    while (lines.size)
        if (split_has_word(next_header(&lines, name), word)) return true;
    return false;
}

/* Only browsers send Origin, and only they need the protection. */
static bool origin_is_allowed(const struct websocket_settings *settings, struct slice origin)
{
    for (const char *const *allowed = settings->origins; *allowed; allowed++)
        if (strcmp(*allowed, "*") == 0 || split_is_word(origin, *allowed)) return true;
    return !origin.data || !settings->origins[0];
}

static void read_credentials(struct slice authorization, struct buf *credentials)
{
    if (!split_is_word(split_next(&authorization, ' '), "Basic")) return;
    base64_decode(credentials, split_trim(authorization));
}

static const char *refuse(struct buf *output, const char *status, const char *reason)
{
    buf_printf(output,
               "HTTP/1.1 %s\r\nConnection: close\r\nSec-WebSocket-Version: 13\r\nContent-Type: text/plain\r\n"
               "Content-Length: %zu\r\n\r\n%s\n",
               status, strlen(reason) + 1, reason);
    return reason;
}

static const char *upgrade(const struct websocket_settings *settings, struct slice headers, struct buf *output)
{
    static const char guid[] = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
    uint8_t text[KEY_SIZE + sizeof guid], digest[SHA_DIGEST_LENGTH], accept[ACCEPT_SIZE + 1];
    struct slice key = header(headers, "Sec-WebSocket-Key");
    if (key.size != KEY_SIZE) return refuse(output, "400 Bad Request", "Sec-WebSocket-Key is missing or invalid");
    const char *const *subprotocol = settings->subprotocols;
    while (*subprotocol && !header_has(headers, "Sec-WebSocket-Protocol", *subprotocol)) subprotocol++;
    if (!*subprotocol && settings->is_strict)
        return refuse(output, "400 Bad Request", "Sec-WebSocket-Protocol does not name the protocol of this port");
    memcpy(text, key.data, KEY_SIZE);
    memcpy(text + KEY_SIZE, guid, sizeof guid);
    if (!EVP_Digest(text, sizeof text - 1, digest, NULL, EVP_sha1(), NULL))
        return refuse(output, "500 Internal Server Error", "OpenSSL does not provide SHA-1, which WebSocket requires");
    EVP_EncodeBlock(accept, digest, sizeof digest);
    buf_printf(output, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n");
    if (*subprotocol) buf_printf(output, "Sec-WebSocket-Protocol: %s\r\n", *subprotocol);
    buf_printf(output, "Sec-WebSocket-Accept: %s\r\n\r\n", (const char *)accept);
    return NULL;
}

static const char *respond(const struct websocket_settings *settings, struct slice request, struct buf *output)
{
    struct slice line = split_next(&request, '\n');
    split_next(&line, ' ');
    struct slice target = split_next(&line, ' ');
    if (!slice_is(split_next(&target, '?'), settings->path))
        return refuse(output, "404 Not Found", "there is no WebSocket endpoint at this path");
    if (!header_has(request, "Upgrade", "websocket") || !header_has(request, "Connection", "Upgrade"))
        return refuse(output, "426 Upgrade Required", "the HTTP request does not ask for an upgrade to WebSocket");
    if (!header_has(request, "Sec-WebSocket-Version", "13"))
        return refuse(output, "426 Upgrade Required", "only WebSocket version 13 is supported");
    if (!origin_is_allowed(settings, header(request, "Origin")))
        return refuse(output, "403 Forbidden", "the page's origin is not listed in allow_origins");
    return upgrade(settings, request, output);
}

size_t websocket_handshake(const struct websocket_settings *settings, struct slice input, struct buf *output,
                           struct buf *credentials, const char **refusal)
{
    static const char method[] = "GET ", blank_line[] = "\r\n\r\n";
    if (input.size < strlen(method)) return 0;
    if (memcmp(input.data, method, strlen(method)) != 0) {
        *refusal = refuse(output, "400 Bad Request", "this port expects an HTTP GET request that opens a WebSocket");
        return input.size;
    }
    size_t searched = input.size < WEBSOCKET_REQUEST_MAX ? input.size : WEBSOCKET_REQUEST_MAX;
    const uint8_t *end = memmem(input.data, searched, blank_line, strlen(blank_line));
    if (!end && searched < WEBSOCKET_REQUEST_MAX) return 0;
    if (!end) {
        *refusal = refuse(output, "431 Request Header Fields Too Large", "the HTTP request is too long");
        return input.size;
    }
    struct slice request = slice_of(input.data, (size_t)(end - input.data));
    *refusal = respond(settings, request, output);
    read_credentials(header(request, "Authorization"), credentials);
    return request.size + strlen(blank_line);
}
