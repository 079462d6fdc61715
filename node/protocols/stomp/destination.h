/* RabbitMQ's STOMP destinations, and the exchanges, routing keys and queues that they stand for. Pure; any thread. */
#ifndef WARREN_NODE_STOMP_DESTINATION_H
#define WARREN_NODE_STOMP_DESTINATION_H

#include "node/protocols/rules/activemq_name.h"

#define STOMP_SUBSCRIPTION_PREFIX "stomp-subscription-"
#define STOMP_TEMP_QUEUE_PREFIX "/temp-queue/"

enum { STOMP_NAME_MAX = 255 /* bytes of an exchange, a queue, a routing key or a consumer tag */ };

enum stomp_destination_kind {
    STOMP_TO_QUEUE,
    STOMP_TO_TOPIC,
    STOMP_TO_EXCHANGE,
    STOMP_TO_EXISTING_QUEUE,
    STOMP_TO_REPLY_QUEUE,
    STOMP_TO_TEMP_QUEUE,
    STOMP_TO_UNKNOWN,
};

/* It borrows from itself and from the parser's arguments, so do not copy it. */
struct stomp_destination {
    uint8_t kind;          /* enum stomp_destination_kind */
    const char *kind_name; /* As RabbitMQ's errors name the kind. */
    struct slice rest;     /* The text after the kind's prefix. */
    const char *hint;      /* Why the destination is invalid. */
    struct slice exchange; /* Empty for the kinds that name a queue. */
    struct slice key;      /* The routing key, or the queue's name. */
    uint8_t syntax;        /* enum activemq_syntax, of `key` */
    struct slice options;  /* ActiveMQ's, once the session has cut them from `key`. */
    uint8_t exchange_space[STOMP_NAME_MAX], key_space[STOMP_NAME_MAX];
};

/* Returns false if the destination's kind is STOMP_TO_UNKNOWN, or if it is invalid for the reason in `hint`. */
bool stomp_destination_parse(struct slice text, const char *topic_exchange, struct stomp_destination *d);

/* The same with those conventions of ActiveMQ that change no name which RabbitMQ accepts, apart from the wildcard ">".
 * In a list, `key` has all parts with their prefixes, and the kind is STOMP_TO_TOPIC only if all of them are topics. */
bool stomp_destination_parse_activemq(struct slice text, const char *topic_exchange, struct stomp_destination *d);

/* Returns true if `text` begins like a destination that a reply can be sent to. */
bool stomp_destination_has_prefix(struct slice text);

/* Appends the `destination` header of a message that was published with this exchange and routing key. */
void stomp_destination_put(struct buf *out, const char *topic_exchange, struct slice exchange, struct slice key);

/* Appends the name that RabbitMQ gives to the queue of a durable subscription. Both arguments have at most
 * STOMP_NAME_MAX bytes. Returns false if OpenSSL does not provide MD5. */
bool stomp_durable_queue_name(struct buf *name, struct slice key, struct slice id);

#endif
