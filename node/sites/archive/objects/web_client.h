/* Sends HTTP requests to an object store or to a service that issues credentials. It follows no redirect.
 *
 * Thread: any that may block, but one at a time. */
#ifndef WARREN_NODE_OBJECTS_WEB_CLIENT_H
#define WARREN_NODE_OBJECTS_WEB_CLIENT_H

#include "node/system/fetch/http_transfer.h"

/* The caller sets the first members, which must outlive the client, and zeroes the others. */
struct web_client {
    const atomic_bool *is_cancelled; /* optional */
    const char *ca_file;             /* NULL: the system's CAs */
    unsigned connect_timeout_s;
    unsigned timeout_s; /* 0: none, as long as bytes move */
    size_t reply_max;
    bool is_direct;        /* It ignores HTTPS_PROXY and HTTP_PROXY. */

    bool has_answered;    /* The server has replied at least once. */
    bool needs_ca_folder; /* The system's CA file alone has not been enough for a transfer. */
    struct http_pool *pool, *parallel; /* for web_client_send(), and for the transfers */
};

struct web_request {
    const char *method, *url;
    struct slice headers; /* "name:value", each followed by a line feed */
    struct slice body;
};

struct web_reply {
    long status;         /* 0: there is no complete reply */
    struct slice body;   /* within the caller's buffer */
    const char *failure; /* why there is none; static */
    const char *route;   /* " through the proxy" or ""; static */
    bool is_untrusted;   /* The server's certificate was not accepted. */
    bool is_forbidden;   /* The proxy has refused the request on purpose. */
    bool is_too_long;    /* The reply of a transfer has exceeded its limit. */
};

/* Appends the body of the reply to `out`. If the server has never answered, and the proxy cannot reach it, the client
 * tries a direct connection, and keeps to that if it works. After the proxy's refusal, it tries only private addresses. */
struct web_reply web_client_send(struct web_client *client, struct web_request request, struct buf *out);
/* Close all transfers first. */
void web_client_close(struct web_client *client);

/* A request that runs beside others. It must not move until it is closed. */
struct web_transfer {
    struct http_transfer *http;
    struct buf body;
    size_t reply_max;
};

/* Starts a request without a body. The server must have answered web_client_send(), which chooses the route. */
void web_transfer_start(struct web_client *client, struct web_transfer *transfer, struct web_request request,
                        size_t reply_max);
/* Sends and receives for all transfers, without waiting. */
void web_client_advance(struct web_client *client);
/* Advances all transfers until this one is done. The reply has no failure or route, and the transfer owns its body. */
struct web_reply web_transfer_wait(struct web_client *client, struct web_transfer *transfer);
/* Also cancels the request. */
void web_transfer_close(struct web_transfer *transfer);

/* Returns the value of an environment variable, or NULL if it is unset or empty. */
const char *web_variable(const char *name);
/* Returns the contents of `text` as a C string, which is valid until the buffer changes. */
const char *web_text(struct buf *text);

#endif
