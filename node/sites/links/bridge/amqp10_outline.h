/* Finds the sections of an AMQP 1.0 message that lies in blocks (node/sites/links/client/block_queue.h), so that a link
 * can edit and convert it without having its body in memory. The values inside the body and the footer are not checked.
 *
 * Thread: the links'. A failed read sets the blocks' `is_unreadable`, and the results are then meaningless. */
#ifndef WARREN_NODE_LINKS_BRIDGE_AMQP10_OUTLINE_H
#define WARREN_NODE_LINKS_BRIDGE_AMQP10_OUTLINE_H

#include "node/formats/amqp10/message.h"
#include "node/sites/links/client/block_queue.h"

#define AMQP10_INVALID_REASON "it is not a valid AMQP 1.0 message"

struct amqp10_outline {
    /* The sections before the body, and then an empty section of the body's kind, if there is a body. */
    struct buf message;
    size_t head_size;     /* without that last section */
    uint64_t body_size;   /* of the real body's sections */
    uint8_t body_section; /* as in struct amqp10_message */
};

/* Fills a zeroed outline from `blocks`, which must have a store and keep their bytes. Returns NULL, or a constant text
 * that says why the message cannot be forwarded. The caller closes `message` in both cases. */
const char *amqp10_outline_read(struct amqp10_outline *outline, struct block_queue *blocks);
/* Removes the sections before the body from the blocks that the outline was read from. */
void amqp10_outline_remove_head(const struct amqp10_outline *outline, struct block_queue *blocks);
/* Leaves only the body that AMQP 0-9-1 gets: the contents of data sections, or other sections as they are. */
void amqp10_outline_keep_content(const struct amqp10_outline *outline, struct block_queue *blocks);

/* Returns an empty body section of this kind, or no bytes for the kind 0. The bytes are constant. */
struct slice amqp10_outline_empty_body(uint8_t body_section);
/* Appends what precedes the contents of a data section with `size` bytes. */
void amqp10_outline_put_data_start(struct buf *b, uint32_t size);

#endif
