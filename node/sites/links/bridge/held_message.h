/* A link's copy of a message, ready to be published as often as necessary.
 *
 * Pure; any thread. Lifetime: held_message_create() .. held_message_destroy(). */
#ifndef WARREN_NODE_LINKS_BRIDGE_HELD_MESSAGE_H
#define WARREN_NODE_LINKS_BRIDGE_HELD_MESSAGE_H

#include "node/sites/links/client/block_queue.h"
#include "node/sites/links/client/client.h"

struct held_message {
    size_t size; /* with its blocks */
    bool mandatory;
    /* A hash of what a destination may object to: the exchange, the user ID and the approximate size. */
    uint64_t shape;
    struct slice exchange, routing_key, properties, body; /* They point into `bytes`. AMQP 1.0 has only a body. */
    /* A large body consists of `start` and `blocks`, and `body` has only its size. Otherwise `start` is the body. */
    struct slice start;
    struct block_queue blocks;
    uint8_t bytes[];
};

/* Copies all arguments. */
struct held_message *held_message_create(const struct amqp_basic_publish *publish, struct slice properties,
                                         struct slice body);
/* Moves `blocks` to the end of the body. Call it at most once. */
void held_message_add_blocks(struct held_message *m, struct block_queue *blocks);
void held_message_destroy(struct held_message *m); /* Accepts NULL. */

/* Publishes the message and returns the result of client_publish(). */
uint64_t held_message_publish(const struct held_message *m, struct client *dest, uint16_t channel);

/* Renames x-producer-sequence to x-original-sequence, so that the destination neither checks nor records it. */
void held_message_hide_sequence(struct held_message *m);

/* Returns whether the properties have at most `properties_max` bytes. If they are too large, but would fit without the
 * headers that brokers and shovels add for information only, it removes those headers. */
bool held_message_make_fit(struct held_message *m, size_t properties_max);

#endif
