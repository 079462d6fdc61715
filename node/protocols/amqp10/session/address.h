/* RabbitMQ's two formats of addresses, and percent-encoding. Pure; any thread. */
#ifndef WARREN_NODE_AMQP10_SESSION_ADDRESS_H
#define WARREN_NODE_AMQP10_SESSION_ADDRESS_H

#include "node/protocols/rules/activemq_name.h"
#include "node/protocols/rules/activemq_options.h"

#define AMQP10_TOPIC_EXCHANGE "amq.topic"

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
    bool is_bare;        /* It is only a name, without a leading slash. */
    bool has_conventions; /* ActiveMQ's conventions apply. */
    uint8_t syntax;       /* enum activemq_syntax, of `key` */
    struct activemq_options options;
    struct amqp10_name exchange, key;
};

/* Parses `text`. A name without a leading slash is a queue, or with `is_topic` a key of amq.topic. Returns NULL, or a
 * constant text that says what is wrong. */
const char *amqp10_address_parse(struct slice text, bool is_topic, struct amqp10_address *address);

/* Finds the binding key with this index for a subscription to `address`. Returns false if there are fewer. The key borrows
 * from `address` or from `space`. */
bool amqp10_address_binding_key(const struct amqp10_address *address, unsigned index, uint8_t space[TOPOLOGY_NAME_MAX],
                                struct slice *key);

/* Returns the key as the name of a queue, a topic or a list. It borrows from `address`. */
struct activemq_name amqp10_address_name(const struct amqp10_address *address);

#endif
