/* The address that a client of Kafka's protocol or the stream protocol is told to connect to.
 *
 * Pure; any thread. Results borrow from the arguments. */
#ifndef WARREN_NODE_PROTOCOL_ADVERTISED_H
#define WARREN_NODE_PROTOCOL_ADVERTISED_H

#include "base/slice.h"

struct principal;

struct advertised_address {
    struct slice host; /* Without brackets; empty: not known. */
    uint16_t port;     /* 0: not known. */
};

/* One listener of this node. Listeners of different nodes belong together if they have the same name. */
struct advertised_listener {
    char name[256];                       /* The last part of its key, such as "1", "default" or "outside". */
    bool is_first;                        /* No listener of its protocol and transport comes before it. */
    struct advertised_address configured; /* What the configuration says, which may be nothing. */
};

/* Returns an IPv6 address without its brackets, and any other host unchanged. */
struct slice advertised_without_brackets(struct slice host);

/* Parses "HOST:PORT", "[HOST]:PORT" or "PORT". */
struct advertised_address advertised_parse(const char *address);

/* Returns the address of this node to which the client has connected, or that of its proxy. */
struct advertised_address advertised_reached(const struct principal *p);

/* Returns the configured address. Where that is incomplete, the host is the name that the client has asked for in its
 * TLS handshake, because it will check the certificate against it. Otherwise it is as in advertised_reached(). */
struct advertised_address advertised_for_client(const struct principal *p, struct advertised_address configured);

#endif
