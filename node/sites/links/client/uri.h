/* Where and how to reach a broker, as people write it: RabbitMQ's AMQP URIs and their query parameters.
 *
 *     amqp[s]://user:password@host:port/vhost?heartbeat=10&connection_timeout=5000&verify=verify_peer...
 *
 * Without a host (`amqp:///vhost`, `amqp://`) it is the broker of this very cluster: `local`, reached without a socket.
 * Pure; any thread. Strings are copied; a struct client_uri is closed after a successful parse. */
#ifndef WARREN_NODE_LINKS_CLIENT_URI_H
#define WARREN_NODE_LINKS_CLIENT_URI_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

enum { CLIENT_URI_SIZE_MAX = 4096, CLIENT_URI_UNSET = -1 };
enum client_mechanism {
    CLIENT_PLAIN = 1,
    CLIENT_AMQPLAIN = 2,
    CLIENT_EXTERNAL = 4,
    CLIENT_PLAIN_ALWAYS = 8, /* also when it is not offered: a node takes it from its own process */
    CLIENT_ANONYMOUS = 16,   /* AMQP 1.0 only */
};

struct client_uri {
    bool tls;
    bool local;
    /* An `@` follows the host. That is valid, but it is also how a password with an unescaped `/`, `?` or `#` looks.
     * Then `host`, `port` and `vhost` are pieces of the password, and must not be shown. */
    bool ambiguous;
    uint16_t port;
    char *address;       /* as it was written, without user, password and query; NULL: it was not parsed */
    char *host;          /* without brackets; "" when local */
    char *user;          /* NULL: none was given; guest on a socket, nobody in particular when local */
    char *password;      /* NULL: as user */
    char *vhost;         /* "/" when the URI has no path */
    bool vhost_given;    /* it has one */
    unsigned mechanisms; /* of enum client_mechanism */
    int heartbeat_s;     /* CLIENT_URI_UNSET: as the server likes; 0: none */
    int timeout_ms;      /* connection_timeout */
    int channel_max;     /* 0: as the server likes */
    char *cacertfile;    /* NULL: none; the next too */
    char *certfile, *keyfile, *key_password;
    char *server_name; /* server_name_indication; "disable" sends none; NULL: the host */
    bool verify;       /* the server's certificate must be good: the default on amqps */
    int depth;
    /* The query parameters of AMQP 1.0, as they were written; NULL: absent. */
    char *sasl, *hostname, *container_id, *idle_time_out, *max_frame_size;
    int frame_max; /* from max_frame_size; 0: none was given */
};

/* ERR_INVALID, and why in `err`. Unknown query parameters are passed over, as RabbitMQ does. */
int client_uri_parse(struct slice text, struct client_uri *uri, struct err *err);
/* Applies the query parameters of AMQP 1.0 to `vhost`, `mechanisms`, `heartbeat_s` and `frame_max`. An AMQP 0-9-1 link
 * ignores them. Returns 0, or ERR_INVALID and the reason. */
int client_uri_adapt_to_amqp10(struct client_uri *uri, struct err *err);
/* Makes the URI of a vhost of this cluster. */
void client_uri_init_local(struct client_uri *uri, const char *vhost);
/* Sets the vhost of a URI that has no path. Copies `vhost`. */
void client_uri_default_vhost(struct client_uri *uri, struct slice vhost);
/* Compares host, port and vhost. Different addresses can still lead to the same broker. */
bool client_uri_has_same_address(const struct client_uri *a, const struct client_uri *b);
void client_uri_close(struct client_uri *uri);

/* The URI without user, password and query: in a normal form, for message headers. */
void client_uri_public(struct buf *b, const struct client_uri *uri);
/* The same as the user wrote it, for listings. */
void client_uri_written(struct buf *b, const struct client_uri *uri);

#endif
