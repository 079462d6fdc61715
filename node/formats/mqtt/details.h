/* What a stored message keeps for MQTT subscribers only (docs/internals/formats/mqtt.md).
 *
 * The details are a part of their own in the message's content. No other protocol can set or see them, and a dead letter
 * or a message that crosses a shovel has none; convert.h keeps their topic.
 * Pure; any thread. Decoded slices borrow. */
#ifndef WARREN_NODE_MQTT_DETAILS_H
#define WARREN_NODE_MQTT_DETAILS_H

#include "base/buf.h"

/* The limits of a vhost's retained messages. They travel with a message, so that all replicas apply the same ones. */
struct mqtt_retained_limits {
    uint64_t messages, bytes;
};

/* The connection that has published a message. */
struct mqtt_stamp {
    uint64_t client;     /* mqtt_client_key() */
    uint64_t generation; /* It rises with each connection and will of the client. 0: there is no stamp. */
};

struct mqtt_details {
    uint8_t qos;
    bool retain;
    bool is_copy;                       /* It is a retained message that a SUBSCRIBE has asked for ... */
    uint32_t filter;                    /* ... with the filter that has this mqtt_filter_hash(). */
    uint64_t publisher;                 /* mqtt_client_hash() */
    struct mqtt_retained_limits limits; /* Only with `retain`. */
    struct slice topic;      /* Empty: it is the routing key with slashes for dots. Never so with `retain`. */
    struct slice properties; /* Those that subscribers get unchanged, encoded as in a packet. */
    struct mqtt_stamp stamp;
};

/* Appends the details. */
void mqtt_details_put(struct buf *out, const struct mqtt_details *details);

/* Returns false if `bytes` is empty or malformed. */
bool mqtt_details_read(struct slice bytes, struct mqtt_details *details);

/* Returns the topic of encoded details. It is empty if the routing key tells it, or if there are no details. */
struct slice mqtt_details_topic(struct slice bytes);

/* Returns a number that stands for a client ID, and is never 0. */
uint64_t mqtt_client_hash(struct slice client_id);

/* Returns a number that stands for a client ID in a vhost. Nobody can choose an ID that gives another client's number. */
uint64_t mqtt_client_key(uint64_t vhost_id, struct slice client_id);

/* Returns a number that tells a session's filters apart. */
uint32_t mqtt_filter_hash(struct slice filter);

#endif
