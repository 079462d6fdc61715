/* Turns a delivery from a shovel's source into the message for its destination, for each pair of protocols.
 *
 * Pure; any thread. Lifetime: a zeroed struct .. shovel_translation_close(). */
#ifndef WARREN_NODE_LINKS_SHOVEL_TRANSLATION_H
#define WARREN_NODE_LINKS_SHOVEL_TRANSLATION_H

#include "node/formats/amqp10/content.h"
#include "node/sites/links/shovel/definition.h"

struct shovel_translation {
    struct buf properties, converted, edited, outline;
};

/* Fills `message` with the arguments of client_publish(). They borrow from `delivery`, `definition` and `translation`.
 * `forward_info` is the table for x-shovelled, or empty. If the delivery has blocks, they are changed into what follows
 * the message's `body`.
 *
 * Returns NULL, or a constant text that says why the message cannot be forwarded. */
const char *shovel_translate(struct shovel_translation *translation, const struct shovel_definition *definition,
                             struct slice forward_info, uint64_t wall_ms, const struct client_event *delivery,
                             struct amqp10_content *message);
void shovel_translation_close(struct shovel_translation *translation);

#endif
