/* A link's copy of a message, ready to be published as often as necessary.
 *
 * Pure; any thread. Lifetime: held_message_create() .. held_message_destroy(). */
#ifndef WARREN_NODE_LINKS_BRIDGE_HELD_MESSAGE_H
#define WARREN_NODE_LINKS_BRIDGE_HELD_MESSAGE_H

#include "node/links/client/client.h"

struct held_message {
    size_t size; /* of the whole allocation */
    bool mandatory;
    struct slice exchange, routing_key, properties, body; /* They point into `bytes`. */
    uint8_t bytes[];
};

/* Copies all arguments. */
struct held_message *held_message_create(const struct amqp_basic_publish *publish, struct slice properties,
                                         struct slice body);
void held_message_destroy(struct held_message *m); /* Accepts NULL. */

/* Publishes the message and returns the result of client_publish(). */
uint64_t held_message_publish(const struct held_message *m, struct client *dest, uint16_t channel);
/* Whether the message has x-producer-id and x-producer-sequence. */
bool held_message_has_sequence(const struct held_message *m);

#endif
