/* Who may knock, and how: the certificates, entrances and proxies of a node, from its configuration.
 *
 * Thread:   the main thread; what it holds is read by all. Lifetime: security_open() before the node ..
 * security_close() after it. The configuration must outlive it. */
#ifndef WARREN_NODE_START_SECURITY_H
#define WARREN_NODE_START_SECURITY_H

#include "config/config.h"
#include "node/runtime/shard/node.h"
#include "node/runtime/start/advertised.h"
#include "node/runtime/start/amqp10.h"
#include "node/runtime/start/mqtt.h"
#include "node/runtime/start/stomp.h"
#include "node/system/net/net.h"

struct security {
    struct tls_context *clients;                      /* NULL: no listener with TLS */
    struct tls_context *link_listener, *link_dialler; /* NULL: links have no certificates */
    struct link_encryption *link_encryption;          /* NULL: they have, or the node has no peers */
    struct tls_context *https, *metrics;              /* NULL: no such port */
    struct tls_context *web[SHARD_PROTOCOLS];         /* of the WebSocket listeners; the same */
    struct tls_watch *watch;                          /* borrowed */
    struct net_options socket_options[CONFIG_PROTOCOLS];
    struct net_range trusted[CONFIG_LIST_MAX];
    struct net_entrance entrances[NODE_LISTENERS_MAX], plain_entrances[SHARD_PROTOCOLS];
    struct advertised_listener advertised[NODE_LISTENERS_MAX]; /* The contexts of Kafka's and the streams' entrances. */
    struct advertised_listener added_stream_listener;          /* Enabling the plugin opens it later. */
    struct stomp_setup stomp;
    struct mqtt_setup mqtt;
    struct amqp10_setup amqp10;
    atomic_uint kafka_connections;
    char mechanisms[128];
};

enum { SECURITY_LOOK_S = 3 /* how often changed certificates are looked for */ };

/* Fills the listeners, and of the settings what concerns logins and TLS. Errors name the key. */
int security_open(struct security *security, const struct config *config, struct node_listeners *listeners,
                  struct node_settings *settings, struct err *err);
/* Reads the certificates whose files have changed, or all of them; a broken file keeps the old one and is logged. */
void security_reload(struct security *security, bool all, struct logger *logger);
void security_close(struct security *security);

#endif
