/* One HTTP or HTTPS request with its reply, and a pool that runs such transfers. libcurl stays behind this header.
 *
 * Thread: one at a time for a pool and its transfers. Any thread may call http_pool_wake(), and may create a transfer
 * while a pool is open. */
#ifndef WARREN_NODE_FETCH_HTTP_TRANSFER_H
#define WARREN_NODE_FETCH_HTTP_TRANSFER_H

#include <stdatomic.h>

#include "base/buf.h"
#include "replication/sys/tls.h"

struct http_pool;
struct http_transfer;

/* Zero or NULL means "none" unless a comment says otherwise. The transfer copies the strings and the headers, and
 * borrows everything else until it is destroyed. */
struct http_transfer_options {
    const char *url;
    const char *method;   /* NULL: POST if there is a body, and GET otherwise */
    struct slice headers; /* "name:value", each followed by a line feed */
    struct slice body;
    bool has_body;
    struct buf *out; /* The reply's body is appended here. */
    size_t reply_max;

    const char *proxy;              /* Of the environment's variables, only NO_PROXY applies. */
    const char *ca_file;            /* NULL: the CAs of `tls`, or else those of the system */
    const struct tls_settings *tls; /* of a client */
    bool omits_ca_folder;           /* of the system; libcurl then parses the CA file once for a whole pool */
    bool follows_redirects;
    bool uses_only_http1;
    bool uses_only_private_addresses;

    uint32_t connect_timeout_ms; /* 0: libcurl's default */
    uint64_t timeout_ms;
    uint32_t stall_timeout_s; /* for which hardly any bytes may move */
    const atomic_bool *is_cancelled;
    void *owner; /* for http_pool_advance() */
};

struct http_transfer_result {
    long status;         /* 0: there is no complete reply */
    long tunnel_status;  /* of the proxy's reply to CONNECT */
    const char *failure; /* why there is no reply, or NULL; static */
    const char *detail;  /* the same with particulars, or ""; the transfer owns it */
    bool is_too_long;    /* The body has exceeded reply_max. */
    bool is_untrusted;   /* The server's certificate was not accepted. */
    bool has_bad_files;  /* This side's certificate, key or CA file cannot be used. */
};

/* Never fails. A problem with the options becomes the transfer's result. */
struct http_transfer *http_transfer_create(const struct http_transfer_options *options);
/* A transfer is started once. */
void http_transfer_start(struct http_transfer *t, struct http_pool *pool);
/* Advances all transfers of the pool until this one is done. */
struct http_transfer_result http_transfer_wait(struct http_transfer *t);
/* A transfer that is not done yet has the result of a cancelled one. */
struct http_transfer_result http_transfer_result(const struct http_transfer *t);
/* Also cancels the request. */
void http_transfer_destroy(struct http_transfer *t);

/* A pool keeps connections open between transfers. For either limit, 0 selects libcurl's default. */
struct http_pool *http_pool_open(unsigned connections_max, unsigned idle_connections_max);
/* Destroy its transfers first. */
void http_pool_close(struct http_pool *pool);
/* Sends and receives without waiting. Calls `done`, unless it is NULL, with the owner of each transfer that has ended.
 * `done` may destroy that transfer. */
void http_pool_advance(struct http_pool *pool, void (*done)(void *owner));
/* Waits until there is something to do, or for http_pool_wake(), but for at most a second. */
void http_pool_poll(struct http_pool *pool);
void http_pool_wake(struct http_pool *pool);

/* Returns the host that a transfer would connect to, or NULL if the URL is invalid. Free it with mem_free(). */
char *http_url_host(const char *url);

#endif
