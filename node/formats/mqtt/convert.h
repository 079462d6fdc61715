/* Converts the properties of MQTT 5 to the stored ones that every protocol reads, and back
 * (docs/reference/protocols.md). Pure; any thread. `style` is that of node/formats/mqtt/topic.h. */
#ifndef WARREN_NODE_MQTT_CONVERT_H
#define WARREN_NODE_MQTT_CONVERT_H

#include "node/formats/message/properties.h"
#include "node/formats/mqtt/packet.h"

/* User properties beyond these bounds reach only MQTT subscribers, so that the headers fit into an AMQP frame. */
enum { MQTT_HEADERS_MAX = 128, MQTT_HEADERS_BYTES_MAX = 48 << 10 };

/* Appends the stored properties of a message that a client has published. */
void mqtt_convert_to_stored(struct buf *out, const struct mqtt_message *message, unsigned style);

/* The same with the header x-opt-mqtt-client-id, unless `client_id` is empty. */
void mqtt_convert_annotated(struct buf *out, const struct mqtt_message *message, unsigned style,
                            struct slice client_id);

/* A routing key does not say which of its dots were slashes, so a message whose topic has a dot carries the topic in a
 * header, which crosses links and other brokers. Returns that topic, borrowed from `headers`. It is empty unless it is
 * valid and leads to `routing_key`, so the header gives nobody a topic that the key's permission does not cover. */
struct slice mqtt_convert_carried_topic(struct slice headers, struct slice routing_key);

/* Appends those properties of a PUBLISH or a will that subscribers get unchanged. */
void mqtt_convert_forwarded(struct buf *out, const struct mqtt_properties *properties);

/* Appends the MQTT properties of a message from another protocol, except for its expiry. `exchange` is the one to
 * which MQTT clients publish. */
void mqtt_convert_from_stored(struct buf *out, const struct amqp_properties *stored, struct slice exchange,
                              unsigned style);

#endif
