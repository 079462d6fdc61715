/* Annotations that a consumer adds to a message when it gives the message back or rejects it. The stored content does not
 * change. The queue keeps the annotations beside it, and they are merged into the content whenever it leaves the
 * queue: in a delivery, as a dead letter, or in a move.
 *
 *     annotations: (counted key | counted value) ...
 *
 * The state machine compares keys and does not look into values. From feature level 11 on. Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_ANNOTATIONS_H
#define WARREN_NODE_QUEUE_ANNOTATIONS_H

#include "node/queue/machine/command.h"

enum {
    /* Of one message. A command with more is invalid. If it adds up to more with the earlier ones, it replaces them. */
    ANNOTATIONS_MAX = 64,
    ANNOTATIONS_BYTES_MAX = 8 << 10,
    /* Of one queue, which keeps them in memory. queues/annotation_limit.h enforces it, and a replica's limit
     * (strict_limit.h). Before feature level 16, a message beyond these returns with the annotations that it had. */
    ANNOTATIONS_QUEUE_BYTES_MAX = 64 << 20,
};

/* Settles deliveries like COMMAND_SETTLE, and changes their messages. */
struct command_modify {
    uint8_t outcome;      /* SETTLE_RELEASE, SETTLE_FAIL, SETTLE_REJECT or SETTLE_PARK */
    uint64_t first, last; /* dseqs, inclusive */
    /* The wall-clock time, in ms since 1970, before which the messages are not delivered again. It takes the place of
     * the queue's delayed retry. 0: none. */
    uint64_t deliver_at_ms;
    struct slice annotations; /* Each replaces an earlier one with the same key. */
};

void command_modify_encode(struct chunk_writer *w, const struct command_modify *c);
bool command_modify_decode(struct slice payload, struct command_modify *c);

/* Returns true if `annotations` are well-formed and within the bounds for one message. */
bool annotations_are_valid(struct slice annotations);

#endif
