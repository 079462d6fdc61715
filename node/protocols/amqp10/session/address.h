/* RabbitMQ's two formats of addresses, and percent-encoding. Pure; any thread. */
#ifndef WARREN_NODE_AMQP10_SESSION_ADDRESS_H
#define WARREN_NODE_AMQP10_SESSION_ADDRESS_H

#include "router/topology.h"

struct amqp10_name {
    uint8_t size;
    uint8_t bytes[TOPOLOGY_NAME_MAX];
};

static inline struct slice amqp10_name_slice(const struct amqp10_name *name)
{
    return slice_of(name->bytes, name->size);
}

/* Returns false if `text` is too long for a name. */
bool amqp10_name_set(struct amqp10_name *name, struct slice text);
/* Decodes percent-encoded UTF-8, and in a query also "+". Returns false if it is malformed or too long. */
bool amqp10_name_decode(struct amqp10_name *name, struct slice text, bool is_query);
/* Appends `name` with everything but letters, digits and "-._~" percent-encoded. */
void amqp10_name_encode(struct buf *out, struct slice name);

enum amqp10_address_kind {
    AMQP10_ADDRESS_ANONYMOUS, /* Each message has an address in its property `to`. */
    AMQP10_ADDRESS_QUEUE,     /* `key` is the queue's name, and `exchange` is empty. */
    AMQP10_ADDRESS_EXCHANGE,
};

struct amqp10_address {
    uint8_t kind;        /* enum amqp10_address_kind */
    bool is_version_1;   /* It has the format of RabbitMQ 3. */
    bool declares;       /* Attaching may create a queue, as it does in version 1 of the format. */
    bool key_is_subject; /* The routing key is each message's subject. */
    bool is_jms_topic;   /* A message without subscribers counts as accepted. */
    struct amqp10_name exchange, key;
};

/* Parses `text`. A name without a leading slash is a queue, or with `is_topic` a key of amq.topic. Returns NULL, or a
 * constant text that says what is wrong. */
const char *amqp10_address_parse(struct slice text, bool is_topic, struct amqp10_address *address);

#endif
