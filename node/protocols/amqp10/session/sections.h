/* The parts of a message that is meant for the broker itself: a management request, or one to the transaction
 * coordinator. Unlike amqp10_message_read(), this accepts the sections in any order, because one of RabbitMQ's clients
 * puts a null body before the properties, and a body that is a described value. Pure; any thread. */
#ifndef WARREN_NODE_AMQP10_SESSION_SECTIONS_H
#define WARREN_NODE_AMQP10_SESSION_SECTIONS_H

#include "node/formats/amqp10/message.h"

/* The slices borrow from the message, and are empty if it does not have them. */
struct amqp10_sections {
    struct slice message_id, body; /* Each is one encoded value. */
    struct slice to, subject;
};

/* Returns false if the message is malformed. */
bool amqp10_sections_read(struct slice message, struct amqp10_sections *sections);

#endif
